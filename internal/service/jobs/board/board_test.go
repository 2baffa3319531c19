package board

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
	*Job
	key      uint64 // 0 for none
	rank     Rank
	isOut    bool
	deadline int64 // 0 unless its time runs
	hasPoint bool
}

// trial runs a board beside a model that keeps its jobs in one list, and searches that for each answer.
type trial struct {
	*testing.T
	Board
	rng            *rand.Rand
	topic, retries *Queue
	end, now       int64 // of the topic's queue, and of the clock
	model          []*modelJob
}

func newTrial(t *testing.T, seed uint64) *trial {
	tr := &trial{
		T: t, rng: rand.New(rand.NewPCG(seed, 0)), end: 60, now: 1,
		topic: NewQueue(pops.QueueKey{}, "T"), retries: NewQueue(pops.QueueKey{From: pops.FromRetry}, "R"),
	}
	tr.Queues = []*Queue{tr.retries, tr.topic}
	tr.OnChange, tr.OnWork = func() {}, func() {}
	return tr
}

// mayStart is the rule for order.
func (tr *trial) mayStart(m *modelJob) bool {
	if m.isOut || m.key == 0 {
		return !m.isOut
	}
	if olderIsUnread := tr.topic.Next < min(m.rank.place, tr.end); olderIsUnread {
		return false
	}
	return !slices.ContainsFunc(tr.model, func(o *modelJob) bool { return o.key == m.key && (o.isOut || o.rank.compare(m.rank) < 0) })
}

func (tr *trial) find(j *Job) *modelJob {
	return tr.model[slices.IndexFunc(tr.model, func(m *modelJob) bool { return m.Job == j })]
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
func (tr *trial) read(gq *Queue, r Rank) {
	m := &modelJob{Job: tr.Add(gq, gq.Next), key: tr.rng.Uint64N(4), rank: r}
	gq.Next++
	if m.key != 0 {
		tr.Join(m.Job, tr.Lines.LineOf(tr.topic, m.key), r)
	}
	tr.Wait(m.Job)
	tr.model = append(tr.model, m)
}

// next returns the job that a receiver would get, or nil.
func (tr *trial) next() *Job {
	for _, gq := range []*Queue{tr.topic, tr.retries} {
		if j := gq.FirstReady(); j != nil {
			return j
		}
	}
	return tr.NextInLine(tr.topic, tr.end)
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
	tr.Start(j, m.deadline)
}

// expire lets the jobs come again whose time is over. Some stay on the move.
func (tr *trial) expire() {
	for j := tr.FirstDue(tr.now); j != nil; j = tr.FirstDue(tr.now) {
		m, lease := tr.find(j), j.Lease
		require.Nil(tr, tr.pick(func(o *modelJob) bool { return o.deadline != 0 && o.deadline < m.deadline }))
		require.LessOrEqual(tr, m.deadline, tr.now)
		m.deadline, m.isOut = 0, tr.rng.IntN(4) == 0
		if m.isOut {
			tr.BeginMove(j)
		} else {
			tr.Wait(j)
		}
		require.NotEqual(tr, lease, j.Lease)
	}
	require.Nil(tr, tr.pick(func(m *modelJob) bool { return m.deadline != 0 && m.deadline <= tr.now }))
}

func (tr *trial) settle(m *modelJob) {
	tr.Finish(m.Job)
	tr.model = slices.DeleteFunc(tr.model, func(o *modelJob) bool { return o == m })
}

func (tr *trial) step() {
	anyJob := tr.pick(func(*modelJob) bool { return true })
	outJob := tr.pick(func(m *modelJob) bool { return m.isOut })
	switch n := tr.rng.IntN(14); {
	case n < 2 && tr.topic.Next < tr.end:
		tr.read(tr.topic, Rank{tr.topic.Next, lastTie})
	case n == 2: // a redriven letter, or the copy of an old message
		tr.read(tr.retries, RankAt(tr.rng.Int64N(tr.end+5), tr.retries.Next))
	case n < 6:
		tr.handOut()
	case n == 6:
		tr.now += tr.rng.Int64N(8)
		tr.expire()
	case n < 9 && outJob != nil:
		tr.settle(outJob)
	case n == 9 && outJob != nil && Leased.Has(outJob.State):
		outJob.deadline = tr.now + 1 + tr.rng.Int64N(30)
		tr.Schedule(outJob.Job, Delayed, outJob.deadline)
	case n == 10 && outJob != nil: // released
		outJob.isOut, outJob.deadline = false, 0
		tr.Wait(outJob.Job)
	case n == 11 && anyJob != nil && tr.rng.IntN(4) == 0: // ended by a reset
		tr.settle(anyJob)
	case n == 12 && anyJob != nil:
		anyJob.hasPoint = true
		tr.SetLogged(anyJob.Job, Pointed)
	}
}

// check compares the offsets and the counts.
func (tr *trial) check() {
	for _, gq := range []*Queue{tr.topic, tr.retries} {
		floor := gq.Next
		for _, m := range tr.model {
			if m.Queue == gq && !m.hasPoint {
				floor = min(floor, m.Offset)
			}
		}
		require.Equal(tr, floor, gq.Floor())
	}
	inLine, keys := 0, map[uint64]bool{}
	for _, m := range tr.model {
		require.Equal(tr, m.isOut, out.Has(m.State))
		require.Same(tr, m.Job, m.Queue.Jobs[m.Offset])
		if m.key != 0 {
			keys[m.key] = true
			if !m.isOut {
				inLine++
			}
		}
	}
	require.Equal(tr, inLine, tr.Lines.Waiting)
	require.Len(tr, tr.Lines.byKey, len(keys))
	require.Len(tr, tr.model, len(tr.topic.Jobs)+len(tr.retries.Jobs))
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
			require.Empty(t, tr.Timeline)
			require.Empty(t, tr.Lines.byKey)
			require.Empty(t, slices.Concat(tr.topic.Loose, tr.retries.Loose))
		})
	}
}

