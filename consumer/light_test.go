package consumer_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/message"
)

func TestALightQueueIsConsumedByItsOwnOffsets(t *testing.T) {
	inWorld(t, []string{"a"}, func(t *testing.T, w *world) {
		const queue = "%LMQ%all"
		w.send("a", queue, 0, "", "own") // creates the route
		for _, topic := range []string{"A", "B"} {
			m := &message.Message{Topic: topic, QueueID: 1, Body: []byte(topic)}
			require.NoError(t, m.SetLightQueues("%LMQ%other", queue))
			_, err := w.brokers["a"].broker.Store().Put(t.Context(), m)
			require.NoError(t, err)
		}
		var s seen
		w.consume(w.options("one", &s, queue))
		settle(time.Minute)
		require.ElementsMatch(t, []string{"own", "A", "B"}, s.bodies())
		require.Equal(t, "3", w.stored("a", "CG", queue, 0))
	})
}
