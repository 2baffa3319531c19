package storetest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// withSmallStore runs f with a small store in memory, under a fake clock.
func withSmallStore(t *testing.T, f func(t *testing.T, s *rocketstore.Store, o *rocketstore.Options)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		o := small()
		o.FS, o.HoldDelayed = memfs.New(), true
		f(t, open(t, "", o), o)
	})
}

// putNumbered puts messages of 1 KB into queue 0 of topic T. Each body starts with its number.
func putNumbered(t *testing.T, s *rocketstore.Store, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		_, err := s.Put(t.Context(), msg("T", 0, fmt.Sprintf("%-1000d", i), "", ""))
		require.NoError(t, err)
	}
}

// follower collects what an iterator yields. Read its fields after synctest.Wait.
type follower struct {
	numbers []int
	errs    []error
	ended   bool
}

func follow(records iter.Seq2[commitlog.Record, error]) *follower {
	f := new(follower)
	go func() {
		for r, err := range records {
			if err != nil {
				f.errs = append(f.errs, err)
				continue
			}
			n, _ := strconv.Atoi(strings.TrimSpace(string(r.Body)))
			f.numbers = append(f.numbers, n)
		}
		f.ended = true
	}()
	synctest.Wait()
	return f
}

func (f *follower) requireEnded(t *testing.T, want error) {
	t.Helper()
	synctest.Wait()
	require.True(t, f.ended)
	require.Len(t, f.errs, 1)
	require.ErrorIs(t, f.errs[0], want)
}

func TestTailWaitsForNewMessagesFromEachStartingPoint(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, _ *rocketstore.Options) {
		early, other := follow(s.Tail(t.Context(), "T", 0, 0)), follow(s.Tail(t.Context(), "T", 1, 0))
		putNumbered(t, s, 0, 3)
		firsts := map[*follower]int{early: 0}
		for from, first := range map[int64]int{rocketstore.FromOldest: 0, rocketstore.FromEnd: 3, 1: 1, 3: 3} {
			firsts[follow(s.Tail(t.Context(), "T", 0, from))] = first
		}
		ctx, cancel := context.WithCancel(t.Context())
		leaving := follow(s.Tail(ctx, "T", 0, 3))
		cancel()
		leaving.requireEnded(t, context.Canceled)
		putNumbered(t, s, 3, 300)
		synctest.Wait()
		require.NoError(t, s.Close(t.Context()))
		for f, first := range firsts {
			f.requireEnded(t, rocketstore.ErrClosed)
			require.Equal(t, span(first, 300), f.numbers)
		}
		other.requireEnded(t, rocketstore.ErrClosed)
		require.Empty(t, other.numbers)
	})
}

func TestTailRefusesWhatCanNeverArrive(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, o *rocketstore.Options) {
		putNumbered(t, s, 0, 3)
		for topic, end := range map[string]int{"T": 3, "Unknown": 0} {
			f := follow(s.Tail(t.Context(), topic, 0, 4))
			require.True(t, f.ended)
			require.EqualError(t, errors.Join(f.errs...), fmt.Sprintf("topic %q, queue 0: offset 4 is past the end of the queue at %d", topic, end))
		}
		for topic, id := range map[string]int32{"": 0, "a b": 0, "a/b": 0, "T": -1} {
			follow(s.Tail(t.Context(), topic, id, 0)).requireEnded(t, consumequeue.ErrName)
		}
		require.NoError(t, s.Close(t.Context()))
		follow(s.Tail(t.Context(), "T", 0, 0)).requireEnded(t, rocketstore.ErrClosed)
		o.ReadOnly = true
		f := follow(open(t, "", o).Tail(t.Context(), "T", 0, 0))
		f.requireEnded(t, mappedfile.ErrReadOnly)
		require.Equal(t, span(0, 3), f.numbers)
	})
}

func TestTailReportsMessagesThatRetentionDeleted(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, _ *rocketstore.Options) {
		putNumbered(t, s, 0, 30)
		next, stop := iter.Pull2(s.Tail(t.Context(), "T", 0, rocketstore.FromOldest))
		defer stop()
		kept, err, _ := next()
		require.NoError(t, err)
		gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
		_, err, _ = next()
		require.Equal(t, &rocketstore.OffsetError{Topic: "T", Min: gone.Messages, Max: 30, Offset: 1}, err)
		r, err, _ := next()
		require.NoError(t, err)
		require.Equal(t, gone.Messages, r.QueueOffset)
		require.Equal(t, "0", strings.TrimSpace(string(kept.Body)))
		for from, errs := range map[int64]int{0: 1, rocketstore.FromOldest: 0} {
			f := follow(s.Tail(t.Context(), "T", 0, from))
			require.Len(t, f.errs, errs)
			require.Equal(t, span(int(gone.Messages), 30), f.numbers)
		}
	})
}

func TestTailOutlivesTheFilesOfAnIdleQueue(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, _ *rocketstore.Options) {
		putNumbered(t, s, 0, 2)
		f := follow(s.Tail(t.Context(), "T", 0, 0))
		_, err := s.Put(t.Context(), msg("U", 0, strings.Repeat("x", 7000), "", ""))
		require.NoError(t, err)
		gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
		require.Len(t, gone.Queues, 1)
		putNumbered(t, s, 2, 4)
		synctest.Wait()
		require.Empty(t, f.errs)
		require.Equal(t, span(0, 4), f.numbers)
	})
}

// overwriteLog changes bytes in the first segment.
func overwriteLog(t *testing.T, fsys mappedfile.FS, at int64, b []byte) {
	t.Helper()
	overwrite(t, fsys, "commitlog/"+mappedfile.SegmentName(0), at, b)
}

func TestTailContinuesAfterADamagedRecord(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, o *rocketstore.Options) {
		putNumbered(t, s, 0, 3)
		synctest.Wait()
		overwriteLog(t, o.FS, 1500, []byte("?"))
		f := follow(s.Tail(t.Context(), "T", 0, 0))
		require.Equal(t, []int{0, 2}, f.numbers)
		require.ErrorIs(t, errors.Join(f.errs...), rocketstore.ErrCorrupt)
		require.False(t, f.ended)
	})
}
