package storetest

import (
	"errors"
	"fmt"
	"iter"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// cuttable is a store that can be truncated. Its clock stands still, so equal puts make equal logs.
type cuttable struct {
	*rocketstore.Store
	t *testing.T
}

func cuttableOptions(fsys mappedfile.FS, line string) *rocketstore.Options {
	o := small()
	o.FS, o.Dialect, o.HoldDelayed, o.Now = fsys, line, true, func() int64 { return 1_700_000_000_000 }
	if line == "3.1" {
		o.StateSegmentSize, o.RedoSegmentSize = 240, 200
	}
	return o
}

func openCuttable(t *testing.T, fsys mappedfile.FS, line string) cuttable {
	t.Helper()
	return cuttable{open(t, "", cuttableOptions(fsys, line)), t}
}

func (s cuttable) end() int64 {
	_, end := s.Bounds()
	return end
}

func (s cuttable) put(topic, word string, properties ...string) rocketstore.PutResult {
	p, err := message.NewProperties(append(properties, "KEYS", "k "+word)...)
	require.NoError(s.t, err)
	r, err := s.Put(s.t.Context(), &message.Message{Topic: topic, Body: []byte(strings.Repeat(word, 100)), Properties: p})
	require.NoError(s.t, err)
	return r
}

// work runs n rounds. Each commits the open transactions and puts a plain, a delayed and a prepared message.
func (s cuttable) work(word string, n int) {
	for range n {
		for _, x := range valuesOf(s.t, s.OpenTransactions(s.t.Context())) {
			_, err := s.EndTransaction(s.t.Context(), rocketstore.TransactionEnd{
				ProducerGroup: "P", PreparedOffset: x.PhysicalOffset, Number: x.Number, Commit: true,
			})
			require.NoError(s.t, err)
		}
		s.put("T", word)
		s.put("T", word, "DELAY", "1")
		s.put(word, word, "TRAN_MSG", "true", "PGROUP", "P")
	}
}

// content describes everything that readers can see.
func (s cuttable) content() (lines []string) {
	ctx := s.t.Context()
	for _, q := range valuesOf(s.t, s.Queues(ctx)) {
		for _, r := range valuesOf(s.t, s.Messages(q.Topic, q.QueueID, 0)) {
			lines = append(lines, fmt.Sprint(q, r.QueueOffset, r.PhysicalOffset, r.BodyCRC))
		}
	}
	for _, r := range valuesOf(s.t, s.Query(ctx, rocketstore.QueryRequest{Topic: "T", Key: "k"})) {
		lines = append(lines, fmt.Sprint("key at ", r.PhysicalOffset))
	}
	return append(lines, fmt.Sprint(valuesOf(s.t, s.OpenTransactions(ctx))))
}

func valuesOf[V any](t *testing.T, seq iter.Seq2[V, error]) (all []V) {
	t.Helper()
	for v, err := range seq {
		require.NoError(t, err)
		all = append(all, v)
	}
	return all
}

// addTail adds messages that will be cut, and saves progress that covers them.
func (s cuttable) addTail() {
	s.work("lost", 8)
	s.content()
	n := int64(len(valuesOf(s.t, s.Messages("T", 0, 0))))
	s.SetConsumerOffset("T", "G", 0, n)
	(*assembly.Store)(s.Store).SetDelay(progress.Delay{Level: 1, Offset: n})
	require.NoError(s.t, s.Checkpoint(s.t.Context()))
}

func (s cuttable) requireProgress(want int) {
	at, _ := s.ConsumerOffset("T", "G", 0)
	require.EqualValues(s.t, want, at)
	require.EqualValues(s.t, want, (*assembly.Store)(s.Store).DelayOffsets()[1])
}

func TestATruncatedStoreEqualsOneThatNeverHadTheTail(t *testing.T) {
	longtest.Only(t)
	for _, line := range []string{"3.1", "4.9", "5.3"} {
		for _, kept := range []int{0, 1, 9} {
			t.Run(fmt.Sprint(line, "/", kept), func(t *testing.T) {
				dir, o := golden.TempDir(t), cuttableOptions(nil, line)
				s, twin := cuttable{open(t, dir, o), t}, openCuttable(t, memfs.New(), line)
				s.work("kept", kept)
				twin.work("kept", kept)
				s.addTail()
				require.NoError(t, s.Close(t.Context()))
				s.Store = open(t, dir, o)
				s.addTail()

				require.NoError(t, s.Truncate(t.Context(), twin.end()))
				require.Equal(t, twin.content(), s.content())
				s.requireProgress(kept)
				s.work("new", 6)
				twin.work("new", 6)
				require.Equal(t, twin.content(), s.content())

				require.NoError(t, s.Close(t.Context()))
				d, err := read.Open(os.DirFS(dir))
				require.NoError(t, err)
				for _, f := range valuesOf(t, check.Run(t.Context(), d, check.Options{})) {
					require.NotEqual(t, finding.Error, f.Severity, "%+v", f)
				}
				s.Store = open(t, dir, o)
				require.Empty(t, s.Report().Warnings)
				require.Equal(t, twin.content(), s.content())
			})
		}
	}
}

func TestTruncateSurvivesAPowerCutAtAnyStep(t *testing.T) {
	for _, line := range []string{"3.1", "4.9"} {
		base := crashfs.New(memfs.New())
		s := openCuttable(t, base, line)
		s.work("kept", 6)
		at, want := s.end(), s.content()
		s.addTail()
		oldEnd, old := s.end(), s.content()
		require.NoError(t, s.Close(t.Context()))
		for step, done := 0, false; !done; step += longtest.Size(7, 1) {
			disk := crashfs.New(base.Image(1))
			s := openCuttable(t, disk, line)
			disk.CrashAfter(disk.Steps() + step)
			done = s.Truncate(t.Context(), at) == nil
			for _, seed := range []uint64{0, 1, uint64(step) + 2} {
				after := openCuttable(t, disk.Image(seed), line)
				require.Empty(t, after.Report().Lost)
				if after.end() == oldEnd {
					require.Equal(t, old, after.content(), "%s, step %d, seed %d", line, step, seed)
				}
				if !done {
					require.NoError(t, after.Truncate(t.Context(), at))
				}
				require.Equal(t, want, after.content(), "%s, step %d, seed %d", line, step, seed)
				after.requireProgress(6)
				require.EqualValues(t, 6, after.put("T", "new").QueueOffset)
				require.NoError(t, after.Abandon())
			}
		}
	}
}

func TestTruncateAcceptsExactlyTheRecordBoundaries(t *testing.T) {
	o := cuttableOptions(nil, "4.9")
	o.LogDirs = []string{golden.TempDir(t), golden.TempDir(t)}
	s := cuttable{open(t, golden.TempDir(t), o), t}
	var puts []rocketstore.PutResult
	for range 12 {
		puts = append(puts, s.put("T", "fifteen-letters"))
	}
	for i, put := range slices.Backward(puts) {
		start, end := put.PhysicalOffset, put.PhysicalOffset+int64(put.Size)
		for _, wrong := range []int64{-1, start + 1, end + 1, s.end() + 1} {
			require.Error(t, s.Truncate(t.Context(), wrong))
		}
		require.NoError(t, s.Truncate(t.Context(), end))
		require.NoError(t, s.Truncate(t.Context(), start))
		require.Equal(t, start, s.end())
		require.Len(t, valuesOf(t, (*assembly.Store)(s.Store).Records(0)), i)
	}
	require.ErrorContains(t, open(t, golden.TempDir(t), small()).Truncate(t.Context(), 0), "HoldDelayed")
}

func TestAFailedTruncateStopsTheStoreAndLosesNothing(t *testing.T) {
	disk := crashfs.New(memfs.New())
	s := openCuttable(t, disk, "4.9")
	s.put("T", "kept")
	at := s.put("T", "lost").PhysicalOffset
	want := s.content()
	disk.Fail(crashfs.OpWrite, "rocketstore.new.commitlog*", syscall.ENOSPC)
	require.ErrorIs(t, s.Truncate(t.Context(), at), rocketstore.ErrDiskFull)
	require.ErrorIs(t, s.Sync(), rocketstore.ErrClosed)
	require.Equal(t, want, openCuttable(t, disk, "4.9").content())
}

func TestASyncedPutAfterTruncateIsDurable(t *testing.T) {
	disk := crashfs.New(memfs.New())
	o := cuttableOptions(disk, "4.9")
	o.Sync = rocketstore.SyncGroup
	s := cuttable{open(t, "", o), t}
	s.put("T", "kept")
	require.NoError(t, s.Truncate(t.Context(), s.put("T", "lost").PhysicalOffset))
	s.put("T", "new")
	want := s.content()
	require.Len(t, valuesOf(t, (*assembly.Store)(s.Store).Records(0)), 2)
	require.Equal(t, want, openCuttable(t, disk.Image(0), "4.9").content())
}

func TestReadersSeeOnlyWholeRecordsDuringTruncate(t *testing.T) {
	s := openCuttable(t, memfs.New(), "4.9")
	s.put("T", "kept")
	read := func() error {
		got, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T"})
		defer got.Release()
		oldest := int64(-1)
		for r, queryErr := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: "T", Key: "kept"}) {
			oldest, err = r.PhysicalOffset, errors.Join(err, queryErr)
		}
		for _, r := range got.Records {
			err = errors.Join(err, r.CheckBody())
		}
		if oldest != 0 || len(got.Records) == 0 {
			return errors.Join(err, errors.New("the kept message is missing"))
		}
		return err
	}
	var stop atomic.Bool
	var reader sync.WaitGroup
	defer reader.Wait()
	defer stop.Store(true)
	reader.Go(func() {
		for ; !stop.Load(); runtime.Gosched() {
			if err := read(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for round, at := 0, s.end(); round < 30; round++ {
		for range 20 {
			s.put("T", fmt.Sprint("round", round))
		}
		borrowed, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T", Offset: 1})
		require.NoError(t, err)
		require.NoError(t, s.Truncate(t.Context(), at))
		require.NoError(t, borrowed.Records[0].CheckBody())
		borrowed.Release()
	}
}

func TestLoopsThatPassedTheCutEndWithAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openCuttable(t, memfs.New(), "4.9")
		s.put("T", "kept")
		at := s.put("T", "lost").PhysicalOffset
		var passed error
		go func() {
			for _, passed = range s.Tail(t.Context(), "T", 0, 0) {
			}
		}()
		slow, stop := iter.Pull2(s.Tail(t.Context(), "T", 0, 0))
		defer stop()
		records, stopRecords := iter.Pull2((*assembly.Store)(s.Store).Records(0))
		defer stopRecords()
		_, _, _ = slow()
		_, _, _ = records()
		synctest.Wait()
		require.NoError(t, s.Truncate(t.Context(), at))
		synctest.Wait()
		require.ErrorIs(t, passed, rocketstore.ErrTruncated)
		_, err, _ := records()
		require.ErrorIs(t, err, rocketstore.ErrTruncated)
		s.put("T", "new")
		r, err, _ := slow()
		require.NoError(t, err)
		require.Contains(t, string(r.Body), "new")
	})
}

