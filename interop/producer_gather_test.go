//go:build interop

package interop_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/producer"
)

// batchCounter counts the batches that a broker has stored and refused.
type batchCounter struct{ stored, refused atomic.Int64 }

func (*batchCounter) BeforeRequest(string, *remoting.Command) {}

func (c *batchCounter) AfterResponse(_ string, req, resp *remoting.Command) {
	switch {
	case req.Code != remoting.SendBatchMessage:
	case resp.Code == remoting.Success:
		c.stored.Add(1)
	default:
		c.refused.Add(1)
	}
}

// requireGathering sends bursts of messages to a broker whose maxMessageSize is 64 KiB. Each result must describe the message that
// the broker has at that place, and a real consumer must get them all.
func requireGathering(t *testing.T, f producerFlow, ns *ours, b, java *javaProcess) {
	t.Helper()
	const topic, small, large = "TopicG", 300, 120
	var batches batchCounter
	p := ourProducer(t, producer.Options{
		Group: "PG_GATHER", NameServers: []string{ns.addr}, Dialect: f.dialect, DefaultTopicQueues: 1, MaxPending: small,
		ClientOptions: producer.ClientOptions{Hooks: []producer.RPCHook{&batches}},
	})
	first, err := p.Send(t.Context(), sentByUs(t, topic, "first-", 0, 0))
	require.NoError(t, err)
	var mu sync.Mutex
	results := map[string]producer.Result{"first-0": first}
	burst := func(prefix string, count, size int) {
		var all sync.WaitGroup
		for i := range count {
			m := sentByUs(t, topic, prefix, i, size)
			all.Add(1)
			require.NoError(t, p.Async(t.Context(), m, func(r producer.Result, err error) {
				defer all.Done()
				if err != nil {
					t.Errorf("%s%d: %v", prefix, i, err)
				}
				mu.Lock()
				defer mu.Unlock()
				results[string(m.Body)] = r
			}))
		}
		all.Wait()
	}
	burst("small-", small, 0)
	burst("large-", large, 3000)
	t.Logf("%d batches stored, %d refused", batches.stored.Load(), batches.refused.Load())
	require.Equal(t, f.batches, batches.stored.Load() > 0)

	var got []received
	eventually(t, patience, b, "the gathered messages", func() bool {
		got = parseReceived(t, java.do(t, "pull", ns.addr, "CG_G", topic, "*"))
		return len(got) >= len(results)
	})
	require.Len(t, got, 1+small+large)
	requireAll(t, got, "small-", small, 0)
	requireAll(t, got, "large-", large, 3000)

	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	puller, err := consumer.StartPull(ctx, &consumer.PullOptions{Group: "CG_G", NameServers: []string{ns.addr}, From: consumer.FromFirst, Fresh: true})
	require.NoError(t, err)
	defer func() { require.NoError(t, puller.Close(ctx)) }()
	require.NoError(t, puller.Assign(ctx, "*", first.Queue))
	for len(results) > 0 {
		list, err := puller.Poll(ctx)
		require.NoError(t, err)
		for _, m := range list {
			r := results[string(m.Body)]
			require.Equal(t, []any{r.MessageID, r.OffsetID, r.QueueOffset}, []any{m.ID(), m.OffsetID(), m.QueueOffset})
			require.Equal(t, first.TransactionID != "", r.TransactionID == r.MessageID)
			delete(results, string(m.Body))
		}
	}
}
