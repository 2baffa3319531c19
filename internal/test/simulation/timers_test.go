package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

const (
	day = 24 * time.Hour
	// afterAllTimers is the longest delay, with room for a clock that has gone back.
	afterAllTimers = 12 * 365 * day
	// timerRoom is more than a timer's properties and its pass add to a record, in bytes.
	timerRoom = 900
)

// drawTime gives a message one of the three timer properties.
func (w *world) drawTime(m *sent) {
	most := pick(w, 5*time.Millisecond, time.Second, 3*time.Second, 20*time.Second, 20*time.Second, 3*time.Hour, 40*day, 3650*day)
	delay := 1 + w.rng.Int64N(most.Milliseconds())
	switch w.rng.IntN(4) {
	case 0:
		m.delay = delay
		m.set(message.PropertyTimerDelayMillis, strconv.FormatInt(delay, 10))
	case 1:
		delay += 1000 - delay%1000
		m.delay = delay
		m.set(message.PropertyTimerDelaySeconds, strconv.FormatInt(delay/1000, 10))
	case 2:
		delay += 5000 - (w.now()+delay)%5000 // a whole second that others share
		fallthrough
	default:
		m.SetDeliverAt(time.UnixMilli(w.now() + delay))
	}
	m.due = w.now() + delay
}

// putTimer puts a timed message. Sometimes it cancels the message before the store has had time for anything else.
func (w *world) putTimer() {
	m := w.drawMessage(timed)
	put := w.store.PutLoose
	if w.oneIn(2) {
		put, m.waited = w.store.Put, w.waits(m)
	}
	w.say("%v, due in %d ms", m, m.due-w.now())
	res, err := put(w.ctx, m.Message)
	if err != nil || !w.oneIn(8) {
		w.answered(m, res, err)
		return
	}
	w.acknowledged(m.Flag, res, m.waited)
	w.cancel(m, res.PhysicalOffset)
}

// cancelAny cancels a timer, or tries that with another record.
func (w *world) cancelAny() {
	if list := pick(w, w.model.timers(), w.model.waitingTimers()); len(list) > 0 && !w.oneIn(8) {
		t := pick(w, list...)
		w.cancel(t.sent, t.stored.PhysicalOffset)
	} else if others := slices.DeleteFunc(slices.Clone(w.model.log), isTimer); len(others) > 0 {
		at := pick(w, others...).PhysicalOffset
		if err := w.store.CancelTimer(w.ctx, at); !errors.Is(err, rocketstore.ErrNotFound) && w.ok("CancelTimer", err) {
			fail("CancelTimer accepts the record at %d, which is not a timer", at)
		}
	}
}

func (w *world) cancel(m *sent, at int64) {
	w.cancelBy(m, func() error { return w.store.CancelTimer(w.ctx, at) })
}

// cancelBy checks that the answer to the cancellation of a timer agrees with the log.
func (w *world) cancelBy(m *sent, cancel func() error) {
	before, unsure := w.model.end, m.ended
	m.ended = true
	err := cancel()
	w.say("cancel #%d: %v", m.Flag, err)
	w.catchUp()
	if !errors.Is(err, rocketstore.ErrNotFound) && !w.ok("CancelTimer", err) {
		return
	}
	w.settle()
	t := w.model.timerOf(m)
	m.ended = unsure
	switch {
	case m.excused:
	case t == nil || t.end == nil:
		fail("%v still waits after CancelTimer has returned %v", m, err)
	case !unsure && (err == nil) != (t.end.PhysicalOffset >= before && w.model.cancelledSince(before, t)):
		fail("CancelTimer returns %v for %v, which has ended at %d in %.20s", err, m, t.end.PhysicalOffset, t.end.Topic)
	case w.opts.Sync == rocketstore.SyncGroup:
		w.model.synced(endOf(t.end))
	}
}

// cancelledSince reports whether a done list from an offset on has ended a timer without its delivery.
func (m *model) cancelledSince(from int64, t *timer) bool {
	return t.end.Flag != t.Flag && slices.ContainsFunc(m.log, func(r *record) bool {
		return r.PhysicalOffset >= from && isDoneList(r) && slices.Contains(doneBy(r), t.stored.QueueOffset)
	})
}

