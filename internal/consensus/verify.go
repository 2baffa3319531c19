package consensus

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// A member may have lost the lead without knowing it. It still leads if a majority of the voters accept a call that it has sent after
// the question came up, because a newer leader would need the vote of one of them.
//
// VerifyLeader of raft 1.7.3 does not prove that. It counts members without a vote, and the answers to earlier calls. Take the voters
// A, B and C, and a joiner D. If A and D are cut off, B and C elect a leader, but A and D pass for two of three. So VerifyLeader only
// serves to send heartbeats at once, and the member counts the answers itself. A barrier would prove it too, but costs a sync.

// Verify asks a majority whether this member still leads. It returns nil or [ErrNotLeader].
func (t *Term) Verify() error {
	m := t.member
	round := m.confirmations.round.Add(1)
	sendHeartbeats := func() error { return t.raft.VerifyLeader().Error() }
	for m.term.Load() == t && t.await(sendHeartbeats) == nil {
		confirmed := m.confirmations.hasMajority(round, t.member.voters(), raft.ServerID(m.identity.ID))
		if !m.leads(t.number) {
			break
		}
		if confirmed {
			return nil
		}
		if !wait.For(m.ctx, m.tick()/16) { // raft gives up the lead if the voters stay silent
			break
		}
	}
	return ErrNotLeader
}

// confirmations records which members have accepted this one as their leader. Each call of Verify begins a new round.
type confirmations struct {
	round atomic.Uint64

	mu     sync.Mutex
	newest map[raft.ServerID]uint64 // the round in which a member's newest accepted call was sent
}

// record notes that a member has accepted a call that was sent in a round.
func (c *confirmations) record(id raft.ServerID, round uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.newest == nil {
		c.newest = map[raft.ServerID]uint64{}
	}
	c.newest[id] = max(c.newest[id], round)
}

// hasMajority reports whether most voters have accepted a call of a round or a later one. The leader counts for itself.
func (c *confirmations) hasMajority(round uint64, voters []raft.Server, leader raft.ServerID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := 0
	for _, s := range voters {
		if s.ID == leader || c.newest[s.ID] >= round {
			n++
		}
	}
	return 2*n > len(voters)
}
