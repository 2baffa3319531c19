package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Sink receives the log's records in order, during the replay and afterwards.
type Sink interface {
	// Name identifies the sink in errors and logs.
	Name() string
	// Apply processes one record, whose slices are valid only during the call. A record may be repeated after a crash.
	Apply(r *commitlog.Record) error
	// Sync makes all that was applied durable.
	Sync(ctx context.Context) error
}

// batch holds consecutive records with their units and keys.
type batch struct {
	records []commitlog.Record
	derived []derive.Derived
}

// batchSink is a sink that applies a batch faster than single records.
type batchSink interface {
	Sink
	// applyBatch is Apply for each record. After an error all records are repeated, even those already applied.
	applyBatch(b *batch) error
}

// batchSize is the most records that the sinks receive at once. A batch fits the processor's first-level cache.
const batchSize = 64

// Dispatcher feeds the records of a log to sinks, in order. It is not safe for concurrent use.
//
// A recovery must derive the same bytes from a record as the running store did. So it has no rules of its own for that: its
// replay is a dispatch that starts earlier, and [Run] hands the same dispatcher on for new records. Every put thus exercises
// the code that a crash depends on.
type Dispatcher struct {
	log     *commitlog.Log
	reader  *commitlog.Reader
	derive  *derive.Deriver
	sinks   []Sink
	stages  []stage // the sinks, grouped
	records [batchSize]commitlog.Record
	derived [batchSize]derive.Derived
	batch   batch // the current batch
	singly  int64 // after a failed batch, records before this physical offset go one at a time
	count   int64
	last    int64        // physical offset of the last record, -1 before the first
	time    atomic.Int64 // store time of the last record; stored by CatchUp
	limit   atomic.Int64 // see SetLimit
	obeyed  int64        // see LastLimit
	// visibility keeps half of an atomic batch from the readers. nil admits everything.
	visibility *batchlog.Visibility
	// progress is called periodically with the physical offset reached.
	progress func(offset int64)
	applied  func(r *commitlog.Record, x *derive.Derived)
}

// stage is either one batch sink, or consecutive plain sinks that all receive a record before the next record.
type stage struct {
	batch batchSink
	each  []Sink
}

// NewDispatcher returns a dispatcher that starts at physical offset from.
func NewDispatcher(log *commitlog.Log, derive *derive.Deriver, from int64, sinks ...Sink) *Dispatcher {
	d := &Dispatcher{log: log, reader: log.NewReader(from), derive: derive, sinks: sinks, last: -1}
	d.SetLimit(math.MaxInt64)
	for _, s := range sinks {
		if b, ok := s.(batchSink); ok {
			d.stages = append(d.stages, stage{batch: b})
			continue
		}
		if n := len(d.stages); n == 0 || d.stages[n-1].batch != nil {
			d.stages = append(d.stages, stage{})
		}
		last := &d.stages[len(d.stages)-1]
		last.each = append(last.each, s)
	}
	return d
}

// skipCRC sets whether the reader skips the check of body CRCs.
func (d *Dispatcher) skipCRC(checked bool) {
	d.reader.TrustCRC = checked
	d.reader.SeekTo(d.reader.Offset())
}

// TrustOwn skips the CRC check for records that this process appends from now on; reads still check them. Call it
// only after the dispatcher has caught up with the log.
func (d *Dispatcher) TrustOwn() { d.reader.TrustOwn = true }

// CatchUp dispatches all records that are not dispatched yet. It can be called again after an error. All sinks then
// receive the failed record again, and possibly some later ones.
func (d *Dispatcher) CatchUp(ctx context.Context) error {
	for {
		at, room := d.reader.Offset(), batchSize
		if at < d.singly {
			room = 1
		}
		n, err := d.reader.Read(d.records[:room])
		n = d.dropPastLimit(n)
		if err != nil || n == 0 {
			return err
		}
		if n, err = d.dropInvisible(n); n == 0 {
			return err
		}
		d.batch = batch{d.records[:n], d.derived[:n]}
		if err := d.reader.Guard(d.apply); err != nil {
			d.singly = max(d.singly, d.reader.Offset())
			d.reader.SeekTo(at)
			if n == 1 {
				return err
			}
			continue // retry one by one to find the failing record
		}
		if err := d.announceBatch(ctx); err != nil {
			return err
		}
	}
}

