//go:build interop

package interop_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/broker/grpcfront"
	"github.com/rocketstore/rocketstore/internal/consensus"
)

// The test logs how long clients need to go on.
func TestGRPCClientsFindTheNextLeader(t *testing.T) {
	if !inNamespaceWithClients(t) {
		return
	}
	for _, tt := range []struct {
		language string
		all      bool // the client lists all members, the leader first; otherwise only one follower
	}{{"java", true}, {"python", true}, {"node", false}} {
		t.Run(tt.language, func(t *testing.T) {
			g := newTrio(t, append(smallMemberFiles(), "grpcAutoCreateTopicEnable=true")...)
			for i, m := range g.members {
				m.grpc = fmt.Sprint("127.0.0.1:", 8081+i)
			}
			g.boot()
			first := g.leader()
			others := slices.DeleteFunc(slices.Clone(g.members), func(m *trioMember) bool { return m == first })
			endpoints := others[1].grpc
			if tt.all {
				endpoints = first.grpc + ";" + others[0].grpc + ";" + endpoints
			}
			c := grpcClient{startGRPCDriver(t, tt.language), fields{"endpoints": endpoints}}.on("T")
			consumer, producer := c.start(t, "push"), c.start(t, "producer")
			lead := func(m *trioMember) func() {
				return func() {
					if g.leader() != m {
						require.NoError(t, new(consensus.Client).Transfer(t.Context(), strings.Split(trioPeers, ","), m.addr))
					}
				}
			}
			timeRoundTrip(t, producer, consumer, "start", func() {})
			timeRoundTrip(t, producer, consumer, "hand-over", lead(others[0]))
			timeRoundTrip(t, producer, consumer, "hand-back", lead(first))
			timeRoundTrip(t, producer, consumer, "kill", func() { g.kill(first) })
			g.start(first)
			g.awaitHealthy()
			timeRoundTrip(t, producer, consumer, "return", lead(first))
			timeRoundTrip(t, producer, consumer, "stop", func() { g.stop(first) })
			if !tt.all {
				g.start(first)
				g.awaitHealthy()
				timeRoundTrip(t, producer, consumer, "second-return", lead(first))
				timeRoundTrip(t, producer, consumer, "freeze", func() { first.process.signal(t, syscall.SIGSTOP) })
				g.kill(first)
			}
		})
	}
}

// timeRoundTrip logs the time from an event until a send succeeds, and until that message arrives.
func timeRoundTrip(t *testing.T, producer, consumer grpcClient, name string, event func()) {
	began, failed := time.Now(), 0
	for event(); producer.try("send", fields{"body": name, "order": "one"}) != nil; failed++ {
		require.Less(t, time.Since(began), patience, name)
		time.Sleep(100 * time.Millisecond)
	}
	sent := time.Since(began)
	for !slices.ContainsFunc(consumer.seen(t), func(m string) bool { return strings.HasPrefix(m, name+"/") }) {
		require.Less(t, time.Since(began), patience, name)
		time.Sleep(20 * time.Millisecond)
	}
	t.Logf("%s: sent after %.1f s and %d failures, received after %.1f s", name, sent.Seconds(), failed, time.Since(began).Seconds())
}

func TestGRPCRoutesComeThroughRealNameServers(t *testing.T) {
	if !inNamespaceWithClients(t) {
		return
	}
	const names = "127.0.0.1:9876"
	for _, line := range wireLines()[1:] {
		t.Run(line.module, func(t *testing.T) {
			line.startRealNamesrv(t, 9876).awaitListening(t, names)
			start := func(name string) *broker.Broker {
				o := &broker.Options{Name: name, Dir: t.TempDir(), Port: -1, GRPC: grpcfront.New(), GRPCPort: -1, NameServers: []string{names}}
				if name == "closed" {
					o.GRPC, o.GRPCPort = nil, 0
				}
				_, err := o.SetProperties(strings.Join(smallMemberFiles(), "\n"))
				require.NoError(t, err)
				b, err := broker.Start(t.Context(), o)
				require.NoError(t, err)
				t.Cleanup(func() { _ = b.Shutdown(t.Context()) })
				return b
			}
			createTypedTopic(t, start("owner").Addr(), "T", "NORMAL")
			createTypedTopic(t, start("closed").Addr(), "T", "NORMAL")
			normalCase(t, grpcClient{startGRPCDriver(t, "python"), fields{"endpoints": start("entry").GRPCAddr()}}.on("T"))
		})
	}
}
