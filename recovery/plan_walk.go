package recovery

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"math"
	"runtime"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/redolog"
)

// span is what a walk saw of one queue.
type span struct {
	topic         []byte
	id            int32
	number        int32 // index among the spans of its segment
	first, last   int64 // queue offsets: of the first record, and the greatest
	firstPhysical int64 // of the record at first
	lastPhysical  int64 // of the last record
	// missing holds the half-open ranges of queue offsets skipped between consecutive records.
	missing [][2]int64
	restart restart
}

// maxMissing limits the missing ranges recorded per queue.
const maxMissing = 1 << 16

// extend adds the records with queue offsets from to last. The first of them is at firstPhysical.
func (sp *span) extend(from, last, firstPhysical int64) {
	if from > sp.last+1 && len(sp.missing) < maxMissing && derive.FillerRunFits(from-sp.last-1, sp.lastPhysical, firstPhysical) {
		sp.missing = append(sp.missing, [2]int64{sp.last + 1, from})
	}
	sp.last = max(sp.last, last)
}

// damagedRange is a range of damage that [Skip] skips.
type damagedRange struct {
	from, to   int64 // physical offsets, within one segment
	why        *mappedfile.CorruptError
	timeBefore int64 // store time of the last good record before it, or 0
}

// walk is a pass over the log's records from a start on.
type walk struct {
	log    *commitlog.Log
	derive *derive.Deriver
	index  []index.FileInfo // all files, oldest first
	budget *cacheBudget     // nil: nothing is cached for the replay
	skip   bool             // skip damage that good records follow
	// unclean is true if a power cut may have left records with a missing sector.
	unclean     bool
	zeros       derive.ZeroRules
	ownEnd      int64             // the marker shows that this library wrote or recovered the log up to this physical offset
	wroteLast   bool              // this library has crashed with the log open, so the rest is its own too
	limit       int64             // physical offset of the record at which the walk stops early
	badBlanks   map[int64]bool    // physical offsets of blanks that an earlier walk found to be damage
	deletions   *derive.Deletions // may be nil
	offsetTaken func(p derive.Placement, end int64) bool
	// progress is called with the number of bytes walked so far.
	progress func(done int64)

	deleted   deletedSpans
	prepared  []int64 // without a state table: the first prepared record of each segment that has one
	queues    map[names.Queue]*span
	records   int64
	bytes     int64
	lastTime  int64 // store time of the last record
	last      int64 // physical offset of the last record, -1 none
	lastKeyed int64 // physical offset of the last record with keys, -1 none
	unindexed int64 // physical offset of the first record with keys that lies between two index files, -1 none
	end       int64 // where the log ends
	damaged   []damagedRange
	hidden    []*hiddenRecords // records after blanks
	zeroed    []int64          // records that zeros has accepted
	redo      *redoCheck       // nil: no redo log
	caches    []*segmentCache  // one per segment, in order
	stop      error            // why the log ends there, when that is damage
	beyond    pastEnd
	olderOnly bool      // a record past the end is stale by its store time alone, so it may be sound
	misnamed  []Warning // one for each segment past the end whose first record states another place

	afterDamaged int64 // physical offset after the damaged record at end, -1 if its header is unreadable
	continued    bool  // a record with a new queue offset starts there

	head, headPastEnd int64 // physical offsets of the last batch head before and after end, -1 none
}

func newWalk(log *commitlog.Log, d *derive.Deriver) *walk {
	return &walk{
		log: log, derive: d, queues: make(map[names.Queue]*span), deleted: deletedSpans{}, limit: math.MaxInt64,
		last: -1, lastKeyed: -1, unindexed: -1, head: -1, headPastEnd: -1,
	}
}

// run walks from start to the last readable record and scans what follows.
func (w *walk) run(ctx context.Context, start int64) error {
	for {
		segments, err := w.walkUntilStop(ctx, start)
		if err != nil || segments == nil || w.end == w.limit {
			return err
		}
		if err := w.scanPastEnd(ctx, segments); err != nil {
			return err
		}
		next, ok := w.skipDamage(segments[0])
		if !ok {
			return nil
		}
		start = next
	}
}

