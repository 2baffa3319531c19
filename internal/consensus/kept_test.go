package consensus

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/workqueue"
)

// bury stores a few messages in T, and some segments of messages that a trim then removes.
func (g *group) bury() {
	g.Helper()
	g.put("T", 3)
	g.put("Spent", 300)
	g.acked = slices.DeleteFunc(g.acked, func(a ack) bool { return a.topic == "Spent" })
	g.change(g.trimming("Spent", g.queueEnd("Spent")))
}

// pass makes the leader delete what bury has removed.
func (g *group) pass() {
	g.Helper()
	end := g.members[g.leader()].current().End
	g.await("a pass", func() bool {
		g.change(g.expiring(rocketstore.ExpireOptions{}))
		return g.members[g.leader()].current().Start > end-2*testSegment
	})
}

func (g *group) keptList(i int) *kept.List { return g.members[i].store.Load().Kept().List() }

// keptPaths returns the files in a member's list.
func (g *group) keptPaths(i int) (paths []string) {
	for _, f := range g.keptList(i).Files {
		paths = append(paths, filepath.Join(g.opts[i].Dir, f.Name()))
	}
	return paths
}

// keptSums returns the checksums of the kept files that a member has on its disk, sorted.
func (g *group) keptSums(i int) (sums []uint32) {
	paths, _ := filepath.Glob(filepath.Join(g.opts[i].Dir, layout.KeptPrefix+"*"))
	for _, path := range paths {
		content, _ := os.ReadFile(path) // the caller looks again
		sums = append(sums, checksum(content))
	}
	slices.Sort(sums)
	return sums
}

// requireSameKept waits until members have the agreed list, the leader's files and no earlier segment, and reads all messages.
func (g *group) requireSameKept(which ...int) {
	g.Helper()
	for _, i := range which {
		g.await("the kept files", func() bool {
			m, leader := g.members[i], g.leader()
			require.NoError(g, m.Err())
			agreed, s := g.members[leader].current(), m.Status()
			caughtUp := s.Role.takesEntries() && s.Applied >= agreed.Index && s.LogStart == agreed.Start
			return caughtUp && keptListOf(g.keptList(i)) == agreed.Kept && slices.Equal(g.keptSums(leader), g.keptSums(i))
		})
	}
	g.requireEqual(which...)
}

// stall keeps members from changing their kept files and from deleting segments.
func (g *group) stall(which ...int) (resume func()) {
	var turns []func()
	for _, i := range which {
		r := g.members[i].store.Load().Retention()
		r.Lock()
		turns = append(turns, r.Unlock)
	}
	return func() {
		for _, unlock := range turns {
			unlock()
		}
	}
}

// steady makes elections rare, for tests that assign the roles.
func steady(g *timedGroup) *timedGroup {
	for _, o := range g.opts {
		o.ElectionTimeout = 600 * time.Millisecond
	}
	return g
}

// receiveJobs returns the jobs that are due at the leader, with their queue.
func (g *group) receiveJobs() (*workqueue.Queue, []*workqueue.Job) {
	q, err := workqueue.Open(g.members[g.leader()].Store(), "Jobs", "workers", nil)
	require.NoError(g, err)
	ctx, cancel := context.WithTimeout(g.Context(), 2*time.Second)
	defer cancel()
	jobs, err := q.Receive(ctx, 10)
	if !errors.Is(err, context.DeadlineExceeded) {
		require.NoError(g, err)
	}
	return q, jobs
}

// addPendingWork leaves a waiting timer, a canceled one, a postponed job and two finished ones. The result checks that only
// the first timer and the first job arrive, once.
func (g *timedGroup) addPendingWork() (requireArrival func()) {
	g.set("waits", 100*hour)
	g.cancel("canceled", g.set("canceled", 100*hour))
	g.put("Jobs", 3)
	g.acked = slices.DeleteFunc(g.acked, func(a ack) bool { return a.topic == "Jobs" })
	q, jobs := g.receiveJobs()
	require.Len(g, jobs, 3)
	postponed := string(jobs[0].Message.Body)
	require.NoError(g, errors.Join(jobs[0].Retry(g.Context(), 100*time.Hour), jobs[1].Ack(g.Context()), jobs[2].Ack(g.Context())))
	require.NoError(g, q.Close(g.Context()))
	return func() {
		g.requireDelivered()
		q, jobs := g.receiveJobs()
		require.Len(g, jobs, 1)
		require.Equal(g, postponed, string(jobs[0].Message.Body))
		require.NoError(g, jobs[0].Ack(g.Context()))
		require.NoError(g, q.Close(g.Context()))
		_, jobs = g.receiveJobs()
		require.Empty(g, jobs)
	}
}

