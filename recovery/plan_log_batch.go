package recovery

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// unfinishedBatch is the part of a batch that ends the log.
type unfinishedBatch struct {
	batchlog.Span
	headEnd int64 // physical offset after the head
	// scattered is true if good records follow damage in the batch, and all of them belong to it. An interrupted cut leaves that.
	scattered bool
	// served is true if the batch may have been whole once.
	served bool
}

// headBefore returns the physical offset of the last head that has a unit and starts before an offset, or -1.
func (p *Parts) headBefore(offset int64) int64 {
	q := p.Queues.Lookup(names.BatchTopic, batchlog.HeadQueue)
	if q == nil {
		return -1
	}
	first, end := q.Bounds()
	for at := end - 1; at >= first; at-- {
		u, err := q.Get(at)
		if err != nil || !u.Valid() || u.IsFiller() || u.PhysicalOffset >= offset {
			continue
		}
		// A power cut can tear a unit, so that it points to an earlier place.
		if h, err := p.Log.Peek(u.PhysicalOffset); err == nil && h.QueueOffset == at {
			return u.PhysicalOffset
		} else if errors.Is(err, mappedfile.ErrOutOfRange) && u.PhysicalOffset > 0 {
			break // its segment is deleted
		}
	}
	return -1
}

// unfinishedAt returns the batch with this head, if it is unfinished where damage or the offset end stops the reading.
// lastTime is the store time of the log's last record.
func (p *Parts) unfinishedAt(head, end, lastTime int64) (*unfinishedBatch, error) {
	if head < 0 || slices.ContainsFunc(gapsOf(p.Log), func(g Gap) bool { return head < g.From && g.From < end }) {
		return nil, nil // after a missing segment, nothing shows where the batch ends
	}
	reader := p.Log.NewReader(head)
	defer reader.Close()
	reader.TrustCRC = true
	b := &unfinishedBatch{}
	err := mappedfile.Guard(derive.CommitLogDir, func() error {
		r, err := reader.Next()
		if r == nil || r.StoreTimestamp != lastTime {
			return err
		}
		b.Span, _ = batchlog.Begin(r)
		for b.headEnd = b.End; b.State == batchlog.Unfinished; b.Add(r) {
			if r, err = reader.Next(); r == nil || r.PhysicalOffset >= end {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, mappedfile.ErrCorrupt) {
		err = nil // the walk decides about damage
	}
	if err != nil || b.State != batchlog.Unfinished {
		return nil, err
	}
	return b, nil
}

// closedInBatch reports whether the log may have ended inside a batch at the clean stop. A release that does not know
// batches closes a store like that.
func (p *logPlanner) closedInBatch(lastTime int64) bool {
	b, err := p.unfinishedAt(p.headBefore(p.Hint.LogEnd), p.Hint.LogEnd, lastTime)
	if err != nil {
		return true
	}
	return b != nil && b.End > p.Hint.LastRecord
}

// findUnfinished returns the unfinished batch that ends the walk, or nil.
func (p *logPlanner) findUnfinished() (*unfinishedBatch, error) {
	w := p.w
	head, end, lastTime := w.head, w.end, w.lastTime
	if head < 0 {
		head = p.headBefore(p.d.Start)
	}
	if h, err := p.Log.Peek(head); err == nil && w.last < 0 { // the first record of the walk is torn
		lastTime = h.StoreTimestamp
	}
	if i := slices.IndexFunc(w.damaged, func(h damagedRange) bool { return h.from > head }); i >= 0 {
		end = w.damaged[i].from
	}
	b, err := p.unfinishedAt(head, end, lastTime)
	if b == nil {
		return nil, err
	}
	last := w.last
	if w.beyond.Records > 0 {
		last = w.beyond.Last
	}
	h, _ := p.Log.Peek(last) // without a last record, its time matches no batch
	end = last + int64(max(h.Size, 1))
	if !b.IsCut(h.StoreTimestamp, end, w.last < b.End) {
		return nil, nil // skipped damage breaks the batch
	}
	b.scattered = b.Scatters(h.StoreTimestamp, end)
	return b, nil
}

// planBatchCut ends the log at the head of the unfinished batch. kept is the walk that stops there.
func (p *logPlanner) planBatchCut(kept *walk) error {
	b, end, wasLonger := p.d.batch, p.d.readable, len(p.d.lacking) > 0
	p.w = kept
	p.trackWalk()
	p.d.TruncatedAt, p.d.CutBytes = b.Start, end-b.Start
	if err := p.queues.findUnitsPastEnd(); err != nil {
		return err
	}
	markerMayCover := p.Hint == nil || p.Hint.Dispatched > b.Start
	checkpointCovers := p.Checkpoint.Physic > b.StoreTime
	hasUnits := len(p.d.lacking) > 0
	b.served = hasUnits || !p.Unclean || markerMayCover || checkpointCovers
	if !wasLonger { // the batch was never stored, so only what a group has read counts as lost
		maps.DeleteFunc(p.d.lacking, func(_ *consumequeue.Queue, l Lost) bool { return p.Derive.ReadTo[l.Topic][l.QueueID] <= l.From })
	}
	// The head's unit is cut before the log. If a crash comes in between, the next walk must still meet the head.
	p.d.early = p.d.early || markerMayCover
	text := fmt.Sprintf("the log ends after %d of the %d records of the batch at %d; the batch is cut", b.Found, b.Records, b.Start)
	alone := p.d.keep.End == 0
	p.d.keepIfRoom = p.d.keepIfRoom || alone
	if b.served || b.scattered || !alone {
		p.d.keep.End = end
		text += keptIn(p.FS)
	}
	p.d.keep.Records += int64(b.Found) + 1
	p.d.keep.Bytes += b.End - b.Start
	file, at := p.placeOf(b.Start)
	p.d.warn(Warning{
		Kind: kinds.UnfinishedBatch, File: file, Offset: at, From: b.Start, To: end, Text: text,
	})
	return nil
}

// keepPlaceOfHead plans a filler instead of the head if retention has deleted all earlier records. A log without a record
// would forget its offsets, and the next opening would refuse the queues.
//
// If no queue has a unit, two stores stay empty because they get the batch again: a member, and a copy that began with it.
func (p *logPlanner) keepPlaceOfHead() error {
	b := p.d.batch
	if b == nil || b.Start != p.d.LogStart || b.Start == 0 {
		return nil
	}
	hasUnits := func(pl queuePlan) bool {
		u, err := pl.queue.Peek(pl.end - 1)
		return err == nil && u.Valid() && !u.IsFiller()
	}
	member, err := safefile.Exists(p.FS, layout.MemberIdentity)
	cannotGetItAgain := b.served && !member
	if cannotGetItAgain || slices.ContainsFunc(p.d.queues, hasUnits) {
		p.d.LogEnd, p.d.LastRecord, p.d.lastTime = b.headEnd, b.Start, b.StoreTime
	}
	return err
}

// omitBatchRecords takes heads and trailers out of the lost messages. Until the replay is over, they must be listed, so that
// their units become fillers.
func (d *Decision) omitBatchRecords() {
	d.Lost = slices.DeleteFunc(d.Lost, func(l Lost) bool {
		if l.Topic == names.BatchTopic {
			d.lostOwn = append(d.lostOwn, l)
		}
		return l.Topic == names.BatchTopic
	})
}

// warnOfLoss adds the warning about lost queue offsets. A lost head costs nothing, and a trailer is not a message.
func (d *Decision) warnOfLoss(l Lost, w Warning) {
	if l.Topic == names.BatchTopic {
		if l.QueueID == batchlog.HeadQueue {
			return
		}
		w.Text = "the log has lost the consumer offsets and ids of " + countOf(l.To-l.From+1, "batch", "batches")
	}
	d.warn(w)
}

func keptIn(fsys mappedfile.FS) string { return " and kept in " + derive.KeepDir(fsys) }