// walkUntilStop walks from start until the log stops inside a segment, and returns that segment and all later ones. It
// returns nil if the log fills its last segment.
func (w *walk) walkUntilStop(ctx context.Context, start int64) ([]mappedfile.SegmentInfo, error) {
	size := w.log.SegmentSize()
	segments := w.log.Queue().Segments()
	segments = segments[slices.IndexFunc(append(segments, mappedfile.SegmentInfo{Start: start}), func(s mappedfile.SegmentInfo) bool { return s.Start+size > start }):]
	w.end = start
	ctx, cancel := context.WithCancel(ctx)
	var walkers sync.WaitGroup
	defer walkers.Wait()
	defer cancel()
	parts := w.startScans(ctx, &walkers, segments, start)
	for i, s := range segments {
		p := <-parts[i]
		if p.err != nil {
			return nil, p.err
		}
		w.merge(p)
		if w.progress != nil {
			w.progress(s.Start + size - start)
		}
		if !p.continues {
			return segments[i:], nil
		}
		if i > 0 {
			w.log.Queue().Evict(segments[i-1].Start)
		}
	}
	return nil, nil
}

// startScans scans the segments in parallel, one per processor. Each result arrives on its own channel.
func (w *walk) startScans(ctx context.Context, walkers *sync.WaitGroup, segments []mappedfile.SegmentInfo, start int64) []chan *segmentScan {
	parts := make([]chan *segmentScan, len(segments))
	todo := make(chan int, len(segments))
	for i := range segments {
		parts[i] = make(chan *segmentScan, 1)
		todo <- i
	}
	close(todo)
	for range min(runtime.GOMAXPROCS(0), len(segments)) {
		walkers.Go(func() {
			for i := range todo {
				if ctx.Err() != nil {
					parts[i] <- &segmentScan{err: ctx.Err()}
					continue
				}
				parts[i] <- w.walkSegment(ctx, segments[i].Start, max(start, segments[i].Start))
			}
		})
	}
	return parts
}

// merge adds the scan of the next segment to the walk.
func (w *walk) merge(p *segmentScan) {
	w.records += p.records
	w.bytes += p.bytes
	w.end, w.stop, w.head = p.end, p.stop, max(w.head, p.head)
	w.caches, w.zeroed = append(w.caches, p.cache), append(w.zeroed, p.zeroed...)
	if p.last >= 0 {
		w.last, w.lastTime = p.last, p.lastTime
	}
	w.lastKeyed = max(w.lastKeyed, p.lastKeyed)
	if w.unindexed < 0 {
		w.unindexed = p.unindexed
	}
	w.prepared = append(w.prepared, p.prepared...)
	for k, sp := range p.deleted {
		w.deleted.add(k, sp)
	}
	for _, h := range w.hidden {
		for k, sp := range p.queues {
			h.Continue(k, sp.first)
		}
	}
	if p.hidden != nil {
		w.hidden = append(w.hidden, p.hidden)
	}
	for k, sp := range p.queues {
		if have := w.queues[k]; have != nil {
			have.extend(sp.first, sp.last, sp.firstPhysical)
			have.missing = append(have.missing, sp.missing...)
			have.restart.merge(sp.restart)
			have.lastPhysical = sp.lastPhysical
		} else {
			w.queues[k] = sp
		}
	}
	if w.redo != nil {
		w.redo.highest = max(w.redo.highest, p.number)
		for _, u := range p.events {
			w.redo.compare(u)
		}
	}
}

// skipDamage records the damage up to the next good record or the end of the segment, and returns where the walk
// continues. It returns false if the damage is not to be skipped. Damage that goes on in the next segment stops the walk
// again there, so each segment gets a range of its own.
func (w *walk) skipDamage(s mappedfile.SegmentInfo) (int64, bool) {
	if !w.skip || w.beyond.Records == 0 || !w.canSkip() {
		return 0, false
	}
	to := min(w.beyond.First, s.Start+w.log.SegmentSize())
	why := w.stop.(*mappedfile.CorruptError) //nolint:errorlint // the walk creates it unwrapped
	w.damaged = append(w.damaged, damagedRange{w.end, to, why, w.lastTime})
	w.beyond, w.stop = pastEnd{}, nil
	return to, true
}

