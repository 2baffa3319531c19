package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/words"
)

// Line is one kind of loss.
type Line struct {
	Label    string
	Severity finding.Severity
	Text     string
	Details  []string // by topic and by group
}

// Limits that keep the loss on one screen. JSON has all of it.
const (
	maxDetails = 8
	maxRanges  = 4
)

// totals sums a loss over its topics and groups.
type totals struct {
	*check.Loss
	destroyed, notQueued, notIndexed, deleted int64
	bookkeeping                               int64 // destroyed records of the store itself
}

func totalsOf(l *check.Loss) totals {
	t := totals{Loss: l, destroyed: Count(l).Messages}
	for _, topic := range l.Topics {
		if names.Added(topic.Topic) {
			t.bookkeeping += topic.Destroyed
		} else {
			t.notQueued += topic.NotQueued
		}
		t.notIndexed += topic.NotIndexed
	}
	for _, g := range l.Groups {
		t.deleted += g.Deleted
	}
	return t
}

func (t totals) mayBeDestroyed() bool { return t.destroyed+t.bookkeeping > 0 || len(t.Unknown) > 0 }

// worst returns the sentence about the gravest kind of loss.
func (t totals) worst(state State) string {
	switch {
	case t.destroyed > 0:
		return are(t.destroyed, len(t.Unknown) > 0) + " destroyed"
	case len(t.Unknown) > 0:
		return "messages may be lost"
	case t.notQueued > 0:
		return are(t.notQueued, false) + " not reachable by queue, and none is destroyed"
	case t.notIndexed > 0:
		return are(t.notIndexed, t.IndexDamaged) + " not reachable by key, and none is destroyed"
	case state == Healthy && t.deleted > 0:
		return "every message that is left is reachable, but some were deleted unread"
	case state == Healthy:
		return "every message is reachable"
	}
	return "no message is destroyed"
}

func (t totals) lines() (all []Line) {
	add := func(applies bool, l Line) {
		if applies {
			all = append(all, l)
		}
	}
	add(t.destroyed > 0, Line{
		"destroyed", finding.Error, messages(t.destroyed, len(t.Unknown) > 0) + ", for which this store has no good record",
		slices.Concat(t.byTopic(func(l check.TopicLoss) int64 { return l.Destroyed }, rangesOf), t.prepared(),
			t.byGroup(func(g check.GroupLoss) int64 { return g.Destroyed })),
	})
	add(t.bookkeeping > 0, Line{
		"destroyed", finding.Error,
		words.Count(t.bookkeeping, "record") + " of the store's own bookkeeping; batches, jobs, timers, trims or values may be set back", nil,
	})
	for _, reason := range t.Unknown {
		add(true, Line{"unknown", finding.Warning, reason, nil})
	}
	add(t.notQueued > 0, Line{
		"not queued", finding.Warning, are(t.notQueued, false) + " in the log, but not reachable by queue",
		append(t.byTopic(func(l check.TopicLoss) int64 { return l.NotQueued }, nil),
			t.byGroup(func(g check.GroupLoss) int64 { return g.NotQueued })...),
	})
	add(t.notIndexed > 0, Line{
		"not indexed", finding.Warning, are(t.notIndexed, t.IndexDamaged) + " in the log, but not reachable by key",
		t.byTopic(func(l check.TopicLoss) int64 { return l.NotIndexed }, nil),
	})
	add(t.notIndexed == 0 && t.IndexDamaged, Line{"not indexed", finding.Warning, "the index is damaged, so queries by key may miss messages", nil})
	add(t.deleted > 0, Line{
		"deleted", finding.Info, "groups have missed " + messages(t.deleted, false) + ", which were deleted before they were read",
		t.byGroup(func(g check.GroupLoss) int64 { return g.Deleted }),
	})
	return all
}

// prepared returns the line about the destroyed messages of open transactions, if there are any.
func (t totals) prepared() []string {
	if len(t.Prepared) == 0 {
		return nil
	}
	var places []string
	for _, at := range t.Prepared[:min(len(t.Prepared), maxRanges)] {
		places = append(places, strconv.FormatInt(at, 10))
	}
	if len(t.Prepared) > maxRanges {
		places = append(places, "and later")
	}
	return []string{fmt.Sprintf("prepared messages of open transactions: %d (at %s)", len(t.Prepared), strings.Join(places, ", "))}
}

// detail is a line about one topic or group.
type detail struct {
	count int64
	text  string
}

func (t totals) byTopic(count func(check.TopicLoss) int64, suffix func(check.TopicLoss) string) []string {
	var all []detail
	for _, l := range t.Topics {
		if names.Added(l.Topic) {
			continue
		}
		d := detail{count(l), fmt.Sprintf("topic %s: %d", l.Topic, count(l))}
		if suffix != nil {
			d.text += suffix(l)
		}
		all = append(all, d)
	}
	return largest(all, "more topic")
}

func (t totals) byGroup(count func(check.GroupLoss) int64) []string {
	var all []detail
	for _, g := range t.Groups {
		all = append(all, detail{count(g), fmt.Sprintf("group %s had not read %d of them in %s", g.Group, count(g), g.Topic)})
	}
	return largest(all, "more group")
}

// largest returns the details with the largest counts above 0, and says how many are left out.
func largest(all []detail, rest string) (texts []string) {
	all = slices.DeleteFunc(all, func(d detail) bool { return d.count == 0 })
	slices.SortStableFunc(all, func(a, b detail) int { return cmp.Compare(b.count, a.count) })
	for _, d := range all[:min(len(all), maxDetails)] {
		texts = append(texts, d.text)
	}
	if more := len(all) - maxDetails; more > 0 {
		texts = append(texts, fmt.Sprintf("and %s; check --json lists all", words.Count(int64(more), rest)))
	}
	return texts
}

// rangesOf returns the first queue offsets of a topic's destroyed messages.
func rangesOf(l check.TopicLoss) string {
	var parts []string
	for _, r := range l.Ranges[:min(len(l.Ranges), maxRanges)] {
		part := fmt.Sprintf("queue %d: offset %d", r.QueueID, r.From)
		if r.To > r.From {
			part = fmt.Sprintf("queue %d: offsets %d to %d", r.QueueID, r.From, r.To)
		}
		parts = append(parts, part)
	}
	if len(l.Ranges) > maxRanges {
		parts = append(parts, "and "+words.Count(int64(len(l.Ranges)-maxRanges), "more range"))
	}
	text := " (" + strings.Join(parts, "; ") + ")"
	if names.IsHolding([]byte(l.Topic)) {
		text += "; they were meant for other topics, whose groups miss those that had not been delivered yet"
	}
	return text
}

func messages(n int64, atLeast bool) string {
	if atLeast {
		return "at least " + words.Count(n, "message")
	}
	return words.Count(n, "message")
}

// are returns the start of a sentence, as in "3 messages are".
func are(n int64, atLeast bool) string {
	if n == 1 {
		return messages(n, atLeast) + " is"
	}
	return messages(n, atLeast) + " are"
}
