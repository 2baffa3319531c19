package inspect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/beyond"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// StepState is the outcome of one step on a message's way to its consumers.
type StepState string

// The states.
const (
	StepOK      StepState = "ok"      // the message passed the step
	StepWaiting StepState = "waiting" // the message may still pass the step
	StepBroken  StepState = "broken"  // the message cannot pass the step
	StepNote    StepState = "note"    // additional information
)

// WhyStep is one step on the way of a message to its consumers.
type WhyStep struct {
	What  string    `json:"what"` // "record", "queue unit", "delay", …
	State StepState `json:"state"`
	// File and Offset locate the evidence. File is empty if there is none.
	File   string `json:"file,omitempty"`
	Offset int64  `json:"offset,omitempty"`
	Text   string `json:"text"`
}

// Why traces a message to its consumers, as far as the store shows it.
type Why struct {
	Steps []WhyStep `json:"steps"`
	// Break is the index of the first step that the message did not pass, or -1 if it was delivered.
	Break int `json:"break"`
	// At is the time of the inspection in ms. A running broker may have progressed since.
	At int64 `json:"at"`
}

// WhyRequest selects a message by id or by queue position.
type WhyRequest struct {
	ID          string // offset message id or unique key; empty selects by position
	Topic       string
	QueueID     int32
	QueueOffset int64
	// Group is the consumer group to trace. Empty means every group with a stored offset for the queue.
	Group string
	// MaxScan is as in [FindOptions].
	MaxScan int64
	// DelayLevels is the broker's messageDelayLevel. Empty means the line's default.
	DelayLevels string
	// Now is the time in ms that delivery times are compared with. 0 means the current time.
	Now int64
}

// maxCopies limits the records kept for one message.
const maxCopies = 256

// Why traces a message from its record to its consumers. The steps are batch, transaction, removal, delay, record, queue unit, tags
// code, topic and group settings, group offset and retries. Why reports any damage that it meets. It returns an
// error and no result if something could not be read.
func (d *Dir) Why(ctx context.Context, q WhyRequest, report func(Finding)) (*Why, error) {
	if q.Now == 0 {
		q.Now = time.Now().UnixMilli()
	}
	id, err := d.lineOf()
	if err != nil {
		return nil, err
	}
	rules, err := dialect.Parse(id.Line)
	if err != nil {
		return nil, err
	}
	w := &tracer{dir: d, q: q, why: &Why{Break: -1, At: q.Now}, report: report}
	if w.deriver, err = derive.New(rules, q.DelayLevels); err != nil {
		return nil, err
	}
	for _, t := range w.tables() {
		if err := d.loadTable(t, report); err != nil {
			return nil, err
		}
	}
	if err := d.ApplyBatchOffsets(ctx, &w.offsets); err != nil {
		return nil, err
	}
	if w.removals, err = d.Catalog(ctx, report); err != nil {
		return nil, err
	}
	w.archives = d.Archives()
	defer w.archives.Close()
	if err := w.follow(ctx); err != nil && !errors.Is(err, errStop) {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err // an interrupted search proves nothing
	}
	return w.why, nil
}

// tracer is one run of Why.
type tracer struct {
	dir      *Dir
	q        WhyRequest
	why      *Why
	report   func(Finding)
	deriver  *derive.Deriver
	removals *Catalog
	archives *beyond.Set
	copies   []LogRecord // the records of the message, in log order

	settings
}

// step appends a step. It returns errStop if the message did not pass it.
func (w *tracer) step(what string, state StepState, file string, offset int64, format string, args ...any) error {
	w.why.Steps = append(w.why.Steps, WhyStep{what, state, file, offset, fmt.Sprintf(format, args...)})
	if state != StepBroken && state != StepWaiting {
		return nil
	}
	if w.why.Break < 0 {
		w.why.Break = len(w.why.Steps) - 1
	}
	return errStop
}

// stepAt appends a step whose evidence is a record.
func (w *tracer) stepAt(r *LogRecord, what string, state StepState, format string, args ...any) error {
	file, offset := r.place()
	return w.step(what, state, file, offset, format, args...)
}

// follow runs all steps in order.
func (w *tracer) follow(ctx context.Context) error {
	if err := runSteps(ctx, w.locate, w.followBatch, w.followPrepared, w.followHalf, w.checkRemoval, w.followDelay); err != nil {
		return err
	}
	r := w.target()
	if r == nil {
		return w.step("record", StepBroken, "", 0, "the message never reached its topic: the topic has no record of it")
	}
	if err := w.checkRecord(r); err != nil {
		return err
	}
	if err := w.checkPlace(ctx, r); err != nil {
		return err
	}
	if err := w.checkSettings(r); err != nil {
		return err
	}
	return w.checkGroups(ctx, r)
}