// canSkip reports whether a blank or a filler record fits the damage at the end of the walk.
func (w *walk) canSkip() bool {
	size := w.log.SegmentSize()
	reachesSegmentEnd := w.beyond.First >= w.end-w.end%size+size
	return reachesSegmentEnd || w.beyond.First-w.end >= commitlog.MinRecordSize
}

// sortedQueues returns the walked queues, sorted by topic and id.
func (w *walk) sortedQueues() []names.Queue {
	return slices.SortedFunc(maps.Keys(w.queues), names.Queue.Compare)
}

// segmentScan is the result of scanning one segment. A record never crosses into the next segment: a blank fills the rest
// instead. So each segment begins with a record, and its scan needs nothing from the one before. The scans run in parallel. Their
// results are merged in order, because the first stop ends the log and queue offsets continue from segment to segment.
type segmentScan struct {
	queues    map[names.Queue]*span
	recent    [32]*span // cache in front of the queues map
	records   int64
	bytes     int64
	lastTime  int64
	last      int64            // physical offset of the last record, -1 none
	lastKeyed int64            // physical offset of the last record with keys, -1 none
	head      int64            // physical offset of the last batch head, -1 none
	index     []index.FileInfo // files that do not end before the current record
	unindexed int64            // physical offset of the first record with keys that lies between two index files, -1 none
	events    []redolog.Unit   // transaction events
	number    int64            // highest number of a prepared message, or -1
	end       int64            // where the scan stopped
	continues bool             // the log continues in the next segment
	stop      error            // the damage that ended the scan, or nil
	hidden    *hiddenRecords   // records after the final blank, or nil
	zeroed    []int64          // see walk
	err       error            // the segment could not be read
	cache     *segmentCache    // for the replay
	deletions *derive.Deletions
	deleted   deletedSpans
	prepared  []int64 // see walk
	derive    *derive.Deriver
	derived   derive.Derived // of the current record
}

// walkSegment scans the segment that starts at start, from offset on.
func (w *walk) walkSegment(ctx context.Context, start, offset int64) *segmentScan {
	p := &segmentScan{
		queues: make(map[names.Queue]*span), deleted: deletedSpans{}, last: -1, lastKeyed: -1, unindexed: -1, number: -1, head: -1,
		index: w.index, cache: &segmentCache{cacheBudget: w.budget}, derive: w.derive, deletions: w.deletions,
	}
	p.err = readSegment(w.log, start, func(file string, b []byte) error { return w.scanRecords(ctx, p, file, b, start, offset) })
	return p
}

// scanRecords fills p from b, the segment that starts at start, from offset on.
func (w *walk) scanRecords(ctx context.Context, p *segmentScan, file string, b []byte, start, offset int64) error {
	s := commitlog.NewBytesScanner(file, start, b)
	s.CheckTorn = w.unclean
	s.SeekTo(offset)
	for w.zeros.Next(s) && s.Offset() < w.limit {
		if s.Err() != nil {
			p.zeroed = append(p.zeroed, s.Offset())
		}
		p.addRecord(s.Record(), w.redo != nil)
		if p.records%4096 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
	}
	p.end = s.Offset()
	whole := int64(len(b)) == w.log.SegmentSize()
	switch end := s.Ending(); {
	case s.Offset() >= w.limit:
	case end == commitlog.EndBlank, end == commitlog.EndOfSegment && whole:
		p.end, p.continues = start+w.log.SegmentSize(), true
		if end == commitlog.EndBlank {
			w.scanAfterBlank(p, file, b, start, s.Offset())
		}
	case end == commitlog.EndDamage && !errors.Is(s.Err(), mappedfile.ErrCorrupt):
		return s.Err()
	case end == commitlog.EndDamage:
		p.stop = s.Err()
	}
	return nil
}

