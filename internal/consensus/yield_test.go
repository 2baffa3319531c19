package consensus

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
)

const testPatience = 300 * time.Millisecond

// disks makes kinds of work hang at the members of a group.
type disks struct {
	*group
	hung [3]sync.Map // by the name of the work
}

const workUsage = "measuring"

func startDisks(t *testing.T) *disks {
	d := &disks{}
	d.group = startGroup(t, func(i int, o *Options) {
		o.patience, o.beforeWork = testPatience, func(name string) {
			for _, hung := d.hung[i].Load(name); hung && t.Context().Err() == nil; _, hung = d.hung[i].Load(name) {
				time.Sleep(5 * time.Millisecond)
			}
		}
		o.Store.Retention.Usage = func() (mappedfile.Usage, error) {
			o.beforeWork(workUsage)
			return mappedfile.Usage{Total: 1 << 40}, nil
		}
	})
	d.put("T", 10)
	d.awaitReady(0, 1, 2)
	return d
}

func (d *disks) hang(i int, works ...string) {
	for _, name := range works {
		d.hung[i].Store(name, true)
	}
}

func (g *group) awaitReady(which ...int) {
	g.Helper()
	for _, i := range which {
		g.await("readiness", func() bool { return g.members[i].Status().Problem() == "" })
	}
}

func TestALeaderWhoseDiskHangsIsReplacedAndRejoins(t *testing.T) {
	t.Parallel()
	for name, works := range map[string][]string{
		"raft's log": {workLog},
		"the store":  {workApply},
		"everything": {workLog, workVotes, workApply, workProbe, workUsage},
		"idle":       {workProbe},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "everything" {
				longtest.Only(t)
			}
			d := startDisks(t)
			old, term := d.term()
			d.hang(old, works...)
			if name != "idle" {
				require.ErrorIs(t, d.putTo(term.Store(), "T", 1), ErrNotLeader)
			}
			d.await("another leader", func() bool { return d.leader() != old })
			require.ErrorIs(t, term.Verify(), ErrNotLeader)
			d.put("T", 10)
			d.await("a status that tells", func() bool {
				s, err := new(Client).StatusOf(t.Context(), d.opts[old].Self)
				return err == nil && s.Role != Leader && !s.Serving && s.Problem() == "is stuck: its disk hangs in "+s.Stuck
			})
			d.hung[old].Clear()
			d.awaitReady(0, 1, 2)
			d.transfer(old)
			d.put("T", 10)
			d.requireEqual(0, 1, 2)
		})
	}
}

func TestAPutReturnsWhenItsStuckLeaderIsVotedOut(t *testing.T) {
	d := startDisks(t)
	for i := range d.members { // so that no leader yields by itself
		d.hang(i, workProbe)
	}
	old, term := d.term()
	other, result := d.members[(old+1)%3], make(chan error, 1)
	end := d.members[old].Status().LogEnd
	d.hang(old, workApply)
	go func() { result <- d.putTo(term.Store(), "T", 1) }()
	d.await("the commit", func() bool { return other.Status().LogEnd > end || !term.member.leads(term.number) })
	d.await("the end of the term", func() bool { return !term.member.leads(term.number) || term.raft.LeadershipTransfer().Error() == nil })
	d.await("the put's result", func() bool { return len(result) > 0 })
	require.ErrorIs(t, <-result, ErrNotLeader)
}

func TestAStuckLeaderStopsConfirmingConsumerOffsets(t *testing.T) {
	longtest.Only(t)
	d := startDisks(t)
	commitLate := func(t *Term, offset int64) error {
		t.Store().SetConsumerOffset("T", "G", 0, offset)
		t.sending.Lock() // waits for a round that began before
		t.offsetsAt.Store(new(time.Time))
		t.sending.Unlock()
		return t.AwaitOffsets()
	}
	require.NoError(t, d.try(func(t *Term) error { return commitLate(t, 3) }))
	old, term := d.term()
	d.hang(old, workLog)
	require.ErrorIs(t, commitLate(term, 7), ErrNotLeader)
	d.await("the confirmed offset at another leader", func() bool {
		i, next := d.term()
		offset, _ := next.Store().ConsumerOffset("T", "G", 0)
		return i != old && offset == 3
	})
}

func TestAStuckFollowerIsNotReadyAndCannotTakeTheLead(t *testing.T) {
	longtest.Only(t)
	d := startDisks(t)
	i := (d.leader() + 1) % 3
	d.hang(i, workLog)
	d.put("T", 10)
	d.await("both symptoms", func() bool {
		m := d.members[i]
		s := m.Status()
		return s.Stuck == workLog && s.Problem() != "" && m.health.target.Load().missedBy(&s, time.Now()) != ""
	})
	require.ErrorContains(t, d.try(func(t *Term) error { return t.transfer(d.opts[i].Self) }), "cannot lead")
	d.awaitReady((i+1)%3, (i+2)%3)
}

