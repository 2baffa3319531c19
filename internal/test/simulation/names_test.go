package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// usesNames reports whether a history has names, schedules and leases.
func usesNames(seed uint64) bool {
	isPinned := isOlder(seed) || passMeetings[seed] != ""
	return seed%43 >= 3 && seed%43 < 9 && !pops(seed) && !isUniform(seed) && !isPinned
}

// lettersPrefix and the name of a group are its Options.DeadLetters.
const lettersPrefix = "%letters-"

func nameOperations() []operation {
	return []operation{
		{"put a job", 40, (*world).putJob},
		{"replace a running job", 10, (*world).replaceRunning},
		{"put jobs in a batch", 8, (*world).putJobs},
		{"find a name", 8, (*world).findName},
		{"get a job", 10, (*world).getJob},
		{"cancel a scheduled job", 5, (*world).cancelScheduled},
		{"list in pages", 4, (*world).checkPages},
		{"repeat", 10, (*world).repeat},
		{"stop repeating", 2, (*world).stopRepeating},
		{"lease", 20, (*world).leaseJobs},
		{"acknowledge a receipt", 14, (*world).ackReceipt},
		{"change a name or a lease into a fault", 8, func(w *world) {
			w.arm(pick(w, alive, alive, killed, powerCut))
			pick(w, w.putJob, w.putJob, w.putJobs, w.repeat, w.stopRepeating, w.leaseJobs, w.ackReceipt)()
		}},
		{"die after a name or a lease", 6, func(w *world) {
			pick(w, w.replaceRunning, w.leaseJobs, w.ackReceipt)()
			w.stop(pick(w, killed, powerCut))
			w.open()
			w.work()
		}},
	}
}

// drawName returns a name of a group whose queue is open.
func (w *world) drawName(texts ...string) (n jobName, ok bool) {
	n = jobName{pick(w, w.model.crews[0], pick(w, w.model.crews...)), pick(w, texts...)}
	return n, w.openQueue(n.crew)
}

// Repeat has a name of its own, or it would put its run again after a replacement.
var jobNames, runName = []string{"a", "a", "b c", "ü"}, "tick"

// drawNamed returns a job for Queue.Put or Queue.PutIn. The name may be "".
func (w *world) drawNamed(n jobName) *sent {
	m := w.drawMessageTo(plain, pick(w, queues[0], queues[3]))
	m.set(message.PropertyTags, "a")
	m.naming = &naming{jobName: n, Name: n.text, Replace: n.text != "" && w.oneIn(2)}
	if w.oneIn(3) {
		m.kind, m.due = timed, w.now()+1+w.rng.Int64N(pick(w, time.Second, 20*time.Second, 40*day).Milliseconds())
		m.naming.At = time.UnixMilli(m.due)
	}
	size := len(m.Body) + len(m.Properties) + timerRoom + 200
	m.tight, m.forged = m.tight || w.leavesNoRoom(m) || w.opts.MaxMessageSize > 0 || size > min(int(w.shape.SegmentSize), 1<<15), false
	if n.text != "" {
		_, m.naming.ended = w.model.holders(n)
	}
	w.say("%s: %v has the name %q, replace %t, due %d", n.crew.name, m, n.text, m.naming.Replace, m.due)
	return m
}

func (w *world) putJob() {
	n, ok := w.drawName(append(jobNames, "")...)
	if ok {
		w.putNamed(w.drawNamed(n))
	}
}

// putNamed calls Queue.Put. That returns no physical offset, so the model looks for the record.
func (w *world) putNamed(m *sent) {
	n := m.naming
	m.waited = w.waits(m)
	if n.text != "" {
		m.batch = &batch{messages: []*sent{m}}
		w.model.pending = append(w.model.pending, m.batch)
	}
	id, err := n.crew.local().Put(w.ctx, m.Message, &n.PutOptions)
	durable := durableEndOf(w.store)
	w.say("Put: %v, %v", id, err)
	w.write.answered = true
	if errors.Is(err, rocketstore.ErrDuplicate) || errors.Is(err, rocketstore.ErrMessageIllegal) && m.tight {
		m.refused = true
		w.checkRefusal(n, id, err)
		return
	}
	w.catchUp()
	if !w.ok("put", err) {
		return
	}
	n.id = &id
	w.observe()
	i := slices.IndexFunc(w.model.log, func(r *record) bool { return r.Flag == m.Flag })
	switch {
	case i < 0 && (m.waited || w.opts.Write != mappedfile.Staged):
		fail("the log lacks the acknowledged job %v", m)
	case m.waited && endOf(w.model.log[i]) > durable:
		fail("the put of %v returns before its record is synced", m)
	case m.waited:
		w.model.synced(durable)
	}
}

