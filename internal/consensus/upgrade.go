package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/internal/consensus/raftdir"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// # Upgrades
//
// A group upgrades member by member, so for a while two releases share one log. Any member may lead next, and must then understand
// every record. Only the previous release may mix with this one.
//
// The agreed state holds the group's release, and each member states its own. The leader raises the group's with an entry, once all
// members have answered one poll with this release. That entry opens the gate: a feature that the previous release would misread
// calls assembly.Store.CheckUpgraded before it writes. A new group begins with the gate open.
//
// # Invariants
//
//   - The group's release never falls. So a feature may check the gate first and write later, and needs no lock for that.
//   - Whatever is written after the gate has opened follows that entry in the log. A member that does not know the release stops at the
//     entry, or at a snapshot that covers it. So it never applies what it would misread.
//   - A silent member keeps the gate closed, until it returns or is removed. Once the gate is open, nobody is asked again.
//   - A member refuses a peer that is older than the previous release, or older than the group. The peer counts as silent,
//     and raft's calls pass in neither direction. It keeps its place, so it catches up after its upgrade.
//
// Say that A, B and C run release 5. A and B restart with release 6, while C is down. A leads, and CheckUpgraded names C. C returns
// with release 6, and A's entry 900 raises the group to 6. Entry 901 may hold a new kind of record. If B now restarts with
// release 5, A refuses it. B stops by itself if it restores a later snapshot, or is elected and applies entry 900.
//
// It would be simpler to go by the members that answer. But C might then return with release 5, and be elected.

// release numbers this release among those with groups. Raise it with the first change after a release, and name the one before.
const (
	release         = 6
	previousRelease = "v0.5.0"
)

// checkKnown returns an error if the group has moved on to a later release than this one.
func checkKnown(groupRelease int) error {
	if groupRelease > release {
		return fmt.Errorf("the group has finished an upgrade: %w", raftdir.ErrNewer)
	}
	return nil
}

// isUpgraded reports whether the gate is open.
func (m *Member) isUpgraded() bool { return m.current().Release >= m.opts.release }

// notUpgraded returns the members that did not answer the last poll with this release.
func (t *Term) notUpgraded() []string {
	m, reports := t.member, t.lastReports()
	addrs := slices.Compact(slices.Sorted(slices.Values(m.memberAddrs())))
	return slices.DeleteFunc(addrs, func(addr string) bool { return reports[addr].Release >= m.opts.release })
}

// finishUpgrade opens the gate if all members run this release. The caller holds changing.
func (t *Term) finishUpgrade() error {
	m := t.member
	if m.isUpgraded() || len(t.notUpgraded()) > 0 {
		return nil
	}
	if err := t.proposer.propose(nil, &edit{Release: m.opts.release}); err != nil {
		return err
	}
	m.opts.Logger.Info("all members run this release; an older one can no longer join")
	return nil
}

// CheckUpgraded implements assembly.Replicator.
func (r replicator) CheckUpgraded() error {
	if r.member.isUpgraded() {
		return nil
	}
	t := r.member.term.Load()
	if t == nil {
		return ErrNotLeader
	}
	advice := "try again in a moment"
	if addrs := t.notUpgraded(); len(addrs) > 0 {
		advice = "upgrade, start or remove " + strings.Join(addrs, " and ")
	}
	return fmt.Errorf("%w until all members of the group run this release: %s", errors.ErrUnsupported, advice)
}

// errOldRelease is in the error about a refused member.
var errOldRelease = errors.New("is refused")

// checkRelease returns an error if a member with that release may not take part.
func (m *Member) checkRelease(addr string, theirs int) error {
	switch {
	case theirs < m.current().Release:
		return fmt.Errorf("member %s %w, because it runs an older release than its group: start it with the release of the others",
			addr, errOldRelease)
	case theirs < m.opts.release-1:
		return fmt.Errorf("member %s %w, because it runs a release before %s: take the group to %[3]s first, or stop all members and "+
			"upgrade them together", addr, errOldRelease, previousRelease)
	}
	return nil
}

// askStatus asks another member for its status. It fails if that member is refused, and records the verdict.
func (m *Member) askStatus(ctx context.Context, addr string) (response, error) {
	resp, err := callStatus(ctx, m.from, addr)
	s := &resp.Status
	if err == nil && s.Release == 0 {
		s.Release, err = m.findRelease(ctx, addr, s)
	}
	if err == nil {
		err = m.checkRelease(addr, s.Release)
	}
	if errors.Is(err, errOldRelease) {
		_, known := m.refusals.Swap(addr, err)
		if !known {
			m.opts.Logger.Error("a member runs an old release", "err", err)
		}
	} else if ctx.Err() == nil {
		m.refusals.Delete(addr)
	}
	return resp, err
}

// refusalOf returns why a member was refused when it was last asked, or nil.
func (m *Member) refusalOf(addr string) error {
	refusal, _ := m.refusals.Load(addr)
	err, _ := refusal.(error)
	return err
}

// refuseOld answers a call of raft from a refused member, and reports whether it did.
func (m *Member) refuseOld(call raft.RPC) bool {
	from := call.Command.(raft.WithRPCHeader).GetRPCHeader().Addr
	err := m.refusalOf(hostPort(raft.ServerAddress(from)))
	if err != nil {
		call.Respond(nil, err)
	}
	return err != nil
}

// watchReleases keeps the refusals of a follower up to date. After an upgrade it needs to find no new ones, because an
// older member cannot lead then.
func (m *Member) watchReleases() {
	for wait.For(m.ctx, m.opts.ElectionTimeout) {
		var addrs []string
		if !m.isUpgraded() {
			addrs = m.memberAddrs()
		}
		for addr := range m.refusals.Range {
			addrs = append(addrs, addr.(string))
		}
		m.survey(m.ctx, addrs)
	}
}

// awaitUpgradedPeers waits while so many members are refused that the rest are no majority. The directory is still unchanged, so
// the operator can start the previous release on it.
func (m *Member) awaitUpgradedPeers() error {
	defer m.setWaiting("")
	for {
		ctx, cancel := context.WithTimeout(m.ctx, m.opts.ElectionTimeout) // a dead machine must not hold up the start for long
		m.survey(ctx, m.opts.Peers)
		cancel()
		var refused []error
		for _, addr := range m.opts.Peers {
			if err := m.refusalOf(addr); err != nil {
				refused = append(refused, err)
			}
		}
		if 2*len(refused) < len(m.opts.Peers) {
			return nil
		}
		m.setWaiting("an upgrade of the other members; " + refused[0].Error())
		if !wait.For(m.ctx, m.pollEvery()) {
			return context.Cause(m.ctx)
		}
	}
}
