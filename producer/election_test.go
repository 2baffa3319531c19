package producer_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/producer"
)

// members puts topic T on one broker name, whose members have the given addresses by broker id.
func (w *world) members(addrs map[int64]string) {
	w.names.SetRoute("T", &route.Topic{
		Queues:  []route.QueueData{{BrokerName: "shop", ReadQueueNums: 4, WriteQueueNums: 4, Perm: route.PermRead | route.PermWrite}},
		Brokers: []route.BrokerData{{Cluster: "c", BrokerName: "shop", Addrs: addrs}},
	})
}

// withMembers runs a test for each way to send. Member a leads and has stored one message.
func withMembers(t *testing.T, test func(t *testing.T, w *world, a, b *fakeBroker, send func() error)) {
	for _, name := range []string{"send", "batch", "async", "chosen queue", "selector"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				a, b := w.broker("a"), w.broker("b")
				w.members(map[int64]string{0: a.addr, 2: b.addr})
				p := w.start(producer.Options{})
				sends := ways(t, p)
				sends["chosen queue"] = func() error {
					_, err := p.SendTo(t.Context(), msg("T", "x"), producer.Queue{Topic: "T", BrokerName: "shop"})
					return err
				}
				sends["selector"] = func() error {
					_, err := p.SendSelect(t.Context(), msg("T", "x"), producer.ByKey, "key")
					return err
				}
				require.NoError(t, sends[name]())
				test(t, w, a, b, sends[name])
			})
		})
	}
}

func TestASendWaitsForTheNextLeader(t *testing.T) {
	withMembers(t, func(t *testing.T, w *world, a, b *fakeBroker, send func() error) {
		w.members(map[int64]string{2: b.addr})
		w.net.Kill(a.addr)
		synctest.Wait()
		time.AfterFunc(2100*time.Millisecond, func() { w.members(map[int64]string{0: b.addr}) })
		require.NoError(t, send())
		require.Len(t, b.got(), 1)
	})
}

// A machine that loses power closes no connection.
func TestSendsLeaveALeaderThatFellSilent(t *testing.T) {
	withMembers(t, func(t *testing.T, w *world, a, b *fakeBroker, send func() error) {
		a.hang()
		died := time.Now()
		time.AfterFunc(3400*time.Millisecond, func() { w.members(map[int64]string{0: b.addr}) })
		for send() != nil {
			time.Sleep(10 * time.Millisecond)
		}
		require.Less(t, time.Since(died), 4*time.Second)
	})
}

func TestSendsFailAtOnceWhenNoLeaderComes(t *testing.T) {
	withMembers(t, func(t *testing.T, w *world, a, b *fakeBroker, send func() error) {
		w.members(map[int64]string{2: b.addr})
		w.net.Kill(a.addr)
		time.Sleep(10*time.Minute + 5*time.Second)
		began, asked := time.Now(), w.names.Asked("T")
		require.ErrorIs(t, send(), producer.ErrNoRoute)
		require.Equal(t, began, time.Now())
		time.Sleep(5 * time.Second)
		require.LessOrEqual(t, w.names.Asked("T"), asked+2)

		w.members(map[int64]string{0: b.addr})
		began = time.Now()
		for send() != nil {
			time.Sleep(10 * time.Millisecond)
		}
		require.Less(t, time.Since(began), 3*time.Second)
	})
}

func refuseAsFollower(req *remoting.Command) *remoting.Command {
	return req.Reply(remoting.ServiceNotAvailable, remoting.Bool(remoting.FieldFollower, true))
}

func TestASendThatAFollowerRefusesGoesToTheLeader(t *testing.T) {
	withMembers(t, func(t *testing.T, w *world, a, b *fakeBroker, send func() error) {
		a.answers(refuseAsFollower)
		var refused *network.BrokerError
		require.ErrorAs(t, send(), &refused) // no leader comes
		time.AfterFunc(time.Second, func() { w.members(map[int64]string{0: b.addr, 1: a.addr}) })
		require.NoError(t, send())
		require.Len(t, b.got(), 1)
	})
}

func TestAOnewaySendAvoidsAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		const follower = "10.9.9.9:10911"
		w.net.Serve(follower, func(_ context.Context, _ *remoting.Conn, req *remoting.Command) *remoting.Command {
			return req.Reply(remoting.Success, remoting.Bool(remoting.FieldFollower, true))
		})
		b := w.broker("b")
		w.members(map[int64]string{0: follower, 2: b.addr})
		p := w.start(producer.Options{})
		require.ErrorContains(t, p.Oneway(t.Context(), msg("T", "x")), "does not lead")
		synctest.Wait()
		w.members(map[int64]string{0: b.addr, 1: follower})
		require.NoError(t, p.Oneway(t.Context(), msg("T", "x")))
		synctest.Wait()
		require.Len(t, b.got(), 1)
	})
}
