package why

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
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

// StepLoss is the What of the only step of a message that is known to be lost.
const StepLoss = "loss"

// Step is one step on the way of a message to its consumers.
type Step struct {
	What  string    `json:"what"` // "record", "queue unit", "delay", …
	State StepState `json:"state"`
	// File and Offset locate the evidence. File is empty if there is none.
	File   string `json:"file,omitempty"`
	Offset int64  `json:"offset,omitempty"`
	Text   string `json:"text"`
}

// Result is the way of a message to its consumers, as far as the store shows it.
type Result struct {
	Steps []Step `json:"steps"`
	// Break is the index of the first step that the message did not pass, or -1 if it was delivered.
	Break int `json:"break"`
	// At is the time of the inspection in ms. A running broker may have progressed since.
	At int64 `json:"at"`
}

// Request selects a message by id or by queue position.
type Request struct {
	ID          string // offset message id or unique key; empty selects by position
	Topic       string
	QueueID     int32
	QueueOffset int64
	// Group is the consumer group to trace. Empty means every group with a stored offset for the queue.
	Group string
	// MaxScan is as in [find.Options].
	MaxScan int64
	// DelayLevels is the broker's messageDelayLevel. Empty means the line's default.
	DelayLevels string
	// Now is the time in ms that delivery times are compared with. 0 means the current time.
	Now int64
}

// maxCopies limits the records kept for one message.
const maxCopies = 256

// Run shows what keeps a message from its consumers now, while [Trace] returns its history. The steps are batch, transaction,
// removal, delay, record, queue unit, tags code, topic and group settings, group offset and retries. Run reports any damage that
// it meets. It returns an error and no result if something could not be read.
func Run(ctx context.Context, d *read.Dir, q Request, report func(finding.Finding)) (*Result, error) {
	if q.Now == 0 {
		q.Now = time.Now().UnixMilli()
	}
	id, err := d.Line()
	if err != nil {
		return nil, err
	}
	rules, err := dialect.Parse(id.Line)
	if err != nil {
		return nil, err
	}
	w := &tracer{dir: d, q: q, why: &Result{Break: -1, At: q.Now}, report: report}
	if w.deriver, err = derive.New(rules, q.DelayLevels); err != nil {
		return nil, err
	}
	for _, t := range w.Tables() {
		if err := d.LoadTable(t, report); err != nil {
			return nil, err
		}
	}
	if err := d.ApplyBatchOffsets(ctx, &w.Offsets); err != nil {
		return nil, err
	}
	if w.removals, err = removal.ReadCatalog(ctx, d, report); err != nil {
		return nil, err
	}
	w.timers = sync.OnceValues(func() (*timerindex.Index, error) { return timers.Index(ctx, d) })
	w.archives = d.Archives()
	defer w.archives.Close()
	if err := w.follow(ctx); err != nil && !errors.Is(err, finding.ErrStop) {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err // an interrupted search proves nothing
	}
	return w.why, nil
}

// tracer is the state of one call of Run.
type tracer struct {
	dir      *read.Dir
	q        Request
	why      *Result
	report   func(finding.Finding)
	deriver  *derive.Deriver
	removals *removal.Catalog
	archives *archived.Set
	timers   func() (*timerindex.Index, error) // reads them once
	copies   []read.LogRecord                  // the records of the message, in log order

	history *history // nil until the message has reached a queue

	storefs.Settings
}

// step appends a step. It returns finding.ErrStop if the message did not pass it.
func (w *tracer) step(what string, state StepState, file string, offset int64, format string, args ...any) error {
	w.why.Steps = append(w.why.Steps, Step{what, state, file, offset, fmt.Sprintf(format, args...)})
	if state != StepBroken && state != StepWaiting {
		return nil
	}
	if w.why.Break < 0 {
		w.why.Break = len(w.why.Steps) - 1
	}
	return finding.ErrStop
}

// stepAt appends a step whose evidence is a record.
func (w *tracer) stepAt(r *read.LogRecord, what string, state StepState, format string, args ...any) error {
	file, offset := read.PlaceOf(r)
	return w.step(what, state, file, offset, format, args...)
}

