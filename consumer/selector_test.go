package consumer_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumer"
)

func TestSQLFiltersOfAListener(t *testing.T) {
	for _, kind := range []string{"concurrent", "orderly", "broadcast"} {
		inWorld(t, []string{"a"}, func(t *testing.T, w *world) {
			send := func() {
				for _, n := range []string{"1", "2", "3"} {
					w.send("a", "T", 0, n, n)
				}
			}
			send()
			var s seen
			o := w.options("one", &s, "T:"+consumer.SQL92("TAGS > 1"))
			o.Orderly, o.Broadcast, o.OffsetDir = kind == "orderly", kind == "broadcast", t.TempDir()
			c := w.consume(o)
			settle(5 * time.Second)
			require.ElementsMatch(t, []string{"2", "3"}, s.bodies(), kind)

			s.forget()
			require.ErrorIs(t, c.Subscribe(t.Context(), "T", consumer.SQL92("")), consumer.ErrExpression)
			require.NoError(t, c.Subscribe(t.Context(), "T", consumer.SQL92("TAGS = 1")))
			send() // the waiting pull still has the old filter
			settle(5 * time.Second)
			require.Equal(t, []string{"1"}, s.bodies(), kind)
		})
	}
}

func TestSQLFiltersOfAPuller(t *testing.T) {
	inWorld(t, []string{"a"}, func(t *testing.T, w *world) {
		w.send("a", "T", 0, "x", "1")
		w.send("a", "T", 0, "", "2")
		settle(time.Second)
		p := w.puller(consumer.PullOptions{})
		all, err := p.Queues(t.Context(), "T")
		require.NoError(t, err)
		require.NoError(t, p.Assign(t.Context(), consumer.SQL92("TAGS IS NULL"), all...))
		require.Equal(t, []string{"2"}, polled(t, p))
	})
}