// apply passes the current batch to all sinks, and then lets the readers see it.
func (d *Dispatcher) apply() error {
	b := &d.batch
	for i := range b.records {
		d.derive.Derive(&b.records[i], &b.derived[i])
	}
	for i := range d.stages {
		st := &d.stages[i]
		if st.batch != nil {
			if err := st.batch.applyBatch(b); err != nil {
				return sinkError(st.batch, &b.records[0], err)
			}
			continue
		}
		for k := range b.records {
			for _, s := range st.each {
				if err := s.Apply(&b.records[k]); err != nil {
					return sinkError(s, &b.records[k], err)
				}
			}
		}
	}
	if d.visibility == nil {
		return nil
	}
	return d.visibility.Pass(d.Offset())
}

func sinkError(s Sink, r *commitlog.Record, err error) error {
	return fmt.Errorf("%s: record at %d: %w", s.Name(), r.PhysicalOffset, err)
}

// announceBatch runs the callbacks for a batch that all sinks have applied.
func (d *Dispatcher) announceBatch(ctx context.Context) error {
	b := &d.batch
	n := len(b.records)
	var fault error
	if d.applied != nil {
		n = 0
		fault = d.reader.Guard(func() error {
			for ; n < len(b.records); n++ {
				d.applied(&b.records[n], &b.derived[n])
			}
			return nil
		})
	}
	if fault != nil {
		d.reader.SeekTo(b.records[n].PhysicalOffset)
	}
	if n == 0 {
		return fault
	}
	last := &b.records[n-1]
	err := d.advance(ctx, n, last.PhysicalOffset, last.StoreTimestamp)
	return cmp.Or(fault, err)
}

// advance counts n more dispatched records and periodically reports progress.
func (d *Dispatcher) advance(ctx context.Context, n int, physicalOffset, storeTime int64) error {
	const often = 1024
	d.last = physicalOffset
	d.time.Store(storeTime)
	before := d.count
	d.count += int64(n)
	if d.count/often == before/often {
		return nil
	}
	if d.progress != nil {
		d.progress(physicalOffset)
	}
	return ctx.Err()
}

// Offset returns the physical offset up to which all sinks are complete.
func (d *Dispatcher) Offset() int64 { return d.reader.Offset() }

// Last returns the physical offset of the last dispatched record, or -1.
func (d *Dispatcher) Last() int64 { return d.last }

// StoreTime returns the store time of the last dispatched record in milliseconds, or 0. Any goroutine may call it.
func (d *Dispatcher) StoreTime() int64 { return d.time.Load() }

// OnProgress sets a function that CatchUp calls periodically with the physical offset reached.
func (d *Dispatcher) OnProgress(f func(offset int64)) { d.progress = f }

// OnApplied sets a function that CatchUp calls for each record that all sinks have applied. The arguments are valid
// only during the call.
func (d *Dispatcher) OnApplied(f func(r *commitlog.Record, x *derive.Derived)) { d.applied = f }

// Count returns the number of dispatched records.
func (d *Dispatcher) Count() int64 { return d.count }

// Sync makes what was dispatched durable in all sinks.
func (d *Dispatcher) Sync(ctx context.Context) error {
	errs := make([]error, 0, len(d.sinks))
	for _, s := range d.sinks {
		errs = append(errs, s.Sync(ctx))
	}
	return errors.Join(errs...)
}

// Close releases the log.
func (d *Dispatcher) Close() { d.reader.Close() }

// recentQueues is the size of the sink's cache in front of the queue table.
const recentQueues = 64

