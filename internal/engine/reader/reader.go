// Package reader reads the records of an open store, by physical offset or through a queue, and checks that unit and
// record belong together. After [Reader.RepairFrom] it also repairs the damage that it meets.
package reader

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"path"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Errors that the root package documents.
var (
	ErrNotFound  = errors.New("no such message")
	ErrNotMended = errors.New("damaged and not mended yet; read it again later")
)

// Log is the part of a [commitlog.Log] that a Reader passes on unchanged.
type Log interface {
	Bounds() (start, end int64)
	Flushed() int64
	Held() (from, behind int64)
	SegmentSize() int64
	ReadMany(places []commitlog.Place, trust commitlog.Trust, records []commitlog.Record, views []mappedfile.View) ([]commitlog.Record, []mappedfile.View)
	NewReader(offset int64) *commitlog.Reader
}

// Reader reads one store. Its methods may be called from many goroutines. The caller releases each view that they return.
//
// A single record is a copy, so its user needs no mappedfile.Guard. Only ReadMany and NewReader lend the mapped log.
type Reader struct {
	Log
	log        *commitlog.Log
	kept       *kept.Shelf
	fsys       mappedfile.FS
	queues     *consumequeue.Table
	deriver    *derive.Deriver
	dispatched *atomic.Int64
	repairer   *repairer // nil without other copies
	crowds     crowds
	aheadEnd   atomic.Int64 // about the last physical offset that was read ahead

	laterMu sync.Mutex
	later   ages.Later
}

// New returns a reader for a store's files. All records before the physical offset in dispatched are in their queues.
func New(p *recovery.Parts, shelf *kept.Shelf, dispatched *atomic.Int64) *Reader {
	return &Reader{Log: p.Log, log: p.Log, kept: shelf, fsys: p.FS, queues: p.Queues, deriver: (*derive.Deriver)(p.Derive), dispatched: dispatched}
}

// Dispatched returns the physical offset before which all records are in their queues.
func (rd *Reader) Dispatched() int64 { return rd.dispatched.Load() }

// Queue returns a queue, or nil if it does not exist.
func (rd *Reader) Queue(topic string, id int32) *consumequeue.Queue {
	return rd.queues.Lookup(topic, id)
}

// Queues yields the queues of a topic.
func (rd *Reader) Queues(topic string) iter.Seq[*consumequeue.Queue] { return rd.queues.Queues(topic) }

// QueuesAdded is consumequeue.Table.Added.
func (rd *Reader) QueuesAdded() int64 { return rd.queues.Added() }

// QueueBounds is [Reader.BoundsOf] by name.
func (rd *Reader) QueueBounds(topic string, id int32) (first, end int64) {
	return rd.BoundsOf(rd.Queue(topic, id))
}

// TagsCode is [derive.TagsCode] for a unit of this store.
func (rd *Reader) TagsCode(q *consumequeue.Queue, u consumequeue.Unit) (int64, bool) {
	return derive.TagsCode(rd.fsys, q, u)
}

// ReadAsIs is commitlog.Log.ReadCopy with the kept records.
func (rd *Reader) ReadAsIs(offset int64) (commitlog.Record, mappedfile.View, error) {
	return rd.readCopy(offset)
}

// Read is ReadAsIs that repairs a damaged record.
func (rd *Reader) Read(offset int64) (commitlog.Record, mappedfile.View, error) {
	r, v, err := rd.readCopy(offset)
	if err == nil || rd.repairer == nil || !isDamage(err) {
		return r, v, err
	}
	pending := rd.repairer.repairRecord(offset)
	if r, v, err = rd.readCopy(offset); isDamage(err) {
		err = cmp.Or(pending, err)
	}
	return r, v, err
}

// ReadExpected is Read for a caller that knows something about the record. That shows damage in a record without a seal.
// It may be the caller who is wrong, so the record is returned even if it stays unexpected.
func (rd *Reader) ReadExpected(offset int64, expected func(commitlog.Record) bool) (commitlog.Record, mappedfile.View, error) {
	r, v, err := rd.Read(offset)
	if err != nil || rd.repairer == nil || expected(r) {
		return r, v, err
	}
	v.Release()
	_ = rd.repairer.repairRecord(offset)
	return rd.Read(offset)
}

