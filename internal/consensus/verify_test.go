package consensus

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestAMemberWithoutAVoteDoesNotConfirmTheLead(t *testing.T) {
	g := startGroup(t, func(_ int, o *Options) { o.ElectionTimeout = 300 * time.Millisecond })
	require.NoError(t, g.try(func(term *Term) error {
		term.changing.Lock() // or the leader returns the vote
		defer term.changing.Unlock()
		var others []*Member
		for _, m := range g.members {
			if m != term.member {
				others = append(others, m)
			}
		}
		demotion := term.raft.DemoteVoter(raft.ServerID(others[0].identity.ID), 0, 0)
		if err := errors.Join(notLeader(demotion.Error()), term.Verify()); err != nil {
			return err
		}
		others[1].stop(errClosed)
		<-others[1].Done()
		require.ErrorIs(t, term.Verify(), ErrNotLeader)
		return nil
	}))
}

func TestTheAnswerToAnEarlierCallDoesNotConfirmTheLead(t *testing.T) {
	var c confirmations
	voters := []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}}
	earlier := c.round.Load()
	round := c.round.Add(1)
	c.record("b", earlier)
	require.False(t, c.hasMajority(round, voters, "a"))
	c.record("c", round)
	c.record("c", earlier) // heartbeats overtake entries
	require.True(t, c.hasMajority(round, voters, "a"))
}