// recallAny puts RocketMQ's recall record for a timer. Sometimes it names another second, and must then end nothing.
func (w *world) recallAny() {
	list := pick(w, w.model.timers(), w.model.waitingTimers(), w.model.waitingTimers())
	if len(list) == 0 {
		return
	}
	t := pick(w, list...)
	m := w.newMessage(recall, queue{t.Topic, 0})
	m.target, m.due = t.sent, t.due
	if w.oneIn(6) {
		m.target, m.due = nil, t.due+1000
	}
	key := message.Lookup(t.stored.Properties, message.PropertyUniqueKey)
	m.set(timerindex.PropertyRecall, fmt.Sprintf("%s%s", pick(w, "", t.Topic+"+"), key))
	m.SetDeliverAt(time.UnixMilli(m.due))
	m.waited = w.waits(m)
	w.say("#%d recalls %v", m.Flag, m.target)
	res, err := w.store.Put(w.ctx, m.Message)
	w.answered(m, res, err)
}

// expireTimers makes retention meet a timer, and sometimes a fault too.
func (w *world) expireTimers() {
	w.putTimer()
	w.flood()
	if w.oneIn(2) {
		w.arm(pick(w, alive, killed, powerCut))
	}
	w.expire()
}

// stayOff stops the store for a month.
func (w *world) stayOff() {
	w.stop(pick(w, alive, killed, powerCut))
	w.moveClock((30 * day).Milliseconds())
	w.open()
}

// delivers reports whether the store has no excuse for a late delivery.
func (w *world) delivers() bool {
	return w.unharmed() && !w.opts.HoldDelayed
}

// checkPunctual checks that no timer is overdue after the store was idle for a time.
func (w *world) checkPunctual(idle time.Duration) {
	const mostLate = 50 // ms
	if idle < time.Second || !w.delivers() {
		return
	}
	for _, t := range w.model.waitingTimers() {
		if late := w.now() - t.latest(); late > mostLate {
			fail("%v is overdue by %d ms", t, late)
		}
	}
}

// countTimers compares the running store's figures with its log.
func (w *world) countTimers() {
	w.sync()
	if w.healthy() {
		w.checkTimerStats(w.store, w.model)
	}
}

func (w *world) checkTimerStats(s *rocketstore.Store, m *model) {
	got, waiting, unsure := s.Stats(), m.waitingTimers(), 0
	queued, _ := s.Queue(names.TimerTopic, 0)
	untrimmed := s == w.store && w.inDeletion() // a run trims the queues after its last segment
	for _, r := range m.log {
		counts := m.has(r) || untrimmed && r.QueueOffset >= queued.Min
		if sent := m.sent[r.Flag]; sent != nil && sent.excused && isTimer(r) && counts {
			unsure++
		}
	}
	if !w.healthy() {
		return
	}
	if n := int(got.Timers); n < len(waiting) || n > len(waiting)+unsure {
		fail("Stats counts %d timers, want %v", n, waiting)
	}
	var leastLag, mostLag, age int64
	oldest := m.end
	mostLag = m.reviveLag(w.now())
	for _, t := range waiting {
		leastLag, mostLag = max(leastLag, w.now()-t.latest()), max(mostLag, w.now()-t.due)
		if r := t.stored; r.PhysicalOffset < oldest {
			oldest, age = r.PhysicalOffset, max(0, w.now()-r.StoreTimestamp)
		}
	}
	if lag := got.TimerLag.Milliseconds(); unsure == 0 && (lag < leastLag || lag > mostLag || got.OldestTimer.Milliseconds() != age) {
		fail("Stats returns %+v, want the age %d ms and a lag of %d to %d ms", got, age, leastLag, mostLag)
	}
}

// promote lets a closed copy of the store take over, years later. Exactly the waiting timers must arrive. It must have the
// values, and bring no removed message back.
func (w *world) promote(what string, o rocketstore.Options, m *model) {
	if !slices.ContainsFunc(m.stored(), isTimer) && len(m.removals)+len(m.values) == 0 {
		return
	}
	o.HoldDelayed, o.Now = false, func() int64 { return w.now() - w.clock.wrong + afterAllTimers.Milliseconds() }
	s := must(rocketstore.Open("", &o))
	defer func() { _ = s.Abandon() }() // nothing needs it any more
	w.catchUp()
	reading{w, s, m}.values()
	var got, want []int32
	_, end := s.Bounds()
	for _, r := range m.scan(o.FS, s.Report().LogEnd, end) {
		if m.sent[r.Flag] != nil && !isJobCopy(r) && slices.ContainsFunc(m.log, func(e *record) bool { return e.Flag == r.Flag && waits(e) && m.hides(e) }) {
			fail(what+" delivers #%d after the deletion of its topic", r.Flag)
		}
		if sent := m.sent[r.Flag]; sent != nil && sent.kind == timed && !sent.excused && !isJobCopy(r) {
			got = append(got, m.sentAs(r).Flag)
		}
	}
	for _, t := range m.waitingTimers() {
		want = append(want, t.Flag)
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		fail(what+" delivers the timers %v, want %v", got, want)
	}
}