func TestFollowersGetTheLeadersKeptFilesAndDropThemWithIt(t *testing.T) {
	g := startGroup(t)
	for range 2 {
		g.bury()
		g.pass()
		g.requireSameKept(0, 1, 2)
		require.NotEmpty(t, g.keptSums(2))
	}
	g.change(g.trimming("T", g.queueEnd("T")))
	g.acked = nil
	g.pass()
	g.requireSameKept(0, 1, 2)
	for _, o := range g.opts {
		g.await("the end of the list", func() bool { return !exists(filepath.Join(o.Dir, layout.KeptList)) })
	}
}

func TestANewMemberFetchesTheKeptFilesAndLeads(t *testing.T) {
	longtest.Only(t)
	g := steady(newTimedGroup(t)).startAll()
	requireArrival := g.addPendingWork()
	g.put("T", 1)
	g.change(g.deleting("T")) // its floor must not hide the later messages
	g.acked = nil
	g.put("Gone", 1)
	g.change(g.deleting("Gone"))
	g.acked = nil
	g.change(g.setting("k", "v"))
	g.bury()
	g.pass()
	g.requireSameKept(0, 1, 2)
	g.cutRaftLog()
	g.wipe(2)
	g.awaitVoters(2)
	require.False(t, g.members[2].lacksKept(), "the vote comes after the files")
	g.requireSameKept(2)
	g.onAll(g.holds("v"))
	g.transfer(2)
	requireArrival()
}

// A new member reopens its store while it copies the compacted topics. That saves an index of the timers that its log has.
func TestANewMemberReadsTheKeptTimersThatArriveAfterItsLog(t *testing.T) {
	g := steady(newTimedGroup(t)).startAll()
	g.change(compacting("Keyed"))
	g.putKeys("Keyed", "a=1")
	g.set("kept", 100*hour)
	g.bury()
	g.pass()
	g.set("in the log", 100*hour)
	g.requireSameKept(0, 1, 2)
	g.cutRaftLog()
	g.wipe(2)
	g.awaitVoters(2)
	g.requireSameKept(2)
	g.transfer(2)
	g.requireDelivered()
}

func TestTheLeaderMayDieAtEachStepOfAPass(t *testing.T) {
	longtest.Only(t)
	for name, passAndKill := range map[string]func(g *timedGroup){
		"before its entry": func(g *timedGroup) {
			resume := g.stall(0)
			g.bury()
			g.members[0].stop(errClosed)
			resume()
			g.kill(0)
			twin := golden.TempDir(g)
			require.NoError(g, os.CopyFS(twin, os.DirFS(g.opts[0].Dir)))
			require.NoError(g, os.RemoveAll(filepath.Join(twin, layout.Raft)))
			s, err := rocketstore.Open(twin, &g.opts[0].Store)
			require.NoError(g, err)
			require.NoError(g, errors.Join(g.expiring(rocketstore.ExpireOptions{})(s), s.Close(g.Context())))
			moveKept(g.T, filepath.Join(twin, layout.CommitLog), filepath.Join(g.opts[0].Dir, layout.CommitLog))
		},
		"before anyone has its list": func(g *timedGroup) {
			defer g.stall(1, 2)()
			g.bury()
			g.pass()
			g.kill(0)
		},
		"when one follower has its list": func(g *timedGroup) {
			defer g.stall(2)()
			g.bury()
			g.pass()
			g.requireSameKept(1)
			g.kill(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := steady(newTimedGroup(t)).startAll()
			g.transfer(0)
			ended := g.set("ends between the passes", hour)
			requireArrival := g.addPendingWork()
			g.bury()
			g.pass()
			g.requireSameKept(0, 1, 2)
			g.cancel("ends between the passes", ended)
			passAndKill(g)
			g.requireSameKept(1, 2)
			g.start(0)
			g.requireSameKept(0, 1, 2)
			g.transfer(0)
			requireArrival()
		})
	}
}

func TestPassesGoOnWhileLeadersDieAndMembersAreWiped(t *testing.T) {
	longtest.Only(t)
	g := steady(newTimedGroup(t)).startAll()
	requireArrival := g.addPendingWork()
	for round := range 12 {
		g.set(strconv.Itoa(round), 100*hour)
		g.bury()
		leader, term := g.term()
		var passing sync.WaitGroup
		passing.Go(func() { _ = g.expiring(rocketstore.ExpireOptions{})(term.Store()) }) // it may fail with its member
		time.Sleep(rand.N(40 * time.Millisecond))
		g.members[leader].stop(errClosed)
		passing.Wait()
		g.kill(leader)
		if round%4 == 3 {
			g.put("T", 1)
			require.NoError(t, os.RemoveAll(g.opts[leader].Dir))
		}
		g.start(leader)
		g.awaitVoters(leader)
	}
	g.pass()
	g.requireSameKept(0, 1, 2)
	requireArrival()
}

