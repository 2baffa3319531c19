package operate

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/mqtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// RocketMQ 4.9 checks the right to a topic only for single messages.
func TestSendingLinesStopsWhenTheRightIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var revoked atomic.Bool
		network := mqtest.New(t)
		network.ServeNames("names:1").Set("T", 1, "b", "b:1")
		network.Serve("b:1", func(_ context.Context, _ *remoting.Conn, req *remoting.Command) *remoting.Command {
			if revoked.Load() && req.Code != remoting.SendBatchMessage {
				return req.Refuse(remoting.SystemError, "no permission")
			}
			return req.Reply(remoting.Success,
				remoting.String("msgId", strings.Repeat("0", 32)), remoting.String("queueId", "0"), remoting.String("queueOffset", "0"))
		})
		p, err := producer.New(&producer.Options{Group: "g", NameServers: []string{"names:1"}, ClientOptions: producer.ClientOptions{Dial: network.Dial}})
		require.NoError(t, err)
		require.NoError(t, p.Start(t.Context()))
		defer func() { require.NoError(t, p.Shutdown(t.Context())) }()
		bar := progressbar.NewOptions(1000, progressbar.OptionSetWriter(io.Discard))
		l := newLineSender(&sending{topic: "T", queue: -1, count: 200}, p, &message.Message{Topic: "T"}, bar)
		require.NoError(t, l.add(t.Context(), "before"))
		require.NoError(t, l.flush(t.Context()))

		revoked.Store(true)
		time.Sleep(time.Second)
		require.ErrorContains(t, l.add(t.Context(), "after"), "no permission")
		require.EqualValues(t, 200, l.sent)
	})
}
