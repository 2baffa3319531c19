package storetest

import (
	"context"
	"errors"
	"maps"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// batcher is a small store in memory with a clock that the test sets.
type batcher struct {
	*rocketstore.Store
	t     *testing.T
	opts  *rocketstore.Options
	disk  *memfs.FS
	clock atomic.Int64
}

func newBatcher(t *testing.T, changes ...func(*rocketstore.Options)) *batcher {
	s := &batcher{t: t, opts: small(), disk: memfs.New()}
	s.clock.Store(1_700_000_000_000)
	s.opts.FS, s.opts.Now, s.opts.HoldDelayed, s.opts.Retention.Interval = s.disk, s.clock.Load, true, 1
	for _, change := range changes {
		change(s.opts)
	}
	s.Store = open(t, "", s.opts)
	return s
}

func (s *batcher) kill() {
	require.NoError(s.t, s.Abandon())
	s.Store = open(s.t, "", s.opts)
}

// step returns a batch with pairs of messages for the topics A and B. Its id and its offset are n.
func (s *batcher) step(n int64, pairs int) *rocketstore.Batch {
	b := s.NewBatch()
	for range pairs {
		b.Put(msg("A", 0, "a", "tag", "key"))
		b.Put(msg("B", 0, "b", "tag", ""))
	}
	b.SetOffset("A", "group", 0, n)
	b.IfNew(strconv.FormatInt(n, 10))
	return b
}

func (s *batcher) try(b *rocketstore.Batch) error {
	_, err := b.Commit(s.t.Context())
	return err
}

// state returns the ends of A and B, and the group's offset.
func (s *batcher) state() (state [3]int64) {
	for q, err := range s.Queues(s.t.Context()) {
		if i := strings.Index("AB", q.Topic); err == nil && i >= 0 {
			state[i] = q.Max
		}
	}
	state[2], _ = s.ConsumerOffset("A", "group", 0)
	return state
}

func TestBatchStoresItsMessagesUnchangedInEveryMode(t *testing.T) {
	for name, mode := range map[string]func(*rocketstore.Options){
		"3.1":    func(o *rocketstore.Options) { o.Dialect, o.StateSegmentSize, o.RedoSegmentSize = "3.1", 2400, 2000 },
		"CRC":    func(o *rocketstore.Options) { o.Dialect, o.RecordCRC = "5.3", true },
		"synced": func(o *rocketstore.Options) { o.FS = faultfs.AsDisk(o.FS) },
		"staged": func(o *rocketstore.Options) { o.Write = mappedfile.Staged },
	} {
		t.Run(name, func(t *testing.T) {
			s, end := newBatcher(t, mode), int64(0)
			for n, pairs := range []int{1, 20, 20, 0, 200, 1} { // 200 pairs need several segments
				results, err := s.step(int64(n), pairs).Commit(t.Context())
				require.NoError(t, err)
				require.Len(t, results, 2*pairs)
				for i, res := range results {
					m, _, err := s.Lookup(res.MessageID())
					require.NoError(t, err)
					require.Equal(t, "AB"[i%2:][:1], m.Topic)
					require.Empty(t, m.Properties.Delete("TAGS").Delete("KEYS").Delete(message.PropertyCRC32))
					require.Equal(t, end+int64(i/2), res.QueueOffset)
				}
				end += int64(pairs)
				require.Equal(t, [3]int64{end, end, int64(n)}, s.state())
				s.kill()
				require.Equal(t, [3]int64{end, end, int64(n)}, s.state())
			}
		})
	}
}

func TestBatchDeliversItsDelayedMessages(t *testing.T) {
	longtest.Only(t)
	s := newBatcher(t, func(o *rocketstore.Options) { o.HoldDelayed = false })
	b := s.step(1, 1)
	b.Put(&message.Message{Topic: "B", Body: []byte("later"), Properties: "DELAY\x011"})
	require.NoError(t, s.try(b))
	require.Equal(t, [3]int64{1, 1, 1}, s.state())
	s.clock.Add(1000)
	for r, err := range s.Tail(t.Context(), "B", 0, 1) {
		require.NoError(t, err)
		require.Equal(t, "later", string(r.Body))
		break
	}
}

func TestARefusedBatchLeavesNothing(t *testing.T) {
	s := newBatcher(t)
	for want, spoil := range map[string]func(*rocketstore.Batch){
		"message 2 of the batch": func(b *rocketstore.Batch) { b.Put(&message.Message{Topic: "no good"}) },
		"is nil":                 func(b *rocketstore.Batch) { b.Put(nil) },
		"the limit is":           func(b *rocketstore.Batch) { b.Put(&message.Message{Topic: "A", Body: make([]byte, 9000)}) },
		"transaction":            func(b *rocketstore.Batch) { b.Put(&message.Message{Topic: "A", SysFlag: message.FlagPrepared}) },
		"store's batches":        func(b *rocketstore.Batch) { b.Put(&message.Message{Topic: names.BatchTopic}) },
		"invalid group":          func(b *rocketstore.Batch) { b.SetOffset("A", "a@b", 0, 1) },
		"reserved":               func(b *rocketstore.Batch) { b.SetOffset("A", names.BatchGroup, 0, 1) },
		"want 0 or more":         func(b *rocketstore.Batch) { b.SetOffset("A", "group", 0, -3) },
		"invalid topic":          func(b *rocketstore.Batch) { b.IfEnd("", 0, 0) },
		"the next offset is 0":   func(b *rocketstore.Batch) { b.IfEnd("C", 0, 1) },
		"the id has 0 bytes":     func(b *rocketstore.Batch) { b.IfNew("") },
		"1 offsets and 2 ids":    func(b *rocketstore.Batch) { b.IfNew(strings.Repeat("x", 9000)) },
	} {
		b := s.step(1, 1)
		spoil(b)
		require.ErrorContains(t, s.try(b), want)
		require.ErrorContains(t, s.try(b), "only once")
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	cancelled := s.NewBatch()
	cancelled.Put(msg("A", 0, "a", "", ""))
	cancelled.SetValue("key", nil)
	_, err := cancelled.Commit(ended)
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, s.try(s.NewBatch()))
	_, end := s.Bounds()
	require.Zero(t, end)
	require.Empty(t, (*assembly.Store)(s.Store).ConsumerOffsets())
	require.Empty(t, maps.Collect(s.Queues(t.Context())))
	require.NoError(t, s.try(s.step(1, 1)))

	late := s.step(2, 1)
	require.NoError(t, s.Close(t.Context()))
	require.ErrorIs(t, s.try(late), rocketstore.ErrClosed)
}

func TestEachConditionOfABatchHasOneWinner(t *testing.T) {
	const rounds = 200
	for _, policy := range []rocketstore.SyncPolicy{rocketstore.SyncInterval, rocketstore.SyncGroup} {
		s := newBatcher(t, func(o *rocketstore.Options) { o.FS, o.Sync = faultfs.AsDisk(o.FS), policy })
		var rivals sync.WaitGroup
		for range 6 {
			rivals.Go(func() {
				for n := range int64(rounds) {
					if err := s.try(s.step(n, 1)); err != nil {
						require.ErrorIs(t, err, rocketstore.ErrDuplicate)
					}
					b := s.NewBatch()
					b.Put(msg("C", 0, "", "", ""))
					b.IfEnd("C", 0, n)
					results, err := b.Commit(t.Context())
					if conflict, lost := errors.AsType[*rocketstore.ConflictError](err); lost {
						require.ErrorIs(t, err, rocketstore.ErrConflict)
						require.Greater(t, conflict.Next, n)
					} else {
						require.NoError(t, err)
						require.Equal(t, n, results[0].QueueOffset)
					}
				}
			})
		}
		rivals.Wait()
		require.Equal(t, [3]int64{rounds, rounds, rounds - 1}, s.state())
	}
}

func TestAnIDCountsForItsWindowAcrossRestartsAndRetention(t *testing.T) {
	s := newBatcher(t, func(o *rocketstore.Options) { o.DedupWindow = time.Hour })
	require.NoError(t, s.try(s.step(1, 1)))
	s.clock.Add(time.Hour.Milliseconds() - 1)
	require.NoError(t, s.try(s.step(2, 100)))
	for _, s.opts.DedupWindow = range []time.Duration{0, time.Hour} { // a tool does not know the window
		s.kill()
		gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
		require.Positive(t, gone.LogStart)
		require.Zero(t, gone.Dropped)
	}
	s.kill()
	require.ErrorIs(t, s.try(s.step(1, 1)), rocketstore.ErrDuplicate)
	s.clock.Add(1)
	require.NoError(t, s.try(s.step(1, 1)))
	require.ErrorIs(t, s.try(s.step(2, 1)), rocketstore.ErrDuplicate)
}

func TestTheOffsetOfABatchOutlivesItsSegmentAndYieldsToALaterOne(t *testing.T) {
	s := newBatcher(t, forbidKept)
	require.NoError(t, s.try(s.step(3, 3)))
	_, err := s.Put(t.Context(), &message.Message{Topic: "C", Body: make([]byte, 7900)})
	require.NoError(t, err)
	gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Force: true})
	require.NoError(t, err)
	require.Equal(t, rocketstore.Owed{IDs: 1}, gone.Dropped)
	s.kill()
	require.EqualValues(t, 3, s.state()[2])

	require.NoError(t, s.try(s.step(4, 1)))
	s.SetConsumerOffset("A", "group", 0, 1)
	require.NoError(t, s.SaveConsumerOffsets())
	s.kill()
	require.EqualValues(t, 1, s.state()[2])
}