// queueSink puts units into consume queues.
type queueSink struct {
	table   *consumequeue.Table
	derive  *derive.Deriver
	warn    func(Warning)
	belongs func(q *consumequeue.Queue, at int64, u consumequeue.Unit) bool // whether a unit fits the record that it points to
	ext     *derive.Extensions                                              // nil accepts every extension address

	recreated map[names.Queue]int64 // see ofDeletedTopic

	// Only the replay sets these two.
	skipped func(Lost)                            // receives the queue offsets for which the log has no record
	rewrote func(q *consumequeue.Queue, at int64) // receives the units that are replaced

	recent [recentQueues]derive.UnitRun
	held   uint64 // one bit per entry of recent with buffered units; 0 between batches
}

// NewQueueSink returns the sink for consume queues. warn receives its repairs. When a record finds another unit at
// its queue offset, that unit stays if belongs reports that it matches a record. belongs may be nil.
func NewQueueSink(t *consumequeue.Table, d *derive.Deriver, warn func(Warning), belongs func(*consumequeue.Queue, int64, consumequeue.Unit) bool) Sink {
	return &queueSink{table: t, derive: d, warn: warn, belongs: belongs}
}

func (s *queueSink) Name() string { return "consume queues" }

func (s *queueSink) Apply(r *commitlog.Record) error {
	var x derive.Derived
	s.derive.Derive(r, &x)
	if !x.Queued {
		return nil
	}
	if err := s.put(x.Own(r), true); err != nil {
		return err
	}
	return x.Light(r, s.putClaim)
}

func (s *queueSink) Sync(context.Context) error { return s.table.Sync(0) }

// applyBatch writes consecutive units of a queue together. Queues and warnings end up as with single records,
// because a queue is flushed before any unit that does not simply continue it.
func (s *queueSink) applyBatch(b *batch) error {
	for ; s.held != 0; s.held &= s.held - 1 { // left by a failed batch, which is now repeated
		s.recent[bits.TrailingZeros64(s.held)].Reset()
	}
	for i := range b.records {
		x := &b.derived[i]
		if !x.Queued {
			continue
		}
		if err := s.hold(x.Own(&b.records[i]), true); err != nil {
			return err
		}
		if err := x.Light(&b.records[i], s.holdClaim); err != nil {
			return err
		}
	}
	for ; s.held != 0; s.held &= s.held - 1 {
		if err := s.recent[bits.TrailingZeros64(s.held)].Flush(); err != nil {
			return err
		}
	}
	return nil
}

// hold writes a unit, or buffers it until the batch ends. own is false for a claim.
func (s *queueSink) hold(p derive.Placement, own bool) error {
	slot := consumequeue.Slot(p.Topic, p.QueueID, recentQueues)
	u := &s.recent[slot]
	if u.Queue == nil || u.Queue.ID() != p.QueueID || u.Queue.Topic() != string(p.Topic) || u.Queue.Removed() {
		if err := u.Flush(); err != nil {
			return err
		}
		q, err := s.find(p)
		if q == nil {
			return err
		}
		u.Queue = q
	}
	if err := s.putInRun(u, p, own, longestRun); err != nil {
		return err
	}
	if !u.Empty() {
		s.held |= 1 << slot
	}
	return nil
}

func (s *queueSink) put(p derive.Placement, own bool) error {
	q, err := s.find(p)
	if q == nil {
		return err
	}
	return s.putIn(q, p, own)
}

// find returns the queue of a placement, creating it if necessary. It returns nil for a record of a deleted topic, and with a
// warning for an unsafe topic name.
func (s *queueSink) find(p derive.Placement) (*consumequeue.Queue, error) {
	if s.ofDeletedTopic(&p) {
		return nil, nil
	}
	if q := s.table.LookupBytes(p.Topic, p.QueueID); q != nil {
		return q, nil
	}
	q, err := s.table.Ensure(string(p.Topic), p.QueueID)
	if errors.Is(err, consumequeue.ErrName) {
		s.warn(Warning{Kind: kinds.UnsafeTopic, File: derive.CommitLogDir, Offset: p.Unit.PhysicalOffset, Text: err.Error()})
		return nil, nil
	}
	return q, err
}

