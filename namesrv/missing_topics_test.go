package namesrv_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/namesrv"
)

func TestARegistrationDeletesMissingTopicsOnlyIfASettingSaysSo(t *testing.T) {
	inWorld(t, &namesrv.Options{}, func(t *testing.T, w *world) {
		p, a, b := w.peer(), brokerA(), brokerA()
		b.name, b.addr = "b", "10.0.0.2:10911"
		w.peer().register(b)
		a.topics = append(a.topics, topic("Own", 1, 6))
		p.register(a)
		a.version, a.topics = 1, []route.TopicConfig{topic("T2", 8, 6), topic("T3", 1, 6)}
		p.register(a)
		both := map[string]int32{"a": 4, "b": 4}
		require.Equal(t, both, w.queues("T1"), "the default")

		change := remoting.NewRequest(remoting.UpdateNameServerConfig)
		change.Body = []byte("deleteTopicWithBrokerRegistration=true")
		require.Equal(t, remoting.Success, p.send(change).Code)
		single, onlyNew, slave := a, a, a
		single.topics, onlyNew.extra = a.topics[:1], remoting.Fields{remoting.Bool(route.FieldOnlyNew, true)}
		slave.id, slave.addr = 1, "10.0.0.3:10911"
		for _, partial := range []broker{single, onlyNew, slave} {
			p.register(partial)
			require.Equal(t, both, w.queues("T1"))
		}

		p.register(a)
		require.Equal(t, map[string]int32{"b": 4}, w.queues("T1"))
		require.Len(t, w.queues("T2"), 2)
		require.Equal(t, remoting.TopicNotExist, p.ask(remoting.GetRouteByTopic, remoting.String("topic", "Own")).Code)
	})
}
