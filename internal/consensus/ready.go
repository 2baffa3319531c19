package consensus

import (
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Problem is replicated.Status.Problem.
func (s Status) Problem() string {
	voters := 0
	for _, p := range s.Peers {
		if p.Voter {
			voters++
		}
	}
	follows := s.Role == Follower && s.Leader != ""
	switch {
	case s.Role == Stopped:
		return "has stopped"
	case s.Stuck != "":
		return "is stuck: its disk hangs in " + s.Stuck
	case s.Waiting != "":
		return "waits for " + s.Waiting
	case s.Abstains:
		return "may have lost entries, and does not vote until it has caught up"
	case !s.Voter:
		return "does not vote yet"
	case s.Role == Leader && !s.Serving:
		return "leads, but does not serve yet"
	case s.Role != Leader && !follows:
		return "does not follow a leader yet"
	case s.Behind != "":
		return s.Behind
	case voters < len(s.Peers):
		return fmt.Sprintf("the group has %d of %d voters: start the missing members, or let them catch up", voters, len(s.Peers))
	case voters < s.Listed:
		return fmt.Sprintf("the group has %d of %d voters: use `storectl members add`, or restart with a shorter --peers", voters, s.Listed)
	}
	return ""
}

// canVote reports whether the member would take part in an election.
func (s Status) canVote() bool { return s.Role.takesEntries() && !s.Abstains && s.Stuck == "" }

// describeHealth adds what the member knows about its disk, its lag and its reach.
func (m *Member) describeHealth(s *Status) {
	disk := m.diskReport()
	s.DiskWait = disk.Recent
	if disk.Wait >= m.patience() {
		s.Stuck = disk.Name
	}
	if s.Role == Leader && s.Term <= m.health.resigned.Load() { // raft learns it when the disk returns
		s.Role, s.Leader = Follower, ""
	}
	if s.Role == Follower && s.Leader != "" {
		s.Behind = m.health.target.Load().missedBy(s, time.Now())
		if s.Behind == "" && s.LogStart > m.current().Start {
			s.Behind = fmt.Sprintf("lacks the log before offset %d, and fetches it unless it has expired", s.LogStart)
		}
	}
	if s.Waiting == "" && m.lacksKept() {
		s.Waiting = keptAdvice
	}
	if start, ok := m.deletedSegment(); ok {
		s.Waiting = "a copy of " + m.peerRepairs.store.Load().Log.FileOf(start) + ", which was deleted"
	}
	if m.opts.Findable != nil {
		s.Findable = m.opts.Findable()
		s.Hidden = !s.Findable
	}
	s.Listed = len(m.opts.Peers)
}

// target is how far the leader was a moment ago. A follower that keeps up has passed it, whatever the load.
type target struct {
	applied uint64
	logEnd  int64 // the leader's newest
	expires time.Time
}

// missedBy describes a follower's lag, or returns "" if it has none. t may be nil.
func (t *target) missedBy(s *Status, now time.Time) string {
	switch {
	case t == nil || now.After(t.expires):
		return "may lag: it has no recent status of its leader"
	case s.Applied < t.applied:
		return fmt.Sprintf("lags behind its leader by %d bytes and at least %d entries", max(0, t.logEnd-s.LogEnd), t.applied-s.Applied)
	}
	return ""
}

// leaderTrail holds the leader's recent positions, oldest first.
type leaderTrail []target

// add records the leader's status, and returns the oldest position within the window.
func (l *leaderTrail) add(s *Status, now time.Time, window time.Duration) *target {
	*l = slices.DeleteFunc(*l, func(t target) bool { return now.After(t.expires) })
	*l = append(*l, target{applied: s.Applied, expires: now.Add(window)})
	return &target{(*l)[0].applied, s.LogEnd, now.Add(window + replyTimeout)}
}

// watchLag asks the leader how far it is. Raft tells a follower that only together with the entries that are late.
func (m *Member) watchLag() {
	var trail leaderTrail
	for pause := m.tick(); wait.For(m.ctx, pause); {
		pause = m.tick()
		if addr := m.leaderAddr(); addr != "" {
			if s := m.survey(m.ctx, []string{addr})[addr]; s.Role == Leader {
				m.health.target.Store(trail.add(&s, time.Now(), m.patience()))
				pause = m.patience() / 4
			}
		}
	}
}
