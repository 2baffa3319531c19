package why

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/inspect/internal/finding"
	"github.com/rocketstore/rocketstore/inspect/internal/read"
	"github.com/rocketstore/rocketstore/inspect/internal/timers"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/message"
)

// checkSettings checks that the topic and group settings allow reading the record.
func (w *tracer) checkSettings(ctx context.Context, r *read.LogRecord) error {
	topic := string(r.Topic)
	if t, ok := w.Topics.Table.Get(topic); ok && !pops.IsParked(&r.Record) { // check points lead to a parked job, whatever the table says
		switch {
		case t.Perm&config.PermRead == 0:
			return w.step("topic", StepBroken, w.Topics.File(), 0, "topic %s is not readable (perm %d)", topic, t.Perm)
		case r.QueueID >= t.ReadQueues && !w.isJob(ctx, r):
			return w.step("topic", StepBroken, w.Topics.File(), 0, "topic %s has readQueueNums %d: no consumer reads queue %d", topic, t.ReadQueues, r.QueueID)
		}
		if err := w.step("topic", StepOK, w.Topics.File(), 0, "readable, %d read queues", t.ReadQueues); err != nil {
			return err
		}
	} else if !ok && w.Topics.Table.Len() > 0 && read.NeedsTopicEntry(topic) {
		if err := w.step("topic", StepNote, w.Topics.File(), 0, "topic %s is not listed: consumers get no route to it until it is created", topic); err != nil {
			return err
		}
	}
	if g, ok := w.Groups.Table.Get(w.q.Group); ok && !g.ConsumeEnable && !w.isJob(ctx, r) { // a worker can still finish it
		return w.step("group", StepBroken, w.Groups.File(), 0, "group %s may not consume (consumeEnable is false); `storectl group resume` ends the pause", w.q.Group)
	}
	return nil
}

// isJob reports whether the requested group has popped a record. Its check point brings it back from any queue.
func (w *tracer) isJob(ctx context.Context, r *read.LogRecord) bool {
	jobs, err := timers.Jobs(ctx, w.dir, pops.InQueues)
	if err != nil {
		return false
	}
	job, _ := jobs.At(string(r.Topic), w.q.Group, r.QueueID, r.QueueOffset)
	return job != nil
}

// checkGroups compares the stored group offsets with the record and the end of its queue.
func (w *tracer) checkGroups(ctx context.Context, r *read.LogRecord) error {
	jobs, err := w.readJobs(ctx)
	if err != nil {
		return err
	}
	topic := string(r.Topic)
	groups := []string{w.q.Group}
	if old := names.Show(w.q.Group); len(w.Offsets.Topics(w.q.Group)) == 0 && len(w.Offsets.Topics(old)) > 0 {
		groups[0] = old // earlier releases stored any name as it was
	}
	if w.q.Group == "" {
		groups = nil
		for key := range w.Offsets.Table.All() {
			if t, group := config.SplitKey(key); t == topic {
				groups = append(groups, group)
			}
		}
	}
	end, err := w.dir.QueueEnd(ctx, topic, r.QueueID)
	if err != nil {
		return err
	}
	for _, l := range jobs.Lanes { // a group can have a job before it has an offset
		if w.q.Group == "" && l.StoredTopic() == topic && len(l.Jobs)+len(l.Done) > 0 && !slices.Contains(groups, l.Name) {
			groups = append(groups, l.Name)
		}
	}
	slices.Sort(groups)
	consumed := false
	for _, group := range groups {
		next, ok := w.Offsets.At(topic, group, r.QueueID)
		what := "group offset of " + group
		switch job, done := jobs.At(topic, group, r.QueueID, r.QueueOffset); {
		case job != nil:
			err = w.step(what, StepWaiting, w.Offsets.File(), 0, "%d: popped but not acknowledged; it comes back at %s", next, finding.Time(job.Deadline))
		case done:
			consumed = true
			err = w.step(what, StepOK, w.Offsets.File(), 0, "%d: the group has finished with the message, ahead of its offset", next)
		case !ok && w.q.Group == "":
		case !ok:
			return w.step(what, StepBroken, w.Offsets.File(), 0, "none stored for queue %d: the group does not read this queue or has not finished a message in it", r.QueueID)
		case next <= r.QueueOffset:
			err = w.step(what, StepWaiting, w.Offsets.File(), 0, "%d: the group has %s to finish before this one", next, finding.Count(w.countBefore(ctx, r, next), "message", "messages"))
		case next <= read.LastQueueOffset(r):
			err = w.step(what, StepWaiting, w.Offsets.File(), 0, "%d: the group has finished only a part of the batch", next)
		case next > end && end > r.QueueOffset:
			err = w.step(what, StepBroken, w.Offsets.File(), 0, "%d is past the end of the queue (%d): the group gets nothing until its offset is reset", next, end)
		default:
			consumed = true
			err = w.step(what, StepOK, w.Offsets.File(), 0, "%d: it is past the message", next)
		}
		if err != nil && w.q.Group != "" { // without a requested group, list every group
			return err
		}
	}
	if w.q.Group == "" && len(groups) == 0 {
		return w.step("group offset", StepWaiting, w.Offsets.File(), 0, "no group has stored an offset for the topic")
	}
	if w.q.Group == "" && consumed && w.why.Break >= 0 {
		return nil // the first group that has not read the message is the break
	}
	if w.retriesListed {
		return nil
	}
	w.retriesListed = true
	return w.checkRetries(jobs)
}

