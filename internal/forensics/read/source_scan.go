package read

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// unqueuedFrom returns the physical offset from which records may lack their units, or false if the queues are complete.
func (d *Dir) unqueuedFrom(log *RecordReader, segs []derive.Segment) (int64, bool) {
	switch {
	case !d.Stored().Exists(derive.QueueDir):
		return segs[0].Start, true
	case d.Clean():
		return 0, false
	}
	checkpoint := d.Checkpoint()
	if stop := d.Marker().Clean; stop != nil && stop.LogEnd < 0 && checkpoint.Physic > 0 {
		at := max(stop.Dispatched, segs[0].Start)
		// A log that was cut since then has zeros before that place.
		n, listed := storefs.SegmentOf(segs, at-1)
		atSegmentEnd := listed && at == segs[n].End()
		if atSegmentEnd || !mappedfile.AllZero(log.Bytes(nil, at-commitlog.BlankSize, commitlog.BlankSize)) {
			return at, true
		}
	}
	durable := checkpoint.Min(d.Rules())
	for _, seg := range slices.Backward(segs) {
		if r, _ := log.At(seg.Start); r != nil && r.StoreTimestamp < durable {
			return seg.Start, true
		}
	}
	return segs[0].Start, true
}

// Rules returns the dialect of the line that wrote the store.
func (d *Dir) Rules() *dialect.Dialect {
	id, _ := d.LineBestEffort()
	rules, err := dialect.Parse(id.Line)
	if err != nil {
		return dialect.V49()
	}
	return rules
}

// ZeroRules returns the rules by which opening finds torn records after an unclean stop.
func (d *Dir) ZeroRules(rules *dialect.Dialect, segmentSize int64) *derive.ZeroRules {
	stop := derive.Stop{DurableTime: d.Checkpoint().Physic} // without SameBoot: the store may be opened after a restart
	if positions := d.Marker().Clean; positions != nil {
		stop.Ours, stop.DurableOffset = positions.LogEnd < 0, positions.Dispatched
	}
	return new(derive.NewZeroRules(rules, segmentSize, stop))
}

// tailScan finds the records that an opening keeps, from a physical offset on. The log ends before a torn record, an unfinished
// batch, or a sector that a power cut has lost. Other damage makes an opening refuse; the scan goes on after it.
type tailScan struct {
	deleted *derive.Deletions // nil until it is needed

	from, to  int64                   // physical offsets; to is 0 for the whole rest
	remembers func(topic []byte) bool // selects the topics whose places are kept
	onlyThose bool                    // other topics do not even get their bounds

	end    int64 // physical offset after the last record that stays
	queues map[string]map[int32]*scannedQueue

	dir     *Dir
	batch   batchlog.Span
	held    []heldRecord // they stay only if their batch is finished, or an intact record follows them
	heldEnd int64
}

// scannedQueue is what a scan has found of one queue. Covers and find accept nil.
type scannedQueue struct {
	name       names.Queue
	remembered bool
	first, end int64 // queue offsets
	last       int64 // physical offset of the last record
	places     []scannedPlace
}

type scannedPlace struct{ queueOffset, physical int64 }

type heldRecord struct {
	queue *scannedQueue
	scannedPlace
	damaged bool
}

func (t *tailScan) run(ctx context.Context, d *Dir) (failed error) {
	t.dir, t.end, t.queues = d, t.from, map[string]map[int32]*scannedQueue{}
	log := d.RecordReader()
	defer log.Close()
	stop, zeros, err := t.afterCrash()
	if err != nil {
		return err
	}
	if stop != nil && t.from >= stop.Dispatched && t.endsAtStart(&log) {
		return nil
	}
	lost, begun := false, false
	report := func(f finding.Finding) {
		mayBeTorn := stop != nil && f.From >= max(t.from, stop.Dispatched)
		if !lost && mayBeTorn {
			lost = hasUnwrittenSector(&log, f)
		}
	}
	if t.onlyThose {
		d = d.Narrow(&pushdown.Query{Topic: t.remembers})
	}
	d.WalkStrictly(ctx, t.from, zeros, report, func(r *LogRecord, err error) bool {
		failed = err
		if err != nil || lost {
			return false
		}
		if t.to > 0 && r.PhysicalOffset >= t.to {
			return false
		}
		if !begun {
			begun = true
			failed = t.joinBatch(r)
			if failed != nil || t.end < t.from {
				return false
			}
		}
		t.add(r)
		return true
	})
	endsAtCrash := zeros != nil && t.to <= 0 // only a crash tears a record
	if !endsAtCrash && t.batch.State != batchlog.Unfinished {
		t.keepHeld()
	}
	if d.HasPushdown() { // the walk has left out records
		_, t.end = d.pushdown.Bounds()
	}
	for _, queues := range t.queues {
		maps.DeleteFunc(queues, func(_ int32, q *scannedQueue) bool { return q.end == 0 })
	}
	return cmp.Or(failed, ctx.Err())
}

// afterCrash returns the store's last checkpoint, if it has one of ours, and the rules for torn records. Both are nil after a clean stop.
func (t *tailScan) afterCrash() (*ownfile.CleanStop, *derive.ZeroRules, error) {
	if t.dir.Clean() || t.dir.HasPushdown() {
		return nil, nil, nil
	}
	_, size, err := t.dir.Segments(finding.Ignore)
	if size <= 0 {
		return nil, nil, err
	}
	return t.dir.Marker().Clean, t.dir.ZeroRules(t.dir.Rules(), size), nil
}