// A loop that starts again after a timeout must not repeat the stored work.
func TestABatchThatGivesUpOnItsSyncHasMovedTheOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, syncs := hangingDisk()
		s := newBatcher(t, func(o *rocketstore.Options) {
			o.FS, o.Sync, o.FlushEvery, o.SyncTimeout = disk, rocketstore.SyncGroup, time.Hour, 2*time.Second
		})
		require.NoError(t, s.try(s.step(1, 1)))
		synctest.Wait()
		syncs.Shut()
		go func() { _ = s.try(s.step(2, 1)) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		results, err := s.step(3, 1).Commit(ctx)
		require.ErrorIs(t, err, rocketstore.ErrSyncTimeout, "a batch with an offset outlasts its context")
		require.Len(t, results, 2)
		require.Equal(t, [3]int64{1, 1, 3}, s.state())
		require.ErrorContains(t, s.try(s.step(3, 1)), "not synced in time", "no duplicate of what a power cut can take")
		require.Equal(t, [3]int64{1, 1, 3}, s.state())
		syncs.Open()
		require.ErrorIs(t, s.try(s.step(3, 1)), rocketstore.ErrDuplicate)
		require.Equal(t, [3]int64{3, 3, 3}, s.state())
		require.NoError(t, s.Close(t.Context()))
	})
}

