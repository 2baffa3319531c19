package consensus

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// A hung disk blocks raft's main loop, but not its heartbeats. Such a leader cannot hand over, and nobody replaces it.
// So it falls silent for the rest of its term: to raft it looks like a leader whose messages get lost.

var errStuck = errors.New("this member's disk hangs")

// yieldWhileStuck keeps a stuck member from leading, as long as the others can do without it.
func (m *Member) yieldWhileStuck() {
	h, r := &m.health, m.raft.Load()
	limit := tolerance{least: m.patience()}
	for wait.For(m.ctx, m.sampleEvery()) {
		wait := m.diskReport().Wait
		yield := limit.exceeded(wait, time.Now()) && m.othersCanLead(wait) && m.diskReport().Wait >= wait
		h.yielding.Store(yield)
		if number := r.CurrentTerm(); yield && m.leads(number) {
			m.opts.Logger.Warn("giving up the lead, because the disk hangs", "term", number)
			h.resigned.Store(number)
			limit.yield(wait, time.Now())
		}
		// An election may end the term first. Its committed changes would still wait for the disk.
		if t := m.term.Load(); t != nil && wait >= m.patience() && !m.leads(t.number) {
			(*t.abandon)()
		}
	}
}

// tolerance is the stall at which a leader yields. It doubles after each false alarm, because a load that is too much
// for every leader would otherwise pass the lead around forever.
type tolerance struct {
	least, extra time.Duration
	yielded      time.Time
	stall        time.Duration // length of the stall that cost the lead, while that stall lasts
}

// yield records that the current stall has cost the lead.
func (t *tolerance) yield(wait time.Duration, now time.Time) { t.stall, t.yielded = wait, now }

// exceeded takes the length of the current stall, and reports whether it is too long.
func (t *tolerance) exceeded(wait time.Duration, now time.Time) bool {
	const forgetAfter = 10 * time.Minute
	limit := t.least + t.extra
	switch {
	case wait < t.stall:
		if t.stall < 3*t.least+t.extra { // the disk was only slow
			t.extra += limit
		}
		t.stall = 0
	case t.stall > 0:
		t.stall = wait
	case now.Sub(t.yielded) > forgetAfter:
		t.extra = 0
	}
	return wait >= t.least+t.extra
}

// othersCanLead reports whether the other voters have a majority of disks that are much quicker than this member's.
func (m *Member) othersCanLead(wait time.Duration) bool {
	addrs := hostPorts(m.voters())
	fit, quick := 0, max(m.patience()/3, wait/10) // one step of work may take several syncs
	for addr, s := range m.survey(m.ctx, addrs) {
		otherVoter := addr != m.opts.Self && s.Group == m.identity.Group && s.Voter
		if otherVoter && s.canVote() && s.DiskWait < quick {
			fit++
		}
	}
	return 2*fit > len(addrs)
}

// await returns the result of a call to raft, unless the member abandons the term first. The call then goes on.
func (t *Term) await(call func() error) error {
	if t.kept.Err() != nil {
		return errStuck
	}
	done := make(chan error, 1)
	go func() { done <- call() }()
	select {
	case err := <-done:
		return err
	case <-t.kept.Done():
		return errStuck
	}
}

// yieldingTransport drops the calls by which a stuck member would keep or win the lead.
type yieldingTransport struct{ transport }

func (t yieldingTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if req.Term <= t.member.health.resigned.Load() {
		return errStuck
	}
	return t.transport.AppendEntries(id, to, req, resp)
}

func (t yieldingTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.member.health.yielding.Load() {
		return errStuck
	}
	return t.transport.RequestPreVote(id, to, req, resp)
}

// SetHeartbeatHandler refuses the heartbeats of a new term while raft waits for the disk. Raft handles heartbeats beside
// its main loop. They would queue up at the disk, and then save their terms in any order.
func (t yieldingTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	m := t.member
	t.transport.SetHeartbeatHandler(func(call raft.RPC) {
		if m.refuseOld(call) {
			return
		}
		req, _ := call.Command.(*raft.AppendEntriesRequest)
		busy := m.health.log.Read().Busy || m.health.votes.Read().Busy
		if r := m.raft.Load(); busy && r != nil && req != nil && req.Term > r.CurrentTerm() {
			call.Respond(&raft.AppendEntriesResponse{}, errors.New("the member waits for its disk"))
			return
		}
		handle(call)
	})
}

// yieldWhileHidden hands the lead over when clients cannot find this member, but could find another. Members notice a
// common outage, and its end, at different moments. So the difference has to last.
func (t *Term) yieldWhileHidden(ctx context.Context) {
	m := t.member
	for lasted := time.Duration(0); m.opts.Findable != nil && wait.For(ctx, m.sampleEvery()); {
		lasted += m.sampleEvery()
		if m.opts.Findable() || t.findableVoter() == "" {
			lasted = 0
		}
		if lasted < m.patience() {
			continue
		}
		lasted = 0
		t.poll(ctx) // a member that does not answer delays the reports by seconds
		if addr := t.findableVoter(); addr != "" && !m.opts.Findable() {
			m.opts.Logger.Warn("handing the lead over, because clients cannot find this member", "to", addr)
			if err := t.changeMembers(request{Verb: verbTransfer, Addr: addr}); err != nil {
				m.opts.Logger.Warn("the lead was not handed over", "err", err)
			}
		}
	}
}

// findableVoter returns the address of another voter that keeps up and that clients can find, or "".
func (t *Term) findableVoter() string {
	for _, v := range t.member.voters() {
		if s := t.lastReports()[hostPort(v.Address)]; s.Role == Follower && s.Findable && s.Behind == "" && t.working(v) {
			return s.Addr
		}
	}
	return ""
}