// readJobs reads the jobs of all groups, and reports the files that it cannot read.
func (w *tracer) readJobs(ctx context.Context) (*pops.State, error) {
	jobs, err := timers.Jobs(ctx, w.dir, pops.InQueues)
	if err != nil {
		return nil, err
	}
	for _, e := range jobs.UnreadableFiles() {
		w.report(finding.Finding{Kind: finding.Unreadable, Severity: finding.Error, File: e.File, Text: "its open jobs are unknown: " + e.Err.Error()})
	}
	return jobs, nil
}

// checkRetries traces the message after a consumer sent it back or did not acknowledge it.
func (w *tracer) checkRetries(jobs *pops.State) error {
	stopped := make(map[string]bool)
	for i := range w.copies {
		r := &w.copies[i]
		group, popped := w.retryGroup(r)
		if group != "" && !stopped[group] && (w.q.Group == "" || w.q.Group == group) {
			stopped[group] = w.checkRetry(r, group, popped, jobs) != nil
		}
	}
	return nil
}

// checkRetry adds the step for a record in a group's retry topic or dead-letter topic.
func (w *tracer) checkRetry(r *read.LogRecord, group string, popped bool, jobs *pops.State) error {
	topic, where := string(r.Topic), archived.Describe(&r.Record)
	if strings.HasPrefix(topic, names.DeadLetterPrefix) {
		if k, _ := pops.KeyOf(string(message.Lookup(r.Properties, message.PropertyRetryTopic)), group); r.QueueOffset < jobs.Redriven(k) {
			return w.stepAt(r, "retry", StepOK, "group %s gave up on it, and it was redriven: %s", group, where)
		}
		return w.stepAt(r, "retry", StepBroken, "group %s gave up on it: %s, after %d attempts", group, where, r.ReconsumeTimes)
	}
	cause := fmt.Sprintf("group %s sent it back (%d times)", group, r.ReconsumeTimes)
	if popped {
		cause = fmt.Sprintf("group %s did not acknowledge it (%d times)", group, r.ReconsumeTimes)
	}
	job, done := jobs.At(topic, group, r.QueueID, r.QueueOffset)
	if job != nil {
		return w.stepAt(r, "retry", StepWaiting, "%s: %s, popped again but not acknowledged; it comes back at %s", cause, where, finding.Time(job.Deadline))
	}
	if next, _ := w.Offsets.At(topic, group, r.QueueID); !done && next <= r.QueueOffset && !pops.IsParked(&r.Record) {
		return w.stepAt(r, "retry", StepWaiting, "%s: %s, and has not read it again", cause, where)
	}
	return w.stepAt(r, "retry", StepOK, "%s and read it again: %s", cause, where)
}

// retryGroup returns the group whose retry topic or dead-letter topic holds r, or "". Popped reports a retry topic of POP,
// which is %RETRY%GROUP+TOPIC or %RETRY%GROUP_TOPIC. Groups and topics may contain "_" too, so the name alone does not decide.
func (w *tracer) retryGroup(r *read.LogRecord) (group string, popped bool) {
	topic := string(r.Topic)
	if group, ok := strings.CutPrefix(topic, names.DeadLetterPrefix); ok {
		return group, false
	}
	name, ok := strings.CutPrefix(topic, names.RetryPrefix)
	if !ok {
		return "", false
	}
	if group, _, ok := strings.Cut(name, "+"); ok {
		return group, true
	}
	_, readsIt := w.Offsets.At(topic, name, r.QueueID)
	if message.Lookup(r.Properties, reserved.FirstPop) == nil && (readsIt || message.Lookup(r.Properties, message.PropertyRetryTopic) != nil) {
		return name, false
	}
	for i := range w.copies {
		if group, ok := strings.CutSuffix(name, "_"+string(w.copies[i].Topic)); ok {
			return group, true
		}
	}
	for key := range w.Offsets.Table.All() { // retention has removed the original
		if consumed, group := config.SplitKey(key); name == group+"_"+consumed {
			return group, true
		}
	}
	return name, false
}
