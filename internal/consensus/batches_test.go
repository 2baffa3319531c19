package consensus

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

// move commits step n: a message each for A and B, which together need two segments, and the offset n+1.
func (g *group) move(s *rocketstore.Store, n int64, condition func(*rocketstore.Batch)) error {
	b := s.NewBatch()
	b.Put(&message.Message{Topic: "A", Body: fmt.Appendf(nil, "%40000d", n)})
	b.Put(&message.Message{Topic: "B", Body: fmt.Appendf(nil, "%40000d", n)})
	b.SetOffset("In", "mover", 0, n+1)
	condition(b)
	_, err := b.Commit(g.Context())
	return err
}

func (g *group) requireMoved(steps int64, which ...int) {
	g.requireEqual(which...)
	for _, i := range which {
		s := g.members[i].Store()
		require.Equal(g, map[int32]int64{0: steps}, (*assembly.Store)(s).GroupOffsets("In", "mover"))
		for _, topic := range []string{"A", "B"} {
			n := int64(0)
			for r, err := range s.Messages(topic, 0, 0) {
				require.NoError(g, err)
				require.Equal(g, checksum(fmt.Appendf(nil, "%40000d", n)), checksum(r.Body))
				n++
			}
			require.Equal(g, steps, n)
		}
	}
}

func TestRivalBatchesAreStoredOnceWhileLeadersDie(t *testing.T) {
	t.Parallel()
	for name, condition := range map[string]func(*rocketstore.Batch, int64){
		"IfEnd": func(b *rocketstore.Batch, n int64) { b.IfEnd("A", 0, n) },
		"IfNew": func(b *rocketstore.Batch, n int64) { b.IfNew(strconv.FormatInt(n, 10)) },
	} {
		t.Run(name, func(t *testing.T) {
			if name != "IfEnd" {
				longtest.Only(t)
			}
			g := startGroup(t)
			step := func(s *rocketstore.Store, n int64) error {
				err := g.move(s, n, func(b *rocketstore.Batch) { condition(b, n) })
				if errors.Is(err, rocketstore.ErrConflict) || errors.Is(err, rocketstore.ErrDuplicate) {
					return nil
				}
				return err
			}
			g.await("the first batch", func() bool { return g.try(func(t *Term) error { return step(t.Store(), 0) }) == nil })
			const steps = 30
			for _, until := range []int64{5, 15} {
				leader, term := g.term()
				var rivals sync.WaitGroup
				for rival := range 3 {
					rivals.Go(func() { // each starts at 0, so the new leader must know what the old one stored
						for n := int64(0); n < steps && (rival > 0 || n < until) && step(term.Store(), n) == nil; {
							n++
						}
						if rival == 0 {
							g.kill(leader)
						}
					})
				}
				rivals.Wait()
				g.cutRaftLog() // the member comes back through a snapshot
				g.start(leader)
				g.requireMoved(g.queueEnd("A"), 0, 1, 2)
			}
			for n := range int64(steps) {
				require.NoError(t, g.try(func(t *Term) error { return step(t.Store(), n) }))
			}
			g.kill(0, 1, 2)
			g.start(0, 1, 2)
			g.requireMoved(steps, 0, 1, 2)
		})
	}
}

func TestSendingOffsetsNeverTakesThoseOfABatchBack(t *testing.T) {
	g := startGroup(t)
	for n := range int64(20) {
		g.await("a batch", func() bool {
			_, term := g.term()
			term.Store().SetConsumerOffset("In", "mover", 0, 1000+n)
			var sender sync.WaitGroup
			sender.Go(func() { _ = term.replicateOffsets() })
			err := g.move(term.Store(), n, func(*rocketstore.Batch) {})
			sender.Wait()
			term.member.mu.Lock()
			defer term.member.mu.Unlock()
			if err == nil {
				require.Equal(t, n+1, term.member.state.Offsets["In@mover"][0])
			}
			return err == nil
		})
	}
}

func TestAFollowerJudgesNoBatch(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	follower := g.members[(g.leader()+1)%3]
	require.ErrorIs(t, g.move(follower.Store(), 0, func(b *rocketstore.Batch) { b.IfEnd("A", 0, 7) }), ErrNotLeader)
}