// checkRefusal judges the id that a put has returned instead of its own.
func (w *world) checkRefusal(n *naming, id workqueue.ID, err error) {
	if errors.Is(err, rocketstore.ErrDuplicate) && id.Offset != jobid.NoOffset {
		if n.Replace {
			fail("a put with Replace is refused: %v", err)
		}
		w.checkHolder(n.jobName, id, n.ended)
	}
}

// checkHolder fails unless the job with an id may have a name. ended lists the jobs that were finished before the call.
func (w *world) checkHolder(n jobName, id workqueue.ID, ended []workqueue.ID) {
	w.observe()
	jobs, timers := w.model.namesakes(n)
	hasID := func(j *job) bool { return j.id() == id || w.mayLackRoomForHistory(j) }
	isNamed := slices.ContainsFunc(jobs, hasID) || slices.ContainsFunc(timers, func(t *timer) bool { return t.id() == id })
	if (!isNamed || slices.Contains(ended, id)) && !w.model.mayShare(n) {
		fail("the job %v has the name %q, although it is finished or was put without it", id, n.text)
	}
}

// replaceRunning gives the name of a job that a worker has to another one. The worker may have answered just before.
// Sometimes a change of the group or of the log then meets both jobs.
func (w *world) replaceRunning() {
	n, ok := w.drawName(jobNames...)
	if !ok {
		return
	}
	w.putNamed(w.drawNamed(n))
	for _, h := range w.receive(n.crew, 10) {
		if w.oneIn(2) {
			w.useReceipt(n.crew, h, "Ack", 0)
		}
	}
	w.putNamed(w.drawNamed(n))
	if w.oneIn(2) {
		w.receive(n.crew, 10)
	}
	if w.oneIn(2) {
		pick(w, w.resetGroup, w.deleteGroup, w.redrive, w.trimAny, w.deleteAny, w.expireTimers, w.closeQueue, w.cancelJob, w.checkLists, w.truncate)()
	}
}

func (w *world) putJobs() {
	b := w.drawBatch()
	for _, text := range jobNames[w.rng.IntN(len(jobNames)):] {
		if n, ok := w.drawName(text); ok {
			w.addNamed(b, n)
		}
	}
	results, err := w.commit(w.store, b)
	w.answeredBatch(b, results, err)
	for _, m := range b.messages {
		if m.naming != nil && err != nil {
			w.checkRefusal(m.naming, *m.naming.inBatch, err)
		}
	}
}

func (w *world) addNamed(b *batch, n jobName) {
	m := w.drawNamed(n)
	m.batch, b.messages, b.tight = b, append(b.messages, m), b.tight || m.tight
}

func (b *batch) hasNames() bool {
	return slices.ContainsFunc(b.messages, func(m *sent) bool { return m.naming != nil })
}

func (w *world) findName() {
	n, ok := w.drawName(append(jobNames, runName)...)
	if ok {
		w.find(n)
	}
}

// find judges the answer of Find, and reports whether that has said that the name is free.
func (w *world) find(n jobName) (isFree bool) {
	w.observe()
	held, ended := w.model.holders(n)
	info, err := n.crew.local().Find(w.ctx, n.text)
	w.say("%s: Find %q: %v %v, %v", n.crew.name, n.text, info.ID, info.State, err)
	w.observe()
	isFree = errors.Is(err, rocketstore.ErrNotFound)
	if !isFree && !w.ok("Find", err) {
		return false
	}
	still, _ := w.model.holders(n)
	if len(still) > 1 {
		fail("the jobs %v have the name %q", still, n.text)
	}
	if !isFree {
		w.checkHolder(n, info.ID, ended)
	} else if len(held) > 0 && slices.Equal(held, still) && w.unharmed() && !w.inDeletion() {
		fail("Find misses the job %v with the name %q", held[0], n.text)
	}
	return isFree
}

