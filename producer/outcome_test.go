package producer_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/producer"
)

func TestALaterRefusalDoesNotHideAnUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.broker("a")
		w.topic("T", 1, a)
		p := w.start(producer.Options{})
		var tried atomic.Bool
		a.answers(func(req *remoting.Command) *remoting.Command {
			switch {
			case !isSend(req.Code):
				return nil
			case tried.Swap(true):
				return req.Refuse(remoting.ServiceNotAvailable, "the disk is full")
			}
			return req.Refuse(remoting.ServiceNotAvailable, "lost the lead; "+remoting.UnknownOutcome)
		})
		var failure *producer.SendError
		_, err := p.Send(t.Context(), msg("T", "x"))
		require.ErrorAs(t, err, &failure)
		require.True(t, failure.MayBeStored)
		require.ErrorContains(t, err, "may be stored")

		_, err = p.Send(t.Context(), msg("T", "x"))
		require.ErrorAs(t, err, &failure)
		require.False(t, failure.MayBeStored)
	})
}