// staleMember returns a group that has stopped. Member 2 has the group's log, but a list from before it.
func staleMember(t *testing.T) (_ *timedGroup, requireArrival func()) {
	g := steady(newTimedGroup(t)).startAll()
	ended := g.set("ends while a member is away", hour)
	requireArrival = g.addPendingWork()
	g.bury()
	g.pass()
	g.requireSameKept(0, 1, 2)
	g.kill(2)
	stale := golden.TempDir(g)
	require.NoError(t, os.CopyFS(stale, os.DirFS(filepath.Join(g.opts[2].Dir, layout.CommitLog))))
	g.cancel("ends while a member is away", ended)
	g.bury()
	g.pass()
	g.requireSameKept(0, 1)
	g.cutRaftLog()
	g.start(2)
	g.requireSameKept(2)
	g.cutRaftLog()
	g.requireEqual(2)
	g.kill(0, 1, 2)
	own := filepath.Join(g.opts[2].Dir, layout.CommitLog)
	moveKept(t, own, golden.TempDir(g))
	moveKept(t, stale, own)
	return g, requireArrival
}

func moveKept(t *testing.T, from, to string) {
	paths, _ := filepath.Glob(filepath.Join(from, "kept*"))
	require.NotEmpty(t, paths)
	for _, path := range paths {
		require.NoError(t, os.Rename(path, filepath.Join(to, filepath.Base(path))))
	}
}

func TestAMemberWithAStaleListNeitherServesNorLeads(t *testing.T) {
	longtest.Only(t)
	g, requireArrival := staleMember(t)
	g.start(2)
	g.await("raft", func() bool { return g.members[2].raft.Load() != nil })
	g.awaitProblem(2, "kept files")
	_, err := g.members[2].Store().Get(t.Context(), rocketstore.GetRequest{Topic: "T"})
	require.ErrorIs(t, err, rocketstore.ErrNotMended)

	m, resume := g.members[2], g.stall(2)
	stale := serverOf(m.identity.ID, m.identity.Addr)
	g.start(0, 1)
	g.await("an election of the stale member", func() bool {
		return g.members[g.leader()].raft.Load().LeadershipTransferToServer(stale.ID, stale.Address).Error() == nil
	})
	g.put("T", 1)
	require.NotEqual(t, 2, g.leader())
	resume()
	g.requireSameKept(0, 1, 2)
	g.transfer(2)
	requireArrival()
}

func TestRecoverRefusesAStaleListAndWarnsWithoutOne(t *testing.T) {
	longtest.Only(t)
	g, requireArrival := staleMember(t)
	plain := &RecoverOptions{Plain: true, Store: g.opts[2].Store}
	_, err := Recover(t.Context(), g.opts[2].Dir, plain)
	require.ErrorContains(t, err, "commitlog/kept*")
	moveKept(t, filepath.Join(g.opts[2].Dir, layout.CommitLog), golden.TempDir(t))
	out, err := Recover(t.Context(), g.opts[2].Dir, plain)
	require.NoError(t, err)
	require.Contains(t, out.Warnings[len(out.Warnings)-1], "kept files")

	out, err = Recover(t.Context(), g.opts[0].Dir, &RecoverOptions{Store: g.opts[0].Store})
	require.NoError(t, err)
	require.Len(t, out.Warnings, 2)
	require.NoError(t, errors.Join(os.RemoveAll(g.opts[1].Dir), os.RemoveAll(g.opts[2].Dir)))
	g.startAll().requireSameKept(0, 1, 2)
	g.kill(0)
	requireArrival()
}

// keptAlone gives member 0 a lone store with a kept file, and returns its path.
func (g *group) keptAlone() string {
	g.plain(0, func(s *rocketstore.Store) {
		require.NoError(g, g.putTo(s, "T", 3))
		for range 10 {
			require.NoError(g, g.putTo(s, "Gone", 30))
		}
		require.NoError(g, g.deleting("Gone")(s))
		require.NoError(g, g.expiring(rocketstore.ExpireOptions{})(s))
	})
	g.acked = g.acked[:3]
	paths, _ := filepath.Glob(filepath.Join(g.opts[0].Dir, layout.KeptPrefix+"*"))
	require.Len(g, paths, 1)
	return paths[0]
}

