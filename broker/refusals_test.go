package broker_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// logOf runs f beside a broker that has the topic T, and returns the broker's log.
func logOf(t *testing.T, f func(t *testing.T, w *world)) string {
	t.Helper()
	var log strings.Builder
	o := small("4.9")
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	inWorld(t, o, func(t *testing.T, w *world) {
		w.peer().puts("T", "a")
		f(t, w)
	})
	return log.String()
}

func TestRefusalsAreCountedAndLoggedOnceForEachClientAndKind(t *testing.T) {
	log := logOf(t, func(t *testing.T, w *world) {
		for range 2 {
			p := w.peer()
			for i := range int32(3) {
				p.ask(300050)
				p.ask(remoting.CheckClientConfig)
				p.ask(remoting.GetMaxOffset)
				p.pull(pulling{topic: "T", queue: 50 + i})
				p.pull(pulling{topic: "T", tags: "||"})
				p.pull(pulling{topic: "T", sql: "a >"})
				p.put(outgoing{topic: "T", properties: "TIMER_DELAY_SEC\x01soon"})
			}
		}
		stats := w.broker.Stats()
		require.Equal(t, map[int32]int64{300050: 6, 46: 6, 30: 6, 11: 18, 310: 6}, stats.Refusals)
		require.EqualValues(t, 6, stats.Requests[300050])
	})
	for text, want := range map[string]int{"request refused": 14, "code=300050": 2, "SQL92": 2, "response=23": 4, "TIMER_DELAY_SEC": 2} {
		require.Equal(t, want, strings.Count(log, text), "%s in %s", text, log)
	}
}

func TestALookupThatFindsNothingIsNotARefusal(t *testing.T) {
	log := logOf(t, func(t *testing.T, w *world) {
		p := w.peer()
		require.Equal(t, remoting.PullNotFound, p.pull(pulling{topic: "T", offset: 1}).Code)
		p.call(remoting.ConsumerNotOnline, remoting.GetConsumerConnections, "consumerGroup", "G")
		p.call(remoting.SystemError, remoting.GetProducerConnections, "producerGroup", "G")
		p.call(remoting.SystemError, remoting.ViewBrokerStats, "statsName", "TOPIC_PUT_NUMS", "statsKey", "Idle")
		require.Empty(t, w.broker.Stats().Refusals)
	})
	require.NotContains(t, log, "refused")
}

func TestManyKindsOfRefusalFillNeitherLogNorCounters(t *testing.T) {
	log := logOf(t, func(t *testing.T, w *world) {
		p := w.peer()
		for i := range 20 {
			p.pull(pulling{topic: strings.Repeat("x", 1+i)})
		}
		for i := range int32(300) {
			p.ask(300000 + i)
		}
		p.ask(300050)
		p.ask(remoting.CheckClientConfig)
		counts := w.broker.Stats().Refusals
		require.Len(t, counts, 64+3)
		require.Subset(t, counts, map[int32]int64{11: 20, 46: 1, 300050: 2, -1: 300 - 64})
	})
	require.Equal(t, 8, strings.Count(log, "code=11 "))
	require.Equal(t, 128, strings.Count(log, "request refused"))
	require.Equal(t, 1, strings.Count(log, "are not logged"))
}
