package producer_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

func TestARetryGoesToAnotherBrokerAndKeepsTheID(t *testing.T) {
	for _, code := range []int32{
		remoting.TopicNotExist, remoting.ServiceNotAvailable, remoting.SystemError, remoting.NoPermission, remoting.NoBuyerID,
		remoting.NotInCurrentUnit,
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			a, b := w.broker("a"), w.broker("b")
			w.topic("T", 3, a, b)
			p := w.start(producer.Options{})
			a.refuses(code)
			for range 6 {
				r, err := p.Send(t.Context(), msg("T", "x"))
				require.NoError(t, err)
				require.Equal(t, "b", r.Queue.BrokerName)
			}
			require.NotEmpty(t, a.got())
			ids := map[string]bool{}
			for _, req := range b.got() {
				ids[properties(req)["UNIQ_KEY"]] = true
			}
			require.Len(t, ids, 6)
			for _, req := range a.got() {
				require.True(t, ids[properties(req)["UNIQ_KEY"]])
			}
		})
	}
}

func TestTheNewestLineRetriesABusyBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.broker("a"), w.broker("b")
		w.topic("T", 1, a, b)
		a.refuses(remoting.SystemBusy)
		b.refuses(remoting.GoAway)
		_, err := w.start(producer.Options{Dialect: dialect.V53()}).Send(t.Context(), msg("T", "x"))
		s, ok := errors.AsType[*producer.SendError](err)
		require.True(t, ok)
		require.Equal(t, 3, s.Tries)
		require.Len(t, s.Brokers, 3)
		_, err = w.start(producer.Options{Group: "P2", RetryCodes: []int32{99}}).Send(t.Context(), msg("T", "x"))
		s, ok = errors.AsType[*producer.SendError](err)
		require.True(t, ok)
		require.Equal(t, 1, s.Tries)
	})
}

func TestAllTriesShareOneBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.broker("a"), w.broker("b")
		w.topic("T", 1, a, b)
		silent := func(req *remoting.Command) *remoting.Command {
			if isSend(req.Code) {
				return noAnswer
			}
			return nil
		}
		a.answers(silent)
		b.answers(silent)
		p := w.start(producer.Options{})
		began := time.Now()
		_, err := p.Send(t.Context(), msg("T", "x"))
		require.ErrorIs(t, err, producer.ErrTimeout)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, 3*time.Second, time.Since(began))

		p = w.start(producer.Options{Group: "P2", TryTimeout: time.Second, SendTimeout: 10 * time.Second})
		began = time.Now()
		_, err = p.Send(t.Context(), msg("T", "x"))
		require.ErrorIs(t, err, producer.ErrTimeout)
		require.Equal(t, 3*time.Second, time.Since(began)) // 1 + 2 tries of a second each
		b.answers(nil)
		for range 2 { // a slow broker costs one try
			r, err := p.Send(t.Context(), msg("T", "x"))
			require.NoError(t, err)
			require.Equal(t, "b", r.Queue.BrokerName)
		}
	})
}

func TestACallersEndStopsWaitingAndFurtherTries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.broker("a")
		w.topic("T", 1, a)
		a.answers(func(req *remoting.Command) *remoting.Command {
			if isSend(req.Code) {
				return noAnswer
			}
			return nil
		})
		p := w.start(producer.Options{})
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		began := time.Now()
		_, err := p.Send(ctx, msg("T", "x"))
		require.ErrorIs(t, err, context.Canceled)
		require.NotErrorIs(t, err, producer.ErrClosed)
		require.Equal(t, time.Second, time.Since(began))
		require.Len(t, a.got(), 1)
		_, err = p.Send(ctx, msg("T", "x"))
		require.ErrorIs(t, err, context.Canceled)
		ctx, cancel = context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		_, err = p.Send(ctx, msg("T", "x"))
		require.ErrorIs(t, err, producer.ErrTimeout)
		require.Len(t, a.got(), 2)
	})
}

func TestWithOneBrokerARetryGoesToItAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.broker("a")
		w.topic("T", 2, a)
		first := true
		a.answers(func(req *remoting.Command) *remoting.Command {
			if isSend(req.Code) && first {
				first = false
				return req.Refuse(remoting.SystemError, "once")
			}
			return nil
		})
		_, err := w.start(producer.Options{}).Send(t.Context(), msg("T", "x"))
		require.NoError(t, err)
		require.Len(t, a.got(), 2)
	})
}

func TestASlowBrokerIsPassedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.broker("a"), w.broker("b")
		w.topic("T", 2, a, b)
		a.answers(func(req *remoting.Command) *remoting.Command {
			if isSend(req.Code) {
				time.Sleep(time.Second)
			}
			return nil
		})
		p := w.start(producer.Options{AvoidSlow: true})
		for len(a.got()) == 0 {
			_, err := p.Send(t.Context(), msg("T", "x"))
			require.NoError(t, err)
		}
		for range 20 {
			_, err := p.Send(t.Context(), msg("T", "x"))
			require.NoError(t, err)
		}
		require.Len(t, a.got(), 1)
		time.Sleep(61 * time.Second) // a latency of one second costs a penalty of one minute
		for range 4 {
			_, err := p.Send(t.Context(), msg("T", "x"))
			require.NoError(t, err)
		}
		require.Len(t, a.got(), 2)
		w.net.Kill(b.addr)
		w.net.Kill(a.addr)
		_, err := p.Send(t.Context(), msg("T", "x"))
		require.ErrorIs(t, err, producer.ErrConnect)
		w.net.Serve(b.addr, b.handle) // all are penalized, so the best is chosen
		for range 3 {
			_, err = p.Send(t.Context(), msg("T", "x"))
			require.NoError(t, err)
		}
	})
}

func TestOnewaySendsHaveNoAnswerAndNoSecondTry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.broker("a")
		w.topic("T", 1, a)
		p := w.start(producer.Options{})
		a.refuses(remoting.SystemError)
		require.NoError(t, p.Oneway(t.Context(), msg("T", "x")))
		synctest.Wait()
		require.Len(t, a.got(), 1)
		require.True(t, a.got()[0].IsOneway())
		w.net.Kill(a.addr)
		synctest.Wait()
		require.ErrorIs(t, p.Oneway(t.Context(), msg("T", "x")), producer.ErrConnect) // not handed over
		require.Equal(t, int64(2), p.Stats().Begun[producer.Oneway])
		require.Equal(t, int64(2), p.Stats().Tries)
	})
}

func TestARetryTopicsCountersTravelInTheHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.broker("a")
		w.topic("%RETRY%CG", 1, a)
		m := msg("%RETRY%CG", "x")
		var err error
		m.Properties, err = message.NewProperties("RECONSUME_TIME", "3", "MAX_RECONSUME_TIMES", "16", "RETRY_TOPIC", "T", "DELAY", "6")
		require.NoError(t, err)
		_, err = w.start(producer.Options{}).Send(t.Context(), m)
		require.NoError(t, err)
		req := a.got()[0]
		require.Equal(t, "3", req.Fields.Get("j"))
		require.Equal(t, "16", req.Fields.Get("l"))
		p := properties(req)
		delete(p, "UNIQ_KEY")
		require.Equal(t, map[string]string{"RETRY_TOPIC": "T", "DELAY": "6", "WAIT": "true"}, p)
	})
}