// follow runs all steps in order.
func (w *tracer) follow(ctx context.Context) error {
	if err := finding.RunSteps(ctx, w.locate, w.followBatch, w.followTransaction, w.checkRemoval, w.followDelay); err != nil {
		return err
	}
	r := w.target()
	if r == nil {
		return w.step("record", StepBroken, "", 0, "the message never reached its topic: the topic has no record of it")
	}
	r = new(*w.beginning(r)) // w.copies may still grow
	if err := w.checkRecord(r); err != nil {
		return err
	}
	for _, place := range w.placesOf(r) {
		if err := w.followPlace(ctx, r, &place); err != nil && !errors.Is(err, finding.ErrStop) {
			return err
		}
	}
	if w.history == nil {
		return nil
	}
	return w.followCopies(ctx, r)
}

// keep adds a copy of a record to w.copies.
func (w *tracer) keep(r *read.LogRecord) {
	if len(w.copies) == maxCopies || slices.ContainsFunc(w.copies, func(c read.LogRecord) bool {
		return c.PhysicalOffset == r.PhysicalOffset && c.File == r.File && c.FileOffset == r.FileOffset
	}) {
		return
	}
	w.copies = append(w.copies, read.Clone(r))
	slices.SortFunc(w.copies, func(a, b read.LogRecord) int {
		if a.Archive != "" || b.Archive != "" {
			return cmp.Compare(a.StoreTimestamp, b.StoreTimestamp)
		}
		return cmp.Compare(a.PhysicalOffset, b.PhysicalOffset)
	})
}

// locate finds the records of the message.
func (w *tracer) locate(ctx context.Context) error {
	looked := &find.Looked{}
	o := find.Options{MaxScan: w.q.MaxScan, Looked: looked, Unpack: true}
	found := find.Anywhere(ctx, w.dir, find.Filter{Topic: w.q.Topic, Queue: &w.q.QueueID, FromQueueOffset: w.q.QueueOffset, ToQueueOffset: w.q.QueueOffset + 1}, o, w.report)
	if w.q.ID != "" {
		found = find.Anywhere(ctx, w.dir, find.Filter{Topic: w.q.Topic, ID: w.q.ID}, o, w.report)
	}
	unique := ""
	for r, err := range found {
		if err != nil {
			return err
		}
		w.keep(&r)
		unique = read.UniqueKey(&r)
	}
	if len(w.copies) == 0 {
		return w.explainAbsence(ctx, looked)
	}
	if unique == "" || unique == w.q.ID {
		return nil
	}
	// The other records of the message, such as the half message of a committed one.
	o = find.Options{MaxScan: w.q.MaxScan, Unpack: true}
	first := w.copies[0]
	for r, err := range find.CopiesOf(ctx, w.dir, unique, string(first.Topic), o, w.report) {
		if err != nil {
			return err
		}
		if !isSibling(&first, &r) && (first.Archive == "" || r.Damaged == "") {
			w.keep(&r)
		}
	}
	return nil
}