func TestNoReaderSeesAPartOfABatch(t *testing.T) {
	longtest.Only(t)
	const pairs, batches = 150, 60
	s := newBatcher(t, func(o *rocketstore.Options) { o.SegmentSize, o.IndexEntries = 1<<20, 20_000 })
	ctx := t.Context()
	count := func(all func(func(commitlog.Record, error) bool)) (n int64) {
		for _, err := range all {
			require.NoError(t, err)
			n++
		}
		return n
	}
	var readers sync.WaitGroup
	for name, read := range map[string]func() int64{
		"Messages": func() int64 { return count(s.Messages("A", 0, 0)) },
		"Query":    func() int64 { return count(s.Query(ctx, rocketstore.QueryRequest{Topic: "A", Key: "key"})) },
		"Get": func() int64 {
			res, err := s.Get(ctx, rocketstore.GetRequest{Topic: "A", Max: 1 << 20, MaxBytes: 1 << 30})
			require.NoError(t, err)
			defer res.Release()
			return int64(len(res.Records))
		},
		"Queues": func() int64 {
			state := s.state()
			require.Equal(t, state[0], state[1])
			require.GreaterOrEqual(t, state[2]*pairs, state[0], "the offset comes with the messages")
			return state[0]
		},
	} {
		readers.Go(func() {
			for n := int64(0); n < pairs*batches && !t.Failed(); runtime.Gosched() {
				n = read()
				require.Zero(t, n%pairs, name)
			}
		})
	}
	for n := range int64(batches) {
		require.NoError(t, s.try(s.step(n+1, pairs)))
		runtime.Gosched()
	}
	readers.Wait()
}

