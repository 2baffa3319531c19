package producer_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// storesWith makes the broker store all sends, and answer them with a code.
func (b *fakeBroker) storesWith(code int32) {
	b.answers(func(req *remoting.Command) *remoting.Command {
		if isSend(req.Code) {
			return b.ok(req, code)
		}
		return nil
	})
}

func TestEachWayToSendReturnsAnUnconfirmedResultWithAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ctx := newWorld(t), t.Context()
		a, b := w.broker("a"), w.broker("b")
		w.topic("T", 1, a, b)
		p := w.start(producer.Options{RetrySameQueue: true, Listener: byArg{}})
		m, q, done := msg("T", "x"), producer.Queue{Topic: "T", BrokerName: "a"}, make(chan outcome, 1)
		batch := []*message.Message{m, m}
		await := func(err error) (producer.Result, error) {
			require.NoError(t, err)
			o := <-done
			return o.result, o.err
		}
		ways := map[string]func() (producer.Result, error){
			"Send":         func() (producer.Result, error) { return p.Send(ctx, m) },
			"SendTo":       func() (producer.Result, error) { return p.SendTo(ctx, m, q) },
			"SendSelect":   func() (producer.Result, error) { return p.SendSelect(ctx, m, producer.ByKey, nil) },
			"SendBatch":    func() (producer.Result, error) { return p.SendBatch(ctx, batch) },
			"SendBatchTo":  func() (producer.Result, error) { return p.SendBatchTo(ctx, batch, q) },
			"Async":        func() (producer.Result, error) { return await(p.Async(ctx, m, into(done))) },
			"AsyncTo":      func() (producer.Result, error) { return await(p.AsyncTo(ctx, m, q, into(done))) },
			"AsyncInOrder": func() (producer.Result, error) { return await(p.AsyncInOrder(ctx, m, given, q, into(done))) },
			"AsyncSelect": func() (producer.Result, error) {
				return await(p.AsyncSelect(ctx, m, producer.ByKey, nil, into(done)))
			},
			"AsyncBatch": func() (producer.Result, error) { return await(p.AsyncBatch(ctx, batch, into(done))) },
			"SendInTransaction": func() (producer.Result, error) {
				r, err := p.SendInTransaction(ctx, m, commits)
				return r.Result, err
			},
		}
		sends := 0
		for code, want := range map[int32]producer.Status{
			remoting.FlushDiskTimeout: producer.FlushDiskTimeout, remoting.FlushSlaveTimeout: producer.FlushSlaveTimeout,
			remoting.SlaveNotAvailable: producer.SlaveNotAvailable,
		} {
			a.storesWith(code)
			b.storesWith(code)
			for name, send := range ways {
				r, err := send()
				sends++
				require.ErrorIs(t, err, producer.ErrUnconfirmed, name)
				require.ErrorContains(t, err, "the message is stored, but not confirmed: "+want.String(), name)
				require.NotContains(t, err.Error(), remoting.UnknownOutcome, name)
				var failure *producer.SendError
				require.ErrorAs(t, err, &failure, name)
				require.True(t, failure.MayBeStored, name)
				require.Equal(t, want, r.Status, name)
				require.NotEmpty(t, r.OffsetID, name)
				require.Equal(t, sends, len(a.got())+len(b.got()), name)
			}
		}
		stats := p.Stats()
		require.Equal(t, []int64{int64(sends), int64(sends), 0}, []int64{stats.Sent, stats.NotStored, stats.Failed})
	})
}

func TestAnUnconfirmedRequestStillGetsItsReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.broker("a")
		w.topic("T", 1, a)
		a.storesWith(remoting.SlaveNotAvailable)
		p := w.start(producer.Options{})
		_, err := p.Request(t.Context(), msg("T", "unanswered"))
		require.ErrorIs(t, err, producer.ErrUnconfirmed)
		require.ErrorIs(t, err, producer.ErrTimeout)

		want := &message.Received{}
		a.answers(func(req *remoting.Command) *remoting.Command {
			if !isSend(req.Code) {
				return nil
			}
			want.Properties = message.Properties(req.Fields.Get("i"))
			producer.TakeReply(p, want)
			return a.ok(req, remoting.SlaveNotAvailable)
		})
		got, err := p.Request(t.Context(), msg("T", "answered"))
		require.ErrorIs(t, err, producer.ErrUnconfirmed)
		require.Same(t, want, got)
		require.Len(t, a.got(), 2)
	})
}
