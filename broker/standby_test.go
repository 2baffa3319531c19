package broker_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/broker/internal/remote"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/replica"
)

// memberSet is a running group without a name server.
type memberSet struct {
	t       *testing.T
	members map[string]*broker.Member
	client  *remoting.Client
}

func startMemberSet(t *testing.T) *memberSet {
	g := &memberSet{t, map[string]*broker.Member{}, newClient(t)}
	peers := []string{testport.Addr(t), testport.Addr(t), testport.Addr(t)}
	for _, self := range peers {
		o := &broker.Options{Name: "shop", Dir: t.TempDir(), Store: small("4.9").Store, Peers: peers, Self: self, HA: true, ElectionTimeout: 300 * time.Millisecond}
		o.Store.FS = nil
		m, err := broker.StartMember(t.Context(), o)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, m.Shutdown(t.Context())) })
		g.members[self] = m
	}
	return g
}

func (g *memberSet) await(holds func() bool) {
	g.t.Helper()
	require.Eventually(g.t, holds, time.Minute, 5*time.Millisecond)
}

func (g *memberSet) call(addr string, req *remoting.Command) (*remoting.Command, error) {
	ctx, cancel := context.WithTimeout(g.t.Context(), time.Minute)
	defer cancel()
	return g.client.Call(ctx, addr, req)
}

// askLeader repeats a request until a member accepts it.
func (g *memberSet) askLeader(req *remoting.Command) (leader, body string) {
	g.await(func() bool {
		for leader = range g.members {
			if resp, err := g.call(leader, req); err == nil && resp.Code == remoting.Success {
				body = string(resp.Body)
				return true
			}
		}
		return false
	})
	return leader, body
}

// put stores a message and returns the leader.
func (g *memberSet) put(topic string) string {
	leader, _ := g.askLeader(outgoing{topic: topic, body: "x"}.request(remoting.SendMessageV2))
	return leader
}

// loneFollower returns a follower that has a message of the topics T and U. It stops the others, so that no election follows.
func (g *memberSet) loneFollower() (addr string) {
	for _, topic := range []string{"T", "U"} { // U is created after the followers have read the topics
		g.put(topic)
		for addr := range g.members {
			g.awaitMessage(addr, topic)
		}
	}
	for other, m := range g.members {
		if addr == "" && m.Broker() == nil {
			addr = other
		} else {
			g.kill(other)
		}
	}
	g.await(func() bool {
		resp, err := g.call(addr, remoting.NewRequest(remoting.GetBrokerConfig))
		return err == nil && remoting.FromFollower(resp)
	})
	return addr
}

func (g *memberSet) awaitMessage(addr, topic string) {
	g.await(func() bool {
		resp, err := g.call(addr, pulling{topic: topic, flags: 4}.request())
		return err == nil && resp.Code == remoting.Success
	})
}

// kill stops a member without a handover.
func (g *memberSet) kill(addr string) {
	now, cancel := context.WithCancel(g.t.Context())
	cancel()
	require.NoError(g.t, g.members[addr].Shutdown(now))
	delete(g.members, addr)
}

// refusedByFollowers returns the response codes by request code. -1 stands for a closed connection.
func refusedByFollowers() map[int32]int32 {
	all := map[int32]int32{}
	for answer, codes := range map[int32][]int32{
		-1:                         {14, 36, 38},
		remoting.SystemError:       {17, 18, 200, 207, 215, 225},
		remoting.SlaveNotAvailable: {37, 370},
		remoting.ServiceNotAvailable: {
			10, 15, 25, 41, 42, 50, 51, 53, 222, 306, 308, 309, 310, 314, 316, 320, 323, 324, 325, 329, 353, 400, 401,
			3001, 3002, 3003, 3006, 3007, 3008, 29001, 29002, 29003, 200050, 200051, 200053, 200151,
		},
	} {
		for _, code := range codes {
			all[code] = answer
		}
	}
	return all
}

