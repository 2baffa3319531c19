package recovery

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/txstate"
)

// Adopt applies a decision to a read-only store in memory, so that it answers as it would after [Run]. It reads the units,
// keys and transactions that the files lack from the log. If the store would be refused for writing, all records stay visible and
// reading a damaged one fails. An atomic batch is visible whole or not at all.
func Adopt(p *Parts, d *Decision) error {
	a := &adopter{runner{Parts: p, d: d, opts: new(Options).withDefaults(), over: true, changed: changedUnits{}}}
	if err := p.Log.SetEnd(d.LogEnd, d.lastTime); err != nil {
		return err
	}
	if d.Trusted {
		return p.setMinOffsets(d.LogStart)
	}
	if d.Refused != nil {
		return p.Queues.InMemory(a.adoptRefused)
	}
	if d.cutPlan != nil {
		if _, err := d.cutPlan.Apply(); err != nil {
			return err
		}
	}
	return p.Queues.InMemory(a.adopt)
}

// adopter carries out a Decision without changing a file.
type adopter struct{ runner }

func (a *adopter) adopt() error {
	if err := a.raiseLostEnds(); err != nil {
		return err
	}
	a.publishEnds()
	if err := a.cutQueues(); err != nil {
		return err
	}
	end := a.d.LogEnd
	if a.d.batch != nil {
		end = a.d.batch.Start
	}
	if err := a.replayUnits(min(a.undispatched(), a.d.lacksUnits), end); err != nil {
		return err
	}
	if err := a.fillGaps(); err != nil {
		return err
	}
	if err := a.adoptStates(); err != nil {
		return err
	}
	a.adoptIndex(a.d.indexKeep, a.d.indexProof, a.d.indexFrom)
	a.d.indexProof = nil // it is large
	return a.setMinOffsets(a.d.LogStart)
}

// adoptRefused leaves the queues and the index as they are, and adds what was not dispatched.
func (a *adopter) adoptRefused() error {
	for q, l := range a.d.lacking {
		if err := q.SetMax(l.From); err != nil {
			return err
		}
	}
	if err := a.Log.SetEnd(max(a.d.readable, a.d.LogEnd), a.d.lastTime); err != nil {
		return err
	}
	if err := a.hideUnfinished(); err != nil {
		return err
	}
	_, end := a.Log.Bounds()
	if err := a.adoptFolderless(); err != nil {
		return err
	}
	a.adoptIndex(math.MaxInt, nil, a.undispatched())
	return a.replayUnits(a.undispatched(), end)
}

// undispatched returns the physical offset before which all records were dispatched durably.
func (a *adopter) undispatched() int64 {
	_, end := a.Log.Bounds()
	switch {
	case a.Unclean && a.checkpointWithdrawn():
	case a.Hint != nil:
		return min(max(a.d.Start, a.Hint.Dispatched), end)
	case !a.Unclean:
		return end
	}
	return a.d.Start
}

// replayUnits gives the records between two physical offsets their units.
func (a *adopter) replayUnits(from, to int64) error {
	sink := a.newQueueSink()
	return a.eachRecord(from, to, func(r *commitlog.Record) error {
		err := sink.Apply(r)
		queueLacksFile := errors.Is(err, mappedfile.ErrOutOfRange) || errors.Is(err, consumequeue.ErrHole)
		if queueLacksFile && a.d.Refused != nil {
			return nil // the readers of that queue get the error
		}
		return err
	})
}

// adoptIndex makes searches read the keys of the records from a physical offset on from the log.
func (a *adopter) adoptIndex(keep int, proof *index.Proof, from int64) {
	if a.Index == nil {
		return
	}
	p := a.Parts // the decision need not stay in memory
	_, end := p.Log.Bounds()
	p.Index.Adopt(keep, proof, func(put func(index.Keys)) error {
		return p.eachRecord(from, end, func(r *commitlog.Record) error {
			put(derive.IndexKeys(p.rules(), r))
			return nil
		})
	})
}

// adoptStates replaces a state table that recovery would rebuild with one in memory.
func (a *adopter) adoptStates() error {
	if a.Tx == nil || !a.d.rebuildStates {
		return nil
	}
	states, err := txstate.Open(memfs.New(), txstate.Dir, &txstate.Options{SegmentSize: a.Tx.States.SegmentSize()})
	if err != nil {
		return err
	}
	stored := a.Tx.States
	a.Tx.States = states
	if err := stored.Close(); err != nil {
		return err
	}
	first, end := a.Tx.Redo.Bounds()
	return MakeStates(context.Background(), a.Log, a.plannedEvents(a.d, first), int(end-first), states, a.warn)
}

// hideUnfinished ends the log of a refused store, and its queues, before an unfinished batch. The plan has not cut it.
func (a *adopter) hideUnfinished() error {
	from := a.undispatched()
	head := max(a.d.lastHead, a.headBefore(from))
	// A live writer that overtakes the walk looks like damage, and the walk may have missed its head.
	overtaken := a.Unclean && a.Hint != nil && a.d.LogEnd >= a.Hint.Dispatched
	var span batchlog.Span
	_, end := a.Log.Bounds()
	follow := func(r *commitlog.Record) error {
		if span.Add(r) {
			return nil
		}
		span, _ = batchlog.Begin(r)
		if span.State == batchlog.None && !overtaken {
			return errNoBatch
		}
		return nil
	}
	if head < 0 && overtaken {
		head = from
	}
	if head < 0 {
		return nil
	}
	if err := a.eachRecord(head, end, follow); err != nil && !errors.Is(err, errNoBatch) {
		return err
	}
	if span.State != batchlog.Unfinished || span.End <= a.d.lastReadable {
		return nil
	}
	for q := range a.Queues.All() {
		if q.MaxPhysical() <= span.Start {
			continue
		}
		at, err := q.MinFor(span.Start)
		if err == nil {
			err = q.TruncateAfter(at)
		}
		if err != nil {
			return err
		}
	}
	return a.Log.SetEnd(span.Start, a.d.lastTime)
}

// errNoBatch ends the search for an unfinished batch.
var errNoBatch = errors.New("a record follows the last batch")

// eachRecord visits the good records that start between two physical offsets, and steps over damage. An error of visit ends it.
func (p *Parts) eachRecord(from, to int64, visit func(*commitlog.Record) error) error {
	ctx, stop := context.WithCancelCause(context.Background())
	defer stop(nil)
	_, logEnd := p.Log.Bounds()
	log := state.LogOf(p.FS, p.Log)
	log.Mapped = p.Log.Queue()
	_, err := log.Scan(ctx, from, to, func(r *commitlog.Record) {
		if r.PhysicalOffset+int64(r.Size) > logEnd { // a refused log may end inside a stale record
			return
		}
		if err := visit(r); err != nil {
			stop(err)
		}
	})
	return cmp.Or(context.Cause(ctx), err)
}