// keep adds a copy of a record to w.copies.
func (w *tracer) keep(r *LogRecord) {
	if len(w.copies) == maxCopies || slices.ContainsFunc(w.copies, func(c LogRecord) bool {
		return c.PhysicalOffset == r.PhysicalOffset && c.File == r.File && c.FileOffset == r.FileOffset
	}) {
		return
	}
	w.copies = append(w.copies, r.clone())
	slices.SortFunc(w.copies, func(a, b LogRecord) int {
		if a.Archive != "" || b.Archive != "" {
			return cmp.Compare(a.StoreTimestamp, b.StoreTimestamp)
		}
		return cmp.Compare(a.PhysicalOffset, b.PhysicalOffset)
	})
}

// locate finds the records of the message.
func (w *tracer) locate(ctx context.Context) error {
	looked := &Looked{}
	o := FindOptions{MaxScan: w.q.MaxScan, Looked: looked, Unpack: true}
	found := w.dir.Search(ctx, Filter{Topic: w.q.Topic, Queue: &w.q.QueueID, FromQueueOffset: w.q.QueueOffset, ToQueueOffset: w.q.QueueOffset + 1}, o, w.report)
	if w.q.ID != "" {
		found = w.dir.Search(ctx, Filter{Topic: w.q.Topic, ID: w.q.ID}, o, w.report)
	}
	unique := ""
	for r, err := range found {
		if err != nil {
			return err
		}
		w.keep(&r)
		unique = string(message.Lookup(r.Properties, message.PropertyUniqueKey))
	}
	if len(w.copies) == 0 {
		return w.explainAbsence(ctx, looked)
	}
	if unique == "" || unique == w.q.ID {
		return nil
	}
	// The other records of the message, such as the half message of a committed one.
	o = FindOptions{MaxScan: w.q.MaxScan, Unpack: true}
	first := w.copies[0]
	if own := string(first.Topic); !holdsCopies(own) {
		o.homeTopic = own
	}
	for r, err := range w.dir.Find(ctx, Filter{UniqueKey: unique}, o, w.report) {
		if err != nil {
			return err
		}
		if !first.isSibling(&r) && (first.Archive == "" || r.Damaged == "") {
			w.keep(&r)
		}
	}
	return nil
}

// explainAbsence explains why no record was found.
func (w *tracer) explainAbsence(ctx context.Context, looked *Looked) error {
	segs, err := w.dir.segmentsIn(commitLogDir, func(Finding) {})
	if err != nil {
		return err
	}
	start := int64(0)
	if len(segs) > 0 {
		start = segs[0].Start
	}
	if _, off, err := message.ParseOffsetID(w.q.ID); err == nil && off >= 0 && off < start {
		return w.step("record", StepBroken, "", 0, "the log begins at %d: the record at %d was removed or never stored here", start, off)
	}
	if w.q.ID != "" {
		return w.step("record", StepBroken, "", 0, "no record has that id (%s): it was never stored here, or was removed", looked)
	}
	if err := w.checkRemovedPlace(); err != nil {
		return err
	}
	if err := w.checkCompaction(w.q.Topic, w.q.QueueID, w.q.QueueOffset); err != nil {
		return err
	}
	first, end, err := w.dir.messageBounds(ctx, w.q.Topic, w.q.QueueID)
	if err != nil {
		return err
	}
	u, ok, err := w.dir.unitCovering(ctx, w.q.Topic, w.q.QueueID, w.q.QueueOffset)
	switch {
	case err != nil:
		return err
	case ok && u.IsFiller():
		return w.step("queue unit", StepBroken, u.File, u.Offset, "a filler: the queue has no message at this offset")
	case ok && u.Valid() && u.PhysicalOffset < start:
		return w.step("record", StepBroken, u.File, u.Offset, "the unit points to %d, but the log begins at %d: the record was removed", u.PhysicalOffset, start)
	case ok && u.Valid():
		return w.step("record", StepBroken, u.File, u.Offset, "the unit points to %d, and no record of this queue can be read there", u.PhysicalOffset)
	case first == end:
		return w.step("record", StepBroken, "", 0, "there is no queue %s/%d (%s)", w.q.Topic, w.q.QueueID, looked)
	case w.q.QueueOffset < first && w.archives.Queue(w.q.Topic, w.q.QueueID) != nil:
		return w.step("record", StepBroken, "", 0, "neither the log nor %s has it: the message was removed", w.archives.Describe(w.q.Topic, &w.q.QueueID))
	case w.q.QueueOffset < first:
		return w.step("record", StepBroken, "", 0, "the queue begins at %d: the message was removed", first)
	case w.q.QueueOffset >= end:
		return w.step("record", StepBroken, "", 0, "the queue ends at %d, and the log has no later record of it (%s)", end, looked)
	}
	return w.step("record", StepBroken, u.File, u.Offset, "neither the queue nor the log has a message at this offset (%s)", looked)
}

// isTransit reports whether a topic holds only the broker's copies of messages that were sent to another topic.
func isTransit(topic string) bool {
	return topic == systopic.Half || topic == systopic.Schedule || topic == systopic.Timer ||
		strings.HasPrefix(topic, systopic.RetryPrefix) || strings.HasPrefix(topic, systopic.DeadLetterPrefix)
}

// holdsCopies reports whether a broker may put copies of other topics' messages into a topic.
func holdsCopies(topic string) bool { return isTransit(topic) || !needsTopicEntry(topic) }