func TestAGroupGrowsFromAStoreWithKeptFiles(t *testing.T) {
	g := newGroup(t)
	g.keptAlone()
	g.start(0, 1, 2)
	g.awaitVoters(0, 1, 2)
	g.kill(0)
	g.requireSameKept(1, 2)
}

func TestDamageThatNoMemberCanRepairIsReportedAndKeepsNoMemberOut(t *testing.T) {
	longtest.Only(t)
	g := newGroup(t)
	g.harmFile(g.keptAlone(), inBody, 1, flipBits)
	g.start(0, 1, 2)
	g.awaitVoters(0, 1, 2)
	for _, m := range g.members {
		g.await("the verdict", func() bool {
			_, err := m.Store().Get(t.Context(), rocketstore.GetRequest{Topic: "T"})
			require.Error(t, err)
			return errors.Is(err, rocketstore.ErrCorrupt)
		})
	}
	g.acked = g.acked[1:]
	g.requireEqual(0, 1, 2)
}

func TestMembersRepairTheirKeptFiles(t *testing.T) {
	longtest.Only(t)
	g := steady(newTimedGroup(t)).startAll()
	requireArrival := g.addPendingWork()
	g.bury()
	g.pass()
	g.requireSameKept(0, 1, 2)
	whileStopped := func(harm func(file, list string) error) func(int) {
		return func(i int) {
			g.kill(i)
			require.NoError(t, harm(g.keptPaths(i)[0], filepath.Join(g.opts[i].Dir, layout.KeptList)))
			g.start(i)
		}
	}
	for _, harm := range []func(int){
		func(i int) { g.harmFile(g.keptPaths(i)[0], 0, g.keptList(i).Files[0].Bytes, zeroBytes) },
		whileStopped(func(file, _ string) error { return os.Remove(file) }),
		whileStopped(func(file, _ string) error { return os.Truncate(file, 100) }),
		whileStopped(func(_, list string) error { return os.Truncate(list, 5) }),
		whileStopped(func(_, list string) error { return os.Remove(list) }),
	} {
		i := g.leader()
		harm(i)
		g.await("the message", func() bool {
			require.NoError(t, g.members[i].Err())
			if g.members[i].raft.Load() == nil {
				return false
			}
			res, err := g.members[i].Store().Get(t.Context(), rocketstore.GetRequest{Topic: "T"})
			defer res.Release()
			if err != nil {
				require.ErrorIs(t, err, rocketstore.ErrNotMended)
				require.Zero(t, res.Next)
			}
			return len(res.Records) > 0
		})
		g.requireSameKept(0, 1, 2)
	}

	leader := g.leader()
	g.harmFile(g.keptPaths(leader)[0], 0, g.keptList(leader).Files[0].Size(), zeroBytes)
	g.await("the timer", func() bool { // its delivery is tried again after a pause
		g.now.Add(hour)
		return g.queueEnd("Due") > 0
	})
	requireArrival()
}

func TestTheBackgroundPassRepairsAKeptFile(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.bury()
	g.pass()
	g.requireSameKept(0, 1, 2)
	g.harmFile(g.keptPaths(1)[0], g.keptList(1).Files[0].Size()-1, 1, flipBits)
	g.await("the repair", func() bool { return g.members[1].Status().Mended > 0 })
	g.requireSameKept(0, 1, 2)
}

func TestAGroupKeepsNoFileUntilAllMembersAreUpgraded(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t, withRelease(release-1))
	g.restartAs(release, 0, 1)
	g.transfer(0)
	g.bury()
	g.change(g.expiring(rocketstore.ExpireOptions{}))
	require.Empty(t, g.keptSums(0))
	require.NotContains(t, string((&entry{edit: &edit{Start: 1, Kept: keptListOf(g.keptList(0))}}).encode()), "kept")
	g.requireEqual(0, 1, 2)

	g.restartAs(release, 2)
	g.pass()
	g.requireSameKept(0, 1, 2)
	require.NotEmpty(t, g.keptSums(2))
}

func TestAListCountsOnlyFromTheAgreedBoundaryOn(t *testing.T) {
	s := newState()
	s.edit(&edit{Start: 300, Kept: keptList{Sum: 1}})
	s.edit(&edit{Start: 200, Kept: keptList{Sum: 2}})
	s.edit(&edit{Release: release})
	require.Equal(t, keptList{Sum: 1}, s.Kept)
	s.edit(&edit{Start: 300})
	require.Zero(t, s.Kept)
}
