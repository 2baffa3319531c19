package ask_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/backup/ask"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/message"
)

// orders makes a log of JSON orders with two keys each. The 1,000 queues get them at random, which is the worst case for packs.
type orders struct {
	noise bool // random bodies of the same length instead
	count int64
	next  [1000]int64
}

// segment returns the next segment of the log.
func (o *orders) segment(start, size int64) []byte {
	log, source := make([]byte, 0, size), rand.NewChaCha8([32]byte{byte(start / size)})
	for random := rand.New(source); int64(len(log)) < size-2048; o.count++ {
		queue, now := random.IntN(len(o.next)), 1_790_000_000_000+o.count/10
		r := commitlog.Record{
			Magic: commitlog.MagicV1, Topic: fmt.Append(nil, "Orders", queue/20), QueueID: int32(queue % 20), QueueOffset: o.next[queue],
			PhysicalOffset: start + int64(len(log)), BornTimestamp: now - random.Int64N(9), StoreTimestamp: now, Body: orderBody(random, o.count, now),
			Properties: fmt.Appendf(nil, "KEYS\x01order-%d\x02TAGS\x01new\x02UNIQ_KEY\x01C0A80107AB12CD34EF56%08X%04X", o.count, uint32(now), uint16(o.count)),
		}
		o.next[queue]++
		if o.noise {
			_, _ = source.Read(r.Body)
		}
		r.BodyCRC = message.CRC(r.Body)
		log = r.AppendTo(log)
	}
	return commitlog.AppendBlank(log, int(size)-len(log))[:size]
}

var words = strings.Fields("amber birch cedar delta ember fjord grove heath inlet juniper knoll linden meadow north orchard prairie quarry")

func orderBody(r *rand.Rand, number, now int64) []byte {
	word, buyer := func(n int) string { return words[n%len(words)] }, r.IntN(300_000)
	b := fmt.Appendf(nil, `{"number":"order-%d","placed":%d,"request":"%016x%016x","buyer":{"account":%d,"name":"%s %s","mail":"%s.%d@example.org"},`,
		number, now-r.Int64N(1e6), r.Uint64(), r.Uint64(), buyer, word(buyer), word(buyer/17), word(buyer), buyer%997)
	b = fmt.Appendf(b, `"delivery":{"address":"%d %s lane","town":"%sville","postcode":"%05d","carrier":"%s express"},"lines":[`,
		buyer%211, word(buyer/7), word(buyer/300), buyer*7919%1e5, word(r.IntN(3)))
	for range 1 + r.IntN(5) {
		article := int(r.ExpFloat64() * 2000)
		b = fmt.Appendf(b, `{"article":"A-%07d","description":"%s %s set","count":%d,"cents":%d},`,
			article*7919%1e7, word(article), word(article/17), 1+r.IntN(4), article*613%15000)
	}
	return fmt.Appendf(b[:len(b)-1], `],"currency":"EUR","receipt":"%016x"}`, r.Uint64())
}

func writeSegment(tb testing.TB, dir string, start int64, log []byte) {
	tb.Helper()
	require.NoError(tb, os.MkdirAll(filepath.Join(dir, "commitlog"), 0o750))
	require.NoError(tb, os.WriteFile(filepath.Join(dir, "commitlog", fmt.Sprintf("%020d", start)), log, 0o600))
}

// backedUp returns a bucket with one pack of orders for each segment.
func backedUp(tb testing.TB, segments, size int64) *buckettest.Bucket {
	tb.Helper()
	dir, b, o := tb.TempDir(), buckettest.New(), orders{}
	for i := range segments {
		writeSegment(tb, dir, i*size, o.segment(i*size, size))
	}
	require.NoError(tb, backups.New(b, nil).Upload(tb.Context(), dir))
	return b
}

func open(tb testing.TB, b *buckettest.Bucket) *read.Dir {
	tb.Helper()
	listing, err := history.List(tb.Context(), b, nil)
	require.NoError(tb, err)
	h, err := listing.ChooseAt(tb.Context(), "", history.Latest)
	require.NoError(tb, err)
	log, err := ask.Open(tb.Context(), h)
	require.NoError(tb, err)
	d, err := read.Open(log)
	require.NoError(tb, err)
	return d
}

// matches returns the number and the bytes of the records that match, and the last error.
func matches(tb testing.TB, d *read.Dir, f find.Filter) (n, size int, failed error) {
	tb.Helper()
	for r, err := range find.Narrow(d, &f).Log(tb.Context(), read.LogRange{}, func(f finding.Finding) { tb.Error(f) }) {
		if err != nil {
			failed = err
		} else if find.Match(d, &f, &r) {
			n, size = n+1, size+int(r.Size)
		}
	}
	return n, size, failed
}

func TestATopicCostsTwoRequestsAPackAndAKeyOneMoreAHit(t *testing.T) {
	b := backedUp(t, 3, 512<<10)
	for gets, f := range map[int]find.Filter{6: {Topic: "Orders7"}, 7: {Key: "order-900"}, 2: {Topic: "Orders7", Until: 1_790_000_000_050}} {
		d := open(t, b)
		b.Reset()
		n, _, err := matches(t, d, f)
		require.NoError(t, err)
		require.Positive(t, n)
		require.Equal(t, gets, b.Counts().Gets)
	}
	d := open(t, b)
	require.Less(t, testing.AllocsPerRun(1, func() { _, _, _ = matches(t, d, find.Filter{}) }), 900.0, "for 2,000 records")
}

func TestAFailedRequestEndsTheWalk(t *testing.T) {
	b := backedUp(t, 2, 8192)
	d := open(t, b)
	b.SetHook(func(context.Context, buckettest.Op, string) error {
		b.SetHook(nil)
		return buckettest.ErrRefused
	})
	n, _, err := matches(t, d, find.Filter{})
	require.ErrorIs(t, err, buckettest.ErrRefused)
	require.Zero(t, n)
}

func TestATailThatWasMergedAfterTheListingIsStillRead(t *testing.T) {
	dir, b, log := t.TempDir(), buckettest.New(), new(orders).segment(0, 8192)
	first, err := commitlog.Decode(log)
	require.NoError(t, err)
	writeSegment(t, dir, 0, append(first.AppendTo(nil), make([]byte, 8192-first.Size)...))
	require.NoError(t, backups.New(b, nil).Upload(t.Context(), dir))
	d, tail := open(t, b), b.Names("tail/")[0]
	writeSegment(t, dir, 0, log)
	require.NoError(t, backups.New(b, nil).Upload(t.Context(), dir))
	require.NoError(t, b.Delete(t.Context(), tail))
	n, _, err := matches(t, d, find.Filter{Key: "order-0"})
	require.NoError(t, err)
	require.Equal(t, 1, n)
}
