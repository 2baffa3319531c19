package removals

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// progress is how far the service has read its queue.
type progress struct {
	upTo    int64   // physical offset before which all records are applied
	next    int64   // queue offset of the next record
	damaged []int64 // queue offsets of the records that were unreadable
}

// Open reads the files and the log after recovery. It returns a text for each kind of loss that it has found.
func (k *Service) Open() (warnings []string, err error) {
	_, end := k.store.Reader().Bounds()
	k.upTo = k.store.Reader().Dispatched()
	if k.opts.ReadOnly {
		k.upTo = end // the queues also serve what follows damage
	}
	missed, err := k.reload()
	if missed > 0 {
		warnings = append(warnings, fmt.Sprintf("%d records were deleted before %s had them, so values may be out of date", missed, catalog.BaseFile))
	}
	if len(k.damaged) > 0 {
		warnings = append(warnings, fmt.Sprintf("%d records are damaged, from queue offset %d on; %s", len(k.damaged), k.damaged[0], effectOfDamage))
	}
	if err == nil && k.upTo < end {
		err = k.readAhead(math.MaxInt64)
	}
	return warnings, err
}

const effectOfDamage = "removed messages may be served again, and values may be out of date"

// Undo records that the table may rest on records that go.
func (k *Service) Undo(plan *cut.Plan) error {
	k.following.Lock()
	defer k.following.Unlock()
	k.upTo, k.stale = min(k.upTo, plan.At), true
	k.unapplied.forget(math.MaxInt64)
	return nil
}

// Restore starts again after a cut, or after damaged records were repaired.
func (k *Service) Restore() error {
	k.following.Lock()
	stale, damaged := k.stale, k.damaged
	k.following.Unlock()
	for _, at := range damaged { // a repair needs dispatch, so no lock is held
		if u, err := k.queue().Get(at); err == nil {
			_, err = decode(k.store.Reader().RecordOf(k.queue(), at, &u))
			now, _ := k.queue().Get(at) // a filler, once a broker group has given the record up
			stale = stale || err == nil || now.IsFiller()
		}
	}
	if !stale {
		return nil
	}
	return k.Reload()
}

// Reload reads the catalog again, and finds the floors again.
func (k *Service) Reload() error {
	_, err := k.reload()
	return err
}

// Misses reports whether some records were neither in the files nor in the log when those were last read. The catalog is known to
// have had n records.
func (k *Service) Misses(n int64) bool {
	if first, end := k.store.Reader().QueueBounds(names.CatalogTopic, 0); first < end {
		n = first
	}
	return k.inFiles.Load() < n
}