// Find is Read for an untrusted physical offset. It returns [ErrNotFound] if no record starts there.
func (rd *Reader) Find(offset int64) (r commitlog.Record, v mappedfile.View, err error) {
	if err := rd.Unstage(offset); err != nil {
		return r, v, err
	}
	if _, end := rd.log.Bounds(); offset >= end {
		return r, v, ErrNotFound
	}
	r, v, err = rd.Read(offset)
	if errors.Is(err, mappedfile.ErrOutOfRange) || errors.Is(err, commitlog.ErrMagic) || errors.Is(err, commitlog.ErrPlace) {
		err = ErrNotFound
	}
	if err != nil {
		return r, v, err
	}
	if start, _ := rd.log.Bounds(); offset < start { // the list names it, so it is no part of a body
		return r, v, nil
	}
	if err = rd.refuseOverlap(&r, v.Bytes()); err != nil {
		v.Release()
		return commitlog.Record{}, mappedfile.View{}, err
	}
	return r, v, nil
}

// Unstage makes the record at a physical offset readable if it is still in the buffer of mappedfile.Staged.
func (rd *Reader) Unstage(offset int64) error {
	if _, end := rd.log.Bounds(); offset < end || offset >= rd.log.Queue().Written() {
		return nil
	}
	return rd.log.Queue().Commit()
}

// Records is commitlog.Log.Records that repairs damaged records.
func (rd *Reader) Records(from int64) iter.Seq2[*commitlog.Record, error] {
	if rd.repairer == nil {
		return rd.log.Records(from)
	}
	return func(yield func(*commitlog.Record, error) bool) {
		for at, tried, pending := from, int64(-1), error(nil); ; tried, pending = at, rd.repairer.repairRecord(at) {
			err := rd.repairer.yieldSound(at, yield)
			if damage, ok := errors.AsType[*mappedfile.CorruptError](err); ok {
				start, _ := mappedfile.ParseSegmentName(path.Base(damage.File))
				if at = start + damage.Offset; at != tried {
					continue
				}
				err = cmp.Or(pending, err)
			}
			if err != nil {
				yield(nil, err)
			}
			return
		}
	}
}

// ReadFunc is [Reader.RecordOf] or [Reader.ReadUnit], for code that may or may not repair what it reads.
type ReadFunc func(q *consumequeue.Queue, at int64, u *consumequeue.Unit) (commitlog.Record, mappedfile.View, error)

// RecordOf reads the record that a unit points to. With other copies it first repairs the record or the unit, and updates u.
func (rd *Reader) RecordOf(q *consumequeue.Queue, at int64, u *consumequeue.Unit) (commitlog.Record, mappedfile.View, error) {
	r, v, err := rd.ReadUnit(q, at, u)
	m := rd.repairer
	if start, _ := rd.log.Bounds(); m == nil || u.PhysicalOffset < start && rd.Has(q, at, u.PhysicalOffset) {
		return r, v, err
	}
	var damaged bool
	switch {
	case err == nil:
		damaged = m.Doubts(q, at, &r)
	case isDamage(err):
		damaged = true
	case errors.Is(err, mappedfile.ErrOutOfRange):
		damaged = !m.isDeleted(q, at, *u)
	}
	if !damaged {
		return r, v, err
	}
	v.Release()
	pending := m.repairMessage(q, at)
	now, sound := m.soundUnit(q, at)
	if sound {
		*u = now
	} else if pending != nil {
		return commitlog.Record{}, mappedfile.View{}, pending
	}
	return rd.ReadUnit(q, at, u)
}

// CloneOf is RecordOf for a record that stays valid. Unless something is unusual, it copies the record only once.
func (rd *Reader) CloneOf(q *consumequeue.Queue, at int64, u *consumequeue.Unit) (commitlog.Record, error) {
	if u.Valid() && !rd.Cold(placeOf(u)) {
		lent, v, err := rd.log.Read(u.PhysicalOffset)
		own, whole := CloneLent(&lent)
		v.Release()
		if err == nil && whole && rd.CheckUnit(q, at, u, &own) == nil && !rd.Doubts(q, at, &own) {
			return own, nil
		}
	}
	r, v, err := rd.RecordOf(q, at, u)
	if err != nil {
		return commitlog.Record{}, err
	}
	defer v.Release()
	return r.Clone(), nil
}

