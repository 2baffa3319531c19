package broker_test

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

func TestVersionErrorCodesAndTopicsFollowTheStore(t *testing.T) {
	for _, tt := range []struct {
		dialect, version string
		invalid          int32
	}{{"4.9", "V4_9_7", remoting.SystemError}, {"5.3", "V5_3_3", remoting.InvalidParameter}} {
		inWorld(t, small(tt.dialect), func(t *testing.T, w *world) {
			p := w.peer()
			require.Contains(t, p.body(remoting.GetBrokerRuntimeInfo), tt.version)
			p.puts("T", "a")
			p.admin(tt.invalid, remoting.CreateTopic, "", topicFields("a b", 1, 1, 6)...)
			p.admin(tt.invalid, remoting.CreateTopic, "", topicFields(names.ScheduleTopic, 1, 1, 6)...)
			p.call(tt.invalid, remoting.DeleteTopicInBroker, "topic", names.ScheduleTopic)
			require.Equal(t, tt.invalid, p.put(outgoing{topic: "a b"}).Code)
			require.Equal(t, tt.invalid, p.put(outgoing{topic: "T", queue: 9}).Code)
			require.Equal(t, tt.dialect == "5.3", strings.Contains(p.body(remoting.GetAllTopicConfig), names.HalfTopic))
			require.Contains(t, p.body(remoting.GetSystemTopicsFromBroker), names.HalfTopic)
			require.Equal(t, remoting.NoPermission, p.put(outgoing{topic: names.HalfTopic}).Code)
		})
	}
}

func TestAGroupKeepsItsRetryPolicy(t *testing.T) {
	const policy = `{"exponentialRetryPolicy":{"initial":1000,"max":9000,"multiplier":3},"type":"EXPONENTIAL"}`
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		update := func(want int32, members string) {
			w.peer().admin(want, remoting.CreateSubscriptionGroup, `{"groupName":"G",`+members+`}`)
		}
		update(remoting.Success, `"attributes":{}`)
		update(remoting.Success, `"groupRetryPolicy":`+policy)
		update(remoting.Success, `"retryMaxTimes":3`) // a 4.x tool knows no policy
		for _, bad := range []string{`7`, `{"type":"SOON"}`, `{"customizedRetryPolicy":{"next":["x"]}}`} {
			update(remoting.SystemError, `"groupRetryPolicy":`+bad)
		}
		update(remoting.SystemError, `"attributes":{"+color":"red"}`)
		w.stop()
		w.start()
		var group map[string]json.RawMessage
		require.NoError(t, json.Unmarshal([]byte(w.peer().call(remoting.Success, remoting.GetSubscriptionGroup, "group", "G")), &group))
		require.JSONEq(t, policy, string(group["groupRetryPolicy"]))
	})
}

func TestStatisticsHaveRecordSizesRatesAndMessagesInFlight(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a", "b", "c")
		p.pull(pulling{topic: "T", count: 2})
		w.broker.Store().SetConsumerOffset("T", "CG", 0, 0)
		p.admin(remoting.Success, remoting.CreateTopic, "", topicFields("T", 4, 1, 6)...)
		time.Sleep(2 * time.Second)
		table, err := route.ParseTable([]byte(p.body(remoting.GetBrokerRuntimeInfo)))
		require.NoError(t, err)
		require.Equal(t, strconv.FormatInt(w.broker.Stats().LogEnd, 10), table["putMessageSizeTotal"])
		stats := p.call(remoting.Success, remoting.GetTopicStats, "topic", "T")
		require.Contains(t, stats, `"topicPutTps":1.5`)
		require.Contains(t, stats, `"queueId":3`)
		require.Contains(t, p.body(remoting.GetBrokerConsumeStats), `"totalInflightDiff":2`)
	})
}

func TestRegistrationsCarryTopicAttributes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last atomic.Value
		server, err := remoting.NewServer(&remoting.ServerOptions{
			Handler: func(_ context.Context, _ *remoting.Conn, req *remoting.Command) *remoting.Command {
				last.Store(string(req.Body))
				return req.Reply(remoting.Success)
			},
		})
		require.NoError(t, err)
		pipe, served := testport.NewPipe(), make(chan error, 1)
		go func() { served <- server.Serve(t.Context(), pipe) }()
		o := small("5.3")
		o.NameServers, o.Dial = []string{"one:9876"}, pipe.Dial
		w := newWorld(t, o)
		w.peer().admin(remoting.Success, remoting.CreateTopic, "", append(topicFields("T", 1, 1, 6), remoting.String("attributes", "+message.type=FIFO"))...)
		require.Contains(t, last.Load(), `"T":{"attributes":{"message.type":"FIFO"}`)
		w.stop()
		require.NoError(t, server.Shutdown(t.Context()))
		require.NoError(t, <-served)
	})
}