func (s *queueSink) putIn(q *consumequeue.Queue, p derive.Placement, own bool) error {
	if own {
		if err := s.cutLaterClaims(q, p); err != nil {
			return err
		}
	}
	first, end := q.Bounds()
	hasUnits := end > first
	skipsOffsets := hasUnits && p.QueueOffset > end
	if !derive.InRange(p.QueueOffset) {
		return s.putAtEnd(q, p)
	}
	if skipsOffsets && !s.derive.Believes(p, end, q.MaxPhysical()) {
		return s.putAtEnd(q, p)
	}
	if own && p.QueueOffset < end {
		if taken, err := s.reclaim(q, p); taken || err != nil {
			return err
		}
	}
	switch {
	case p.QueueOffset < first && hasUnits && own:
		return s.putBeforeFirst(q, p)
	case p.QueueOffset < first && hasUnits:
		return nil // its file was deleted
	case p.QueueOffset >= end:
		if skipsOffsets {
			s.warn(Warning{Kind: kinds.Hole, File: q.Dir(), Offset: end * consumequeue.UnitSize, Text: rangeWithVerb(
				"queue offset", end, p.QueueOffset-1, "has", "have") + " no record in the log"})
			if s.skipped != nil {
				s.skipped(Lost{Topic: q.Topic(), QueueID: q.ID(), From: end, To: p.QueueOffset - 1, NextReadable: p.QueueOffset})
			}
		}
		return s.derive.AppendUnit(q, p.QueueOffset, p.Unit)
	}
	have, err := q.Get(p.QueueOffset)
	if err != nil {
		return err
	}
	if s.derive.SameUnit(have, p.Unit, q, s.ext) {
		return nil
	}
	w := Warning{Kind: kinds.WrongUnit, File: q.Dir(), Offset: p.QueueOffset * consumequeue.UnitSize}
	ofEarlierRecord := have.PhysicalOffset < p.Unit.PhysicalOffset && have.Valid() && !have.IsFiller()
	if ofEarlierRecord && s.belongs != nil && s.belongs(q, p.QueueOffset, have) {
		w.Kind = kinds.OffsetTwice
		w.Text = fmt.Sprintf("records at %d and %d both claim queue offset %d; the first keeps it", have.PhysicalOffset, p.Unit.PhysicalOffset, p.QueueOffset)
		s.warn(w)
		return nil
	}
	if !have.IsFiller() && have != (consumequeue.Unit{}) {
		w.Text = fmt.Sprintf("unit %d %s; rewritten", p.QueueOffset, describeDifference(have, p.Unit))
		s.warn(w)
	}
	if s.rewrote != nil {
		s.rewrote(q, p.QueueOffset)
	}
	return q.Set(p.QueueOffset, p.Unit)
}

// describeDifference names the first field in which a unit differs from the one that its record needs.
func describeDifference(have, want consumequeue.Unit) string {
	switch {
	case have.PhysicalOffset != want.PhysicalOffset:
		return fmt.Sprintf("pointed to %d, its record is at %d", have.PhysicalOffset, want.PhysicalOffset)
	case have.Size != want.Size:
		return fmt.Sprintf("had the size %d, its record at %d has %d bytes", have.Size, want.PhysicalOffset, want.Size)
	default:
		return fmt.Sprintf("had the tags code %d, its record at %d gives %d", have.TagsCode, want.PhysicalOffset, want.TagsCode)
	}
}

// putInRun buffers a unit that continues its queue, up to long units. It flushes the buffer before writing any other unit.
func (s *queueSink) putInRun(run *derive.UnitRun, p derive.Placement, own bool, long int) error {
	if s.ofDeletedTopic(&p) {
		return nil
	}
	if held, err := run.Add(&p, long); held || err != nil {
		return err
	}
	return s.putIn(run.Queue, p, own)
}