// scheduled returns the timers that wait for jobTopic.
func (m *model) scheduled() []*timer {
	return slices.DeleteFunc(m.waitingTimers(), func(t *timer) bool { return t.Topic != jobTopic })
}

// getJob asks for a job by its id, which must never name another one.
func (w *world) getJob() {
	c, j, ok := w.drawJob()
	if !ok || j.excused || w.model.ends.forgotten[j.record] {
		return
	}
	id, number, isScheduled := j.id(), j.Flag, false
	must, mustNot := w.isKnown(c, j)
	if timers := w.model.scheduled(); len(timers) > 0 && w.oneIn(3) {
		t := pick(w, timers...)
		id, number, isScheduled, must, mustNot = t.id(), t.Flag, true, w.unharmed(), false
	}
	end, waits := w.model.end, w.oneIn(3)
	ctx, cancel := context.WithTimeout(w.ctx, 120*time.Millisecond)
	defer cancel()
	ask := c.local().Get
	if waits {
		ask = c.local().Wait
	}
	info, err := ask(ctx, id)
	w.say("%s: #%d is %v, waits %t: %v, %v", c.name, number, id, waits, info.State, err)
	w.observe()
	isMissing, isLate := errors.Is(err, rocketstore.ErrNotFound), err != nil && ctx.Err() != nil
	if !isMissing && !isLate && !w.ok("Get", err) {
		return
	}
	if err == nil && (info.ID != id && !w.mayLackRoomForHistory(j) || info.Message.Flag != number) {
		fail("the id %v of #%d names #%d with the id %v", id, number, info.Message.Flag, info.ID)
	}
	isDead := !isScheduled && w.model.hasLetter(c, j)
	hasEnded := err == nil && (info.State == workqueue.Finished || info.State == workqueue.Dead)
	switch stillMust, _ := w.isKnown(c, j); {
	case w.model.end != end || !w.unharmed() || w.inDeletion():
	case mustNot && !hasEnded && (!isMissing || w.model.canReplay(j)):
		fail("the finished job #%d is %v: %v", number, info.State, err)
	case !must || !isScheduled && !stillMust:
	case isMissing || hasEnded != isDead || err == nil && (info.State == workqueue.Scheduled) != isScheduled || isDead && info.State != workqueue.Dead:
		fail("the unfinished job #%d is %v: %v", number, info.State, err)
	}
}

// cancelScheduled cancels a timer that cannot arrive meanwhile.
func (w *world) cancelScheduled() {
	n, ok := w.drawName("")
	w.settle()
	timers := slices.DeleteFunc(w.model.scheduled(), func(t *timer) bool { return t.due < w.now()+time.Minute.Milliseconds() })
	if !ok || len(timers) == 0 {
		return
	}
	t := pick(w, timers...)
	w.cancelBy(t.sent, func() error {
		err := n.crew.local().Cancel(w.ctx, t.id())
		if err == nil {
			w.confirm(w.model.end)
		}
		return err
	})
}

// checkPages compares the list of the scheduled jobs with the model's timers, and a page of any list with the whole one.
func (w *world) checkPages() {
	c, _, ok := w.drawJob()
	if !ok {
		return
	}
	state := pick(w, workqueue.Scheduled, workqueue.Scheduled, workqueue.Unread, workqueue.Running, workqueue.Retrying, workqueue.Dead)
	end, began := w.model.end, w.now()
	collect := func(list func(func(workqueue.Info, error) bool)) (ids []workqueue.ID) {
		for info, err := range list {
			w.ok("List", err)
			ids = append(ids, info.ID)
		}
		return ids
	}
	all := collect(c.local().List(w.ctx, state))
	var rest, page []workqueue.ID
	if len(all) > 0 {
		i := w.rng.IntN(len(all))
		rest, page = all[i+1:], collect(c.local().ListAfter(w.ctx, state, all[i]))
	}
	w.observe()
	if !w.unharmed() || w.model.end != end || w.now() != began || w.inDeletion() || w.model.skipped {
		return
	}
	listed := map[workqueue.ID]bool{}
	for _, id := range all {
		listed[id] = true
	}
	if len(listed) == len(all) && !slices.Equal(page, rest) {
		fail("the %v jobs are %v, but a page has %v instead of %v", state, all, page, rest)
	}
	for _, t := range w.model.timers() {
		if waits := t.end == nil && t.Topic == jobTopic; state == workqueue.Scheduled && !t.excused && !w.model.ends.forgotten[t.stored] && listed[t.id()] != waits {
			fail("the scheduled jobs are %v; %v has the id %v, and waits: %t", slices.Collect(maps.Keys(listed)), t, t.id(), waits)
		}
	}
}

