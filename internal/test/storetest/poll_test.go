package storetest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// putBodies puts messages whose tag is their body, and returns the last result.
func putBodies(t *testing.T, s *rocketstore.Store, topic string, id int32, bodies ...string) (res rocketstore.PutResult) {
	t.Helper()
	for _, body := range bodies {
		var err error
		res, err = s.Put(t.Context(), msg(topic, id, body, body, "key"))
		require.NoError(t, err)
	}
	return res
}

// polled is the outcome of one Poll: each record as "index:body", and all errors.
type polled struct {
	records []string
	err     error
}

func poll(ctx context.Context, s *rocketstore.Store, requests []rocketstore.GetRequest) polled {
	results, err := s.Poll(ctx, requests)
	p := polled{err: err}
	for _, res := range results {
		for _, r := range res.Records {
			p.records = append(p.records, fmt.Sprintf("%d:%s", res.Index, r.Body))
		}
		p.err = errors.Join(p.err, res.Err)
		res.Release()
	}
	return p
}

// sleepingPoll starts a Poll and requires that it waits.
func sleepingPoll(t *testing.T, s *rocketstore.Store, requests []rocketstore.GetRequest) <-chan polled {
	t.Helper()
	done := make(chan polled, 1)
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		done <- poll(ctx, s, requests)
	}()
	synctest.Wait()
	require.Empty(t, done)
	return done
}

func TestPollGivesEachQueueItsTurn(t *testing.T) {
	s := open(t, "", neverSyncing(memfs.New()))
	putBodies(t, s, "Busy", 0, "a", "b", "c", "d", "e")
	putBodies(t, s, "Calm", 0, "x")
	requests := []rocketstore.GetRequest{
		{Topic: "Busy", Max: 2}, {Topic: "None"}, {Topic: "Calm", Offset: rocketstore.FromOldest}, {Topic: "Calm", Offset: rocketstore.FromEnd},
	}
	require.Equal(t, polled{records: []string{"0:a", "0:b", "2:x"}}, poll(t.Context(), s, requests))
	putBodies(t, s, "Calm", 0, "y")
	require.Equal(t, polled{records: []string{"0:c", "0:d", "2:y", "3:y"}}, poll(t.Context(), s, requests))
}

func TestPollWaitsOnThousandsOfQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, "", neverSyncing(memfs.New()))
		requests := make([]rocketstore.GetRequest, 10_000)
		for i := range requests {
			requests[i] = rocketstore.GetRequest{Topic: fmt.Sprint("T", i/10), QueueID: int32(i % 10)}
		}
		done := sleepingPoll(t, s, requests)
		putBodies(t, s, "Other", 0, "a")
		last := putBodies(t, s, "T777", 7, "b")
		require.Equal(t, polled{records: []string{"7777:b"}}, <-done)
		require.ErrorIs(t, (<-sleepingPoll(t, s, requests)).err, context.DeadlineExceeded)

		done = sleepingPoll(t, s, requests)
		require.NoError(t, s.Truncate(t.Context(), last.PhysicalOffset))
		putBodies(t, s, "T777", 7, "c")
		require.ErrorIs(t, (<-done).err, rocketstore.ErrTruncated)
		require.Equal(t, polled{records: []string{"7777:c"}}, poll(t.Context(), s, requests))

		done = sleepingPoll(t, s, requests)
		require.NoError(t, s.Close(t.Context()))
		require.ErrorIs(t, (<-done).err, rocketstore.ErrClosed)
	})
}

// Dispatch writes the first unit of a long batch well before it shows it.
func TestPollWakesAfterALongBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, "", neverSyncing(memfs.New()))
		first := sleepingPoll(t, s, []rocketstore.GetRequest{{Topic: "First"}})
		filtered := sleepingPoll(t, s, []rocketstore.GetRequest{{Topic: "T", Filter: func(code int64) bool { return code == 'z' }}})
		b := s.NewBatch()
		b.Put(msg("First", 0, "a", "a", "key"))
		for range 3000 {
			b.Put(unawaited(1))
		}
		b.Put(msg("T", 0, "z", "z", "key"))
		_, err := b.Commit(t.Context())
		require.NoError(t, err)
		require.Equal(t, polled{records: []string{"0:a"}}, <-first)
		require.Equal(t, polled{records: []string{"0:z"}}, <-filtered)
	})
}

