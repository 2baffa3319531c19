package simulation

import (
	"math"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// These tests repeat in a few calls what histories with passes have found.

// bench is a store with small segments.
type bench struct {
	*rocketstore.Store
	t    *testing.T
	opts rocketstore.Options
}

func onBench(t *testing.T, test func(b *bench)) {
	synctest.Test(t, func(t *testing.T) {
		b := &bench{t: t, opts: rocketstore.Options{
			FS: memfs.New(), Dialect: "5.3", SegmentSize: 4096, QueueSegmentSize: 400, IndexSlots: 50, IndexEntries: 300, DelayLevels: "1s 1h",
		}}
		b.open()
		defer func() { _ = b.Abandon() }() // nothing needs it any more
		test(b)
	})
}

func (b *bench) open() { b.Store = must(rocketstore.Open("", &b.opts)) }

func (b *bench) reopen() {
	require.NoError(b.t, b.Close(b.t.Context()))
	b.open()
}

// put stores a message with the key "key".
func (b *bench) put(topic string, changes ...func(*message.Message)) rocketstore.PutResult {
	m := &message.Message{Topic: topic, Body: []byte("body")}
	check(m.SetKeys("key"))
	for _, change := range changes {
		change(m)
	}
	return must(b.Put(b.t.Context(), m))
}

// leaveGarbage fills some segments with a topic, and deletes it.
func (b *bench) leaveGarbage() {
	for range 10 {
		b.put("Garbage", func(m *message.Message) { m.Body = make([]byte, 1800) })
	}
	require.NoError(b.t, b.DeleteTopic(b.t.Context(), "Garbage"))
}

// pass makes a pass delete the segments of all earlier records.
func (b *bench) pass() {
	_, end := b.Bounds()
	b.leaveGarbage()
	require.GreaterOrEqual(b.t, must(b.Expire(b.t.Context(), rocketstore.ExpireOptions{})).LogStart, end)
}

func (b *bench) count(topic string) (n int) {
	for _, err := range b.Messages(topic, 0, rocketstore.FromOldest) {
		require.NoError(b.t, err)
		n++
	}
	return n
}

// hits returns the physical offsets that a query for "key" finds.
func (b *bench) hits(topic string) (all []int64) {
	for r, err := range b.Query(b.t.Context(), rocketstore.QueryRequest{Topic: topic, Key: "key", Begin: math.MinInt64}) {
		require.NoError(b.t, err)
		all = append(all, r.PhysicalOffset)
	}
	return all
}

func TestATrimmedMessageThatALightQueueKeepsIsNotFoundAgain(t *testing.T) {
	onBench(t, func(b *bench) {
		res := b.put("Orders", func(m *message.Message) { check(m.SetLightQueues("%LMQ%room")) })
		require.NoError(b.t, b.Trim(b.t.Context(), "Orders", 0, 1))
		b.pass()
		b.reopen()
		require.Equal(b.t, 1, b.count("%LMQ%room"))
		require.Empty(b.t, b.hits("Orders"))
		_, err := (*assembly.Store)(b.Store).MessageAt(res.PhysicalOffset)
		require.ErrorIs(b.t, err, rocketstore.ErrNotFound)
	})
}

func TestADroppedQueueLosesItsKeptMessages(t *testing.T) {
	onBench(t, func(b *bench) {
		b.put("Retired")
		b.put("Retired")
		b.pass()
		_, end := b.Bounds()
		require.NoError(b.t, (*assembly.Store)(b.Store).DropQueue(b.t.Context(), "Retired", 0, end))
		b.reopen()
		require.Zero(b.t, b.count("Retired"))
		require.Zero(b.t, b.put("Retired").QueueOffset)
	})
}

func TestARepairCutLetsAKeptDelayedMessageWaitAgain(t *testing.T) {
	onBench(t, func(b *bench) {
		b.put("Orders", func(m *message.Message) { m.SetDelayLevel(2) })
		b.put("Audit") // so that the kept file stays
		b.pass()
		_, end := b.Bounds()
		b.opts.Now = func() int64 { return time.Now().Add(2 * time.Hour).UnixMilli() }
		b.reopen()
		time.Sleep(time.Second)
		require.Equal(b.t, 1, b.count("Orders"))
		require.NoError(b.t, b.Close(b.t.Context()))

		fix := must(repair.Open(b.opts.FS))
		require.Empty(b.t, must(fix.Cut(b.t.Context(), end)).Gone)
		require.NoError(b.t, fix.Close())
		b.open()
		time.Sleep(time.Second)
		require.Equal(b.t, 1, b.count("Orders"))
	})
}

func TestTruncateRefusesToUndoATimerThatLayBetweenKeptOnes(t *testing.T) {
	onBench(t, func(b *bench) {
		inAnHour := func(m *message.Message) { m.SetDeliverAt(time.Now().Add(time.Hour)) }
		b.put("Orders", inAnHour)
		cancelled := b.put("Orders", inAnHour)
		b.pass()
		_, end := b.Bounds()
		require.NoError(b.t, b.CancelTimer(b.t.Context(), cancelled.PhysicalOffset))
		b.put("Audit")
		_, err := b.Expire(b.t.Context(), rocketstore.ExpireOptions{})
		require.NoError(b.t, err)
		shelf := (*assembly.Store)(b.Store).Kept()
		require.NoError(b.t, shelf.Commit(withoutLast(shelf.List())))
		b.opts.HoldDelayed = true
		b.reopen()
		require.ErrorContains(b.t, b.Truncate(b.t.Context(), end), "the cut would lose timers")
	})
}

// withoutLast returns a list of two timers as the next pass would leave it, if the second has ended.
func withoutLast(l *kept.List) *kept.List {
	name := names.Queue{Topic: names.TimerTopic}
	q := l.Queues[name]
	q.Runs = []kept.Run{q.Runs[0].Within(kept.Span{To: 1})}
	return kept.NewList(l.Boundary, l.Files, map[names.Queue]kept.Queue{name: q})
}

func TestAKeptMessageOutlivesLaterSegmentsThatOnlySeemOld(t *testing.T) {
	onBench(t, func(b *bench) {
		var skew atomic.Int64
		b.opts.Now = func() int64 { return time.Now().UnixMilli() + skew.Load() }
		b.reopen()
		b.put("Orders")
		skew.Store(-day.Milliseconds())
		b.pass()
		for range 6 {
			b.put("Audit", func(m *message.Message) { m.Body = make([]byte, 1800) })
		}
		skew.Store(0)
		_, err := b.Expire(b.t.Context(), rocketstore.ExpireOptions{OlderThan: time.Hour})
		require.NoError(b.t, err)
		require.Equal(b.t, 1, b.count("Orders"))
	})
}

func TestAPassWhoseListFailsDoesNotNameItsDeletedFile(t *testing.T) {
	onBench(t, func(b *bench) {
		d := &disk{power: crashfs.New(b.opts.FS), links: map[string]bool{}, removing: func(int64, []byte) {}}
		b.opts.FS = d
		b.reopen()
		for range 8 {
			b.put("Audit")
		}
		b.pass()
		require.NoError(b.t, b.Trim(b.t.Context(), "Audit", 0, 6)) // so the next pass writes that file again
		b.put("Orders")
		b.leaveGarbage()
		d.locked(func() {
			d.fault = &fault{ops: []crashfs.Op{crashfs.OpRename}, folder: layout.KeptList, err: syscall.ENOMEM}
		})
		_, err := b.Expire(b.t.Context(), rocketstore.ExpireOptions{})
		require.ErrorIs(b.t, err, syscall.ENOMEM)
		require.Empty(b.t, (*assembly.Store)(b.Store).Kept().Absent())
		b.pass()
		require.Equal(b.t, []int{2, 1}, []int{b.count("Audit"), b.count("Orders")})
	})
}