// oneRun is a schedule that ends with the first time for which it is asked. The model knows a message by its number, so it must be
// put only once. The next call of Repeat brings a new one, which follows the last run in the background.
type oneRun struct {
	every time.Duration
	due   atomic.Int64 // ms
}

func (s *oneRun) Next(t time.Time) time.Time {
	s.due.CompareAndSwap(0, workqueue.Every(s.every).Next(t).UnixMilli())
	if t.UnixMilli() >= s.due.Load() {
		return time.Time{}
	}
	return time.UnixMilli(s.due.Load())
}

// repeat starts a schedule, or starts the last one again. That must not put its run twice.
func (w *world) repeat() {
	n, ok := w.drawName(runName)
	if !ok {
		return
	}
	w.settle()
	c, m := n.crew, n.crew.run
	value := w.model.lastValues()[strings.Join([]string{"repeating-job", jobTopic, c.name, runName}, " ")]
	isNew := m == nil || value.Kind != catalog.SetValue || w.model.skipped || w.oneIn(2)
	if isNew {
		m = w.newMessage(plain, queues[0])
		m.Body, m.waited = fmt.Append(nil, "run ", m.Flag), false
		m.set(message.PropertyTags, "a")
		m.naming = &naming{jobName: n, schedule: &oneRun{every: pick(w, time.Second, time.Second, 10*time.Second, time.Hour)}}
		m.batch = &batch{} // runBatch replaces it
	}
	c.run = m
	err := c.local().Repeat(w.ctx, runName, m.naming.schedule, m.Message)
	w.say("%s: Repeat #%d, new %t, due %d: %v", c.name, m.Flag, isNew, m.naming.schedule.due.Load(), err)
	w.write.answered = true
	w.observe()
	isTooFar := m.naming.schedule.due.Load()-w.now() > (3650 * day).Milliseconds() // the clock shows 1970
	lacksValue := errors.Is(err, rocketstore.ErrDuplicate) && w.model.skipped
	if isTooFar || lacksValue || !w.ok("Batch.Commit", err) {
		return
	}
	if end := w.model.end; w.find(n) && isNew && w.model.end == end && w.unharmed() && !w.inDeletion() {
		fail("Repeat leaves no unfinished run")
	}
}

func (w *world) stopRepeating() {
	n, ok := w.drawName(runName)
	if !ok {
		return
	}
	w.settle()
	c, began := n.crew, w.now()
	c.run = nil
	mayCancel := func() {
		jobs, timers := w.model.namesakes(n)
		for _, t := range timers {
			t.ended = t.ended || t.end == nil
		}
		for _, j := range jobs {
			if !c.isWithWorker(j, w.now()) && !j.finished() {
				c.mayCancel(j)
			}
		}
	}
	mayCancel()
	err := c.local().StopRepeating(w.ctx, runName)
	w.say("%s: StopRepeating: %v", c.name, err)
	w.observe()
	mayCancel() // the run may have arrived meanwhile
	if errors.Is(err, rocketstore.ErrNotFound) || !w.ok("Batch.Commit", err) || w.model.mayShare(n) || w.now() != began {
		return
	}
	if _, timers := w.model.namesakes(n); slices.ContainsFunc(timers, func(t *timer) bool { return t.end == nil }) {
		fail("StopRepeating leaves a scheduled run")
	}
}
