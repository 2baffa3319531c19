package simulation

import (
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// The model of names has one rule: a put that takes a name proves that all earlier jobs of the name have ended, or ends them itself.
// They stay finished for as long as the log has that put. The models of jobs and of timers then refuse their return.

// jobName is a name in a group.
type jobName struct {
	crew *crew
	text string
}

// naming is how a message was given to a work queue.
type naming struct {
	jobName
	workqueue.PutOptions
	schedule *oneRun        // set if Repeat puts it, which may replace an earlier run
	follows  bool           // it may wait for the worker of a replaced job
	id       *workqueue.ID  // that its put has returned, or nil
	inBatch  *workqueue.ID  // that PutIn has returned, or nil
	ended    []workqueue.ID // the jobs of the name that were finished before its put
}

// nameIn returns the name with which a message was put, if that belongs to a group.
func (s *sent) nameIn(c *crew) string {
	if s.naming == nil || s.naming.crew != c {
		return ""
	}
	return s.naming.text
}

// namesakes returns the jobs and the timers that have a name, in the order of the log.
func (m *model) namesakes(n jobName) (jobs []*job, timers []*timer) {
	jobs = slices.DeleteFunc(m.jobsOf(n.crew), func(j *job) bool { return j.nameless || m.sent[j.Flag].nameIn(n.crew) != n.text })
	return jobs, slices.DeleteFunc(m.timers(), func(t *timer) bool { return t.nameIn(n.crew) != n.text })
}

// mayShare reports whether damage or a rewind may have brought old jobs of a name back.
func (m *model) mayShare(n jobName) bool {
	jobs, timers := m.namesakes(n)
	for _, j := range jobs {
		for state := j; state != nil; state = state.earlier {
			if state.erratic() || state.replayed != 0 || state.wentBack {
				return true
			}
		}
	}
	return m.skipped || slices.ContainsFunc(timers, func(t *timer) bool { return t.excused })
}

// holders returns the ids of the jobs that must have a name, and of those that must not.
func (m *model) holders(n jobName) (must, mustNot []workqueue.ID) {
	if m.mayShare(n) {
		return nil, nil
	}
	jobs, timers := m.namesakes(n)
	for _, j := range jobs {
		if j.isPending() {
			must = append(must, j.id())
		} else if j.finished() && j.replaced == 0 {
			mustNot = append(mustNot, j.id())
		}
	}
	for _, t := range timers {
		if t.end == nil {
			must = append(must, t.id())
		} else if isDoneList(t.end) {
			mustNot = append(mustNot, t.id())
		}
	}
	return must, mustNot
}

// idOf returns the id of the job that a put has stored as a record.
func (m *model) idOf(r *record) workqueue.ID {
	return workqueue.ID{QueueID: m.sent[r.Flag].QueueID, Offset: m.offsetInResult(r)}
}

// acceptPut checks the first record of a message that was given to a work queue.
func (m *model) acceptPut(r *record, s *sent) {
	n := s.naming
	if n.id != nil && *n.id != m.idOf(r) {
		fail("the put of %v has returned the id %v, want %v", s, *n.id, m.idOf(r))
	}
	if got := jobid.NameIn(n.crew.name, message.Properties(r.Properties)); got != n.text {
		fail("%v is stored with the name %q, want %q", s, got, n.text)
	}
	if n.text == "" {
		return
	}
	b, mayShare := m.batchOf(r), m.mayShare(n.jobName)
	jobs, timers := m.namesakes(n.jobName)
	for _, t := range timers {
		ends := func(list *record) bool {
			return isDoneList(list) && slices.Contains(doneBy(list), t.stored.QueueOffset)
		}
		isReplaced := (n.Replace || n.schedule != nil) && slices.ContainsFunc(b.records, ends)
		if t.end == nil && !isReplaced && !mayShare {
			fail("%v takes the name of the scheduled %v", s, t)
		}
		t.ended = t.ended || isReplaced
	}
	for _, j := range jobs {
		m.endNamesake(j, n, fact(endOf(b.last())), mayShare)
		n.follows = n.follows || j.replaced != 0 && j.touched()
	}
}

// endNamesake follows a put that has taken the name of a job.
func (m *model) endNamesake(j *job, n *naming, end fact, mayShare bool) {
	if j.finished() {
		j.acked = min(j.acked, end)
		return
	}
	if n.Replace {
		j.replaced, j.keyTakenUntil = end, max(j.keyTakenUntil, j.latest)
		j.cancelledUnread, j.mayBeReserved = j.cancelledUnread || j.taken == 0 || j.erratic(), true
	}
	if mayShare { // only the store knows which of them had the name
		j.mayBeAcked = j.mayBeAcked || n.Replace
		return
	}
	if !n.Replace {
		m.dispossessed = append(m.dispossessed, j)
	}
	j.acked = end
}

// checkDispossessed follows each step. Repeat may put a run before the model has learnt why the last one has ended.
func (m *model) checkDispossessed() {
	for _, j := range m.dispossessed {
		if !j.mayBeAcked && !j.mayBeGone() && !j.erratic() && j.replayed == 0 {
			fail("a put has taken the name of the unfinished job #%d", j.Flag)
		}
	}
	m.dispossessed = nil
}

// acceptRedriven checks that a dead letter does not come back with a name that is taken.
func (m *model) acceptRedriven(c *crew, j *job, r *record) {
	n := jobName{c, jobid.NameIn(c.name, message.Properties(r.Properties))}
	j.nameless = true
	if n.text == "" {
		return
	}
	if must, _ := m.holders(n); len(must) > 0 && !j.erratic() {
		fail("#%d is redriven with the name of the job %v", j.Flag, must[0])
	}
	j.nameless = false
}

// runBatch returns the batch for records that Repeat or StopRepeating has written, or nil.
func (m *model) runBatch(records []*record) *batch {
	b := &batch{values: entriesOf(records...)}
	if len(b.values) != 1 || !strings.HasPrefix(b.values[0].Name, "repeating-job ") {
		return nil
	}
	for _, r := range records {
		if s := m.sent[r.Flag]; s != nil && s.naming != nil && s.naming.schedule != nil {
			s.batch, s.kind, b.messages = b, plain, append(b.messages, s)
			if isTimer(r) { // a run that makes up for a missed time does not wait
				s.kind = timed
			}
			s.due = s.naming.schedule.due.Load()
		}
	}
	return b
}

// checkName judges the name of a handed job. No worker may have another job of that name, in the same answer or from an earlier one.
func (w *world) checkName(c *crew, j *job, got *workqueue.Job, before []*receipt, now int64) {
	n := jobName{c, w.model.sent[j.Flag].nameIn(c)}
	if j.nameless {
		n.text = ""
	}
	if got.Name != n.text {
		fail("the job #%d of %s has the name %q, want %q", j.Flag, c.name, got.Name, n.text)
	}
	if n.text == "" || w.model.mayShare(n) {
		return
	}
	jobs, _ := w.model.namesakes(n)
	for _, h := range slices.Concat(c.held, before) {
		if h.state != j && slices.Contains(jobs, h.state) && h.isValid(now) && !h.state.mayBeGone() {
			fail("the job #%d of %s starts while a worker has #%d with the same name", j.Flag, c.name, h.state.Flag)
		}
	}
}

// awaitsReplaced reports whether a job may wait for the worker of another one with its name.
func (m *model) awaitsReplaced(c *crew, j *job, now int64) bool {
	s := m.sent[j.Flag]
	if s.nameIn(c) == "" {
		return false
	}
	jobs, _ := m.namesakes(s.naming.jobName)
	return slices.ContainsFunc(jobs, func(e *job) bool { return e != j && e.replaced != 0 && e.keyTakenUntil > now })
}
