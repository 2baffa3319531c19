package simulation

import (
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/workqueue"
)

// timer is what the log says about a timed message.
type timer struct {
	*sent
	stored *record // in which it waits
	end    *record // its delivery, its recall, the done list of its cancellation or the deletion of its topic; nil while it waits
}

// latest returns the time in ms from which the timer is overdue. A delay may count from the record's store time.
func (t *timer) latest() int64 { return max(t.due, t.stored.StoreTimestamp+t.delay) }

func (t *timer) id() workqueue.ID {
	return workqueue.ID{QueueID: t.QueueID, Offset: jobid.TimedOffset(t.stored.QueueOffset)}
}

func isTimer(r *record) bool    { return string(r.Topic) == names.TimerTopic }
func isDoneList(r *record) bool { return string(r.Topic) == names.TimerDoneTopic }

// doneBy returns the queue offsets in a done list.
func doneBy(r *record) []int64 {
	var list timerindex.DoneList
	check(list.Decode(r.Body))
	return list.Done
}

// timers returns all timed messages in the order of their puts.
func (m *model) timers() (list []*timer) {
	bySent, byOffset := map[*sent]*timer{}, map[int64]*timer{}
	end := func(t *timer, r *record) {
		if t != nil && t.end == nil {
			t.end = r
		}
	}
	for _, r := range m.log {
		switch s := m.sent[r.Flag]; {
		case isDoneList(r):
			for _, at := range doneBy(r) {
				end(byOffset[at], r)
			}
		case catalog.Is(r):
			for _, e := range m.removals {
				for i := 0; e.At == r.PhysicalOffset && i < len(list); i++ {
					if removes(e, list[i].stored) {
						end(list[i], r)
					}
				}
			}
		case s != nil && s.kind == recall:
			end(bySent[s.target], r)
		case s == nil || s.kind != timed || isJobCopy(r):
		case isTimer(r):
			t := &timer{sent: s, stored: r}
			bySent[s], byOffset[r.QueueOffset], list = t, t, append(list, t)
		case bySent[s] != nil:
			bySent[s].end = r
		}
	}
	return list
}

// timerOf returns the state of a timed message, or nil if the log lacks it.
func (m *model) timerOf(s *sent) *timer {
	for _, t := range m.timers() {
		if t.sent == s {
			return t
		}
	}
	return nil
}

// waitingTimers returns the timers that must still arrive.
func (m *model) waitingTimers() []*timer {
	return slices.DeleteFunc(m.timers(), func(t *timer) bool { return t.end != nil || t.excused })
}

// reviveLag returns by how many ms the timers of work queues are overdue.
func (m *model) reviveLag(now int64) (lag int64) {
	var done []int64
	for _, r := range slices.Backward(m.log) {
		if isDoneList(r) {
			done = append(done, doneBy(r)...)
		} else if isTimer(r) && isJobRecord(r) && m.has(r) && !slices.Contains(done, r.QueueOffset) {
			t, _ := timerindex.Parse(r)
			lag = max(lag, now-t.Due)
		}
	}
	return lag
}

// inPass reports whether a record belongs to a batch in which the store delivers or cancels timers. That may be part of a named put.
func (m *model) inPass(r *record) bool {
	b := m.batchOf(r)
	return b != nil && slices.ContainsFunc(b.records, isDoneList) && (r.Flag == 0 || len(b.messages) == 0)
}

// acceptDone checks that a done list ends no timer that still has to arrive.
func (m *model) acceptDone(r *record) {
	for _, t := range m.waitingTimers() {
		if !t.ended && slices.Contains(doneBy(r), t.stored.QueueOffset) {
			fail("the done list at %d ends %v, which nobody has cancelled", r.PhysicalOffset, t)
		}
	}
}

// acceptTimed checks a new record of a timed message or of a recall.
func (m *model) acceptTimed(r *record, s *sent) {
	t := m.timerOf(s)
	switch {
	case !m.inPass(r):
		if t != nil || !isTimer(r) || m.batchOf(r) != s.batch {
			fail("%v is stored in %s without a reason", s, r.Topic)
		}
	case s.kind == recall || queueOf(r) != queue{s.Topic, s.QueueID}:
		fail("%v arrived in %v", s, queueOf(r))
	case r.StoreTimestamp < s.due:
		fail("%v arrived %d ms before its time", s, s.due-r.StoreTimestamp)
	case s.excused && (t == nil || t.end == nil || t.end.Flag != s.Flag || s.undone):
	case t == nil:
		fail("%v is copied, but never waited", s)
	case jobid.Stated(r) != jobid.ID(t.id()):
		fail("%v arrived with the id %v, want %v", s, jobid.Stated(r), t.id())
	case t.end == nil:
		m.checkTimerOrder(r, t)
	case !isTimer(t.end) || t.end.StoreTimestamp < s.due: // a recall may be late
		fail("%v is copied to %.20s after its end at %d in %.20s", s, r.Topic, t.end.PhysicalOffset, t.end.Topic)
	}
}

// checkTimerOrder checks that one pass delivers in the order of time.
func (m *model) checkTimerOrder(r *record, t *timer) {
	for _, e := range m.parts[r] {
		if s := m.sent[e.Flag]; s != nil && s.due > t.latest() {
			fail("%v arrived after the later %v", t, s)
		}
	}
}

// checkTimersKept checks that no waiting timer is gone, or lies before an offset.
func (m *model) checkTimersKept(before int64) {
	for _, t := range m.waitingTimers() {
		if at := t.stored.PhysicalOffset; at < before || !m.has(t.stored) {
			fail("a timer is lost: %v waited at %d", t, at)
		}
	}
}

// loseTimerEnd excuses the timers that a lost done list or recall has ended.
func (m *model) loseTimerEnd(lost *record) {
	named := func(r *record) bool { return isDoneList(lost) && slices.Contains(doneBy(lost), r.QueueOffset) }
	for _, t := range m.timers() {
		t.undone = t.undone || named(t.stored)
		t.excused = t.excused || t.end == lost || t.undone
	}
}
