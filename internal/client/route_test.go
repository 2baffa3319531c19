package client_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/mqtest"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/network"
)

func TestManyCallersShareOneLookUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := mqtest.New(t)
		names := n.ServeNames("ns1:9876")
		names.Set("T", 4, "b", brokerB, "a", brokerA)
		c := newClient(t, n, network.ClientOptions{})
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() {
				r, err := c.Route(t.Context(), "T", nil)
				if err != nil || len(r.Write) != 8 || r.Write[0] != (network.Queue{Topic: "T", BrokerName: "a"}) {
					t.Errorf("%v %v", r, err)
				}
			})
		}
		all.Wait()
		_, err := c.Route(t.Context(), "T", nil)
		require.NoError(t, err)
		require.Equal(t, 1, names.Asked("T"))
		require.Equal(t, 1, n.Dials("ns1:9876"))
		addr, err := c.Master("b")
		require.NoError(t, err)
		require.Equal(t, brokerB, addr)
	})
}

func TestUnknownTopicGetsTheDefaultTopicsRouteUntilItIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := mqtest.New(t)
		names := n.ServeNames("ns1:9876")
		names.Set("TBW102", 8, "a", brokerA)
		c := newClient(t, n, network.ClientOptions{})
		require.NoError(t, c.RegisterProducer("PG", &member{}))
		_, err := c.Route(t.Context(), "T", nil)
		require.ErrorIs(t, err, client.ErrNoRoute)
		r, err := c.Route(t.Context(), "T", &client.Fallback{Topic: "TBW102", Queues: 4})
		require.NoError(t, err)
		require.True(t, r.Fallback)
		require.Len(t, r.Write, 4)
		_, err = c.Route(t.Context(), "T", nil) // a consumer's view
		require.ErrorIs(t, err, client.ErrNoRoute)
		names.Set("T", 6, "a", brokerA)
		time.Sleep(31 * time.Second)
		require.Len(t, c.Cached("T").Write, 6)
		require.False(t, c.Cached("T").Fallback)
	})
}

func TestOnlyWritableQueuesOfBrokersWithAMasterAreWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := mqtest.New(t)
		names := n.ServeNames("ns1:9876")
		names.SetRoute("T", &route.Topic{
			Queues: []route.QueueData{
				{BrokerName: "c", ReadQueueNums: 1, WriteQueueNums: 1, Perm: route.PermRead},
				{BrokerName: "b", ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6},
				{BrokerName: "a", ReadQueueNums: 1, WriteQueueNums: 2, Perm: 6},
			},
			Brokers: []route.BrokerData{
				{BrokerName: "a", Addrs: map[int64]string{0: brokerA}},
				{BrokerName: "b", Addrs: map[int64]string{1: brokerB}},
				{BrokerName: "c", Addrs: map[int64]string{0: "10.0.0.3:10911"}},
			},
		})
		c := newClient(t, n, network.ClientOptions{})
		r, err := c.Route(t.Context(), "T", nil)
		require.NoError(t, err)
		require.Equal(t, []network.Queue{{Topic: "T", BrokerName: "a"}, {Topic: "T", BrokerName: "a", QueueID: 1}}, r.Write)
		require.Len(t, r.Read, 3)
		_, err = c.Master("b")
		require.ErrorIs(t, err, client.ErrNoBroker)
		addr, slave, err := c.Broker("b", 0)
		require.NoError(t, err)
		require.True(t, slave)
		require.Equal(t, brokerB, addr)
	})
}

func TestAnOrderConfigurationIsTheQueueList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := mqtest.New(t)
		n.ServeNames("ns1:9876").SetRoute("T", &route.Topic{
			OrderConf: "b\u3000:1; a:2",
			Queues:    []route.QueueData{{BrokerName: "a", ReadQueueNums: 8, WriteQueueNums: 8, Perm: 6}},
			Brokers:   []route.BrokerData{{BrokerName: "a", Addrs: map[int64]string{0: brokerA}}},
		})
		r, err := newClient(t, n, network.ClientOptions{}).Route(t.Context(), "T", nil)
		require.NoError(t, err)
		require.Equal(t, []network.Queue{{Topic: "T", BrokerName: "b\u3000"}, {Topic: "T", BrokerName: "a"}, {Topic: "T", BrokerName: "a", QueueID: 1}}, r.Write)
	})
}

func TestNameServersAreTakenInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := mqtest.New(t)
		names := n.ServeNames("ns3:9876")
		names.Set("T", 1, "a", brokerA)
		n.ServeNames("ns2:9876").Refuse(remoting.SystemError) // 5.x in its first seconds
		n.Silence("ns1:9876", true)
		c := newClient(t, n, network.ClientOptions{NameServers: network.ParseNameServers("ns1:9876;ns2:9876;ns3:9876")})
		_, err := c.Route(t.Context(), "T", nil)
		require.NoError(t, err)
		before := n.Dials("ns1:9876")
		_, err = c.Refresh(t.Context(), "T")
		require.NoError(t, err)
		require.Equal(t, before, n.Dials("ns1:9876")) // the one that answered is kept
		n.Kill("ns3:9876")
		_, err = c.Refresh(t.Context(), "T")
		require.ErrorIs(t, err, client.ErrNoNameServer)
		e, ok := errors.AsType[*network.BrokerError](err)
		require.True(t, ok)
		require.Equal(t, remoting.SystemError, e.Code)
	})
}