func TestABatchStaysHiddenWhileAFullDiskStallsItsDispatch(t *testing.T) {
	s := newBatcher(t, func(o *rocketstore.Options) { o.SegmentSize, o.QueueSegmentSize, o.NoIndex = 64<<10, 2000, true })
	require.NoError(t, s.try(s.step(1, 1)))
	_, end := s.Bounds()
	require.NoError(t, errors.Join(s.WaitDispatched(t.Context(), end), (*assembly.Store)(s.Store).LimitDispatch(end), s.try(s.step(2, 150))))
	s.disk.Limit(1)
	require.NoError(t, (*assembly.Store)(s.Store).LimitDispatch(assembly.NoDispatchLimit))
	require.ErrorIs(t, s.WaitDispatched(t.Context(), end+1), rocketstore.ErrDiskFull)
	require.Equal(t, [3]int64{1, 1, 1}, s.state())
	res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "A"})
	require.NoError(t, err)
	require.Len(t, res.Records, 1)
	res.Release()

	s.kill()
	require.Equal(t, [3]int64{1, 1, 2}, s.state(), "the group must not repeat its work")
	s.disk.Limit(1 << 30)
	require.Eventually(t, func() bool { return s.state() == [3]int64{151, 151, 2} }, time.Minute, time.Millisecond)
}

func TestACopyShowsOnlyWholeBatches(t *testing.T) {
	master, copied := newBatcher(t), newBatcher(t)
	for n, pairs := range []int{3, 30, 100} {
		before := master.state()
		_, start := master.Bounds()
		results, err := master.step(int64(n+1), pairs).Commit(t.Context())
		require.NoError(t, err)
		_, end := master.Bounds()
		for at := start; at < end; _, at = copied.Bounds() {
			require.Equal(t, before, copied.state())
			_, err := (*assembly.Store)(copied.Store).MessageAt(results[0].PhysicalOffset)
			require.ErrorIs(t, err, rocketstore.ErrNotFound)
			for r, err := range (*assembly.Store)(copied.Store).Records(start) {
				require.NoError(t, err)
				require.Nil(t, r)
			}
			require.NoError(t, master.ReadRaw(at, 97, func(b []byte) error { return (*assembly.Store)(copied.Store).AppendRaw(t.Context(), at, b) }))
		}
		require.Equal(t, master.state(), copied.state())
	}
	require.ErrorIs(t, copied.try(copied.step(3, 1)), rocketstore.ErrDuplicate)
}

func TestTruncateTakesABatchBackWhole(t *testing.T) {
	for _, limited := range []bool{false, true} {
		s := newBatcher(t)
		require.NoError(t, s.try(s.step(1, 5)))
		_, end := s.Bounds()
		if limited {
			require.NoError(t, (*assembly.Store)(s.Store).LimitDispatch(end+10_000))
		}
		results, err := s.step(2, 100).Commit(t.Context())
		require.NoError(t, err)
		require.Equal(t, limited, s.state() == [3]int64{5, 5, 1})
		require.ErrorContains(t, s.Truncate(t.Context(), results[150].PhysicalOffset), "a part of the batch")
		require.NoError(t, s.Truncate(t.Context(), results[0].PhysicalOffset))
		require.Equal(t, [3]int64{5, 5, 1}, s.state())
		require.ErrorIs(t, s.try(s.step(1, 1)), rocketstore.ErrDuplicate)
		require.NoError(t, s.try(s.step(2, 1)))
		s.kill()
		require.Equal(t, [3]int64{6, 6, 2}, s.state())
		require.NoError(t, s.Truncate(t.Context(), 0))
		require.Empty(t, s.ConsumerGroups("A"))
	}
}

func TestAMillionIDsTakeUnder64MiB(t *testing.T) {
	longtest.Only(t)
	s := open(t, t.TempDir(), &rocketstore.Options{SegmentSize: 8 << 20, NoIndex: true})
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapInuse)
	}
	before := heap()
	for n := range 1000 {
		b := s.NewBatch()
		for i := range 1000 {
			b.IfNew(strconv.Itoa(n*1000 + i))
		}
		_, err := b.Commit(t.Context())
		require.NoError(t, err)
	}
	used := heap() - before
	t.Log(used>>20, "MiB")
	require.Less(t, used, int64(64<<20))
}