// CloneLent copies a record out of the mapped log. After false, read the record again: its file may have been cut.
func CloneLent(lent *commitlog.Record) (own commitlog.Record, whole bool) {
	_ = mappedfile.Guard("", func() error {
		own = lent.Clone()
		whole = IsWholeCopy(lent, own.Body, own.Properties) && string(own.Topic) == string(lent.Topic)
		return nil
	})
	return own, whole
}

// IsWholeCopy reports whether no cut of the file has put zeros into a copy of a lent record. A cut that lasts shows in the record,
// and one that was undone shows in the comparison. The caller guards against faults.
func IsWholeCopy[P ~string | []byte](lent *commitlog.Record, body []byte, properties P) bool {
	return !lent.MayBeCut() && string(body) == string(lent.Body) && string(properties) == string(lent.Properties)
}

// ReadUnit is RecordOf without repairs. If the record belongs elsewhere, the error names the unit.
func (rd *Reader) ReadUnit(q *consumequeue.Queue, at int64, u *consumequeue.Unit) (commitlog.Record, mappedfile.View, error) {
	if !u.Valid() {
		return commitlog.Record{}, mappedfile.View{}, rd.wrongUnit(q, at, "invalid physical offset %d or size %d", u.PhysicalOffset, u.Size)
	}
	if p := placeOf(u); rd.Cold(p) {
		rd.ReadAhead(q, at, p.Offset, nil)
		rd.announce(p)
	}
	r, v, err := rd.readCopyOf(q, at, u.PhysicalOffset)
	if _, end := rd.log.Bounds(); err != nil && u.PhysicalOffset >= end {
		return r, v, rd.wrongUnit(q, at, "points to %d, but the log ends at %d", u.PhysicalOffset, end)
	}
	if err == nil {
		err = rd.CheckUnit(q, at, u, &r)
	}
	if err != nil {
		v.Release()
		return commitlog.Record{}, mappedfile.View{}, err
	}
	return r, v, nil
}

// CheckUnit checks that a record belongs to the unit that points to it.
func (rd *Reader) CheckUnit(q *consumequeue.Queue, at int64, u *consumequeue.Unit, r *commitlog.Record) error {
	light := strings.HasPrefix(q.Topic(), names.LightQueuePrefix) // holds records of other topics at its own offsets
	wrongTopic := !light && string(r.Topic) != q.Topic()
	if r.Size != u.Size || wrongTopic {
		return rd.wrongUnit(q, at, "the record at %d has topic %q and %d bytes, want %q and %d", u.PhysicalOffset, r.Topic, r.Size, q.Topic(), u.Size)
	}
	if r.QueueOffset != at && !light { // recovery may have moved the unit; only a duplicate is wrong
		if own, err := q.Get(r.QueueOffset); err == nil && own.PhysicalOffset == u.PhysicalOffset && !own.IsFiller() && r.QueueID == q.ID() {
			return rd.wrongUnit(q, at, "the record at %d belongs to queue offset %d", u.PhysicalOffset, r.QueueOffset)
		}
	}
	return nil
}

func (rd *Reader) wrongUnit(q *consumequeue.Queue, at int64, format string, args ...any) error {
	offset := at * consumequeue.UnitSize
	inFile := offset % rd.queues.SegmentSize()
	return &mappedfile.CorruptError{
		File: path.Join(q.Dir(), mappedfile.SegmentName(offset-inFile)), Offset: inFile,
		Err: fmt.Errorf("unit %d: "+format, append([]any{at}, args...)...),
	}
}

// IsGone reports whether an error means that a record is deleted or damaged.
func IsGone(err error) bool {
	return errors.Is(err, mappedfile.ErrOutOfRange) || errors.Is(err, mappedfile.ErrCorrupt)
}

// EachUnitWithin calls f for the units of a queue that point between two physical offsets. The queue may be nil.
func EachUnitWithin(q *consumequeue.Queue, from, to int64, f func(at int64, u consumequeue.Unit) error) error {
	if q == nil {
		return nil
	}
	at, err := q.MinFor(from)
	if err != nil {
		return err
	}
	for _, end := q.Bounds(); at < end; at++ {
		u, err := q.Get(at)
		if err == nil && u.Valid() && !u.IsFiller() {
			if u.PhysicalOffset >= to {
				return nil
			}
			err = f(at, u)
		}
		if err != nil && !IsGone(err) {
			return err
		}
	}
	return nil
}
