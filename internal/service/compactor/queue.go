package compactor

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/format/keyindex"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// queue is one compacted queue. It implements [archive.Queue].
type queue struct {
	*Service
	name      compactlog.Name
	dir       *compactlog.Dir
	log       *compactlog.Log
	index     *keyindex.Index // of whole keys, for Last
	words     *keyindex.Index // for Query
	loops     loops
	pace      pace
	deletions deletions
	damage    damage
	known     atomic.Pointer[consumequeue.Queue]

	// unchecked is set while the files are left over from a time when the topic was compacted.
	unchecked atomic.Bool
	orphan    bool // they had no consume queue
	listed    atomic.Bool
	deleting  atomic.Int32 // calls of Delete that have not removed the policy yet

	// skipped says that no message between two queue offsets needs a copy. copying guards it.
	skipped struct{ from, to int64 }

	keys     service.Turn
	recent   recentKeys
	badIndex atomic.Bool

	staleWords atomic.Bool // the index of words is damaged, or names records that a round has dropped
}

func (s *Service) newQueue(name compactlog.Name, log *compactlog.Log) *queue {
	q := &queue{Service: s, name: name, dir: s.dir, log: log, keys: service.NewTurn(), loops: loops{at: map[*atomic.Int64]bool{}}}
	keys := path.Join(compactlog.OwnRoot, name.String(), "keys")
	q.index = keyindex.New(s.opts.FS, keys, s.opts.ReadOnly)
	q.words = keyindex.New(s.opts.FS, path.Join(keys, "words"), s.opts.ReadOnly) // there, erase of v0.4.0 removes it too
	q.damage.accepted = q.countLosses()
	return q
}

// close closes the files without syncing them.
func (q *queue) close() error {
	q.index.Close()
	q.words.Close()
	return q.log.Close()
}

func (q *queue) wrap(err error) error {
	if err != nil {
		return fmt.Errorf("compacted queue %s: %w", q.name, err)
	}
	return nil
}

// source returns the consume queue, or nil.
func (q *queue) source() *consumequeue.Queue {
	if known := q.known.Load(); known == nil || known.Removed() {
		q.known.CompareAndSwap(known, q.store.Reader().Queue(q.name.Topic, q.name.QueueID))
	}
	return q.known.Load()
}

// logged returns the queue offsets that the commit log has.
func (q *queue) logged() (first, end int64) {
	first, end = q.opts.Bounds(q.source())
	return max(first, min(end, q.agreedFirst())), end
}

func (q *queue) floor() int64 {
	floor, _ := q.opts.Removals.ArchiveFloor(q.source())
	return floor
}

// copied returns the queue offset after the last copy.
func (q *queue) copied() int64 {
	_, end := q.log.Bounds()
	return end
}

func (q *queue) Widen(_, end int64) (int64, int64) {
	first, _ := q.logged()
	if from, to := q.log.Bounds(); to > 0 {
		first, end = from, max(end, to)
	}
	if q.incomplete.Load() || q.broken.Load() { // readers must get the error instead of starting later
		first = 0
	}
	return min(end, max(first, q.floor())), end
}

// Serves also accepts an offset before the first message, because a reader misses nothing there.
func (q *queue) Serves(at int64) bool { return at >= q.floor() }

func (q *queue) End() int64 { return q.copied() }

func (q *queue) StoreTime(from, to int64) (at, time int64, err error) {
	at = to
	err = q.log.Scan(from, to, 1, func(e *compactlog.Entry) bool {
		at, time = e.QueueOffset, e.StoreTime
		return false
	})
	return at, time, err
}

func (q *queue) Read(from, to int64, b *archive.Batch) (next int64, err error) {
	next = from
	scanErr := q.scan(from, to, b.Room(), func(e *compactlog.Entry) bool {
		next, err = e.QueueOffset, e.Err
		if err == nil && b.Wants(e.TagsCode) {
			err = b.Add(next, e.Raw)
		}
		if err == nil {
			next++
		}
		return err == nil && b.Room() > 0
	})
	if errors.Is(scanErr, mappedfile.ErrCorrupt) { // it concerns no single record, so readers must not step over it
		scanErr = errors.New(scanErr.Error())
	}
	if err = cmp.Or(err, scanErr); err == nil && b.Room() > 0 {
		next = to
	}
	return next, err
}

// visitor receives a record, and returns false to stop.
type visitor = func(*compactlog.Entry) bool

