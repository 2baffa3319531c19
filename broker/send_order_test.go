package broker_test

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/testport"
)

// mixedSends returns sends of one message each to queue 0 of T. They take different paths through the broker.
func mixedSends(n int) (list []*remoting.Command) {
	for i := range n {
		m, code := outgoing{topic: "T", body: "x"}, remoting.SendMessageV2
		switch i % 6 {
		case 0:
			m.body = strings.Repeat("x", 70_000)
		case 1:
			m.body, code = string(batchBody("x", "")), remoting.SendBatchMessage
		case 2:
			m.properties = "WAIT\x01false\x02"
		}
		list = append(list, m.request(code))
	}
	return list
}

func requireInOrder(t *testing.T, responses []*remoting.Command) {
	t.Helper()
	for i, resp := range responses {
		require.Equal(t, remoting.Success, resp.Code, resp.Remark)
		require.Equal(t, strconv.Itoa(i), resp.Fields.Get("queueOffset"))
	}
}

func TestSendsOfAConnectionKeepTheirOrderAndShareSyncs(t *testing.T) {
	var syncs atomic.Int32
	o := small("4.9")
	o.Store.Sync = rocketstore.SyncGroup
	o.Store.FS = faultfs.On(o.Store.FS, faultfs.Sync, func(c faultfs.Call) error {
		if strings.Contains(c.Name, "commitlog") && syncs.Load() > 0 {
			syncs.Add(1)
			time.Sleep(time.Millisecond)
		}
		return c.Do()
	})
	inWorld(t, o, func(t *testing.T, w *world) {
		w.peer().puts("First", "x")
		syncs.Store(1)
		responses := w.together(mixedSends(60)...)
		require.Less(t, syncs.Swap(0), int32(6))
		requireInOrder(t, responses)
	})
}

func TestSendsKeepTheirOrderWithHooksAndWorkers(t *testing.T) {
	var calls atomic.Int64
	o := small("4.9")
	o.MustSet("sendMessageThreadPoolNums", 2)
	o.Hooks.Before = func(context.Context, *broker.Request) error {
		time.Sleep(time.Duration(100-calls.Add(1)) * time.Millisecond)
		return nil
	}
	inWorld(t, o, func(t *testing.T, w *world) { requireInOrder(t, w.together(mixedSends(60)...)) })
}

func TestASendThatWaitsHoldsUpNoOtherTopic(t *testing.T) {
	o, stored := small("4.9"), make(chan struct{})
	o.Hooks.Before = func(_ context.Context, r *broker.Request) error {
		if r.Topic == "Slow" {
			<-stored
			return context.Canceled
		}
		return nil
	}
	o.Hooks.After = func(context.Context, *broker.Request, int32, time.Duration) { close(stored) }
	inWorld(t, o, func(t *testing.T, w *world) {
		slow := outgoing{topic: "Slow", body: "x"}.request(remoting.SendMessageV2)
		requireInOrder(t, w.together(slow, mixedSends(1)[0])[1:])
	})
}

// leadAlone starts a broker group of one member, which no election can disturb.
func leadAlone(t testing.TB, o broker.Options) *broker.Member {
	t.Helper()
	o.Store.FS, o.ElectionTimeout = nil, 100*time.Millisecond
	if o.Dir == "" {
		o.Dir, o.Peers = t.TempDir(), []string{testport.Addr(t)}
	}
	m, err := broker.StartMember(t.Context(), &o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, m.Shutdown(t.Context())) })
	require.Eventually(t, func() bool { return m.Broker() != nil }, time.Minute, 5*time.Millisecond)
	return m
}

func TestSendsKeepTheirOrderInABrokerGroup(t *testing.T) {
	t.Parallel()
	o := small("4.9")
	o.Tuning().Stalled = time.Hour
	nc, err := net.Dial("tcp", leadAlone(t, o).Addr())
	require.NoError(t, err)
	requireInOrder(t, pipeline(t, nc, mixedSends(60)))
}

// BenchmarkPipeline is a send on a connection that does not wait for responses.
func BenchmarkPipeline(b *testing.B) {
	body := strings.Repeat("x", 128)
	for _, mode := range []string{"async", "sync", "member"} {
		for code, body := range map[int32]string{remoting.SendMessageV2: body, remoting.SendBatchMessage: string(batchBody(body, ""))} {
			b.Run(fmt.Sprintf("mode=%s/batch=%t", mode, code == remoting.SendBatchMessage), func(b *testing.B) {
				nc, err := net.Dial("tcp", startInMode(b, mode))
				require.NoError(b, err)
				requests, req := make([]*remoting.Command, b.N), outgoing{topic: "T", body: body}.request(code)
				for i := range requests {
					requests[i] = req
				}
				b.ReportAllocs()
				b.ResetTimer()
				for _, resp := range pipeline(b, nc, requests) {
					if resp.Code != remoting.Success {
						b.Fatal(resp.Remark)
					}
				}
			})
		}
	}
}

func startInMode(b *testing.B, mode string) (addr string) {
	o := broker.Options{Name: "shop"}
	o.Tuning().Stalled = time.Hour
	o.Store.SegmentSize, o.Store.IndexSlots, o.Store.IndexEntries = 64<<20, 50_000, 200_000
	switch mode {
	case "member":
		return leadAlone(b, o).Addr()
	case "async":
		o.Store.Sync = rocketstore.SyncInterval
	}
	o.Dir, o.Port = b.TempDir(), -1
	lone, err := broker.Start(b.Context(), &o)
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, lone.Shutdown(context.Background())) })
	return lone.Addr()
}