func TestTheDispatchLimitHidesLaterRecords(t *testing.T) {
	disk := memfs.New()
	s := openCuttable(t, disk, "4.9")
	requireVisible := func(n int) {
		t.Helper()
		require.Len(t, valuesOf(t, s.Messages("T", 0, 0)), n)
		require.Len(t, valuesOf(t, s.Query(t.Context(), rocketstore.QueryRequest{Topic: "T", Key: "k"})), n)
	}
	require.Error(t, (*assembly.Store)(s.Store).LimitDispatch(-1))
	require.NoError(t, (*assembly.Store)(s.Store).LimitDispatch(0))
	var ends []int64
	for range 80 { // more segments than dispatch may lag
		s.put("T", "word")
		ends = append(ends, s.end())
	}
	for i, end := range ends[:40] {
		require.NoError(t, (*assembly.Store)(s.Store).LimitDispatch(end-1))
		requireVisible(i)
		require.NoError(t, (*assembly.Store)(s.Store).LimitDispatch(end))
		requireVisible(i + 1)
	}
	require.NoError(t, s.Truncate(t.Context(), ends[41]))
	_, err := s.Put(t.Context(), &message.Message{Topic: "T"})
	require.ErrorContains(t, err, "dispatch limit")
	require.NoError(t, (*assembly.Store)(s.Store).LimitDispatch(s.end()))
	require.EqualValues(t, 42, s.put("T", "new").QueueOffset)
	requireVisible(42)
	require.NoError(t, s.Close(t.Context()))
	s = openCuttable(t, disk, "4.9")
	requireVisible(43)
}

func TestTruncateKeepsTheOffsetInAQueueThatRetentionHasRemoved(t *testing.T) {
	s := alarms{newBatcher(t)}
	s.put(msg("T", 3, "read", "tag", "key"))
	s.SetConsumerOffset("T", "group", 3, 1)
	s.expireAll()
	for _, topic := range []string{"Other", "T", "Other", "T"} {
		require.NoError(t, s.Truncate(t.Context(), s.put(msg(topic, 3, "cut", "tag", "key"))))
	}
	at, _ := s.ConsumerOffset("T", "group", 3)
	require.EqualValues(t, 1, at)
}
