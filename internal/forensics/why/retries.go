package why

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state/consumption"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
)

func isDeadLetter(r *read.LogRecord) bool {
	return bytes.HasPrefix(r.Topic, []byte(names.DeadLetterPrefix))
}

// isDeliverable reports whether a record is in an ordinary topic, for all its groups.
func isDeliverable(r *read.LogRecord) bool {
	return !read.IsTransit(string(r.Topic)) && string(r.Topic) != names.GiveUpTopic && r.SysFlag.Queued()
}

// ownerOf returns the group of a retry, which may still wait in a delay level, or of a dead letter. It returns "" for other records.
func (w *tracer) ownerOf(r *read.LogRecord) string {
	if place, ok := pops.ScheduledRetry(&r.Record); ok && string(r.Topic) == names.ScheduleTopic {
		return place.Name
	}
	return w.Owners().Owner(string(r.Topic), &r.Record)
}

// nextFor returns the first copy after r that is meant for a group, or nil.
func (w *tracer) nextFor(r *read.LogRecord, group string) *read.LogRecord {
	for i := range w.copies {
		c := &w.copies[i]
		if c.PhysicalOffset <= r.PhysicalOffset {
			continue
		}
		if w.ownerOf(c) == group || isDeadLetter(r) && w.isTopicCopyFor(c, group) {
			return c
		}
	}
	return nil
}

func (w *tracer) isTopicCopyFor(r *read.LogRecord, group string) bool {
	return isDeliverable(r) && w.Owners().Reads(group, string(r.Topic))
}

// hasFailed reports whether a retry or a dead letter has taken the place of a record.
func (w *tracer) hasFailed(r *read.LogRecord, group string) bool {
	next := w.nextFor(r, group)
	if next == nil {
		return w.history.letters[group] > r.PhysicalOffset
	}
	return isDeadLetter(next) || consumption.CauseOf(&next.Record, group, false) != consumption.SentAgain
}

// beginning returns the record with which the trace of the target r begins. For a dead letter that was sent to its topic again,
// that is the original.
func (w *tracer) beginning(r *read.LogRecord) *read.LogRecord {
	first, dead := slices.IndexFunc(w.copies, func(c read.LogRecord) bool { return isDeliverable(&c) }), w.firstDeadLetter()
	if first < 0 || dead < first || w.isRequested(r) || r.PhysicalOffset < w.copies[dead].PhysicalOffset {
		return r
	}
	if _, removed := w.removals.RemovalOf(&w.copies[first].Record); removed || w.copies[first].Damaged != "" {
		return r
	}
	return &w.copies[first]
}

func (w *tracer) firstDeadLetter() int {
	return slices.IndexFunc(w.copies, func(c read.LogRecord) bool { return isDeadLetter(&c) })
}

