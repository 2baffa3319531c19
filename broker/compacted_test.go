package broker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/golden"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

func TestTheLogNamesCompactedTopicsAndTieredStorage(t *testing.T) {
	logOf := func(dir string) string { return openingLog(t, broker.Options{Name: "broker-a", Dir: dir}) }
	require.Regexp(t, `WARN.*compacted topics are not read \(AmberPrices\)`, logOf(golden.Unpack(t, golden.Compacted)))
	require.NotContains(t, logOf(golden.UnpackMode(t, "default-5.5.0")), "compact")
}

func TestACompactedTopicAcceptsNoSendUntilItIsDeleted(t *testing.T) {
	inWorld(t, broker.Options{Name: "broker-a", Dir: golden.Unpack(t, golden.Compacted)}, func(t *testing.T, w *world) {
		p := w.peer()
		for _, m := range []outgoing{{properties: "KEYS\x01k\x02"}, {properties: "DELAY\x011\x02"}, {properties: "TRAN_MSG\x01true\x02PGROUP\x01PG\x02"}} {
			m.topic, m.body = "AmberPrices", "x"
			resp := p.put(m)
			require.Equal(t, remoting.MessageIllegal, resp.Code)
			require.Contains(t, resp.Remark, "AmberPrices is a compacted topic")
		}
		p.puts("AmberPlain", "x")
		p.call(remoting.Success, remoting.DeleteTopicInBroker, "topic", "AmberPrices")
		p.puts("AmberPrices", "a plain topic now")
	})
}

func TestTheCleanupPolicyOfATopicCannotChange(t *testing.T) {
	inWorld(t, broker.Options{Name: "broker-a", Dir: golden.Unpack(t, golden.Compacted)}, func(t *testing.T, w *world) {
		update := func(want int32, topic, attributes string) {
			w.peer().admin(want, remoting.CreateTopic, "", append(topicFields(topic, 4, 4, 6), remoting.String("attributes", attributes))...)
		}
		update(remoting.SystemError, "New", "+cleanup.policy=COMPACTION")
		update(remoting.SystemError, "AmberPlain", "+cleanup.policy=COMPACTION")
		update(remoting.SystemError, "AmberPrices", "+cleanup.policy=DELETE")
		update(remoting.SystemError, "AmberPrices", "-cleanup.policy")
		update(remoting.Success, "AmberPrices", "+cleanup.policy=COMPACTION")
		update(remoting.Success, "AmberPrices", "")
		require.Equal(t, remoting.MessageIllegal, w.peer().put(outgoing{topic: "AmberPrices", queue: 3, body: "x"}).Code)
	})
}
