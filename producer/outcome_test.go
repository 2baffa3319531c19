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

// The access rules refuse the heartbeat too, so the producer cannot know whose broker it is.
func TestARefusalByTheAccessRulesIsCertain(t *testing.T) {
	for _, remark := range []string{
		remoting.Verify(remoting.NewRequest(remoting.SendMessage), nil).Error(),
		`not permitted: the account of access key "app" is disabled`,
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			a := w.broker("a")
			w.topic("T", 1, a)
			a.answers(func(req *remoting.Command) *remoting.Command { return req.Refuse(remoting.SystemError, "%s", remark) })
			var failure *producer.SendError
			_, err := w.start(producer.Options{}).Send(t.Context(), msg("T", "x"))
			require.ErrorAs(t, err, &failure)
			require.ErrorContains(t, err, remark)
			require.False(t, failure.MayBeStored)
		})
	}
}