func TestAFollowerOnItsClientPort(t *testing.T) {
	longtest.Only(t)
	g := startMemberSet(t)
	addr := g.loneFollower()
	require.Nil(t, g.members[addr].Broker())
	ask := func(t *testing.T, req *remoting.Command, want int32) *remoting.Command {
		t.Helper()
		resp, err := g.call(addr, req)
		require.NoError(t, err)
		require.Equal(t, want, resp.Code, "request %d: %s", req.Code, resp.Remark)
		return resp
	}
	about := func(code int32) *remoting.Command {
		return remoting.NewRequest(code, remoting.String("topic", "T"), remoting.Int("queueId", 0), remoting.Int("offset", 0),
			remoting.String("consumerGroup", "New"), remoting.String("group", "New"), remoting.Int("commitOffset", 1))
	}
	t.Run("reports its status", func(t *testing.T) {
		for code, want := range map[int32]string{
			remoting.GetBrokerConfig: "brokerRole=SLAVE", remoting.GetBrokerRuntimeInfo: `"brokerActive":"false"`,
			remoting.GetTopicStats: `"maxOffset"`, remoting.GetAllTopicConfig: `"U"`, remoting.GetBrokerHAStatus: `"master":false`,
			remoting.GetAllSubscriptionGroups: "TOOLS_CONSUMER", remoting.GetConsumeStats: `"brokerOffset"`, remoting.ViewMessageByID: "x",
		} {
			require.Contains(t, string(ask(t, about(code), remoting.Success).Body), want)
		}
	})
	t.Run("serves a subscriber", func(t *testing.T) {
		beat := remoting.NewRequest(remoting.Heartbeat)
		beat.Body = heartbeat("one", "New", "CLUSTERING", 1, "T", "*")
		ask(t, beat, remoting.Success)
		resp := ask(t, pulling{topic: "T", group: "New", count: 1}.request(), remoting.Success)
		require.Equal(t, []string{"x"}, bodies(t, resp))
		require.Equal(t, "0", resp.Fields.Get("suggestWhichBrokerId"))
	})
	t.Run("filters by SQL92", func(t *testing.T) {
		ask(t, filterCheck("a IS NULL"), remoting.Success)
		ask(t, pulling{topic: "T", flags: subscribes, sql: "a IS NULL"}.request(), remoting.Success)
		ask(t, pulling{topic: "T", flags: subscribes, sql: "a = 1"}.request(), remoting.PullRetryImmediately)
	})
	t.Run("keeps the offset of a consumer that is ahead", func(t *testing.T) {
		for _, p := range []pulling{{flags: 4}, {flags: 4, queue: 1}, {flags: 6, wait: time.Hour}} {
			p.topic, p.offset = "T", 900
			require.Equal(t, "900", ask(t, p.request(), remoting.PullNotFound).Fields.Get("nextBeginOffset"))
		}
	})
	t.Run("refuses every change", func(t *testing.T) {
		ask(t, pulling{topic: "T", group: "New", flags: 5, commit: 1}.request(), remoting.ServiceNotAvailable)
		got, patient := map[int32]int32{}, newClient(t)
		for _, code := range remote.Codes() {
			client := newClient(t)
			if slices.Contains([]int32{25, 215, 306, 316, 329}, code) { // these wait for a leader, once for each connection
				client = patient
			}
			if code == remoting.SendSpreadBatch { // the answer to a heartbeat announces it
				beat := remoting.NewRequest(remoting.Heartbeat)
				beat.Body = heartbeat("one", "New", "CLUSTERING", 1, "T", "*")
				_, err := client.Call(t.Context(), addr, beat)
				require.NoError(t, err)
			}
			if resp, err := client.Call(t.Context(), addr, about(code)); err != nil {
				require.ErrorIs(t, err, remoting.ErrClosed)
				got[code] = -1
			} else if strings.Contains(resp.Remark, "slave mode") {
				require.True(t, remoting.FromFollower(resp))
				got[code] = resp.Code
			}
		}
		require.Equal(t, refusedByFollowers(), got)
		for _, code := range []int32{remoting.GetAllConsumerOffset, remoting.GetAllSubscriptionGroups, remoting.GetAllTopicConfig} {
			require.NotContains(t, string(ask(t, about(code), remoting.Success).Body), "New")
		}
	})
	t.Run("refuses reads while its store is closed", func(t *testing.T) {
		require.NoError(t, g.members[addr].UseClosedStore(t.TempDir(), func() {
			g.client = newClient(t)
			ask(t, pulling{topic: "T", flags: 4}.request(), remoting.ServiceNotAvailable)
			for _, code := range []int32{remoting.GetMaxOffset, remoting.GetBrokerRuntimeInfo, remoting.ViewMessageByID, remoting.GetAllConsumerOffset} {
				ask(t, about(code), remoting.ServiceNotAvailable)
			}
		}))
		g.awaitMessage(addr, "T") // from the member's current store
	})
}

func TestACopyFindsEachLeader(t *testing.T) {
	longtest.Only(t)
	g := startMemberSet(t)
	leader, peers := g.put("T"), slices.Collect(maps.Keys(g.members))
	follower := peers[(slices.Index(peers, leader)+1)%len(peers)]
	g.awaitMessage(follower, "T")
	c, ended := &replica.Copy{Master: follower, Dir: t.TempDir()}, make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() { ended <- c.Run(ctx) }()
	copies := func() {
		end := g.members[g.put("T")].Status().LogEnd
		g.await(func() bool { return c.Status().Synced >= end || len(ended) > 0 })
	}
	copies()
	g.await(func() bool { return new(consensus.Client).Transfer(ctx, peers, follower) == nil })
	copies()
	g.kill(follower)
	copies()
	cancel()
	require.ErrorIs(t, <-ended, context.Canceled)

	again := &replica.Copy{Master: strings.Join(peers, ","), Dir: c.Dir, UntilCaughtUp: true}
	require.NoError(t, again.Run(t.Context()))
}

func TestAnUnlockedQueueIsFreeAfterATransfer(t *testing.T) {
	longtest.Only(t)
	g := startMemberSet(t)
	ask := func(code int32, client string) string {
		req := remoting.NewRequest(code)
		req.Body = []byte(`{"consumerGroup":"CG","clientId":"` + client + `","mqSet":[{"topic":"T","brokerName":"shop","queueId":0}]}`)
		_, body := g.askLeader(req)
		return body
	}
	leader := g.put("T")
	require.Contains(t, ask(remoting.LockBatchQueues, "one"), `"T"`)
	ask(remoting.UnlockBatchQueues, "one")
	g.await(func() bool { return new(consensus.Client).Transfer(t.Context(), []string{leader}, "") == nil })
	require.Contains(t, ask(remoting.LockBatchQueues, "two"), `"T"`)
}