func TestPollAndMessageReportTheProblemsOfOneQueue(t *testing.T) {
	ctx, o := t.Context(), neverSyncing(memfs.New())
	s := open(t, "", o)
	damaged := putBodies(t, s, "Damaged", 0, "a")
	putBodies(t, s, "Damaged", 0, "b")
	putBodies(t, s, "Sound", 0, "c")
	kept, err := s.Message(ctx, "Sound", 0, 0)
	require.NoError(t, err)
	f, err := o.FS.OpenFile("commitlog/"+mappedfile.SegmentName(0), os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("?"), damaged.PhysicalOffset+88) // the body
	require.NoError(t, errors.Join(err, f.Close()))

	requests := []rocketstore.GetRequest{{Topic: "Damaged"}, {Topic: "Sound"}, {Topic: "Sound", Offset: 9}}
	got := poll(ctx, s, requests)
	var outside *rocketstore.OffsetError
	require.Equal(t, []string{"1:c"}, got.records)
	require.ErrorIs(t, got.err, rocketstore.ErrCorrupt)
	require.ErrorAs(t, got.err, &outside)
	require.Equal(t, polled{records: []string{"0:b"}}, poll(ctx, s, requests))

	_, err = s.Message(ctx, "Damaged", 0, 0)
	require.ErrorIs(t, err, rocketstore.ErrCorrupt)
	for _, topic := range []string{"Sound", "None"} {
		for _, offset := range []int64{-1, 1, math.MaxInt64} {
			_, err = s.Message(ctx, topic, 0, offset)
			require.ErrorIs(t, err, rocketstore.ErrNotFound)
			require.ErrorAs(t, err, &outside)
		}
	}
	require.NoError(t, s.Close(ctx))
	require.Equal(t, "c", string(kept.Body))
	_, err = s.Message(ctx, "Sound", 0, 0)
	require.ErrorIs(t, err, rocketstore.ErrClosed)
}

func TestPollRefuses(t *testing.T) {
	ctx, o := t.Context(), neverSyncing(memfs.New())
	s := open(t, "", o)
	putBodies(t, s, "T", 0, "a")
	require.ErrorContains(t, poll(ctx, s, nil).err, "at least one")
	for _, bad := range []rocketstore.GetRequest{{Topic: "a.b", Offset: 1}, {}, {Topic: "T", QueueID: -1}, {Topic: "T", Offset: -3}} {
		require.ErrorContains(t, poll(ctx, s, []rocketstore.GetRequest{{Topic: "T"}, bad}).err, "request 1")
	}
	require.NoError(t, s.Close(ctx))
	o.ReadOnly = true
	s, requests := open(t, "", o), []rocketstore.GetRequest{{Topic: "T"}}
	require.Equal(t, polled{records: []string{"0:a"}}, poll(ctx, s, requests))
	require.ErrorIs(t, poll(ctx, s, requests).err, mappedfile.ErrReadOnly)
}

// Readers pass one message round a ring, so a single lost wake-up stops them all.
func TestPollLosesNoWakeUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, "", neverSyncing(memfs.New()))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var readers sync.WaitGroup
		for id := range int32(4) {
			readers.Go(func() {
				requests := []rocketstore.GetRequest{{Topic: "A", QueueID: id}, {Topic: "B", QueueID: id}, {Topic: "Idle"}}
				for i := range 500 {
					got := poll(ctx, s, requests)
					_, err := s.Put(ctx, &message.Message{Topic: requests[i%2].Topic, QueueID: (id + 1) % 4})
					if err != nil || len(got.records) != 1 {
						t.Errorf("round %d: polled %v, put: %v", i, got, err)
						return
					}
				}
			})
		}
		putBodies(t, s, "A", 0, "go")
		readers.Wait()
	})
}

func TestReadsAndStatsSeeTrimsAndStagedPuts(t *testing.T) {
	ctx, o := t.Context(), neverSyncing(memfs.New())
	o.Write = mappedfile.Staged
	s := open(t, "", o)
	putBodies(t, s, "Gone", 0, "x")
	putBodies(t, s, "T", 0, "a", "b", "c")
	_, err := s.Message(ctx, "T", 0, 2)
	require.NoError(t, err)
	require.NoError(t, errors.Join(s.Trim(ctx, "T", 0, 2), s.DeleteTopic(ctx, "Gone")))
	_, err = s.Message(ctx, "T", 0, 1)
	require.ErrorIs(t, err, rocketstore.ErrNotFound)
	stats := s.Stats()
	require.Equal(t, []int64{1, 1}, []int64{stats.Queues, stats.Messages})

	putBodies(t, s, "Gone", 0, "y")
	requests := []rocketstore.GetRequest{{Topic: "T"}, {Topic: "Gone"}, {Topic: "Gone", Offset: rocketstore.FromEnd}}
	var outside *rocketstore.OffsetError
	require.ErrorAs(t, poll(ctx, s, requests).err, &outside)
	require.Equal(t, rocketstore.OffsetError{Topic: "T", Min: 2, Max: 3}, *outside)
	require.Equal(t, polled{records: []string{"0:c", "1:y"}}, poll(ctx, s, requests))
}
