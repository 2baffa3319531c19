package consensus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// The leader manages the members, so an operator only lists their addresses. It polls those addresses, and tells a wiped
// member by its new id. Such a member has forgotten its entries and votes, so the leader removes its predecessor and adds it again.
// A joiner gets its vote only when it has caught up, because a majority that includes it would have to wait for its copy.
// Meanwhile [Member.compact] keeps the entries that it needs. Each connection of raft names the id that it expects
// ([request.ID]), so a wiped member never answers for its predecessor.

// watchMembers asks all members for their status until ctx ends, and acts on the answers.
func (t *Term) watchMembers(ctx context.Context) {
	m := t.member
	for caughtUp := m.current().Index; ctx.Err() == nil; wait.For(ctx, m.pollEvery()) {
		t.poll(ctx)
		t.changing.Lock()
		err := errors.Join(t.reconcile(caughtUp), t.finishUpgrade()) // neither needs the other
		t.changing.Unlock()
		if err != nil && ctx.Err() == nil {
			m.opts.Logger.Warn("members not changed; will retry", "err", err)
		}
		caughtUp = m.current().Index
	}
}

// poll renews the reports.
func (t *Term) poll(ctx context.Context) {
	m := t.member
	reports := m.survey(ctx, m.current().Peers)
	maps.DeleteFunc(reports, func(addr string, s Status) bool {
		switch {
		case s.Addr != addr:
			m.warnOnce(fmt.Errorf("%s calls itself %s: use one spelling everywhere", addr, s.Addr))
		case s.Group == m.identity.Group:
			return false
		case s.Group != "":
			m.warnOnce(fmt.Errorf("%s belongs to another group: empty its directory to let it join", addr))
		}
		return true
	})
	t.checkRoom(reports)
	t.reports.Store(&reports)
}

func (t *Term) lastReports() map[string]Status {
	if reports := t.reports.Load(); reports != nil {
		return *reports
	}
	return nil
}

// reconcile makes raft's configuration follow the list of peers. It removes members that are wiped or no longer listed,
// adds new ones without a vote, and gives a vote to those that have applied the entry caughtUp. The caller holds changing.
func (t *Term) reconcile(caughtUp uint64) error {
	m, reports := t.member, t.lastReports()
	peers, known := m.current().Peers, map[string]bool{}
	var errs []error
	for _, s := range m.servers() {
		addr := hostPort(s.Address)
		report, answered := reports[addr]
		known[string(s.ID)] = true
		wiped := answered && report.ID != string(s.ID)
		switch {
		case !slices.Contains(peers, addr) || wiped:
			m.opts.Logger.Info("removing a member", "peer", addr, "id", s.ID)
			if err := t.raft.RemoveServer(s.ID, 0, 0).Error(); err != nil {
				return notLeader(err)
			}
		case s.Suffrage != raft.Voter && report.Role == Follower && report.Waiting != keptAdvice && report.Applied >= caughtUp:
			m.opts.Logger.Info("a member has caught up and votes", "peer", addr)
			errs = append(errs, t.raft.AddVoter(s.ID, s.Address, 0, 0).Error())
		}
	}
	for _, addr := range peers {
		if report, ok := reports[addr]; ok && !known[report.ID] && report.Role != Starting {
			m.opts.Logger.Info("adding a member", "peer", addr, "id", report.ID)
			s := serverOf(report.ID, addr)
			errs = append(errs, t.raft.AddNonvoter(s.ID, s.Address, 0, 0).Error())
		}
	}
	return notLeader(errors.Join(errs...))
}

func (m *Member) voters() []raft.Server {
	return slices.DeleteFunc(slices.Clone(m.servers()), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// working reports whether a member answered last time, takes entries and would vote.
func (t *Term) working(s raft.Server) bool {
	report := t.lastReports()[hostPort(s.Address)]
	return report.ID == string(s.ID) && report.canVote()
}

// changeMembers serves [Client.Add], [Client.Remove] and [Client.Transfer].
func (t *Term) changeMembers(req request) error {
	t.changing.Lock()
	defer t.changing.Unlock()
	peers := t.member.current().Peers
	listed := slices.Contains(peers, req.Addr)
	mayLead := listed || req.Addr == "" // without an address, transfer chooses the member
	switch {
	case req.Verb == verbAdd:
		if _, err := groupAddr(req.Addr, ""); err != nil || listed {
			return err
		}
		return t.proposer.propose(nil, &edit{Peers: append(slices.Clip(peers), req.Addr)})
	case req.Verb == verbTransfer && mayLead:
		return t.transfer(req.Addr)
	case !listed:
		return fmt.Errorf("%s is not a member: want one of %v", req.Addr, peers)
	}
	return t.remove(req.Addr, peers)
}

func (t *Term) remove(addr string, peers []string) error {
	m := t.member
	t.poll(m.ctx)
	rest := slices.DeleteFunc(t.member.voters(), func(s raft.Server) bool { return hostPort(s.Address) == addr })
	total := len(rest)
	if n := len(slices.DeleteFunc(rest, func(s raft.Server) bool { return !t.working(s) })); 2*n <= total {
		return fmt.Errorf("without %s, %d of %d voters would work, which is no majority: first add a member or remove a dead one", addr, n, total)
	}
	if addr == m.opts.Self { // the caller repeats the request at the new leader
		return errors.Join(ErrNotLeader, t.transfer(""))
	}
	peers = slices.DeleteFunc(slices.Clone(peers), func(p string) bool { return p == addr })
	if err := t.proposer.propose(nil, &edit{Peers: peers}); err != nil {
		return err
	}
	return t.reconcile(m.current().Index)
}

// transfer hands the lead to a member, or to the most advanced one if addr is empty.
func (t *Term) transfer(addr string) error {
	m := t.member
	if addr == m.opts.Self {
		return nil
	}
	t.poll(m.ctx)
	return t.transferByReports(addr)
}

// transferByReports is transfer for a caller that has just polled the members.
func (t *Term) transferByReports(addr string) error {
	m := t.member
	if err := t.replicateOffsets(); err != nil {
		return err
	}
	var best raft.Server
	var applied uint64
	for _, s := range t.member.voters() {
		at := hostPort(s.Address)
		wanted := addr == "" || at == addr
		if at == m.opts.Self || !wanted {
			continue
		}
		if n := t.lastReports()[at].Applied; t.working(s) && t.lastReports()[at].Waiting != keptAdvice && n > applied {
			best, applied = s, n
		}
	}
	switch {
	case applied > 0:
		return notLeader(t.raft.LeadershipTransferToServer(best.ID, best.Address).Error())
	case addr == "":
		return errors.New("no other voter works")
	}
	return fmt.Errorf("%s cannot lead: it does not answer, or has not caught up", addr)
}