// scan visits the messages between two queue offsets, wherever they lie.
func (q *queue) scan(from, to int64, ahead int, visit visitor) (err error) {
	more, err := true, cmp.Or(q.checkComplete(), q.checkWhole())
	step := func(e *compactlog.Entry) bool {
		if q.closed.Load() {
			err = mappedfile.ErrClosed
		}
		more = err == nil && e.QueueOffset < to
		if more && !isKeyless(e) {
			more = visit(e)
		}
		from = e.QueueOffset + 1
		return more && from < to
	}
	for from = max(from, q.floor()); more && from < to && err == nil; {
		var failure error
		if at := from; at < q.copied() {
			failure = q.log.Scan(at, math.MaxInt64, ahead, func(e *compactlog.Entry) bool {
				if err = q.awaitsRepair(q.repaired(e), from, to); err != nil {
					return false
				}
				return step(e)
			})
			failure = cmp.Or(failure, q.checkWhole())
		} else {
			failure = q.readLogged(at, step)
			if from == at && at >= q.copied() { // else retention has just deleted it
				first, end := q.logged()
				from = max(at+1, first)
				if at < q.copied() {
					from = at
				} else if at >= end {
					from = to
				}
			}
		}
		err = cmp.Or(err, failure)
	}
	return err
}

// isKeyless reports whether a record is known to have no key. A damaged one may have had one.
func isKeyless(e *compactlog.Entry) bool { return e.Err == nil && compactlog.Key(&e.Record) == nil }

// repaired replaces a damaged copy, if the commit log still has the message.
func (q *queue) repaired(e *compactlog.Entry) *compactlog.Entry {
	if e.Err == nil {
		return e
	}
	_ = q.readLogged(e.QueueOffset, func(sound *compactlog.Entry) bool { // after a failure, e reports the damage
		if sound.Err == nil && sound.Size == e.Size {
			writeErr := q.log.Mend(sound.Raw)
			q.opts.Logger.Warn("a damaged copy is read from the commit log", "damage", e.Err, "mended", writeErr == nil)
			copy(e.Raw, sound.Raw)
			e.Record, e.Err = commitlog.Decode(e.Raw)
			e.TagsCode = sound.TagsCode
		}
		return false
	})
	if e.Err != nil {
		q.recordDamage(e.QueueOffset)
	}
	return e
}

var entries = sync.Pool{New: func() any { return new(compactlog.Entry) }}

// readLogged visits the message at a queue offset, if the commit log has one.
func (q *queue) readLogged(at int64, visit visitor) error {
	source, rd := q.source(), q.store.Reader()
	if source == nil {
		return nil
	}
	e := entries.Get().(*compactlog.Entry)
	defer entries.Put(e)
	*e = compactlog.Entry{QueueOffset: at}
	var v mappedfile.View
	u, err := rd.Unit(source, at)
	if err == nil && !u.IsFiller() {
		e.Record, v, err = rd.RecordOf(source, at, &u)
	}
	e.Err = err
	switch {
	case u.IsFiller(), errors.Is(err, mappedfile.ErrOutOfRange):
		return nil
	case err != nil && !errors.Is(err, mappedfile.ErrCorrupt):
		return err
	case errors.Is(err, commitlog.ErrCRC):
		if e.Record, v, err = q.withDamagedBody(at, u); err != nil {
			return err
		}
	}
	defer v.Release()
	e.Size, e.StoreTime, e.Raw = e.Record.Size, e.Record.StoreTimestamp, v.Bytes()[:e.Record.Size]
	e.TagsCode, _ = rd.TagsCode(source, u)
	unitMoved := e.Record.QueueOffset != at || e.Record.QueueID != q.name.QueueID // by recovery
	if e.Size > 0 && unitMoved {
		e.Record.QueueOffset, e.Record.QueueID = at, q.name.QueueID
		e.Raw = e.Record.AppendTo(nil)
	}
	visit(e)
	return nil
}

// withDamagedBody reads a record whose key is still known. Its copy keeps an older value from counting again.
func (q *queue) withDamagedBody(at int64, u consumequeue.Unit) (r commitlog.Record, v mappedfile.View, err error) {
	rd := q.store.Reader()
	records, views := rd.ReadMany([]commitlog.Place{{Offset: u.PhysicalOffset, Size: u.Size}}, commitlog.TrustBodies, nil, nil)
	if len(records) == 0 {
		return r, v, nil
	}
	defer views[0].Release()
	if err := mappedfile.Guard(views[0].File(), func() error { v = views[0].Copy(int(records[0].Size)); return nil }); err != nil {
		return r, v, err
	}
	if own, err := commitlog.Decode(v.Bytes()); err == nil && own.CheckBody() != nil && rd.CheckUnit(q.source(), at, &u, &own) == nil {
		r = own
	}
	return r, v, nil
}
