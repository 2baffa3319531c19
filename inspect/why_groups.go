package inspect

import (
	"context"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// checkSettings checks that the topic and group settings allow reading the record.
func (w *tracer) checkSettings(r *LogRecord) error {
	topic := string(r.Topic)
	if t, ok := w.topics.Table.Get(topic); ok {
		switch {
		case t.Perm&config.PermRead == 0:
			return w.step("topic", StepBroken, w.topics.File(), 0, "topic %s is not readable (perm %d)", topic, t.Perm)
		case r.QueueID >= t.ReadQueues:
			return w.step("topic", StepBroken, w.topics.File(), 0, "topic %s has readQueueNums %d: no consumer reads queue %d", topic, t.ReadQueues, r.QueueID)
		}
		if err := w.step("topic", StepOK, w.topics.File(), 0, "readable, %d read queues", t.ReadQueues); err != nil {
			return err
		}
	} else if w.topics.Table.Len() > 0 && needsTopicEntry(topic) {
		if err := w.step("topic", StepNote, w.topics.File(), 0, "topic %s is not listed: consumers get no route to it until it is created", topic); err != nil {
			return err
		}
	}
	if g, ok := w.groups.Table.Get(w.q.Group); ok && !g.ConsumeEnable {
		return w.step("group", StepBroken, w.groups.File(), 0, "group %s may not consume (consumeEnable is false)", w.q.Group)
	}
	return nil
}

// checkGroups compares the stored group offsets with the record and the end of its queue.
func (w *tracer) checkGroups(ctx context.Context, r *LogRecord) error {
	topic := string(r.Topic)
	groups := []string{w.q.Group}
	if w.q.Group == "" {
		groups = nil
		for key := range w.offsets.Table.All() {
			if t, group := config.SplitKey(key); t == topic {
				groups = append(groups, group)
			}
		}
		slices.Sort(groups)
	}
	end, err := w.dir.queueEnd(ctx, topic, r.QueueID)
	if err != nil {
		return err
	}
	waiting, err := w.dir.Waiting(ctx)
	if err != nil {
		return err
	}
	read := false
	for _, group := range groups {
		next, ok := w.offsets.At(topic, group, r.QueueID)
		what := "group offset of " + group
		switch due, popped := waiting.Popped[PoppedMessage{group, topic, r.QueueID, r.QueueOffset}]; {
		case popped:
			err = w.step(what, StepWaiting, w.offsets.File(), 0, "%d: popped but not acknowledged; it comes back at %s", next, timeText(due))
		case !ok && w.q.Group == "":
		case !ok:
			return w.step(what, StepBroken, w.offsets.File(), 0, "none stored for queue %d: the group does not read this queue or has not finished a message in it", r.QueueID)
		case next <= r.QueueOffset:
			err = w.step(what, StepWaiting, w.offsets.File(), 0, "%d: the group has %s to finish before this one", next, countText(r.QueueOffset-max(next, 0), "message", "messages"))
		case next > end && end > r.QueueOffset:
			err = w.step(what, StepBroken, w.offsets.File(), 0, "%d is past the end of the queue (%d): the group gets nothing until its offset is reset", next, end)
		default:
			read = true
			err = w.step(what, StepOK, w.offsets.File(), 0, "%d: it is past the message", next)
		}
		if err != nil && w.q.Group != "" { // without a requested group, list every group
			return err
		}
	}
	if w.q.Group == "" && len(groups) == 0 {
		return w.step("group offset", StepWaiting, w.offsets.File(), 0, "no group has stored an offset for the topic")
	}
	if w.q.Group == "" && read && w.why.Break >= 0 {
		return nil // the first group that has not read the message is the break
	}
	return w.checkRetries()
}

// checkRetries traces the message after a consumer sent it back.
func (w *tracer) checkRetries() error {
	for i := range w.copies {
		r := &w.copies[i]
		topic := string(r.Topic)
		group, back := strings.CutPrefix(topic, systopic.RetryPrefix)
		if dead, ok := strings.CutPrefix(topic, systopic.DeadLetterPrefix); ok && (w.q.Group == "" || w.q.Group == dead) {
			return w.stepAt(r, "retry", StepBroken, "group %s gave up on it: %s, after %d attempts", dead, describeRecord(&r.Record), r.ReconsumeTimes)
		}
		if !back || w.q.Group != "" && w.q.Group != group {
			continue
		}
		next, ok := w.offsets.At(topic, group, r.QueueID)
		if !ok || next <= r.QueueOffset {
			if err := w.stepAt(r, "retry", StepWaiting, "group %s sent it back (%d times): %s, and has not read it again", group, r.ReconsumeTimes, describeRecord(&r.Record)); err != nil {
				return err
			}
		}
		if err := w.stepAt(r, "retry", StepOK, "group %s sent it back (%d times) and read it again: %s", group, r.ReconsumeTimes, describeRecord(&r.Record)); err != nil {
			return err
		}
	}
	return nil
}