// followCopies adds the steps for all that has happened besides the delivery of target, in log order.
func (w *tracer) followCopies(ctx context.Context, target *read.LogRecord) error {
	dead := map[string]bool{} // by group: its last copy is a dead letter
	for i := range w.copies {
		r := &w.copies[i]
		isTarget := positionOf(r) == positionOf(target)
		switch group := w.ownerOf(r); {
		case isDeliverable(r) && !isTarget && !isSibling(target, r):
			w.tellTopicCopy(r, target, dead)
		case group == "", w.q.Group != "" && w.q.Group != group:
		case string(r.Topic) == names.ScheduleTopic:
			if err := w.tellScheduled(ctx, r, group); err != nil {
				return err
			}
		case isDeadLetter(r):
			w.tellDeadLetter(r, group)
			dead[group] = true
		default:
			w.tellRetry(r, group, dead[group])
			if !isTarget {
				w.tellPops(r, group)
			}
			delete(dead, group)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(w.history.letters)) {
		letter, ok, _ := w.dir.RecordAt(w.history.letters[group], finding.Ignore) // a running store may have deleted it
		isAsked := w.q.Group == "" || w.q.Group == group
		if ok && isAsked {
			w.tellDeadLetter(&letter, group)
		}
	}
	if cut := w.history.cut; len(cut) > 0 {
		return w.step("search", StepNote, "", 0, "read only %d later records in each queue of %s: past pops or retries may be missing",
			consumption.MaxSearched, strings.Join(cut, ", "))
	}
	return nil
}

func (w *tracer) tellDeadLetter(r *read.LogRecord, group string) {
	where, next, reason := archived.Describe(&r.Record), w.nextFor(r, group), lastErrorText(pops.LastErrorOf(&r.Record))
	switch standing, _ := w.standingOf(r, group); {
	case standing == consumption.Redriven:
		_ = w.stepAt(r, "retry", StepOK, "group %s gave up on it, and it was redriven: %s%s", group, where, reason)
	case standing == consumption.Cancelled:
		_ = w.stepAt(r, "retry", StepOK, "group %s gave up on it, and it was cancelled: %s%s", group, where, reason)
	case next != nil:
		_ = w.stepAt(r, "retry", StepOK, "group %s gave up on it: %s, after %d attempts%s; a later copy follows", group, where, r.ReconsumeTimes, reason)
	default:
		_ = w.stepAt(r, "retry", StepBroken, "group %s gave up on it: %s, after %d attempts%s", group, where, r.ReconsumeTimes, reason)
	}
}

// lastErrorText returns the end of a sentence that quotes the failure of a job, or "" if there is none.
func lastErrorText(text string) string {
	if text == "" {
		return ""
	}
	return fmt.Sprintf("; last error: %q", text)
}

// tellScheduled adds a step for a retry that has not left its delay level.
func (w *tracer) tellScheduled(ctx context.Context, r *read.LogRecord, group string) error {
	if w.nextFor(r, group) != nil || w.isRequested(r) { // followDelay tells of a requested one
		return nil
	}
	finished, err := timers.ApplyDeliveries(ctx, w.dir, &w.Delays)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("group %s sent it back (%d times): %s", group, r.ReconsumeTimes, archived.Describe(&r.Record))
	if w.history.jobs.HasEnded(&r.Record) {
		_ = w.stepAt(r, "retry", StepOK, "%s; a reset or the deletion of the group has ended it", text)
	} else if !finished(&r.Record) {
		_, due := w.delayOf(r)
		_ = w.stepAt(r, "retry", StepWaiting, "%s, due %s", text, finding.Time(due))
	}
	return nil
}

func (w *tracer) tellRetry(r *read.LogRecord, group string, afterDeath bool) {
	what, cause := "retry", ""
	switch consumption.CauseOf(&r.Record, group, afterDeath) {
	case consumption.SentBack:
		cause = fmt.Sprintf("group %s sent it back (%d times)", group, r.ReconsumeTimes)
	case consumption.Unacknowledged:
		cause = fmt.Sprintf("group %s did not acknowledge it (%d times)", group, r.ReconsumeTimes)
	case consumption.Postponed:
		cause = fmt.Sprintf("group %s put it off", group)
	case consumption.Moved:
		cause = "retention moved the open job of group " + group
	case consumption.SentAgain:
		what, cause = "sent again", fmt.Sprintf("to group %s at %s", group, finding.Time(r.StoreTimestamp))
	}
	state, outcome := w.outcomeOf(r, group)
	lastError := pops.LastErrorOf(&r.Record)
	if _, job := w.standingOf(r, group); job != nil {
		lastError = job.Reason(&r.Record, w.dir.IsStopped)
	}
	_ = w.stepAt(r, what, state, "%s: %s, %s%s", cause, archived.Describe(&r.Record), outcome, lastErrorText(lastError))
}

// tellTopicCopy adds the steps for another record of the message in an ordinary topic. It holds up only the groups that had
// given up, because the others have the target.
func (w *tracer) tellTopicCopy(r, target *read.LogRecord, dead map[string]bool) {
	const what = "sent again"
	if r.PhysicalOffset < target.PhysicalOffset && len(dead) == 0 {
		_ = w.stepAt(r, "sent before", StepNote, "at %s: %s", finding.Time(r.StoreTimestamp), archived.Describe(&r.Record))
		return
	}
	_ = w.stepAt(r, what, StepNote, "to a topic at %s: %s", finding.Time(r.StoreTimestamp), archived.Describe(&r.Record))
	for _, group := range w.readersOf(string(r.Topic)) {
		if !w.isTopicCopyFor(r, group) {
			continue
		}
		state, outcome := w.outcomeOf(r, group)
		if state != StepOK && !dead[group] {
			state = StepNote
		}
		_ = w.stepAt(r, what, state, "for group %s, %s", group, outcome)
		w.tellPops(r, group)
		delete(dead, group)
	}
}

// outcomeOf describes what a group has done with a copy.
func (w *tracer) outcomeOf(r *read.LogRecord, group string) (StepState, string) {
	switch standing, job := w.standingOf(r, group); {
	case standing == consumption.Finished && w.cancellationOf(r, group) > 0:
		return StepOK, "and no worker has finished it"
	case standing == consumption.Finished && w.hasFailed(r, group):
		return StepOK, "and the group has read it again"
	case standing == consumption.Finished:
		return StepOK, "and the group has consumed it"
	case w.removals.DescribeRemoval(&r.Record) != "":
		return StepBroken, "but that copy was " + w.removals.DescribeRemoval(&r.Record)
	case r.Damaged != "":
		return StepBroken, "but the bytes of that copy do not match its CRC"
	case job != nil && job.InLine() && pops.IsParked(&r.Record):
		return StepWaiting, "and it is unread, and " + waitsInLine(r)
	case job != nil && job.InLine():
		return StepWaiting, "and it is not acknowledged, and " + waitsInLine(r)
	case job != nil:
		return StepWaiting, "popped again but not acknowledged; it comes back at " + finding.Time(job.Deadline)
	}
	return StepWaiting, "and the group has not read it again"
}