func TestNobodyYieldsWithoutAMajorityOfBetterDisks(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(d *disks, follower int){
		"all are slow": func(d *disks, i int) {
			d.hang(i, workProbe)
			d.await("a stall", func() bool { return d.members[i].Status().Stuck != "" })
		},
		"sole voter": func(d *disks, i int) {
			d.await("the removal", func() bool {
				_ = new(Client).Remove(d.Context(), d.opts[i].Peers, d.opts[i].Self) // an election may hide the outcome
				l := d.members[d.leader()].Status()
				return len(l.Peers) == 3-i
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "all are slow" {
				longtest.Only(t)
			}
			d := startDisks(t)
			d.transfer(0)
			spoil(d, 1)
			spoil(d, 2)
			m := d.members[0]
			before := m.health.resigned.Load()
			d.hang(0, workProbe)
			d.await("a long stall", func() bool { return m.Status().DiskWait > 2*testPatience })
			require.Equal(t, before, m.health.resigned.Load())
			require.False(t, m.health.yielding.Load())
			d.put("T", 1)
		})
	}
}

func TestToleranceGrowsAfterSlowWritesButNotAfterHangs(t *testing.T) {
	now := time.Now()
	// yields counts how many of ten stalls cost the lead.
	yields := func(limit *tolerance, stall time.Duration) (n int) {
		for range 10 {
			for wait, leads := time.Duration(0), true; wait <= stall; wait += time.Second {
				if limit.exceeded(wait, now) && leads {
					limit.yield(wait, now)
					n, leads = n+1, false
				}
			}
		}
		return n
	}
	require.Equal(t, 10, yields(&tolerance{least: 3 * time.Second}, 15*time.Second))
	limit := &tolerance{least: 3 * time.Second}
	require.Equal(t, 2, yields(limit, 8*time.Second))
	now = now.Add(time.Hour)
	require.Equal(t, 1, yields(limit, 4*time.Second))
}

func TestAHiddenLeaderHandsOverOnlyToAMemberThatClientsFind(t *testing.T) {
	longtest.Only(t)
	var findable [3]atomic.Bool
	g := startGroup(t, func(i int, o *Options) { o.patience, o.Findable = testPatience, findable[i].Load })
	g.awaitReady(0, 1, 2)
	old, term := g.term()
	term.poll(t.Context())
	require.Empty(t, term.findableVoter())
	require.True(t, g.members[old].Status().Hidden)
	next := (old + 2) % 3
	findable[next].Store(true)
	g.await("the handover", func() bool { return g.leader() == next })
}

func TestAFollowerLagsOnlyIfItMissesWhatTheLeaderHadAMomentAgo(t *testing.T) {
	var trail leaderTrail
	var goal *target
	now := time.Now()
	require.Contains(t, goal.missedBy(&Status{}, now), "may lag")
	for second := range uint64(10) {
		now = now.Add(time.Second)
		goal = trail.add(&Status{Applied: 1000 * (second + 1), LogEnd: 500}, now, 3*time.Second)
	}
	require.Empty(t, goal.missedBy(&Status{Applied: 8000}, now))
	require.Contains(t, goal.missedBy(&Status{Applied: 6000, LogEnd: 100}, now), "lags behind its leader by 400 bytes")

	now = now.Add(time.Minute) // as after SIGSTOP
	require.Contains(t, goal.missedBy(&Status{Applied: 10_000}, now), "may lag")
	goal = trail.add(&Status{Applied: 70_000}, now, 3*time.Second)
	require.Contains(t, goal.missedBy(&Status{Applied: 10_000}, now), "lags")
}

func TestProblemNamesWhyAMemberIsNotReady(t *testing.T) {
	for want, change := range map[string]func(*Status){
		"stopped":                       func(s *Status) { s.Role = Stopped },
		"hangs in a test write":         func(s *Status) { s.Stuck = workProbe },
		"may have lost":                 func(s *Status) { s.Abstains = true },
		"does not vote":                 func(s *Status) { s.Voter = false },
		"does not serve":                func(s *Status) { s.Role = Leader },
		"does not follow":               func(s *Status) { s.Leader = "" },
		"lags":                          func(s *Status) { s.Behind = "lags" },
		"2 of 3 voters: start":          func(s *Status) { s.Peers[2].Voter = false },
		"1 of 3 voters: use `storectl ": func(s *Status) { s.Peers = s.Peers[:1] },
	} {
		s := Status{Role: Follower, Leader: "a:1", Voter: true, Listed: 3, Peers: []Peer{{Voter: true}, {Voter: true}, {Voter: true}}}
		require.Empty(t, s.Problem())
		change(&s)
		require.Contains(t, s.Problem(), want)
	}
}

func TestANewGroupChoosesSizesThatFitMaxDisk(t *testing.T) {
	g := startGroup(t, func(_ int, o *Options) {
		o.Store.SegmentSize, o.Store.Retention.MaxDisk = 0, 64<<20
	})
	require.EqualValues(t, 4<<20, g.members[g.leader()].Store().Layout().SegmentSize)
}
