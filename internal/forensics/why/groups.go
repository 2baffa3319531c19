package why

import (
	"context"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// checkSettings checks that the topic and group settings allow reading the record.
func (w *tracer) checkSettings(r *read.LogRecord) error {
	topic := string(r.Topic)
	if t, ok := w.Topics.Table.Get(topic); ok && !pops.IsParked(&r.Record) { // check points lead to a parked job, whatever the table says
		switch {
		case t.Perm&config.PermRead == 0:
			return w.step("topic", StepBroken, w.Topics.File(), 0, "topic %s is not readable (perm %d)", topic, t.Perm)
		case r.QueueID >= t.ReadQueues && !w.isJob(r):
			return w.step("topic", StepBroken, w.Topics.File(), 0, "topic %s has readQueueNums %d: no consumer reads queue %d", topic, t.ReadQueues, r.QueueID)
		}
		_ = w.step("topic", StepOK, w.Topics.File(), 0, "readable, %d read queues", t.ReadQueues)
	} else if !ok && w.Topics.Table.Len() > 0 && read.NeedsTopicEntry(topic) {
		_ = w.step("topic", StepNote, w.Topics.File(), 0, "topic %s is not listed: consumers get no route to it until it is created", topic)
	}
	if backlog.IsDeleted(&w.Groups, w.q.Group) {
		return w.step("group", StepBroken, w.Groups.File(), 0, "group %s is deleted; only its offsets are left", w.q.Group)
	}
	if g, ok := w.Groups.Table.Get(w.q.Group); ok && !g.ConsumeEnable && !w.isJob(r) { // a worker can still finish it
		return w.step("group", StepBroken, w.Groups.File(), 0, "group %s may not consume (consumeEnable is false); `storectl group resume` ends the pause", w.q.Group)
	}
	return nil
}

// isJob reports whether the requested group has popped a record. Its check point brings it back from any queue.
func (w *tracer) isJob(r *read.LogRecord) bool {
	job, _ := w.history.jobs.At(string(r.Topic), w.q.Group, r.QueueID, r.QueueOffset)
	return job != nil
}

// waitsInLine describes a job that waits behind its key.
func waitsInLine(r *read.LogRecord) string {
	key := "queue"
	if name := message.Lookup(r.Properties, message.PropertyOrderKey); name != nil {
		key = fmt.Sprintf("key %q", name)
	}
	if message.Lookup(r.Properties, reserved.JobName) != nil {
		key += " or of its name"
	}
	return "waits for an older job of its " + key + "; `storectl pending` lists the open jobs"
}

// checkGroups compares the stored group offsets with the record and the end of its queue.
func (w *tracer) checkGroups(ctx context.Context, r *read.LogRecord) error {
	topic, jobs := string(r.Topic), w.history.jobs
	groups := w.readersOf(topic)
	shown, err := w.dir.QueueEnd(ctx, topic, r.QueueID)
	if err != nil {
		return err
	}
	outlook := w.dir.Outlook(ctx, &w.Offsets)
	end := outlook.End(topic, r.QueueID, shown)
	for _, group := range groups {
		w.tellPops(r, group)
		next, ok := w.Offsets.At(topic, group, r.QueueID)
		ok = ok || jobs.Unclean[pops.Key{Topic: topic, Name: group}] // a kill may come before its first offset is saved
		what := "group offset of " + group
		switch job, done := jobs.At(topic, group, r.QueueID, r.QueueOffset); {
		case job != nil && job.InLine():
			err = w.step(what, StepWaiting, w.Offsets.File(), 0, "%d: it is unread, and %s", next, waitsInLine(r))
		case job != nil:
			err = w.step(what, StepWaiting, w.Offsets.File(), 0, "%d: popped but not acknowledged; it comes back at %s%s", next, finding.Time(job.Deadline), lastErrorText(job.Reason(&r.Record, w.dir.IsStopped)))
		case done:
			err = w.step(what, StepOK, w.Offsets.File(), 0, "%d: the group has finished with the message, ahead of its offset", next)
		case !ok && w.q.Group == "":
		case !ok:
			return w.step(what, StepBroken, w.Offsets.File(), 0, "none stored for queue %d: the group does not read this queue or has not finished a message in it", r.QueueID)
		case next <= r.QueueOffset && w.history.blocked[group]:
			err = w.step(what, StepWaiting, w.Offsets.File(), 0, "%d: it is unread, and %s", next, waitsInLine(r))
		case next <= r.QueueOffset:
			err = w.step(what, StepWaiting, w.Offsets.File(), 0, "%d: the group has %s to finish before this one", next, finding.Count(w.countBefore(ctx, r, next), "message", "messages"))
		case next <= read.LastQueueOffset(r):
			err = w.step(what, StepWaiting, w.Offsets.File(), 0, "%d: the group has finished only a part of the batch", next)
		case next > end && shown > r.QueueOffset && ends.Governs(topic):
			outcome := outlook.Outcome(next, outlook.Next(topic, r.QueueID, shown, r.Archive != ""))
			err = w.step(what, StepBroken, w.Offsets.File(), 0, "%d is past the end of the queue (%d), so the group may skip new messages; %s", next, end, outcome)
		default:
			err = w.step(what, StepOK, w.Offsets.File(), 0, "%d: it is past the message", next)
		}
		if err != nil && w.q.Group != "" { // without a requested group, list every group
			return err
		}
	}
	if w.q.Group == "" && len(groups) == 0 {
		return w.step("group offset", StepWaiting, w.Offsets.File(), 0, "no group has stored an offset for the topic")
	}
	return nil
}

// readersOf returns the requested group, or else the sorted groups that read a topic.
func (w *tracer) readersOf(topic string) (groups []string) {
	if old := names.Show(w.q.Group); len(w.Offsets.Topics(w.q.Group)) == 0 && len(w.Offsets.Topics(old)) > 0 {
		return []string{old} // earlier releases stored any name as it was
	}
	if w.q.Group != "" {
		return []string{w.q.Group}
	}
	for key := range w.Offsets.Table.All() {
		if t, group := config.SplitKey(key); t == topic {
			groups = append(groups, group)
		}
	}
	for _, gq := range w.history.jobs.Queues { // a group can have a job before it has an offset
		if gq.StoredTopic() == topic && (len(gq.Jobs)+len(gq.Done) > 0 || w.history.jobs.Unclean[gq.Key]) {
			groups = append(groups, gq.Name)
		}
	}
	groups = slices.DeleteFunc(groups, func(group string) bool { return backlog.IsDeleted(&w.Groups, group) })
	slices.Sort(groups)
	return slices.Compact(groups)
}