// explainAbsence explains why no record was found.
func (w *tracer) explainAbsence(ctx context.Context, looked *find.Looked) error {
	segs, err := w.dir.LogSegments(finding.Ignore)
	if err != nil {
		return err
	}
	start := storefs.StartOf(segs)
	if _, off, err := message.ParseOffsetID(w.q.ID); err == nil && off >= 0 && off < start {
		return w.step("record", StepBroken, "", 0, "the log begins at %d: the record at %d was removed or never stored here", start, off)
	}
	if loss := w.dir.LossOfID(ctx, w.q.ID); loss != "" {
		return w.step(StepLoss, StepBroken, "", 0, "%s", loss)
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
	if loss := w.dir.LossIn(ctx, w.q.Topic, w.q.QueueID, w.q.QueueOffset); loss != "" {
		return w.step(StepLoss, StepBroken, "", 0, "%s", loss)
	}
	first, end, err := w.dir.MessageBounds(ctx, w.q.Topic, w.q.QueueID)
	if err != nil {
		return err
	}
	u, ok, err := w.dir.UnitCovering(ctx, w.q.Topic, w.q.QueueID, w.q.QueueOffset)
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

// target returns the record that consumers receive: the requested record if it is deliverable, otherwise the last
// deliverable copy. If only retries and dead letters are left, it is the first of them.
func (w *tracer) target() *read.LogRecord {
	var last, retry *read.LogRecord
	for i := range w.copies {
		r := &w.copies[i]
		waits := r.SysFlag.Transaction() == message.FlagPrepared || names.IsHolding(r.Topic)
		if w.isRequested(r) && !waits {
			return r
		}
		if isDeliverable(r) {
			last = r
		}
		if retry == nil && names.OfGroup(r.Topic) {
			retry = r
		}
	}
	return cmp.Or(last, retry)
}

// isRequested reports whether the request names exactly this record.
func (w *tracer) isRequested(r *read.LogRecord) bool {
	if w.q.ID != "" {
		return strings.EqualFold(r.ID(), w.q.ID)
	}
	if offset, ok := derive.LightOffset(&r.Record, w.q.Topic); ok {
		return offset == w.q.QueueOffset
	}
	return string(r.Topic) == w.q.Topic && r.QueueID == w.q.QueueID && r.QueueOffset == w.q.QueueOffset
}

// checkRecord checks that the record is intact and deliverable.
func (w *tracer) checkRecord(r *read.LogRecord) error {
	name := fmt.Sprintf("%s, %d bytes, stored %s", archived.Describe(&r.Record), r.Size, finding.Time(r.StoreTimestamp))
	if r.Damaged != "" {
		return w.stepAt(r, "record", StepBroken, "%s: its bytes do not match its CRC, so consumers cannot read it", name)
	}
	if r.SysFlag.Transaction() == message.FlagRollback {
		return w.stepAt(r, "record", StepBroken, "%s: it rolls a transaction back, and is never delivered", name)
	}
	return w.stepAt(r, "record", StepOK, "%s", name)
}

// checkUnit checks the record's queue unit.
func (w *tracer) checkUnit(ctx context.Context, r *read.LogRecord) error {
	u, ok, err := w.dir.UnitCovering(ctx, string(r.Topic), r.QueueID, r.QueueOffset)
	if err != nil {
		return err
	}
	first, end, err := w.dir.MessageBounds(ctx, string(r.Topic), r.QueueID)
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
	if read.IsKept(r) && r.QueueOffset < w.dir.KeptOf(u.Topic, u.QueueID).First {
		return w.stepAt(r, "queue unit", StepNote, "the message is kept alone, for its job or service: consumers begin after it")
	}
	_ = w.step("queue unit", StepOK, u.File, u.Offset, "points to the record")
	if r.SysFlag.Has(message.FlagInnerBatch) {
		return w.stepAt(r, "tags code", StepNote, "a batch: its unit has one tags code for all its messages")
	}
	return w.checkTags(r, u)
}

// followBatch adds the step for a message that was stored in an atomic batch.
func (w *tracer) followBatch(context.Context) error {
	r := &w.copies[0]
	switch b, err := w.dir.BatchOf(r); {
	case err != nil || b == read.Batch{}:
		return err
	case b.State == read.BatchUnfinished:
		return w.stepAt(r, "batch", StepWaiting, "in the %v: no consumer gets it, and opening cuts it unless a running writer finishes it", b)
	case b.State == read.BatchBroken:
		return w.stepAt(r, "batch", StepNote, "in the %v: its messages are served although others are missing", b)
	default:
		return w.stepAt(r, "batch", StepOK, "in the %v, which has all its %d records", b, b.Records)
	}
}

// isSibling reports whether other, which has the UNIQ_KEY of r, is a different message of the same batch.
func isSibling(r *read.LogRecord, other *read.LogRecord) bool {
	own, others := read.IDInBatch(r), read.IDInBatch(other)
	if (own == "") == (others == "") {
		return own != others
	}
	// A retry keeps only the batch's id.
	return r.BodyCRC != other.BodyCRC ||
		!bytes.Equal(message.Lookup(r.Properties, message.PropertyKeys), message.Lookup(other.Properties, message.PropertyKeys))
}
