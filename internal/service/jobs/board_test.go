package jobs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

// modelJob is all that the rules depend on.
type modelJob struct {
	*job
	key      uint64 // 0 for none
	rank     rank
	isOut    bool
	deadline int64 // 0 unless its time runs
	hasPoint bool
}

// trial runs a board beside a model that keeps its jobs in one list, and searches that for each answer.
type trial struct {
	*testing.T
	board
	rng            *rand.Rand
	topic, retries *groupQueue
	end, now       int64 // of the topic's queue, and of the clock
	model          []*modelJob
}

func newTrial(t *testing.T, seed uint64) *trial {
	tr := &trial{
		T: t, rng: rand.New(rand.NewPCG(seed, 0)), end: 60, now: 1,
		topic: newGroupQueue(pops.QueueKey{}, "T"), retries: newGroupQueue(pops.QueueKey{From: pops.FromRetry}, "R"),
	}
	tr.onChange, tr.onWork = func() {}, func() {}
	return tr
}

// mayStart is the rule for order.
func (tr *trial) mayStart(m *modelJob) bool {
	if m.isOut || m.key == 0 {
		return !m.isOut
	}
	if olderIsUnread := tr.topic.next < min(m.rank.place, tr.end); olderIsUnread {
		return false
	}
	return !slices.ContainsFunc(tr.model, func(o *modelJob) bool { return o.key == m.key && (o.isOut || o.rank.compare(m.rank) < 0) })
}

func (tr *trial) find(j *job) *modelJob {
	return tr.model[slices.IndexFunc(tr.model, func(m *modelJob) bool { return m.job == j })]
}

// pick returns a matching job, or nil.
func (tr *trial) pick(match func(*modelJob) bool) *modelJob {
	found := slices.DeleteFunc(slices.Clone(tr.model), func(m *modelJob) bool { return !match(m) })
	if len(found) == 0 {
		return nil
	}
	return found[tr.rng.IntN(len(found))]
}

// read adds the next message of a queue as a waiting job.
func (tr *trial) read(gq *groupQueue, r rank) {
	m := &modelJob{job: tr.add(gq, gq.next), key: tr.rng.Uint64N(4), rank: r}
	gq.next++
	if m.key != 0 {
		tr.join(m.job, tr.lines.lineOf(tr.topic, m.key), r)
	}
	tr.wait(m.job)
	tr.model = append(tr.model, m)
}

// next returns the job that a receiver would get, or nil.
func (tr *trial) next() *job {
	for _, gq := range []*groupQueue{tr.topic, tr.retries} {
		if j := gq.firstReady(); j != nil {
			return j
		}
	}
	return tr.nextInLine(tr.topic, tr.end)
}

func (tr *trial) handOut() {
	j := tr.next()
	if j == nil {
		require.Nil(tr, tr.pick(tr.mayStart), "a job that may start is not offered")
		return
	}
	m := tr.find(j)
	require.True(tr, tr.mayStart(m), "a job is offered out of order")
	m.isOut, m.deadline = true, tr.now+1+tr.rng.Int64N(20)
	tr.start(j, m.deadline)
}

// expire lets the jobs come again whose time is over. Some stay on the move.
func (tr *trial) expire() {
	for j := tr.firstDue(tr.now); j != nil; j = tr.firstDue(tr.now) {
		m, lease := tr.find(j), j.lease
		require.Nil(tr, tr.pick(func(o *modelJob) bool { return o.deadline != 0 && o.deadline < m.deadline }))
		require.LessOrEqual(tr, m.deadline, tr.now)
		m.deadline, m.isOut = 0, tr.rng.IntN(4) == 0
		if m.isOut {
			tr.beginMove(j)
		} else {
			tr.wait(j)
		}
		require.NotEqual(tr, lease, j.lease)
	}
	require.Nil(tr, tr.pick(func(m *modelJob) bool { return m.deadline != 0 && m.deadline <= tr.now }))
}

func (tr *trial) settle(m *modelJob) {
	tr.finish(m.job)
	tr.model = slices.DeleteFunc(tr.model, func(o *modelJob) bool { return o == m })
}

func (tr *trial) step() {
	anyJob := tr.pick(func(*modelJob) bool { return true })
	outJob := tr.pick(func(m *modelJob) bool { return m.isOut })
	switch n := tr.rng.IntN(14); {
	case n < 2 && tr.topic.next < tr.end:
		tr.read(tr.topic, rank{tr.topic.next, lastTie})
	case n == 2: // a redriven letter, or the copy of an old message
		tr.read(tr.retries, rankAt(tr.rng.Int64N(tr.end+5), tr.retries.next))
	case n < 6:
		tr.handOut()
	case n == 6:
		tr.now += tr.rng.Int64N(8)
		tr.expire()
	case n < 9 && outJob != nil:
		tr.settle(outJob)
	case n == 9 && outJob != nil && leased.has(outJob.state):
		outJob.deadline = tr.now + 1 + tr.rng.Int64N(30)
		tr.schedule(outJob.job, delayed, outJob.deadline)
	case n == 10 && outJob != nil: // released
		outJob.isOut, outJob.deadline = false, 0
		tr.wait(outJob.job)
	case n == 11 && anyJob != nil && tr.rng.IntN(4) == 0: // ended by a reset
		tr.settle(anyJob)
	case n == 12 && anyJob != nil:
		anyJob.hasPoint = true
		tr.setLogged(anyJob.job, pointed)
	case n == 13 && anyJob != nil: // moved by retention
		anyJob.hasPoint, anyJob.logged = true, pointed
		tr.relocate(anyJob.job, tr.retries, tr.retries.next)
		tr.retries.next++
	}
}

