package consensus

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

func TestAnEntryLeavesBeforeTheLastIsApplied(t *testing.T) {
	g := startGroup(t)
	g.put("T", 1)
	require.NoError(t, g.try(func(term *Term) error {
		errs := make(chan error, 2)
		term.member.mu.Lock() // the leader applies nothing meanwhile
		want := term.raft.LastIndex()
		for range 2 {
			go func() { errs <- g.putTo(term.Store(), "T", 2) }()
			want++
			for began := time.Now(); term.raft.LastIndex() < want && time.Since(began) < time.Second; {
				time.Sleep(time.Millisecond)
			}
		}
		reached := term.raft.LastIndex() >= want
		term.member.mu.Unlock()
		var err error
		for range 2 {
			err = errors.Join(err, <-errs)
		}
		if err == nil && !reached {
			return ErrNotLeader // a slow machine: try again, until the harness gives up
		}
		return err
	}))
	g.requireEqual(0, 1, 2)
}

// With several entries under way, each must still get its own true result.
func TestRefusedPutsAreNotStoredWhenTheLeadMoves(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	var mu sync.Mutex
	results := map[string]error{}
	for round := range 4 {
		leader, term := g.term()
		var writers sync.WaitGroup
		for w := range 8 {
			writers.Go(func() {
				for i, err := 0, error(nil); err == nil; i++ {
					body := strconv.Itoa(round) + "/" + strconv.Itoa(w) + "/" + strconv.Itoa(i)
					_, err = term.Store().Put(context.Background(), &message.Message{Topic: "Moving", Body: []byte(body)})
					mu.Lock()
					results[body] = err
					mu.Unlock()
				}
			})
		}
		g.put("T", 30)
		if round%2 == 0 {
			g.kill(leader)
		} else {
			require.NoError(t, g.members[leader].Close(t.Context()))
		}
		writers.Wait()
		g.start(leader)
		g.awaitVoters(leader)
	}
	g.put("T", 1)
	g.requireEqual(0, 1, 2)
	stored := map[string]int{}
	for r, err := range g.members[0].Store().Messages("Moving", 0, 0) {
		require.NoError(t, err)
		stored[string(r.Body)]++
	}
	for body, err := range results {
		switch {
		case err == nil:
			require.Equal(t, 1, stored[body], body)
		case !errors.Is(err, ErrUnknownOutcome):
			require.Zero(t, stored[body], "%s: %v", body, err)
		}
	}
}