// A name server that restarted knows no topic until the brokers have registered.
func TestANameServerWithoutRoutesHidesNoTopicThatAnotherKnows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := mqtest.New(t)
		n.ServeNames("ns1:9876")
		n.ServeNames("ns2:9876").Set("T", 1, "a", brokerA)
		n.Silence("ns3:9876", true)
		for range 20 { // the first server is chosen at random
			c := newClient(t, n, network.ClientOptions{NameServers: []string{"ns1:9876", "ns2:9876"}})
			_, err := c.Route(t.Context(), "T", nil)
			require.NoError(t, err)
			_, err = c.Route(t.Context(), "U", nil)
			require.ErrorIs(t, err, client.ErrNoRoute)
		}
		c := newClient(t, n, network.ClientOptions{NameServers: []string{"ns1:9876", "ns3:9876"}})
		for range 2 { // at the second look-up the server that answers is the first to be asked
			_, err := c.Route(t.Context(), "U", nil)
			require.ErrorIs(t, err, client.ErrNoRoute)
		}
		began := time.Now()
		_, err := c.Route(t.Context(), "U", nil)
		require.ErrorIs(t, err, client.ErrNoRoute)
		require.Equal(t, time.Second, time.Since(began), "a server that hangs does not use up a send's budget")
	})
}

func TestACallersEndDoesNotEndTheLookUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := mqtest.New(t)
		n.Silence("ns1:9876", true)
		c := newClient(t, n, network.ClientOptions{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, err := c.Route(ctx, "T", nil)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestABrokerThatLeftAllRoutesIsDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := mqtest.New(t)
		names := n.ServeNames("ns1:9876")
		names.Set("T", 1, "a", brokerA, "b", brokerB)
		var seen requests
		n.Serve(brokerA, seen.handler(brokerA, nil))
		ended := make(chan struct{})
		var first atomic.Bool
		n.Serve(brokerB, seen.handler(brokerB, func(conn *remoting.Conn, req *remoting.Command) *remoting.Command {
			if first.CompareAndSwap(false, true) { // a second heartbeat may follow
				go func() {
					<-conn.Done()
					close(ended)
				}()
			}
			return req.Reply(remoting.Success)
		}))
		c := newClient(t, n, network.ClientOptions{})
		require.NoError(t, c.RegisterProducer("PG", &member{}))
		_, err := c.Route(t.Context(), "T", nil)
		require.NoError(t, err)
		synctest.Wait()
		names.Set("T", 1, "a", brokerA)
		time.Sleep(29500 * time.Millisecond) // before the second heartbeat, after the refresh
		_, err = c.Refresh(t.Context(), "T")
		require.NoError(t, err)
		<-ended
		_, err = c.Master("b")
		require.ErrorIs(t, err, client.ErrNoBroker)
	})
}

func TestARefusedConnectionHasRoutesLookedUpAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := mqtest.New(t)
		names := n.ServeNames("ns1:9876")
		names.Set("T", 1, "a", brokerA)
		c := newClient(t, n, network.ClientOptions{HeartbeatEvery: time.Hour})
		require.NoError(t, c.RegisterProducer("PG", &member{}))
		_, err := c.Route(t.Context(), "T", nil)
		require.NoError(t, err)
		time.Sleep(5*time.Minute + 10*time.Second)
		asked := names.Asked("T")
		names.Set("T", 1, "a", brokerB)
		for range 100 { // they do not make a look-up each
			_, err = c.Call(t.Context(), brokerA, remoting.NewRequest(remoting.Heartbeat))
			require.ErrorIs(t, err, remoting.ErrConnect)
		}
		synctest.Wait()
		addr, err := c.Master("a")
		require.NoError(t, err)
		require.Equal(t, brokerB, addr)
		require.Equal(t, asked+1, names.Asked("T"))
	})
}

// A broker that goes down is dropped by the name servers until it is back. The client looks for it more often for a time.
func TestABrokerThatWasLostIsLookedForMoreOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := mqtest.New(t)
		names := n.ServeNames("ns1:9876")
		names.Set("T", 1, "a", brokerA, "b", brokerB)
		var seen requests
		n.Serve(brokerA, seen.handler(brokerA, nil))
		n.Serve(brokerB, seen.handler(brokerB, nil))
		c := newClient(t, n, network.ClientOptions{})
		m := &member{data: client.ConsumerData{Group: "CG"}}
		require.NoError(t, c.RegisterConsumer("CG", m))
		_, err := c.Route(t.Context(), "T", nil)
		require.NoError(t, err)
		time.Sleep(5*time.Minute + 500*time.Millisecond)
		require.Zero(t, m.changes.Load())
		n.Kill(brokerB)
		names.Set("T", 1, "a", brokerA)
		time.Sleep(20 * time.Second)
		require.Len(t, c.Cached("T").Read, 1)
		names.Set("T", 1, "a", brokerA, "b", brokerB)
		time.Sleep(2 * time.Second)
		require.Len(t, c.Cached("T").Read, 2)
		require.EqualValues(t, 2, m.changes.Load(), "the consumer has to rebalance")
		time.Sleep(10 * time.Minute)
		asked := names.Asked("T")
		time.Sleep(5 * time.Minute) // fast refreshes stop although brokerB is still down
		require.LessOrEqual(t, names.Asked("T"), asked+20)
	})
}

func TestAHungNameServerLeavesTimeForTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := mqtest.New(t)
		n.ServeNames("ns1:9876")
		n.Silence("ns2:9876", true)
		n.ServeNames("ns3:9876").Set("T", 1, "a", brokerA)
		for range 30 { // the first server is chosen at random
			c := newClient(t, n, network.ClientOptions{NameServers: []string{"ns1:9876", "ns2:9876", "ns3:9876"}})
			_, err := c.Route(t.Context(), "T", nil)
			require.NoError(t, err)
		}
	})
}