// endsAtStart reports whether nothing was written where the scan begins. A walk would read the whole segment to learn that.
func (t *tailScan) endsAtStart(log *RecordReader) bool {
	b := log.Bytes(nil, t.from, commitlog.BlankSize)
	r, _ := log.At(t.from) // a writer may have come meanwhile
	return t.from == t.dir.Marker().Clean.Dispatched && len(b) > 0 && mappedfile.AllZero(b) && r == nil
}

// joinBatch ends the log at the head of an unfinished batch that begins before the scan, and holds its first record.
func (t *tailScan) joinBatch(r *LogRecord) error {
	b, err := t.dir.BatchOf(r)
	if b.State == BatchUnfinished && b.Start < t.from {
		t.end = b.Start
	}
	return err
}

// hasUnwrittenSector reports whether a finding of the walk is damage that a power cut explains.
func hasUnwrittenSector(log *RecordReader, f finding.Finding) bool {
	if f.Severity != finding.Error || f.To <= f.From || f.Kind == finding.Zeros {
		return f.Kind == finding.Zeros
	}
	n, listed := storefs.SegmentOf(log.segs, f.From)
	if !listed {
		log.Refresh()
		if n, listed = storefs.SegmentOf(log.segs, f.From); !listed {
			return false
		}
	}
	seg := log.segs[n]
	b := log.Bytes(nil, f.From, int32(min(min(f.To+commitlog.BlankSize, seg.End())-f.From, maxTorn)))
	return derive.HasUnwrittenSector(b, f.From-seg.Start, f.To-seg.Start, seg.Length)
}

func (t *tailScan) add(r *LogRecord) {
	if r.Damaged == "" && !t.batch.Add(&r.Record) {
		if batchlog.IsHead(&r.Record) {
			t.keepHeld()
		}
		t.batch, _ = batchlog.Begin(&r.Record)
	}
	getsUnit := r.SysFlag.Queued() && derive.InRange(r.QueueOffset)
	wanted := getsUnit && (!t.onlyThose || t.remembers(r.Topic))
	if wanted && !t.isDeleted(r) {
		t.held = append(t.held, heldRecord{t.queueOf(r), scannedPlace{r.QueueOffset, r.PhysicalOffset}, r.Damaged != ""})
	}
	t.heldEnd = r.PhysicalOffset + int64(r.Size)
	if r.Damaged == "" && t.batch.State != batchlog.Unfinished {
		t.keepHeld()
	}
}

// isDeleted reports whether RocketMQ has deleted the topic of a record.
func (t *tailScan) isDeleted(r *LogRecord) bool {
	if t.deleted == nil {
		t.deleted = t.dir.Deleted(finding.Ignore).Rules
	}
	return t.deleted.Has(&r.Record)
}

func (t *tailScan) queueOf(r *LogRecord) *scannedQueue {
	q := t.queues[string(r.Topic)][r.QueueID]
	if q == nil {
		q = &scannedQueue{name: names.Queue{Topic: string(r.Topic), ID: r.QueueID}, remembered: t.remembers(r.Topic)}
		if t.queues[q.name.Topic] == nil {
			t.queues[q.name.Topic] = map[int32]*scannedQueue{}
		}
		t.queues[q.name.Topic][r.QueueID] = q
	}
	return q
}

func (t *tailScan) keepHeld() {
	for _, h := range t.held {
		q := h.queue
		if h.damaged && h.queueOffset != q.end { // any of its fields may be wrong
			confirmedAsFirst := q.end <= 0 && t.hasUnit(q, h.scannedPlace)
			if !confirmedAsFirst {
				continue
			}
		}
		switch {
		case q.end == 0, h.queueOffset == 0 && (t.dir.HasPushdown() || t.hasUnit(q, h.scannedPlace)): // RocketMQ starts a deleted topic again at 0
			q.first, q.places = h.queueOffset, nil
		case h.queueOffset < q.end, !derive.FillerRunFits(h.queueOffset-q.end, q.last, h.physical):
			continue
		}
		q.end, q.last = h.queueOffset+1, h.physical
		if q.remembered {
			q.places = append(q.places, h.scannedPlace)
		}
	}
	t.held, t.end = t.held[:0], max(t.end, t.heldEnd)
}

// hasUnit reports whether the files of a queue confirm a place.
func (t *tailScan) hasUnit(q *scannedQueue, p scannedPlace) bool {
	u, _, _ := t.dir.UnitAt(q.name.Topic, q.name.ID, p.queueOffset)
	return u.Valid() && !u.IsFiller() && u.PhysicalOffset == p.physical
}

func (t *tailScan) queue(name names.Queue) *scannedQueue {
	if t == nil {
		return nil
	}
	return t.queues[name.Topic][name.ID]
}

func (q *scannedQueue) covers(at int64) bool { return q != nil && q.first <= at && at < q.end }

func (q *scannedQueue) find(at int64) (physical int64, found bool) {
	if q == nil {
		return 0, false
	}
	i, found := slices.BinarySearchFunc(q.places, at, func(p scannedPlace, at int64) int { return cmp.Compare(p.queueOffset, at) })
	if !found {
		return 0, false
	}
	return q.places[i].physical, true
}

// minFor returns the queue offset of the first place at or after a physical offset, or else end.
func (q *scannedQueue) minFor(physical, end int64) int64 {
	i, _ := slices.BinarySearchFunc(q.places, physical, func(p scannedPlace, at int64) int { return cmp.Compare(p.physical, at) })
	if i == len(q.places) {
		return end
	}
	return q.places[i].queueOffset
}