func TestOnlyAWaitingOrFreshJobCanStartAndAFinishedOneStays(t *testing.T) {
	for from := fresh; from <= Finished; from++ {
		mayRun := from == fresh || from == Waiting || Leased.Has(from)
		require.Equal(t, mayRun, successors[from].Has(Running), from)
		require.Equal(t, from != Finished, successors[from].Has(Finished), from)
		require.False(t, successors[from].Has(fresh), from)
	}
	require.PanicsWithValue(t, "jobs: a finished job cannot become waiting", func() { (&Job{State: Finished}).become(Waiting) })
}

func TestALazyAcknowledgementKeepsItsKeyAndThenLeavesNothing(t *testing.T) {
	tr := newTrial(t, 0)
	l := tr.Lines.LineOf(tr.topic, 1)
	j := tr.Add(tr.topic, 0)
	tr.Join(j, l, j.Rank())
	tr.Start(j, 5)
	require.False(t, j.HasLazyAcks())
	tr.Lines.ackLazily(j)
	tr.Finish(j)
	require.Same(t, l, tr.Lines.LineOf(tr.topic, 1))
	require.Len(t, l.Lazy, 1)
	tr.Lines.ForgetAcks(tr.topic)
	require.Empty(t, tr.Lines.byKey)
}

func TestAJobTakesNoMoreThanItsSizeClass(t *testing.T) {
	require.LessOrEqual(t, unsafe.Sizeof(Job{}), uintptr(144))
}

func FuzzParseRank(f *testing.F) {
	for _, text := range []string{"10 3", "-1 0", "-2 0", "1 -1", "1", "", "9223372036854775807 2147483647", "1 2147483648"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, ok := ParseRank(text)
		if !ok {
			return
		}
		again, _ := ParseRank(r.String())
		require.Equal(t, r, again)
		require.GreaterOrEqual(t, r.place, int64(-1))
		require.GreaterOrEqual(t, r.tie, int32(0))
	})
}

func TestRoundsAndTicksFindOnlyTheQueuesAndJobsThatNeedThem(t *testing.T) {
	tr := newTrial(t, 0)
	blocker := tr.Add(tr.topic, 0)
	tr.Join(blocker, tr.Lines.LineOf(tr.topic, 1), blocker.Rank())
	tr.Start(blocker, 100)
	for at := int64(1); at <= 100; at++ {
		j := tr.Add(tr.topic, at)
		tr.Join(j, blocker.Line, j.Rank())
		tr.Wait(j)
		tr.SetLogged(j, Pointed)
	}
	require.Zero(t, tr.ActiveQueues.Len(), "a blocked key has no work for a receiver")
	require.Equal(t, []*Queue{tr.topic}, tr.TakeChanged())
	require.Equal(t, []looseJob{{Job: blocker}}, tr.topic.Loose)
	require.Empty(t, tr.TakeChanged())

	tr.Finish(blocker)
	require.Same(t, tr.topic, tr.ActiveQueues.First())
	require.Equal(t, []*Queue{tr.topic}, tr.TakeChanged())
}
