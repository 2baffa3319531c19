package broker_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// autoCreation is a way to make the broker create a topic or a group.
type autoCreation struct {
	prefix, setting string
	request         func(name string) *remoting.Command
}

var autoCreations = []autoCreation{
	{"sent", "maxTopics", func(name string) *remoting.Command { return sendOf(name, "x") }},
	{"joined", "maxConsumerGroups", func(name string) *remoting.Command {
		return withBody(remoting.Heartbeat, string(heartbeat(name, name, "CLUSTERING", 1)))
	}},
	{"committed", "maxConsumerGroups", func(name string) *remoting.Command {
		return with(remoting.UpdateConsumerOffset, "consumerGroup", name, "topic", "Orders", "queueId", "0", "commitOffset", "0")
	}},
}

// fill creates names that begin with tag until the limit refuses one, and returns their number.
func (c autoCreation) fill(t *testing.T, ask func(*remoting.Command) *remoting.Command, tag string) int {
	t.Helper()
	for n := range 1000 {
		if resp := ask(c.request(fmt.Sprint(tag, c.prefix, n))); resp.Code != remoting.Success {
			require.Contains(t, resp.Remark, c.setting)
			return n
		}
	}
	return -1
}

// restartWith restarts the broker with changed settings.
func (w *world) restartWith(settings string) {
	w.stop()
	w.opts = withSettings(w.t, w.opts, settings)
	w.start()
}

func TestEachAccountKeepsItsReserveOfTopicsAndGroupsAcrossRestarts(t *testing.T) {
	for _, c := range autoCreations {
		t.Run(c.prefix, func(t *testing.T) {
			withTenants(t, "5.3", func(t *testing.T, w *world) {
				const limit, reserve = 15, 10
				w.restartWith("maxTopics=15\nmaxConsumerGroups=15")
				for _, topic := range []string{"Wages", "roll"} {
					w.tenant("admin").must(with(remoting.DeleteTopicInBroker, "topic", topic))
				}
				require.Equal(t, limit, c.fill(t, w.tenant("stranger").try, "a"))
				w.tenant("member").must(c.request("first"))
				w.restartWith("")
				require.Zero(t, c.fill(t, w.tenant("stranger").try, "b"))
				require.Equal(t, reserve-1, c.fill(t, w.tenant("member").try, "c"))
				w.restartWith("")
				require.Zero(t, c.fill(t, w.tenant("member").try, "d"))

				w.tenant("admin").must(with(remoting.DeleteTopicInBroker, "topic", "first"))
				w.tenant("admin").must(with(remoting.DeleteSubscriptionGroup, "groupName", "first", "cleanOffset", "true"))
				require.Zero(t, c.fill(t, w.tenant("stranger").try, "e"))
				require.Equal(t, 1, c.fill(t, w.tenant("member").try, "f"))
			})
		})
	}
}

// listenerAt makes its connections seem to come from one address.
type listenerAt struct {
	net.Listener
	from net.Addr
}

type connFrom struct {
	net.Conn
	from net.Addr
}

func (c connFrom) RemoteAddr() net.Addr { return c.from }

func (l listenerAt) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return connFrom{c, l.from}, err
}

// peerAt returns a client at the address 192.0.2.n. The connection is in memory.
func (w *world) peerAt(n byte) *peer {
	pipe, from := testport.NewPipe(), netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, 2, n}), 1)
	go func(b *broker.Broker) {
		_ = b.Serve(context.Background(), listenerAt{pipe, net.TCPAddrFromAddrPort(from)})
	}(w.broker)
	own := w.pipe
	w.pipe = pipe
	defer func() { w.pipe = own }()
	return w.peer()
}

func TestWithoutAccountsAddressesHaveABoundedSumOfReserves(t *testing.T) {
	addresses := longtest.Size(2, share.AddressReserves+2)
	inWorld(t, withSettings(t, small("4.9"), "maxConsumerGroups=12"), func(t *testing.T, w *world) {
		c := autoCreations[1]
		require.Equal(t, 12, c.fill(t, w.peerAt(0).send, "a"))
		w.restartWith("")
		require.Zero(t, c.fill(t, w.peerAt(0).send, "b"))
		sum := 0
		for n := range addresses {
			sum += c.fill(t, w.peerAt(byte(1+n)).send, fmt.Sprint("c", n))
		}
		require.Equal(t, min(addresses, share.AddressReserves)*int(share.Groups), sum)
	})
}

func TestTheNextLeaderKnowsWhoHasFilledTheTopics(t *testing.T) {
	longtest.Only(t)
	g := startMemberSet(t)
	g.askLeader(withBody(remoting.UpdateBrokerConfig, "maxTopics=2"))
	g.put("A")
	g.kill(g.put("B"))
	next := g.put("A")
	g.askLeader(withBody(remoting.UpdateBrokerConfig, "maxTopics=2"))
	resp, err := g.call(next, sendOf("C", "x"))
	require.NoError(t, err)
	require.Contains(t, resp.Remark, "maxTopics")
}

func TestTheSendsOfOneAccountLeaveRoomForThoseOfAnother(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		w.restartWith("sendThreadPoolQueueCapacity=3\nsendMessageThreadPoolNums=1")
		give, codes := w.broker.TakeWorker(), make(chan int32, 4)
		send := func(u tenant, topic string) {
			go func() { codes <- u.try(batchWith(topic, "KEYS", "k")).Code }()
			synctest.Wait()
		}
		for range 4 {
			send(w.tenant("stranger"), "Orders")
		}
		require.Equal(t, remoting.SystemBusy, <-codes)
		send(w.tenant("owner"), "Wages")
		give()
		for range 4 {
			require.Equal(t, remoting.Success, <-codes)
		}
	})
}