// addRecord takes in one good record.
func (p *segmentScan) addRecord(r *commitlog.Record, transactions bool) {
	p.records++
	p.bytes += int64(r.Size)
	p.lastTime, p.last = r.StoreTimestamp, r.PhysicalOffset
	if batchlog.IsHead(r) {
		p.head = r.PhysicalOffset
	}
	p.cache.startRecord(r)
	p.derive.Derive(r, &p.derived)
	if p.derived.Queued {
		p.addUnit(p.derived.Own(r), r)
	}
	_ = p.derived.Light(r, func(at derive.Placement) error {
		if derive.IsForeignClaim(r, &at) {
			p.addForeignClaim(at)
		} else {
			p.addUnit(at, nil)
		}
		return nil
	})
	p.cache.endRecord(r, &p.derived)
	if transactions {
		if u, ok := derive.Event(r); ok {
			p.events = append(p.events, u)
			if u.TagsCode == redolog.Prepared {
				p.number = max(p.number, r.QueueOffset)
			}
		}
	} else if r.SysFlag.Transaction() == message.FlagPrepared && p.prepared == nil {
		p.prepared = []int64{r.PhysicalOffset}
	}
	if len(p.derived.Unique)+len(p.derived.Keys) > 0 {
		p.lastKeyed = r.PhysicalOffset
		p.trackUnindexed(r.PhysicalOffset)
	}
}

// addUnit takes in a unit of a good record. own is that record, or nil for a claim.
func (p *segmentScan) addUnit(at derive.Placement, own *commitlog.Record) {
	if !derive.InRange(at.QueueOffset) {
		p.cache.stop()
		return // the replay rejects this offset too
	}
	sp := p.span(at, own)
	if sp == nil {
		return
	}
	if at.QueueOffset > sp.last && p.derive.Believes(at, sp.last+1, sp.lastPhysical) {
		sp.extend(at.QueueOffset, at.QueueOffset, at.Unit.PhysicalOffset)
	}
	sp.lastPhysical = at.Unit.PhysicalOffset
	sp.restart.add(&at, own != nil)
	p.cache.addUnit(sp, at)
}

// addForeignClaim takes in a claim on an ordinary queue. It may be false, so it can only continue a span. The replay decides.
func (p *segmentScan) addForeignClaim(at derive.Placement) {
	p.cache.stop()
	if sp := p.queues[names.Queue{Topic: string(at.Topic), ID: at.QueueID}]; sp != nil && at.QueueOffset == sp.last+1 {
		sp.extend(at.QueueOffset, at.QueueOffset, at.Unit.PhysicalOffset)
	}
}

// span returns the span of a unit's queue, creating it if necessary. It returns nil for a record of a deleted topic. Those
// precede all others of their queue, so a queue that has a span needs no test.
func (p *segmentScan) span(at derive.Placement, own *commitlog.Record) *span {
	recent := &p.recent[consumequeue.Slot(at.Topic, at.QueueID, len(p.recent))]
	if sp := *recent; sp != nil && sp.id == at.QueueID && bytes.Equal(sp.topic, at.Topic) {
		return sp
	}
	sp := p.queues[names.Queue{Topic: string(at.Topic), ID: at.QueueID}]
	if sp == nil && own != nil && p.deletions.Has(own) {
		p.deleted.add(names.Queue{Topic: string(at.Topic), ID: at.QueueID}, deletedSpanOf(own))
		return nil
	}
	if sp == nil {
		sp = &span{
			topic: bytes.Clone(at.Topic), id: at.QueueID, number: int32(len(p.queues)),
			first: at.QueueOffset, last: at.QueueOffset, firstPhysical: at.Unit.PhysicalOffset, lastPhysical: at.Unit.PhysicalOffset,
		}
		p.queues[names.Queue{Topic: string(at.Topic), ID: at.QueueID}] = sp
		p.cache.addQueue(sp)
	}
	*recent = sp
	return sp
}

// trackUnindexed records the first record with keys that falls between two index files.
func (p *segmentScan) trackUnindexed(offset int64) {
	for len(p.index) > 0 && p.index[0].Header.EndOffset < offset {
		p.index = p.index[1:]
	}
	if p.unindexed < 0 && len(p.index) > 0 && offset < p.index[0].Header.BeginOffset {
		p.unindexed = offset
	}
}