// check compares the offsets and the counts.
func (tr *trial) check() {
	for _, gq := range []*groupQueue{tr.topic, tr.retries} {
		floor := gq.next
		for _, m := range tr.model {
			if m.gq == gq && !m.hasPoint {
				floor = min(floor, m.offset)
			}
		}
		require.Equal(tr, floor, gq.floor())
	}
	inLine, keys := 0, map[uint64]bool{}
	for _, m := range tr.model {
		require.Equal(tr, m.isOut, out.has(m.state))
		require.Same(tr, m.job, m.gq.jobs[m.offset])
		if m.key != 0 {
			keys[m.key] = true
			if !m.isOut {
				inLine++
			}
		}
	}
	require.Equal(tr, inLine, tr.lines.waiting)
	require.Len(tr, tr.lines.byKey, len(keys))
	require.Len(tr, tr.model, len(tr.topic.jobs)+len(tr.retries.jobs))
}

func TestTheBoardAgreesWithAModel(t *testing.T) {
	for seed := range longtest.Size[uint64](10, 60) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			tr := newTrial(t, seed)
			for range 600 {
				tr.step()
				tr.check()
			}
			for len(tr.model) > 0 {
				tr.settle(tr.model[0])
			}
			require.Nil(t, tr.next())
			require.Empty(t, tr.timeline)
			require.Empty(t, tr.lines.byKey)
			require.Empty(t, slices.Concat(tr.topic.loose, tr.retries.loose))
		})
	}
}

func TestOnlyAWaitingOrFreshJobCanStartAndAFinishedOneStays(t *testing.T) {
	for from := fresh; from <= finished; from++ {
		mayRun := from == fresh || from == waiting || leased.has(from)
		require.Equal(t, mayRun, successors[from].has(running), from)
		require.Equal(t, from != finished, successors[from].has(finished), from)
		require.False(t, successors[from].has(fresh), from)
	}
	require.PanicsWithValue(t, "jobs: a finished job cannot become waiting", func() { (&job{state: finished}).become(waiting) })
}

func TestALazyAcknowledgementKeepsItsKeyAndThenLeavesNothing(t *testing.T) {
	tr := newTrial(t, 0)
	l := tr.lines.lineOf(tr.topic, 1)
	j := tr.add(tr.topic, 0)
	tr.join(j, l, j.rank())
	tr.start(j, 5)
	require.False(t, j.hasLazyAcks())
	tr.lines.ackLazily(j)
	tr.finish(j)
	require.Same(t, l, tr.lines.lineOf(tr.topic, 1))
	require.Len(t, l.lazy, 1)
	tr.lines.forgetAcks(tr.topic)
	require.Empty(t, tr.lines.byKey)
}

func TestAJobTakesNoMoreThanItsSizeClass(t *testing.T) {
	require.LessOrEqual(t, unsafe.Sizeof(job{}), uintptr(128))
}

func FuzzParseRank(f *testing.F) {
	for _, text := range []string{"10 3", "-1 0", "-2 0", "1 -1", "1", "", "9223372036854775807 2147483647", "1 2147483648"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, ok := parseRank(text)
		if !ok {
			return
		}
		again, _ := parseRank(r.String())
		require.Equal(t, r, again)
		require.GreaterOrEqual(t, r.place, int64(-1))
		require.GreaterOrEqual(t, r.tie, int32(0))
	})
}

func TestRoundsAndTicksFindOnlyTheQueuesAndJobsThatNeedThem(t *testing.T) {
	tr := newTrial(t, 0)
	blocker := tr.add(tr.topic, 0)
	tr.join(blocker, tr.lines.lineOf(tr.topic, 1), blocker.rank())
	tr.start(blocker, 100)
	for at := int64(1); at <= 100; at++ {
		j := tr.add(tr.topic, at)
		tr.join(j, blocker.line, j.rank())
		tr.wait(j)
		tr.setLogged(j, pointed)
	}
	require.Zero(t, tr.activeQueues.len(), "a blocked key has no work for a receiver")
	require.Equal(t, []*groupQueue{tr.topic}, tr.takeChanged())
	require.Equal(t, []looseJob{{job: blocker}}, tr.topic.loose)
	require.Empty(t, tr.takeChanged())

	tr.finish(blocker)
	require.Same(t, tr.topic, tr.activeQueues.first())
	require.Equal(t, []*groupQueue{tr.topic}, tr.takeChanged())
}
