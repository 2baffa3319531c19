package storetest

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestSetCompactedRefusesATopicOfAWorkQueue(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		ctx := t.Context()
		s.put(msg("T", 0, "x", "tag", "key"))
		work := func(finish func(*workqueue.Job) error) {
			q, err := workqueue.Open(s.Store, "T", "G", nil)
			require.NoError(t, err)
			require.ErrorContains(t, s.SetCompacted("T"), "group G has an open work queue on topic T")
			jobs, err := q.Receive(ctx, 1)
			require.NoError(t, err)
			require.NoError(t, finish(jobs[0]))
			require.NoError(t, q.Close(ctx))
		}
		work(func(j *workqueue.Job) error { return j.Retry(ctx, time.Hour) })
		for _, step := range []func(){func() {}, s.restart, func() { s.after(2 * time.Hour); pass(time.Minute) }} {
			step()
			require.ErrorContains(t, s.SetCompacted("T"), "group G has 1 open jobs in topic T")
		}
		require.NoError(t, s.SetCompacted("Other"))
		work(func(j *workqueue.Job) error { return j.Ack(ctx) })
		require.NoError(t, s.SetCompacted("T"))
	})
}

// waitingKinds returns, by the words of its refusal, each way in which a message with some properties can wait for topic T.
func (s alarms) waitingKinds(body string, properties ...string) map[string]*message.Message {
	return map[string]*message.Message{
		"a timer waits":           s.timed(body, time.Hour, properties...),
		"a delayed message waits": with(&message.Message{Topic: "T", QueueID: 3, Body: []byte(body), Properties: "DELAY\x0117\x02"}, properties...),
		"a transaction is open":   transactional(s.t, body, properties...),
	}
}

func TestSetCompactedRefusesATopicForWhichAnUnfitMessageWaits(t *testing.T) {
	for _, engine := range []rocketstore.Engine{rocketstore.HalfTopic, rocketstore.StateTable} {
		for _, kind := range []string{"a timer waits", "a delayed message waits", "a transaction is open"} {
			for body, properties := range map[string][]string{"no key": nil, strings.Repeat("x", 3300): {"KEYS", "k"}} {
				withAlarms(t, func(t *testing.T, s alarms) {
					s.put(s.waitingKinds("fit", "KEYS", "fit")[kind])
					res, err := s.Put(t.Context(), s.waitingKinds(body, properties...)[kind])
					require.NoError(t, err)
					require.ErrorContains(t, s.SetCompacted("T"), kind+" for topic T")
					require.NoError(t, s.SetCompacted("Other"))
					switch kind {
					case "a timer waits":
						require.NoError(t, s.CancelTimer(t.Context(), res.PhysicalOffset))
					case "a delayed message waits":
						require.Equal(t, "fit "+body, s.after(2*time.Hour))
						s.trim("T", 3, 2)
					default:
						_, err = s.EndTransaction(t.Context(), endOf(res, false))
						require.NoError(t, err)
					}
					require.NoError(t, s.SetCompacted("T"))
				}, smallCompaction, func(o *rocketstore.Options) { o.Transactions, o.StateSegmentSize, o.RedoSegmentSize = engine, 240, 200 })
			}
		}
	}
}

func TestSetCompactedAndARunningPutWithoutAKeyNeverBothSucceed(t *testing.T) {
	for _, properties := range []message.Properties{"DELAY\x010\x02", "TIMER_DELAY_SEC\x0160\x02"} { // both make the put read the clock
		var stalls atomic.Bool
		withAlarms(t, func(t *testing.T, s alarms) {
			synctest.Wait()
			stalls.Store(true)
			done := make(chan error)
			go func() {
				_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("x"), Properties: properties})
				done <- err
			}()
			synctest.Wait()
			require.False(t, stalls.Load())
			set, put := s.SetCompacted("T"), <-done
			if set == nil {
				require.ErrorContains(t, put, "T is a compacted topic")
				return
			}
			require.ErrorContains(t, set, "want a key")
			require.NoError(t, put)
			s.put(msg("T", 0, "the topic is still ordinary", "tag", ""))
		}, func(o *rocketstore.Options) {
			now := o.Now
			o.Now = func() int64 {
				if stalls.Swap(false) {
					time.Sleep(100 * time.Millisecond)
				}
				return now()
			}
		})
	}
}

func TestABatchFromBeforeSetCompactedNeedsKeysToo(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		var batches []*rocketstore.Batch
		for _, m := range []*message.Message{msg("T", 0, "x", "tag", "key"), msg("T", 0, "x", "tag", ""), s.timed("x", time.Hour)} {
			b := s.NewBatch()
			b.Put(msg("Other", 0, "x", "tag", ""))
			b.Put(m)
			batches = append(batches, b)
		}
		require.NoError(t, s.SetCompacted("T"))
		require.NoError(t, s.try(batches[0]))
		for _, b := range batches[1:] {
			require.ErrorContains(t, s.try(b), "T is a compacted topic")
		}
		require.Len(t, bodies(t, s.Store, "Other", 0), 1)
	})
}

func TestACompactedTopicKeepsNoSegmentThatRemovalsHaveEmptied(t *testing.T) {
	p, ctx := newPrices(t), t.Context()
	p.set("replaced", "old")
	p.set("live", "x")
	p.fill("Busy", 0, 40)
	p.set("replaced", "new")
	p.compact()
	expire := func() int {
		_, err := p.Expire(ctx, rocketstore.ExpireOptions{})
		require.NoError(t, err)
		return int(p.Stats().Segments)
	}
	require.Greater(t, expire(), 4)
	require.NoError(t, p.DeleteTopic(ctx, "Busy"))
	require.Equal(t, 1, expire())
	p.eachOpening(func() { require.Equal(t, []int64{1, 2}, p.check()) })
}
