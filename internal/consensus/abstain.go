package consensus

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/internal/consensus/raftdir"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Raft counts on every voter to keep what it has acknowledged. A member that may have lost entries could help to elect a
// leader without them. So it abstains: to raft it looks like a member whose election messages get lost.

var errAbstains = errors.New("this member may have lost entries, and takes no part in elections until it has caught up")

func (m *Member) abstains() bool { return m.files.Testimony().Doubt }

func (s Status) last() raftdir.Position {
	return raftdir.Position{Term: s.LastTerm, Index: s.LastIndex}
}

// regainVote runs until the member has all that it may have lost.
func (m *Member) regainVote() {
	if !m.abstains() {
		return
	}
	m.opts.Logger.Warn("raft's log may have lost entries; this member does not vote until it has caught up", "dir", m.raftPath())
	var goal raftdir.Position
	for goal.Index == 0 || m.files.Last().Before(goal) {
		m.holdElections(m.votesAlone(raft.Configuration{Servers: m.servers()}))
		if !wait.For(m.ctx, m.pollEvery()) {
			return
		}
		if goal.Index == 0 || m.Status().Leader == "" {
			goal = m.findGoal()
		}
	}
	if err := m.files.SetDoubt(false); err != nil {
		m.fail(err)
		return
	}
	m.holdElections(false)
	m.setWaiting("")
	m.opts.Logger.Info("this member has caught up and votes again")
}

// holdElections stops or restarts raft's election timer. A member that takes itself for the only voter asks nobody before
// it raises its term, so each of its elections would depose the real leader.
func (m *Member) holdElections(hold bool) {
	r, timeout := m.raft.Load(), m.opts.ElectionTimeout
	if hold {
		timeout += 24 * time.Hour
	}
	c := r.ReloadableConfig()
	c.HeartbeatTimeout, c.ElectionTimeout = timeout, timeout
	_ = r.ReloadConfig(c) // the values are valid
}

// findGoal returns a position that covers all that the member may have lost, or zero if none is known.
//
// Usually that is the end of a leader's log. But after a power cut all members may abstain, because a torn write looks
// like damage. So a member that misses no entry for certain also accepts the newest position of the whole group.
func (m *Member) findGoal() raftdir.Position {
	peers, ids := slices.Clone(m.current().Peers), map[string]string{}
	for _, s := range m.servers() {
		ids[hostPort(s.Address)] = string(s.ID)
		peers = append(peers, hostPort(s.Address))
	}
	own := m.Status()
	answers := m.survey(m.ctx, slices.Concat(peers, m.opts.Peers, strings.Fields(own.Leader)))
	if s := answers[own.Leader]; s.Serving && s.Group == own.Group && s.Term >= own.Term {
		m.setWaiting("the entries that it may have lost")
		return raftdir.Later(own.last(), raftdir.Position{Term: s.Term, Index: s.LastIndex})
	}
	m.setWaiting("a leader, because it may have lost entries: start all members; if they elect none, see `storectl members recover`")
	if m.files.Last().Before(own.last()) {
		return raftdir.Position{}
	}
	newest := own.last()
	for _, s := range answers {
		if s.Group == own.Group {
			newest = raftdir.Later(newest, s.last())
			for _, p := range s.Peers { // the lost entries may have added members
				peers = append(peers, p.Addr)
			}
		}
	}
	for _, addr := range peers {
		s, answered := answers[addr]
		replaced := ids[addr] != "" && s.ID != ids[addr]
		positionUnknown := s.Group == own.Group && s.LastIndex == 0
		if !answered || replaced || positionUnknown {
			return raftdir.Position{}
		}
	}
	m.newest.Store(&newest)
	return newest
}

// mayVoteFor reports whether raft may see the request of a candidate whose log ends at a position.
func (m *Member) mayVoteFor(candidate raftdir.Position) bool {
	newest := m.newest.Load()
	hasAllEntries := newest != nil && !candidate.Before(*newest)
	return !m.abstains() || hasAllEntries
}

// Consumer passes calls on to raft. It refuses those of members that are too old, and those about elections while the member abstains.
func (t transport) Consumer() <-chan raft.RPC {
	m, calls := t.member, t.NetworkTransport.Consumer()
	passed := make(chan raft.RPC)
	m.tasks.Go(func() {
		for m.ctx.Err() == nil {
			select {
			case <-m.ctx.Done():
			case call := <-calls:
				if m.refuseOld(call) || m.refuseElection(call) {
					continue
				}
				select {
				case <-m.ctx.Done():
				case passed <- call:
				}
			}
		}
	})
	return passed
}

// refuseElection answers a call that raft must not see, and reports whether it did.
func (m *Member) refuseElection(call raft.RPC) (refused bool) {
	switch req := call.Command.(type) {
	case *raft.RequestPreVoteRequest:
		if refused = !m.mayVoteFor(raftdir.Position{Term: req.LastLogTerm, Index: req.LastLogIndex}); refused {
			call.Respond(&raft.RequestPreVoteResponse{}, nil)
		}
	case *raft.RequestVoteRequest:
		if refused = !m.mayVoteFor(raftdir.Position{Term: req.LastLogTerm, Index: req.LastLogIndex}); refused {
			call.Respond(&raft.RequestVoteResponse{}, nil)
		}
	case *raft.TimeoutNowRequest:
		if refused = m.abstains(); refused {
			call.Respond(&raft.TimeoutNowResponse{}, errAbstains)
		}
	}
	return refused
}

// ballot stores raft's votes. It fails an abstaining member's vote for itself, which would elect it if the lost entries
// have added the other voters.
type ballot struct {
	*raftdir.Dir
	self raft.ServerAddress
}

// Set implements raft.StableStore.
func (b ballot) Set(key, value []byte) error {
	err := b.Dir.Set(key, value)
	if err == nil && string(value) == string(b.self) && b.Testimony().Doubt {
		return errAbstains
	}
	return err
}

// compareStore records a doubt if the store has messages that raft's files do not account for. It also finds gaps in the log.
func (m *Member) compareStore() error {
	s, err := lastState(m.files.Snapshots)
	if err != nil {
		return err
	}
	known := s.End
	err = m.files.Scan(func(l *raft.Log) error {
		known = max(known, logEndAfter(l))
		return nil
	})
	if _, end := m.store.Load().Bounds(); err == nil && end > known {
		return m.files.SetDoubt(true)
	}
	return err
}
