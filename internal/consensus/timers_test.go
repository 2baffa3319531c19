package consensus

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const hour = 3_600_000 // ms

// timedGroup is a group whose clock the test moves.
type timedGroup struct {
	*group
	now  atomic.Int64
	want []string // the bodies of the timers that were set and not canceled
}

func newTimedGroup(t *testing.T) *timedGroup {
	g := &timedGroup{}
	g.now.Store(1_798_123_600_000) // just after the real broker of timer-waiting stopped
	g.group = newGroup(t, func(_ int, o *Options) { o.Store.Now = g.now.Load })
	return g
}

func (g *timedGroup) startAll() *timedGroup {
	g.start(0, 1, 2)
	g.awaitVoters(0, 1, 2)
	return g
}

// set stores exactly one timer for topic Due, also if an election hides the outcome. It returns the physical offset.
func (g *timedGroup) set(body string, after int64) (offset int64) {
	m := &message.Message{Topic: "Due", Body: []byte(body)}
	m.SetDeliverAt(time.UnixMilli(g.now.Load() + after))
	from := g.queueEnd(names.TimerTopic)
	g.await("a timer", func() bool {
		_, term := g.term()
		for r, err := range term.Store().Messages(names.TimerTopic, 0, from) {
			offset = r.PhysicalOffset
			if err == nil && string(r.Body) == body {
				return true
			}
		}
		res, err := term.Store().Put(g.Context(), m)
		offset = res.PhysicalOffset
		return err == nil
	})
	g.want = append(g.want, body)
	return offset
}

func (g *timedGroup) cancel(body string, offset int64) {
	err := g.try(func(t *Term) error { return t.Store().CancelTimer(g.Context(), offset) })
	if !errors.Is(err, rocketstore.ErrNotFound) { // after an election; requireDelivered shows whether it worked
		require.NoError(g, err)
	}
	g.want = slices.DeleteFunc(g.want, func(s string) bool { return s == body })
}

// requireDelivered moves the clock by a year, and compares the deliveries at the leader with g.want.
func (g *timedGroup) requireDelivered() {
	last := "last of " + strconv.Itoa(len(g.want))
	g.set(last, 365*24*hour)
	g.now.Add(365 * 24 * hour)
	var got []string
	g.await("the last timer", func() bool {
		got = nil
		for r, err := range g.members[g.leader()].Store().Messages("Due", 0, 0) {
			require.NoError(g, err)
			got = append(got, string(r.Body))
		}
		return slices.Contains(got, last)
	})
	require.ElementsMatch(g, g.want, got)
}

func TestTimersArriveOnceAndCancelsHoldWhileLeadersDie(t *testing.T) {
	longtest.Only(t)
	g := newTimedGroup(t).startAll()
	for round := range 3 {
		for i := range 20 {
			g.set(strconv.Itoa(100*round+i), int64(1+i%2)*hour)
		}
		late := g.set("canceled by the next leader", 2*hour)
		if round > 0 { // so the group's first batch comes while a member is down
			g.cancel("canceled", g.set("canceled", 2*hour))
			before := g.queueEnd("Due")
			g.now.Add(hour)
			g.await("a delivery", func() bool { return g.queueEnd("Due") > before })
		}
		leader := g.leader()
		g.kill(leader)
		g.cancel("canceled by the next leader", late)
		g.start(leader)
		g.awaitVoters(leader)
	}
	g.kill(0, 1, 2)
	g.startAll().requireDelivered()
	g.requireEqual(0, 1, 2)
}

