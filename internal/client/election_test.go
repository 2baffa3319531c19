package client_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/mqtest"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/network"
)

// A call may return before the client hears of the lost connection, and its caller decides at once whether to try again.
func TestACallThatLosesTheMasterMakesTheClientExpectAnElection(t *testing.T) {
	for name, during := range map[string]bool{"before the call": false, "during the call": true} {
		synctest.Test(t, func(t *testing.T) {
			n := mqtest.New(t)
			n.ServeNames("ns1:9876").SetRoute("T", &route.Topic{
				Brokers: []route.BrokerData{{BrokerName: "a", Addrs: map[int64]string{route.MasterID: brokerA, 1: brokerB}}},
			})
			c := newClient(t, n, network.ClientOptions{})
			_, err := c.Route(t.Context(), "T", nil)
			require.NoError(t, err)
			require.Equal(t, time.Minute, c.RetryPause(time.Minute), name)
			if during {
				n.Serve(brokerA, func(context.Context, *remoting.Conn, *remoting.Command) *remoting.Command { return nil })
				time.AfterFunc(time.Second, func() { n.Kill(brokerA) })
			}
			_, err = c.Call(t.Context(), brokerA, remoting.NewRequest(remoting.UnlockBatchQueues))
			require.Error(t, err, name)
			require.Less(t, c.RetryPause(time.Minute), time.Second, name)
		})
	}
}
