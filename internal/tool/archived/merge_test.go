package archived_test

import (
	"archive/zip"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// store is a copy of a store that RocketMQ wrote.
type store struct {
	*planted.Harm
	t        testing.TB
	dir      *read.Dir
	findings []finding.Finding
}

func unpack(t testing.TB, name string) *store {
	t.Helper()
	dir := golden.Unpack(t, name)
	s := &store{Harm: planted.New(t, dir), t: t}
	s.open(os.DirFS(dir))
	return s
}

func (s *store) open(fsys fs.FS) {
	var err error
	s.dir, err = read.Open(fsys)
	require.NoError(s.t, err)
}

func (s *store) report(f finding.Finding) { s.findings = append(s.findings, f) }

func (s *store) walk(o find.ArchiveOptions) iter.Seq2[read.LogRecord, error] {
	return find.WithArchived(s.t.Context(), s.dir, s.dir.Log(s.t.Context(), o.Range, s.report), o, s.report)
}

func (s *store) collect(records iter.Seq2[read.LogRecord, error]) (all []read.LogRecord) {
	for r, err := range records {
		require.NoError(s.t, err)
		r.Record = r.Clone()
		all = append(all, r)
	}
	return all
}

func (s *store) all() []read.LogRecord { return s.collect(s.walk(find.ArchiveOptions{})) }

func (s *store) search(f find.Filter) []read.LogRecord {
	return s.collect(find.Anywhere(s.t.Context(), s.dir, f, find.Options{}, s.report))
}

func placeOf(r *read.LogRecord) find.Filter {
	return find.Filter{Topic: string(r.Topic), Queue: &r.QueueID, FromQueueOffset: r.QueueOffset, ToQueueOffset: r.QueueOffset + 1}
}

// byQueue lists the offsets and bodies of each queue in the given order.
func byQueue(records ...[]read.LogRecord) map[string][]string {
	queues := map[string][]string{}
	for _, r := range slices.Concat(records...) {
		name := fmt.Sprintf("%s/%d", r.Topic, r.QueueID)
		queues[name] = append(queues[name], fmt.Sprintf("%03d %x%s", r.QueueOffset, md5.Sum(r.Body), r.Damaged))
	}
	return queues
}

type servedQueue struct {
	Topic          string
	QueueID        int32
	MaxOffset      int64
	Messages       [][]any // queue offset, physical offset, size, body length, body MD5, tags, keys
	NotInCommitLog []int64
}

// served returns what the real broker served.
func served(t *testing.T, name string) []servedQueue {
	t.Helper()
	b, err := os.ReadFile(strings.TrimSuffix(golden.ModeBundle(name), "tar.gz") + "expected.json.gz")
	require.NoError(t, err)
	z, err := gzip.NewReader(bytes.NewReader(b))
	require.NoError(t, err)
	var expected struct {
		Opened struct {
			AfterStart struct{ Queues []servedQueue }
		}
	}
	require.NoError(t, json.NewDecoder(z).Decode(&expected))
	return expected.Opened.AfterStart.Queues
}

var stores = []string{golden.Compacted, golden.Tiered}

func TestTheListHasWhatRocketMQServesAndTheWholeLog(t *testing.T) {
	for _, name := range stores {
		s := unpack(t, name)
		log, all := s.collect(s.dir.Log(t.Context(), read.LogRange{}, s.report)), s.all()
		want, archived := byQueue(log), 0
		for _, q := range served(t, name) {
			key := fmt.Sprintf("%s/%d", q.Topic, q.QueueID)
			for _, m := range q.Messages {
				want[key] = slices.Compact(slices.Sorted(slices.Values(append(want[key], fmt.Sprintf("%03.0f %s", m[0], m[4])))))
			}
			archived += len(q.NotInCommitLog)
		}
		require.Equal(t, want, byQueue(all))
		require.Equal(t, log, all[archived:])
		for _, r := range all[:archived] {
			require.EqualValues(t, -1, r.PhysicalOffset)
			require.Empty(t, r.ID())
			require.True(t, strings.HasSuffix(s.Read(r.File)[r.FileOffset:][:r.Size], string(r.Properties)))
		}
		older := s.collect(s.walk(find.ArchiveOptions{ByTime: true}))
		require.Equal(t, want, byQueue(older))
		require.True(t, slices.IsSortedFunc(older, func(a, b read.LogRecord) int { return cmp.Compare(a.StoreTimestamp, b.StoreTimestamp) }))

		var b bytes.Buffer
		w := zip.NewWriter(&b)
		require.NoError(t, errors.Join(w.AddFS(s.dir.FS), w.Close()))
		packed, err := zip.NewReader(bytes.NewReader(b.Bytes()), int64(b.Len()))
		require.NoError(t, err)
		s.open(packed)
		require.Equal(t, all, s.all())
		require.Empty(t, s.findings)
	}
}

func TestSearchesAgreeWithTheList(t *testing.T) {
	longtest.Only(t)
	for _, name := range stores {
		s := unpack(t, name)
		all := s.all()
		for i := 0; i < len(all); i += 9 {
			r := &all[i]
			key, _, _ := strings.Cut(string(message.Lookup(r.Properties, message.PropertyKeys)), " ")
			for _, f := range []find.Filter{placeOf(r), {Topic: string(r.Topic), Key: key}, {ID: string(message.Lookup(r.Properties, message.PropertyUniqueKey))}} {
				require.Equal(t, slices.DeleteFunc(slices.Clone(all), func(r read.LogRecord) bool { return !find.Match(s.dir, &f, &r) }), s.search(f))
			}
		}
		require.Empty(t, s.search(find.Filter{ID: message.OffsetID(all[0].StoreHost, all[0].FileOffset)}))
	}
}

const (
	olderSegment = "commitlog/00000000000000032768" // of golden.Tiered
	inBoth       = 95                               // the number of a message of golden.Tiered that the log has too
)

func TestOneIntactCopyIsEnough(t *testing.T) {
	for name, harm := range map[string]func(s *store, r *read.LogRecord){
		"body":      func(s *store, r *read.LogRecord) { s.Xor(r.File, r.PhysicalOffset-32768+90) },
		"magic":     func(s *store, r *read.LogRecord) { s.Xor(r.File, r.PhysicalOffset-32768+5) },
		"zeros":     func(s *store, r *read.LogRecord) { s.Zero(r.File, 0, r.PhysicalOffset-32768) },
		"no queues": func(s *store, _ *read.LogRecord) { s.Remove("consumequeue") },
		"body, and no queues": func(s *store, r *read.LogRecord) {
			s.Xor(r.File, r.PhysicalOffset-32768+90)
			s.Remove("consumequeue")
		},
		"a unit points before the log": func(s *store, _ *read.LogRecord) {
			log := s.collect(find.InLog(t.Context(), s.dir, find.Filter{Topic: "AmberOrders", Queue: new(int32)}, find.Options{}, s.report))
			u, _, _ := s.dir.UnitAt("AmberOrders", 0, log[0].QueueOffset)
			s.Put64(u.File, u.Offset, 1)
		},
	} {
		s := unpack(t, golden.Tiered)
		want := s.all()
		harm(s, &want[inBoth])
		require.Equal(t, byQueue(want), byQueue(s.all()), name)
		require.Equal(t, byQueue(want[inBoth:][:1]), byQueue(s.search(placeOf(&want[inBoth]))), name)
	}
}

func TestAWrongQueueOffsetRepeatsNothing(t *testing.T) {
	s := unpack(t, golden.Tiered)
	want := s.all()
	want[inBoth].QueueOffset = 1 << 30
	s.Put64(olderSegment, want[inBoth].PhysicalOffset-32768+20, 1<<30)
	require.Equal(t, want, s.all())
}

func TestTheArchivesOutliveTheLog(t *testing.T) {
	s := unpack(t, golden.Tiered)
	at := s.all()[inBoth].PhysicalOffset - 32768
	s.Remove("commitlog/00000000000000049152")
	s.Zero(olderSegment, at, 16384-at)
	cut := s.all()
	require.Len(t, cut, 128)
	s.Remove("commitlog")
	require.Equal(t, byQueue(cut), byQueue(s.all()))
}

func TestDamageOfTheOnlyCopyIsReported(t *testing.T) {
	for _, name := range stores {
		s := unpack(t, name)
		want := s.all()
		s.Xor(want[1].File, want[1].FileOffset+90)
		s.Xor(want[3].File, want[3].FileOffset+5)
		got := s.all()
		require.Equal(t, read.DamagedCRC, got[1].Damaged)
		require.Equal(t, want[4:], got[3:])
		require.Len(t, s.findings, 2)
		require.Equal(t, want[3].File, s.findings[1].File)
	}
}

func TestRangesAndProgressSplitTheList(t *testing.T) {
	for _, name := range stores {
		s := unpack(t, name)
		want := byQueue(s.all())
		for _, at := range []int64{1, 20000, 32768, 40000, 49152, 70000, 1 << 40} {
			before, after := s.walk(find.ArchiveOptions{Range: read.LogRange{To: at}}), s.walk(find.ArchiveOptions{Range: read.LogRange{From: at}})
			require.Equal(t, want, byQueue(s.collect(before), s.collect(after)), at)
		}
		var got []read.LogRecord
		o := find.ArchiveOptions{Progress: find.ArchiveProgress{}}
		for range 21 {
			for r, err := range s.walk(o) {
				require.NoError(t, err)
				r.Record = r.Clone()
				if r.Archive == "" {
					o.Range.From = r.PhysicalOffset + int64(r.Size)
				}
				if got = append(got, r); len(got)%7 == 0 {
					o.Progress.Pass(&r)
					break
				}
			}
		}
		require.Equal(t, want, byQueue(got))
	}
}

func TestRetentionDuringAWalkLosesNoArchivedMessage(t *testing.T) {
	s := unpack(t, golden.Tiered)
	var got []read.LogRecord
	for r, err := range s.walk(find.ArchiveOptions{}) {
		require.NoError(t, err)
		r.Record = r.Clone()
		if got = append(got, r); len(got) == 5 {
			s.Remove(olderSegment)
		}
	}
	require.Equal(t, byQueue(s.all()), byQueue(got))
	require.Greater(t, len(got), 128)
}

func TestAWalkEndsWithItsContext(t *testing.T) {
	s := unpack(t, golden.Tiered)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var errs []error
	for _, err := range find.WithArchived(ctx, s.dir, s.dir.Log(ctx, read.LogRange{}, s.report), find.ArchiveOptions{}, s.report) {
		errs = append(errs, err)
		cancel()
	}
	require.Equal(t, []error{nil, context.Canceled}, errs)
}

// addCompactionLog writes the records of one queue into a new compaction log. Without a topic table, the topic counts as compacted.
func (s *store) addCompactionLog(records []read.LogRecord) {
	s.Remove("config/topics.json")
	fsys, err := mappedfile.OpenDir(s.Path("."), nil)
	require.NoError(s.t, err)
	sizes, _ := compactlog.SizesFor(1<<20, 1<<17)
	d, err := compactlog.Open(fsys, compactlog.Options{Sizes: sizes})
	require.NoError(s.t, err)
	l, err := d.Open(compactlog.Name{Topic: string(records[0].Topic), QueueID: records[0].QueueID})
	require.NoError(s.t, err)
	for _, r := range records {
		require.NoError(s.t, l.Append(r.AppendTo(nil), 0))
	}
	require.NoError(s.t, errors.Join(l.Sync(), l.Close(), fsys.(io.Closer).Close()))
}

func TestAQueueMayHaveBothArchives(t *testing.T) {
	s := unpack(t, golden.Tiered)
	want := s.all()
	s.addCompactionLog(want[2:6])
	s.Xor(want[3].File, want[3].FileOffset+90)
	got := s.all()
	require.Equal(t, byQueue(want), byQueue(got))
	require.Equal(t, "compaction", got[3].Archive)
}

func TestStatHasTheBoundsAndLagsThatConsumersSee(t *testing.T) {
	for _, name := range stores {
		s := unpack(t, name)
		s.Write("config/consumerOffset.json", `{"offsetTable":{"AmberPrices@a":{0:0,1:20},"AmberPrices@b":{0:70},"AmberAudit@a":{0:5},"AmberOrders@a":{0:0}}}`)
		stat, err := stat.Run(t.Context(), s.dir, stat.Options{}, s.report)
		require.NoError(t, err)
		require.Len(t, s.all(), int(stat.Records))
		require.NotEmpty(t, stat.Archived.Queues)
		queues := served(t, name)
		for _, a := range stat.Archived.Queues {
			q := queues[slices.IndexFunc(queues, func(q servedQueue) bool { return q.Topic == a.Topic && q.QueueID == a.QueueID })]
			require.EqualValues(t, q.Messages[0][0], a.MinOffset)
			require.Equal(t, q.MaxOffset, a.MaxOffset)
			for _, l := range stat.Lags {
				if l.Topic == q.Topic && l.QueueID == q.QueueID {
					require.Len(t, slices.DeleteFunc(slices.Clone(q.Messages), func(m []any) bool { return m[0].(float64) < float64(l.Offset) }), int(l.Lag))
				}
			}
		}
	}
}

func BenchmarkMerge(b *testing.B) {
	s := unpack(b, golden.Tiered)
	records := slices.Repeat(s.all()[:1], 100_000)
	for i := range records {
		records[i].Topic, records[i].QueueOffset = []byte("AmberLarge"), int64(i)
	}
	s.addCompactionLog(records)
	b.ReportAllocs()
	n := 0
	for b.Loop() {
		for _, err := range s.walk(find.ArchiveOptions{}) {
			n++
			if err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(n), "ns/message")
}