func TestRolledTimersReachAMemberThatJoinsByCopy(t *testing.T) {
	longtest.Only(t)
	g := newTimedGroup(t).startAll()
	g.set("rolled", 100*hour)
	g.cancel("canceled before", g.set("canceled before", 100*hour))
	late := g.set("canceled after", 100*hour)
	g.put("T", 200)
	g.acked = nil
	g.await("the deletion", func() bool {
		_, term := g.term()
		_, _ = term.Store().Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 2 * testSegment})
		return term.member.current().Start > late
	})
	g.set("delivered", hour)
	g.now.Add(hour)
	g.await("a delivery", func() bool { return g.queueEnd("Due") > 0 })

	g.kill(2)
	require.NoError(t, os.RemoveAll(g.opts[2].Dir))
	g.cutRaftLog()
	g.start(2)
	g.awaitVoters(2)
	g.transfer(2)
	g.cancel("canceled after", late)
	g.requireDelivered()
	g.requireEqual(0, 1, 2)
}

func TestAGroupFoundedOnARealStoreDeliversEachWaitingTimerOnce(t *testing.T) {
	longtest.Only(t)
	const name = "timer-waiting-5.3.3"
	g := newTimedGroup(t)
	for _, o := range g.opts {
		o.Store = rocketstore.Options{Now: g.now.Load}
	}
	g.opts[0].Dir = golden.UnpackMode(t, name)
	g.startAll().requireEqual(0, 1, 2)
	g.kill(0) // only the founder has RocketMQ's checkpoint
	g.requireDelivered()
	var got []string
	for id := range int32(2) {
		for r, err := range g.members[g.leader()].Store().Messages("AmberAlarm", id, 0) {
			require.NoError(t, err)
			got = append(got, string(message.Lookup(r.Properties, message.PropertyKeys)))
		}
	}
	var want []string
	for i, sent := range golden.LoadMode(t, name).Facts.Sent {
		if sent.State == "delivered" || sent.State == "waiting" {
			want = append(want, "alarm"+strconv.Itoa(i))
		}
	}
	require.ElementsMatch(t, want, got)
}

// Quick jobs need no record, so the first one may be due when the leader has died and cannot confirm the kind.
func TestAWorkQueueRecordsItsFirstJobWhileAMemberIsDown(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.put("Jobs", 10)
	work := func(settle func(*workqueue.Job) error) (err error) {
		g.await("a job within one term", func() bool {
			_, term := g.term()
			q, openErr := workqueue.Open(term.Store(), "Jobs", "workers", nil)
			require.NoError(t, openErr)
			var jobs []*workqueue.Job
			if jobs, err = q.Receive(t.Context(), 1); err == nil {
				err = settle(jobs[0])
			}
			err = errors.Join(err, q.Close(t.Context()))
			return !errors.Is(err, ErrNotLeader) && !errors.Is(err, workqueue.ErrExpired)
		})
		return err
	}
	g.await("a quick job", func() bool { return work(func(j *workqueue.Job) error { return j.Ack(t.Context()) }) == nil })
	g.kill(g.leader())
	require.NoError(t, work(func(j *workqueue.Job) error { return j.Retry(t.Context(), time.Hour) }))
}

func TestAFullGroupDeliversAndMovesItsTimers(t *testing.T) {
	longtest.Only(t)
	const total = 1 << 40
	var used atomic.Int64
	g := newTimedGroup(t)
	for _, o := range g.opts {
		o.Store.Retention.RefuseRatio = 0.9
		o.Store.Retention.Usage = func() (mappedfile.Usage, error) { return mappedfile.Usage{Used: used.Load(), Total: total}, nil }
	}
	g.startAll()
	g.set("soon", hour)
	g.set("late", 3*hour)
	g.put("T", 70)
	used.Store(total / 100 * 95)
	g.await("a refusal", func() bool {
		return errors.Is(g.setting("k", "v")(g.members[g.leader()].Store()), rocketstore.ErrDiskFull)
	})
	g.now.Add(2 * hour)
	g.await("a delivery", func() bool { return g.queueEnd("Due") == 1 })
	g.change(func(s *rocketstore.Store) error {
		_, err := s.Expire(g.Context(), rocketstore.ExpireOptions{OlderThan: time.Hour})
		return err
	})
	require.Positive(t, g.members[g.leader()].current().Start)
	used.Store(0)
	g.requireDelivered()
}