// target returns the record that consumers receive: the requested record if it is deliverable, otherwise the last
// deliverable copy. If only retries are left, it is the first of them.
func (w *tracer) target() *LogRecord {
	var last, retry *LogRecord
	for i := range w.copies {
		r := &w.copies[i]
		if w.isRequested(r) && r.SysFlag.Transaction() != message.FlagPrepared && string(r.Topic) != systopic.Half && string(r.Topic) != systopic.Schedule && string(r.Topic) != systopic.Timer {
			return r
		}
		if !isTransit(string(r.Topic)) && r.SysFlag.Transaction() != message.FlagPrepared && r.SysFlag.Transaction() != message.FlagRollback {
			last = r
		}
		if retry == nil && bytes.HasPrefix(r.Topic, []byte(systopic.RetryPrefix)) {
			retry = r
		}
	}
	return cmp.Or(last, retry)
}

// isRequested reports whether the request names exactly this record.
func (w *tracer) isRequested(r *LogRecord) bool {
	if w.q.ID != "" {
		return strings.EqualFold(r.ID(), w.q.ID)
	}
	return string(r.Topic) == w.q.Topic && r.QueueID == w.q.QueueID && r.QueueOffset == w.q.QueueOffset
}

// checkRecord checks that the record is intact and deliverable.
func (w *tracer) checkRecord(r *LogRecord) error {
	name := fmt.Sprintf("%s, %d bytes, stored %s", describeRecord(&r.Record), r.Size, timeText(r.StoreTimestamp))
	if r.Damaged != "" {
		return w.stepAt(r, "record", StepBroken, "%s: its bytes do not match its CRC, so consumers cannot read it", name)
	}
	if r.SysFlag.Transaction() == message.FlagRollback {
		return w.stepAt(r, "record", StepBroken, "%s: it rolls a transaction back, and is never delivered", name)
	}
	return w.stepAt(r, "record", StepOK, "%s", name)
}

// checkUnit checks the record's queue unit.
func (w *tracer) checkUnit(ctx context.Context, r *LogRecord) error {
	u, ok, err := w.dir.unitCovering(ctx, string(r.Topic), r.QueueID, r.QueueOffset)
	if err != nil {
		return err
	}
	first, end, err := w.dir.messageBounds(ctx, string(r.Topic), r.QueueID)
	if err != nil {
		return err
	}
	switch {
	case first == end:
		return w.step("queue unit", StepBroken, "", 0, "queue %s/%d has no files: consumers find nothing", r.Topic, r.QueueID)
	case r.QueueOffset < first:
		return w.step("queue unit", StepBroken, "", 0, "the queue begins at %d: the unit was removed", first)
	case r.QueueOffset >= end:
		return w.step("queue unit", StepWaiting, "", 0, "the queue ends at %d: the record is not dispatched to it yet", end)
	case !ok || u.IsFiller() || !u.Valid():
		return w.step("queue unit", StepBroken, u.File, u.Offset, "the record has no unit: consumers skip it")
	case u.PhysicalOffset != r.PhysicalOffset:
		return w.step("queue unit", StepBroken, u.File, u.Offset, "the unit points to %d, but the record is at %d", u.PhysicalOffset, r.PhysicalOffset)
	case u.Size != r.Size:
		return w.step("queue unit", StepBroken, u.File, u.Offset+8, "the unit states %d bytes, but the record has %d", u.Size, r.Size)
	}
	if err := w.step("queue unit", StepOK, u.File, u.Offset, "points to the record"); err != nil {
		return err
	}
	if r.SysFlag.Has(message.FlagInnerBatch) {
		return w.stepAt(r, "tags code", StepNote, "a batch: its unit has one tags code for all its messages")
	}
	return w.checkTags(r, u)
}

// checkTags compares the tags code of a unit.
func (w *tracer) checkTags(r *LogRecord, u QueueUnit) error {
	tag := w.dir.Properties(r.Properties)[message.PropertyTags]
	code, where, err := w.dir.tagsCode(u)
	if err != nil {
		return err
	}
	want := message.TagsCode(tag)
	_ = w.deriver.Units(&r.Record, func(p derive.Placement) error {
		if bytes.Equal(p.Topic, r.Topic) && p.QueueID == r.QueueID {
			want = p.Unit.TagsCode
		}
		return nil
	})
	switch {
	case where == "":
		return w.step("tags code", StepBroken, u.File, u.Offset+12, "the unit points to a missing extension: tag filters give wrong results")
	case code != want:
		return w.step("tags code", StepBroken, u.File, u.Offset+12, "the code is %d, but tag %q has %d: subscribers of the tag do not get the message", code, tag, want)
	case tag == "":
		return w.step("tags code", StepOK, u.File, u.Offset+12, "%d: no tag; only a subscription to * gets it", code)
	}
	return w.step("tags code", StepOK, u.File, u.Offset+12, "%d, for tag %q: subscribers of this tag or of * get the message", code, tag)
}

// describeRecord formats a record's queue position and physical offset.
func describeRecord(r *commitlog.Record) string { return beyond.Describe(r) }
