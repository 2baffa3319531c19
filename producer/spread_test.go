package producer_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// inSpread runs f with a broker that announces spread batches until it is replaced. No request is unanswered.
func inSpread(t *testing.T, f func(t *testing.T, j *jam, replaced *atomic.Bool)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var replaced atomic.Bool
		j := newJam(t, producer.Options{}, func(req *remoting.Command) *remoting.Command {
			if replaced.Load() {
				return req.Reply(remoting.Success)
			}
			return req.Reply(remoting.Success, remoting.Bool(remoting.FieldKeepsIDs, true),
				remoting.Bool(remoting.FieldTakesSpread, true), remoting.Bool(remoting.FieldTakesBinary, true))
		})
		j.release()
		for id := range int32(9) { // fewer queues keep their own batches
			_, err := j.SendTo(t.Context(), msg("T", "first"), producer.Queue{Topic: "T", BrokerName: "a", QueueID: id})
			require.NoError(t, err)
		}
		j.shut()
		f(t, j, &replaced)
	})
}

// spreadOver sends the numbers below 200 to 50 queues, lets the broker answer, and returns the outcomes.
func (j *jam) spreadOver() []outcome {
	var all sync.WaitGroup
	outcomes := make([]outcome, 200)
	j.before = len(j.broker.got())
	for i := range outcomes {
		all.Add(1)
		q := producer.Queue{Topic: "T", BrokerName: "a", QueueID: int32(i % 50)}
		require.NoError(j.t, j.AsyncTo(context.Background(), msg("T", strconv.Itoa(i)), q, func(r producer.Result, err error) {
			outcomes[i] = outcome{r, err}
			all.Done()
		}))
	}
	synctest.Wait()
	j.release()
	all.Wait()
	return outcomes
}

// answerSpread makes the broker give each message of a spread batch its number as offset and id, or else a refusal.
func (j *jam) answerSpread(refusals map[int]*batchbody.Refusal) {
	j.refuses(func(req *remoting.Command) *remoting.Command {
		if req.Code != remoting.SendSpreadBatch {
			return nil
		}
		var ids []string
		resp := req.Reply(remoting.FlushDiskTimeout, remoting.Int("queueId", 0), remoting.Int("queueOffset", 0))
		for _, item := range itemsOf(req) {
			n, _ := strconv.Atoi(string(item.Body))
			resp.Body = (batchbody.Outcome{QueueOffset: int64(n), Refusal: refusals[n]}).AppendTo(resp.Body)
			if refusals[n] == nil {
				ids = append(ids, string(item.Body))
			}
			delete(refusals, n)
		}
		resp.Fields.Set("msgId", strings.Join(ids, ","))
		return resp
	})
}

func TestSendsToManyQueuesShareARequestAndKeepTheirOwnOutcomes(t *testing.T) {
	inSpread(t, func(t *testing.T, j *jam, _ *atomic.Bool) {
		j.answerSpread(map[int]*batchbody.Refusal{})
		outcomes := j.spreadOver()
		require.LessOrEqual(t, len(j.requests()), 33)
		for _, req := range j.broker.got(remoting.SendSpreadBatch) {
			require.Equal(t, remoting.Binary, req.Codec)
			for _, item := range itemsOf(req) {
				n, _ := strconv.Atoi(string(item.Body))
				r := outcomes[n].result
				require.ErrorIs(t, outcomes[n].err, producer.ErrUnconfirmed)
				require.Equal(t, []any{producer.FlushDiskTimeout, int32(n % 50), int32(n % 50), int64(n), string(item.Body)},
					[]any{r.Status, item.QueueID, r.Queue.QueueID, r.QueueOffset, r.OffsetID})
			}
		}
	})
}

// fill leaves so many requests unanswered that all further sends share one.
func (j *jam) fill() {
	for range 32 {
		j.send("filler")
		synctest.Wait()
	}
}

func TestEachRefusalInASpreadBatchConcernsOneSend(t *testing.T) {
	inSpread(t, func(t *testing.T, j *jam, _ *atomic.Bool) {
		j.fill()
		j.answerSpread(map[int]*batchbody.Refusal{1: {Code: 13}, 2: {Code: 14, Remark: remoting.UnknownOutcome}, 3: {Code: 14, Follower: true}})
		outcomes := j.spreadOver()
		for n, unknown := range map[int]bool{1: false, 2: true} {
			var failed *producer.SendError
			require.ErrorAs(t, outcomes[n].err, &failed)
			require.Equal(t, unknown, failed.MayBeStored)
		}
		require.NoError(t, outcomes[3].err)
		require.Equal(t, "4", outcomes[4].result.OffsetID)
		require.Equal(t, []string{"3"}, j.requests()[1:], "only what a follower has refused goes again")
	})
}

func TestASpreadBatchWithoutOutcomesFailsAllItsSends(t *testing.T) {
	for code, unknown := range map[int32]bool{remoting.Success: true, remoting.NoPermission: false} {
		inSpread(t, func(t *testing.T, j *jam, _ *atomic.Bool) {
			j.fill()
			j.refuses(func(req *remoting.Command) *remoting.Command { return req.Reply(code) })
			for _, o := range j.spreadOver() {
				var failed *producer.SendError
				require.ErrorAs(t, o.err, &failed)
				require.Equal(t, unknown, failed.MayBeStored)
			}
			require.Len(t, j.requests(), 1)
		})
	}
}

func TestAnotherBrokerAtTheAddressGetsOnlyWhatItKnows(t *testing.T) {
	inSpread(t, func(t *testing.T, j *jam, replaced *atomic.Bool) {
		replaced.Store(true)
		j.broker.conn().Close()
		synctest.Wait()
		(*client.Client)(j.Client()).Heartbeat(t.Context())
		outcomes := j.spreadOver()
		for i, o := range outcomes {
			require.NoError(t, o.err)
			require.EqualValues(t, i%50, o.result.Queue.QueueID)
			require.True(t, i < 50 || o.result.QueueOffset > outcomes[i-50].result.QueueOffset, "send %d has overtaken", i)
		}
		for _, req := range j.broker.got()[j.before:] {
			require.NotEqual(t, remoting.SendSpreadBatch, req.Code)
			require.Equal(t, remoting.JSON, req.Codec)
		}
	})
}

func TestSelectorsShareACopyOfTheQueuesUntilOneChangesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.topic("T", 8, w.broker("a"))
		p, copies := w.start(producer.Options{}), map[*producer.Queue]bool{}
		for i := range 100 {
			_, err := p.SendSelect(t.Context(), msg("T", "x"), func(queues []producer.Queue, _ *message.Message, _ any) (producer.Queue, error) {
				require.True(t, slices.IsSortedFunc(queues, route.CompareQueues))
				copies[&queues[0]] = true
				if i%20 == 0 {
					slices.Reverse(queues)
				}
				return queues[0], nil
			}, nil)
			require.NoError(t, err)
		}
		require.Less(t, len(copies), 80) // under the race detector, a pool drops a quarter
	})
}