// reload replaces the table. It returns how many records are neither in the files nor in the log.
func (k *Service) reload() (missed int64, err error) {
	k.saving.Lock()
	defer k.saving.Unlock()
	k.following.Lock()
	defer k.following.Unlock()
	table, err := k.load()
	if err != nil {
		return 0, err
	}
	first, _ := k.store.Reader().QueueBounds(names.CatalogTopic, 0)
	k.inFiles.Store(table.Last.Next)
	if table.Last.Next > 0 {
		missed = max(0, first-table.Last.Next)
	}
	p, err := k.advance(table, k.upTo, k.store.Reader().ReadUnit)
	if err != nil {
		return 0, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.table, k.floors, k.progress, k.stale = table, floors{}, p, false
	k.archived = map[*consumequeue.Queue]catalog.ArchiveFloor{}
	for _, last := range []*atomic.Int64{&k.lastRemoval, &k.lastAsked, &k.lastDeletion} {
		last.Store(min(last.Load(), max(0, table.Last.At)))
	}
	return missed, k.raiseFloors(table.Removals())
}

// advance applies the queued records before a physical offset to a table that nobody else uses.
func (k *Service) advance(table *catalog.Table, upTo int64, read reader.ReadFunc) (p progress, err error) {
	if q := k.queue(); q != nil {
		if p.next, err = q.MinFor(table.Last.At + 1); err != nil {
			return p, err
		}
		for first, _ := q.Bounds(); p.next > first; p.next-- { // the search passes over damaged units
			if u, err := q.Get(p.next - 1); err != nil || u.Valid() {
				break
			}
		}
	}
	err = k.read(&p, upTo, read, table.Apply)
	return p, err
}

// read visits the queued records from p on, up to a physical offset.
func (k *Service) read(p *progress, upTo int64, read reader.ReadFunc, visit func(catalog.Record)) error {
	rd := k.store.Reader()
	first, end := rd.QueueBounds(names.CatalogTopic, 0)
	for p.upTo, p.next = upTo, max(p.next, first); p.next < end; p.next++ {
		q := k.queue()
		u, err := q.Get(p.next)
		if u.IsFiller() {
			continue
		}
		var r catalog.Record
		if err == nil {
			r, err = decode(read(q, p.next, &u))
		}
		switch {
		case err == nil && r.At >= upTo:
			return nil
		case err == nil:
			visit(r)
		case errors.Is(err, mappedfile.ErrCorrupt), errors.Is(err, catalog.ErrInvalid):
			p.damaged = append(p.damaged, p.next)
			k.opts.Logger.Error("a record of the catalog is unreadable; "+effectOfDamage, "offset", u.PhysicalOffset, "err", err)
		case !errors.Is(err, mappedfile.ErrOutOfRange):
			return err
		}
	}
	return nil
}

// decode decodes the result of a read, and releases it.
func decode(r commitlog.Record, v mappedfile.View, err error) (out catalog.Record, _ error) {
	if err != nil {
		return out, err
	}
	defer v.Release()
	return catalog.Decode(&r)
}

// CatchUp applies the records before a physical offset, all at once. Dispatch calls it, so it repairs no record from a peer.
func (k *Service) CatchUp(upTo int64) error {
	k.following.Lock()
	defer k.following.Unlock()
	var records []catalog.Record
	p, ahead := k.progress, k.upTo < k.lastRemoval.Load()
	err := k.read(&p, upTo, k.store.Reader().ReadUnit, func(r catalog.Record) { records = append(records, r) })
	if err == nil && len(records) > 0 {
		err = k.apply(records)
	}
	if err == nil && ahead { // a postponed replay adds units that the table has removed already
		k.mu.Lock()
		err = k.raiseFloors(k.table.Removals())
		k.mu.Unlock()
	}
	if err == nil {
		k.progress = p
	}
	return err
}

// readAhead applies the whole batches that a stalled dispatch has not reached, up to a physical offset.
func (k *Service) readAhead(upTo int64) error {
	k.following.Lock()
	defer k.following.Unlock()
	log := k.store.Reader().NewReader(k.upTo)
	defer log.Close()
	var records []catalog.Record
	var batch batchlog.Span
	for whole := 0; ; {
		r, err := log.Next()
		if r != nil && log.Offset() > upTo {
			r = nil
		}
		if r != nil {
			err = log.Guard(func() error {
				if !batch.Add(r) {
					batch, _ = batchlog.Begin(r)
				}
				if !catalog.Is(r) {
					return nil
				}
				decoded, err := catalog.Decode(r)
				records = append(records, decoded)
				return err
			})
		}
		if r == nil || err != nil {
			return errors.Join(err, k.apply(records[:whole])) // the batches before a failure count
		}
		if batch.State != batchlog.Unfinished {
			whole = len(records)
		}
	}
}

// apply shows records to readers. A record may be applied twice. The caller holds following.
func (k *Service) apply(records []catalog.Record) (err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.lastRemoval.Load()
	for _, r := range records {
		k.table.Apply(r)
		err = cmp.Or(err, k.raiseFloors(r.Entries)) // a failure must not keep later removals from readers
	}
	if k.lastRemoval.Load() > before && len(k.removed) == 0 {
		k.removed <- struct{}{}
	}
	return err
}

// raiseFloors computes the floors of the queues that some entries name. One that fails does not stop the others.
// The caller holds mu.
func (k *Service) raiseFloors(entries []catalog.Entry) (err error) {
	raise := func(q *consumequeue.Queue, e *catalog.Entry) {
		floor, failure := k.table.Floor(q.Topic(), q.ID(), func(at int64) (int64, error) { return k.store.Reader().MinFor(q, at) })
		k.floors[q] = max(k.floors[q], floor)
		err = cmp.Or(err, failure, k.raiseArchiveFloor(q, e))
	}
	for _, e := range entries {
		rd := k.store.Reader()
		switch e.Kind {
		case catalog.Trim:
			if q := rd.Queue(e.Name, e.QueueID); q != nil {
				raise(q, &e)
			}
		case catalog.DeleteTopic:
			k.lastDeletion.Store(max(k.lastDeletion.Load(), e.At))
			if k.store.Encoder().Queues.IsShelved(e.Name) {
				break // it has no units
			}
			for q := range rd.Queues(e.Name) {
				raise(q, &e)
				if _, end := q.Bounds(); k.floors[q] >= end {
					q.Unmap()
				}
			}
		default:
			continue
		}
		k.lastRemoval.Store(max(k.lastRemoval.Load(), e.At))
		if e.Kind != catalog.Trim || e.Value != catalog.ByMaxAge {
			k.lastAsked.Store(max(k.lastAsked.Load(), e.At))
		}
		if k.OnRemoval != nil {
			k.OnRemoval(e.Name)
		}
	}
	return err
}

// ForgetShelved drops the floors of the queues that their table has put away.
func (k *Service) ForgetShelved() {
	k.following.Lock()
	defer k.following.Unlock()
	k.mu.Lock()
	defer k.mu.Unlock()
	for q := range k.floors {
		if q.Removed() {
			delete(k.floors, q)
			delete(k.archived, q)
		}
	}
}

// Restart forgets the floor of a queue that starts again at 0.
func (k *Service) Restart(q *consumequeue.Queue) {
	k.following.Lock()
	defer k.following.Unlock()
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.archived, q)
	delete(k.floors, q)
	if q == k.queue() {
		k.next = 0
	}
}
