//go:build interop

package interop_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/producer"
)

// batchCounter counts the batches that a broker has stored and refused.
type batchCounter struct{ stored, refused atomic.Int64 }

// dial connects through a tap that pairs each batch with its answer.
func (c *batchCounter) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	var waiting sync.Map // the opaques of batches
	out := &frameTap{see: func(req *remoting.Command) {
		if !req.IsResponse() && req.Code == remoting.SendBatchMessage {
			waiting.Store(req.Opaque, true)
		}
	}}
	in := &frameTap{see: func(resp *remoting.Command) {
		_, isBatch := waiting.Load(resp.Opaque)
		switch {
		case !isBatch || !resp.IsResponse():
		case resp.Code == remoting.Success:
			c.stored.Add(1)
		default:
			c.refused.Add(1)
		}
	}}
	return tappedConn{conn, io.TeeReader(conn, in), io.MultiWriter(out, conn)}, nil
}

// frameTap decodes the frames that are written to it.
type frameTap struct {
	see  func(*remoting.Command)
	rest []byte
}

func (f *frameTap) Write(b []byte) (int, error) {
	f.rest = append(f.rest, b...)
	for len(f.rest) >= 4 {
		end := 4 + int(binary.BigEndian.Uint32(f.rest))
		if len(f.rest) < end {
			break
		}
		c, err := remoting.DecodeFrame(f.rest[4:end])
		if err != nil {
			return 0, err
		}
		f.see(c)
		f.rest = f.rest[end:]
	}
	return len(b), nil
}

type tappedConn struct {
	net.Conn
	r io.Reader
	w io.Writer
}

func (c tappedConn) Read(b []byte) (int, error)  { return c.r.Read(b) }
func (c tappedConn) Write(b []byte) (int, error) { return c.w.Write(b) }

// requireGathering sends bursts of messages to a broker whose maxMessageSize is 64 KiB. Each result must describe the message that
// the broker has at that place, and a real consumer must get them all.
func requireGathering(t *testing.T, f producerFlow, ns *ours, b, java *javaProcess) {
	t.Helper()
	const topic, small, large = "TopicG", 300, 120
	var batches batchCounter
	p := ourProducer(t, producer.Options{
		Group: "PG_GATHER", NameServers: []string{ns.addr}, Dialect: f.dialect, DefaultTopicQueues: 1, MaxPending: small,
		ClientOptions: producer.ClientOptions{Dial: batches.dial},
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

// sendAtOnce sends messages of 1,000 bytes asynchronously, and returns how many succeed.
func sendAtOnce(t *testing.T, p *producer.Producer, topic string, count int) int {
	t.Helper()
	var all sync.WaitGroup
	var succeeded atomic.Int64
	for i := range count {
		all.Add(1)
		require.NoError(t, p.Async(t.Context(), sentByUs(t, topic, "burst-", i, 1000), func(_ producer.Result, err error) {
			if err == nil {
				succeeded.Add(1)
			}
			all.Done()
		}))
	}
	all.Wait()
	return int(succeeded.Load())
}

func TestGatheringLosesNothingInSmallSegments(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	const topic, count = "TopicG", 3000
	for _, f := range producerFlows()[1:3] {
		for _, size := range []string{strconv.Itoa(1 << 20), strconv.Itoa(64 << 10)} {
			t.Run(f.name+"/"+size, func(t *testing.T) {
				ns := startOurs(t, namesrv.Options{})
				b := f.line.startBroker(t, ns.addr, map[string]string{"mappedFileSizeCommitLog": size, "brokerFastFailureEnable": "false"})
				eventually(t, patience, b, "registration", func() bool { return len(ns.brokers(t, "TBW102")) == 1 })
				var batches batchCounter
				p := ourProducer(t, producer.Options{
					Group: "PG", NameServers: []string{ns.addr}, DefaultTopicQueues: 1, MaxPending: count,
					ClientOptions: producer.ClientOptions{Dial: batches.dial},
				})
				first, err := p.Send(t.Context(), sentByUs(t, topic, "first-", 0, 0))
				require.NoError(t, err)
				require.Equal(t, count, sendAtOnce(t, p, topic, count))
				require.Positive(t, batches.stored.Load())
				last, err := p.Send(t.Context(), sentByUs(t, topic, "last-", 0, 0))
				require.NoError(t, err)
				require.EqualValues(t, 1+count, last.QueueOffset)

				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				puller, err := consumer.StartPull(ctx, &consumer.PullOptions{Group: "CG", NameServers: []string{ns.addr}, From: consumer.FromFirst, Fresh: true})
				require.NoError(t, err)
				defer func() { require.NoError(t, puller.Close(ctx)) }()
				require.NoError(t, puller.Assign(ctx, "*", first.Queue))
				for seen := map[string]bool{}; len(seen) < count+2; {
					list, err := puller.Poll(ctx)
					require.NoError(t, err)
					for _, m := range list {
						seen[string(m.Body)] = true
					}
				}
			})
		}
	}
}

// RocketMQ 4.9 checks no right to the topic for a batch.
func TestGatheringEndsWithTheRightToATopic(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	const topic, count = "TopicG", 1000
	ns, home := startOurs(t, namesrv.Options{}), t.TempDir()
	b := wireLines()[1].startGuarded(t, ns, home)
	eventually(t, patience, b, "registration", func() bool { return len(ns.brokers(t, "TBW102")) == 1 })
	var batches batchCounter
	start := func(group string) *producer.Producer {
		p := ourProducer(t, producer.Options{
			Group: group, NameServers: []string{ns.addr}, DefaultTopicQueues: 1, MaxPending: count,
			ClientOptions: producer.ClientOptions{
				Dial: batches.dial, Credentials: &network.Credentials{AccessKey: "ourproducer", SecretKey: "12345678"},
			},
		})
		require.Equal(t, 1, sendAtOnce(t, p, topic, 1))
		require.Positive(t, sendAtOnce(t, p, topic, count))
		return p
	}
	denied, unaware := start("PG_DENIED"), start("PG_UNAWARE")
	require.Positive(t, batches.stored.Load())

	file := filepath.Join(home, "conf", "plain_acl.yml")
	rules, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, append(rules, "  topicPerms:\n  - "+topic+"=DENY\n"...), 0o600))
	eventually(t, patience, b, "a denial", func() bool { return sendAtOnce(t, denied, topic, 1) == 0 })
	require.Zero(t, sendAtOnce(t, denied, topic, count))
	require.Zero(t, sendAtOnce(t, unaware, topic, count))
}
