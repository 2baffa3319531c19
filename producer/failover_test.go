package producer_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// hang makes a broker leave all sends without an answer.
func (b *fakeBroker) hang() {
	b.answers(func(req *remoting.Command) *remoting.Command {
		if isSend(req.Code) {
			return noAnswer
		}
		return nil
	})
}

// ways returns one function for each kind of send that may use any queue.
func ways(t *testing.T, p *producer.Producer) map[string]func() error {
	wait := func(begin func(producer.Callback) error) error {
		done := make(chan outcome, 1)
		if err := begin(into(done)); err != nil {
			return err
		}
		return (<-done).err
	}
	return map[string]func() error{
		"send": func() error {
			_, err := p.Send(t.Context(), msg("T", "x"))
			return err
		},
		"batch": func() error {
			_, err := p.SendBatch(t.Context(), []*message.Message{msg("T", "x"), msg("T", "y")})
			return err
		},
		"async": func() error {
			return wait(func(done producer.Callback) error { return p.Async(t.Context(), msg("T", "x"), done) })
		},
		"async batch": func() error {
			return wait(func(done producer.Callback) error {
				return p.AsyncBatch(t.Context(), []*message.Message{msg("T", "x")}, done)
			})
		},
	}
}

func TestABrokerThatHangsCostsOneTryOfOneSend(t *testing.T) {
	for _, name := range []string{"send", "batch", "async", "async batch"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				a, b := w.broker("a"), w.broker("b")
				w.topic("T", 4, a, b)
				b.hang()
				p := w.start(producer.Options{})
				began := time.Now()
				for range 40 {
					require.NoError(t, ways(t, p)[name]())
				}
				require.Len(t, b.got(), 1)
				require.Len(t, a.got(), 40)
				require.Equal(t, 1500*time.Millisecond, time.Since(began), "half of the budget")
				b.answers(nil)
				time.Sleep(time.Minute)
				for range 40 {
					require.NoError(t, ways(t, p)[name]())
				}
				require.Greater(t, len(b.got()), 10, "it is used again")
			})
		})
	}
}

// A hung broker would store the message when it recovers, which duplicates the other broker's copy.
func TestABrokerThatDoesNotAnswerItsFirstHeartbeatGetsNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.broker("a"), w.broker("b")
		w.topic("T", 4, a, b)
		b.answers(func(*remoting.Command) *remoting.Command { return noAnswer })
		for range 8 {
			_, err := w.start(producer.Options{}).Send(t.Context(), msg("T", "x"))
			require.NoError(t, err)
		}
		require.Empty(t, b.got())
		require.Len(t, a.got(), 8)
	})
}

// A try that cannot end in time would only store the message once more.
func TestNoTryBeginsThatHasNoTimeLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.broker("a")
		w.topic("T", 4, a)
		a.answers(func(req *remoting.Command) *remoting.Command {
			if !isSend(req.Code) {
				return nil
			}
			time.Sleep(2900 * time.Millisecond)
			return req.Refuse(remoting.SystemError, "late")
		})
		p := w.start(producer.Options{})
		_, err := p.Send(t.Context(), msg("T", "x"))
		require.ErrorContains(t, err, "late")
		require.Len(t, a.got(), 1)
	})
}

// move changes a broker's address.
func (w *world) move(b *fakeBroker, addr string) {
	w.net.Kill(b.addr)
	b.addr = addr
	w.net.Serve(addr, b.handle)
}

func TestSendsFollowABrokerToItsNewAddressAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.broker("a")
		w.topic("T", 4, a)
		p := w.start(producer.Options{})
		sends := ways(t, p)
		q := producer.Queue{Topic: "T", BrokerName: "a", QueueID: 1}
		sends["chosen queue"] = func() error {
			_, err := p.SendTo(t.Context(), msg("T", "x"), q)
			return err
		}
		sends["selector"] = func() error {
			_, err := p.SendSelect(t.Context(), msg("T", "x"), producer.ByKey, "key")
			return err
		}
		sends["oneway"] = func() error { return p.Oneway(t.Context(), msg("T", "x")) }
		sends["async chosen queue"] = func() error {
			done := make(chan outcome, 1)
			if err := p.AsyncTo(t.Context(), msg("T", "x"), q, into(done)); err != nil {
				return err
			}
			return (<-done).err
		}
		require.NoError(t, sends["send"]())
		addrs := []string{"10.0.1.1:10911", "10.0.1.2:10911"}
		for name, send := range sends {
			w.move(a, addrs[0])
			w.topic("T", 4, a)
			addrs[0], addrs[1] = addrs[1], addrs[0]
			synctest.Wait() // the old connection has ended
			before := time.Now()
			require.NoError(t, send(), name)
			require.Equal(t, before, time.Now(), name)
		}
	})
}

// Name servers drop a broker that is down. A queue of that broker must work again as soon as the broker is back.
func TestSendsToAChosenQueueWorkAsSoonAsItsBrokerIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.broker("a"), w.broker("b")
		w.topic("T", 4, a, b)
		p := w.start(producer.Options{})
		q := producer.Queue{Topic: "T", BrokerName: "b"}
		send := func() error {
			_, err := p.SendTo(t.Context(), msg("T", "x"), q)
			return err
		}
		require.NoError(t, send())
		w.net.Kill(b.addr)
		w.topic("T", 4, a)
		require.Error(t, send())
		time.Sleep(10 * time.Minute)
		require.ErrorContains(t, send(), "broker address unknown")
		w.net.Serve(b.addr, b.handle)
		w.topic("T", 4, a, b)
		require.NoError(t, send())
	})
}

func TestAHungBrokerIsAvoidedWithAShortTryTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.broker("a"), w.broker("b")
		w.topic("T", 4, a, b)
		b.hang()
		p := w.start(producer.Options{SendTimeout: 10 * time.Second, TryTimeout: time.Second})
		for range 40 {
			require.NoError(t, ways(t, p)["send"]())
		}
		require.Len(t, b.got(), 1)
	})
}
