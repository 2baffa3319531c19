package consensus

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
)

func TestALightQueueContinuesUnderANewLeader(t *testing.T) {
	const queue = "%LMQ%all"
	g := startGroup(t)
	var acknowledged sync.Map
	put := func(s *rocketstore.Store, n int) error {
		m := &message.Message{Topic: []string{"A", "B", queue}[n%3], Flag: int32(n), Properties: message.PropertyMultiDispatch + "\x01" + queue}
		_, err := s.Put(t.Context(), m)
		if err == nil {
			acknowledged.Store(m.Flag, true)
		}
		return err
	}
	g.await("the first put", func() bool { return g.try(func(t *Term) error { return put(t.Store(), 0) }) == nil })
	leader, term := g.term()
	var writers sync.WaitGroup
	for w := range 4 {
		writers.Go(func() {
			for n := 1; put(term.Store(), 4*n+w) == nil && n < 500; n++ {
				if w == 0 && n == 10 {
					g.kill(leader)
				}
			}
		})
	}
	writers.Wait()
	for n := 3000; n < 3003; n++ {
		g.await("a later put", func() bool { return g.try(func(t *Term) error { return put(t.Store(), n) }) == nil })
	}
	leader, term = g.term()
	next := int64(0)
	for r, err := range term.Store().Messages(queue, 0, 0) {
		require.NoError(t, err)
		require.Equal(t, next, r.QueueOffset)
		acknowledged.Delete(r.Flag)
		next++
	}
	for n := range acknowledged.Range {
		require.Fail(t, "the light queue lacks a message", n)
	}
}
