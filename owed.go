package rocketstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"sort"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Owed counts messages that the store has accepted, but that no consumer could read yet.
type Owed struct {
	Delayed      int64 // they wait for a delay level, or in the timer of RocketMQ 5
	Transactions int64 // they are neither committed nor rolled back
}

func (o *Owed) add(more Owed) {
	o.Delayed += more.Delayed
	o.Transactions += more.Transactions
}

// debts is what the store owed at one moment. Whatever it settled before is in the log, but may not be durable yet.
type debts struct {
	store        *Store
	upTo         int64 // physical offset; later records are not covered
	levels       []*delayLevel
	timers       derive.TimerProgress
	transactions []int64 // physical offsets
}

// noTimers is the progress of a timer that has delivered everything.
var noTimers = derive.TimerProgress{ReadTime: math.MaxInt64, Enqueued: math.MaxInt64}

// readDebts finds out what the store owes now.
func (s *Store) readDebts(ctx context.Context) (d *debts, err error) {
	d = &debts{store: s, upTo: s.dispatch.offset.Load(), levels: newDelivery(s).levels}
	if d.timers, err = s.timerProgress(); err != nil {
		return nil, err
	}
	d.transactions, err = s.engine.unfinished(ctx)
	return d, err
}

// timerProgress returns how far RocketMQ's timer has come. Without its checkpoint, as in a copy, the clock decides.
func (s *Store) timerProgress() (derive.TimerProgress, error) {
	if s.queues.Lookup(systopic.Timer, 0) == nil {
		return noTimers, nil
	}
	var b [derive.TimerProgressSize]byte
	f, err := s.fsys.OpenFile(derive.TimerCheckpointFile, os.O_RDONLY, 0)
	if err == nil {
		_, err = f.ReadAt(b[:], 0)
		_ = f.Close() // nothing was written
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, io.EOF) {
		return noTimers, err
	}
	p, ok := derive.DecodeTimerProgress(b[:])
	if !ok {
		p.ReadTime = s.now()
	}
	return p, nil
}

// within counts the owed messages between two physical offsets.
func (d *debts) within(from, to int64) (n Owed, err error) {
	s := d.store
	for _, at := range d.transactions {
		if at < from || at >= to {
			continue
		}
		_, v, err := s.readRecord(at)
		if v.Release(); err == nil || errors.Is(err, ErrNotMended) {
			n.Transactions++
		} else if !isGone(err) {
			return n, err
		}
	}
	for _, l := range d.levels {
		q := s.queues.Lookup(systopic.Schedule, int32(l.level-1))
		err := eachUnitWithin(q, from, to, func(at int64, u consumequeue.Unit) error {
			if !l.waits(at) {
				return nil
			}
			if at < l.next { // it was postponed, perhaps for damage that would keep the segment for ever
				_, v, err := s.recordOf(q, at, &u)
				if v.Release(); err != nil && !errors.Is(err, ErrNotMended) {
					return err
				}
			}
			n.Delayed++
			return nil
		})
		if err != nil {
			return n, err
		}
	}
	if d.timers == noTimers {
		return n, nil
	}
	timers := s.queues.Lookup(systopic.Timer, 0)
	err = eachUnitWithin(timers, from, to, func(at int64, u consumequeue.Unit) error {
		r, v, err := s.recordOf(timers, at, &u)
		if err != nil {
			return err
		}
		defer v.Release()
		if _, pending := d.timers.Pending(&r); pending {
			n.Delayed++
		}
		return nil
	})
	return n, err
}

// isGone reports whether an error means that a record is deleted or damaged. Such a record cannot be owed.
func isGone(err error) bool {
	return errors.Is(err, mappedfile.ErrOutOfRange) || errors.Is(err, ErrCorrupt)
}

// eachUnitWithin calls f for the units of a queue that point between two physical offsets. The queue may be nil.
func eachUnitWithin(q *consumequeue.Queue, from, to int64, f func(at int64, u consumequeue.Unit) error) error {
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
		if err != nil && !isGone(err) {
			return err
		}
	}
	return nil
}

// waits reports whether the message at a queue offset is not delivered yet.
func (l *delayLevel) waits(at int64) bool {
	i := sort.Search(len(l.postponed), func(i int) bool { return l.postponed[i].to > at })
	return at >= l.next || i < len(l.postponed) && l.postponed[i].from <= at
}

// unfinished returns the physical offsets of the open transactions.
func (e *stateEngine) unfinished(ctx context.Context) (offsets []int64, err error) {
	for t, err := range e.open(ctx) {
		if err == nil {
			offsets = append(offsets, t.PhysicalOffset)
		} else if !isGone(err) {
			return nil, err
		}
	}
	return offsets, nil
}

// unfinished returns the physical offsets of the open transactions. An engine that nobody has used stays unused, because
// it would start to move the progress, which a replica gets from its master.
func (e *halfEngine) unfinished(context.Context) (offsets []int64, err error) {
	s := e.store
	halves, _ := s.progress.Offset(HalfTopicName, TransactionGroup, 0)
	if !e.set.isLoaded() {
		ops, _ := s.progress.Offset(OpTopicName, TransactionGroup, 0)
		firstHalf, _ := bounds(s.queues.Lookup(HalfTopicName, 0))
		firstOp, _ := bounds(s.queues.Lookup(OpTopicName, 0))
		e = &halfEngine{store: s, set: newHalfSet(max(halves, firstHalf), max(ops, firstOp))}
	}
	if err := e.refresh(); err != nil {
		return nil, err
	}
	for h := range e.set.all() {
		if h.Number >= halves { // RocketMQ 4 gives a transaction up by moving the progress past it
			offsets = append(offsets, h.PhysicalOffset)
		}
	}
	return offsets, nil
}
