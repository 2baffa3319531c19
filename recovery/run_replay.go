package recovery

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// replay feeds the sinks the records that they lack. It returns the dispatcher even after an error, and the caller must then close it.
func (r *runner) replay(ctx context.Context) (*Dispatcher, error) {
	queues := r.newQueueSink()
	sinks := []Sink{queues}
	if r.Tx != nil { // RocketMQ's order: queues, state table, redo log, index
		sinks = append(sinks, &stateSink{log: r.Log, table: r.Tx.States, from: r.d.LogEnd, warn: r.warn}, NewRedoSink(r.Tx.Redo))
	}
	if r.Index != nil {
		sinks = append(sinks, NewIndexSink(r.Index, r.rules(), r.d.indexFrom))
	}
	live := NewDispatcher(r.Log, r.rules(), r.d.replayFrom, sinks...)
	live.OnProgress(r.followReplay())
	live.skipCRC(true) // the walk has checked them
	err := r.replayCached(ctx, live, queues)
	if err == nil {
		err = live.CatchUp(ctx)
	}
	live.skipCRC(false)
	live.OnProgress(nil)
	queues.skipped, queues.rewrote = nil, nil
	if errors.Is(err, syscall.ENOSPC) && r.onlyReplays() {
		return live, r.postpone(ctx, live)
	}
	if err == nil {
		err = r.fillGaps()
	}
	r.d.Dispatched = live.Count()
	live.count = 0
	if err == nil && r.d.rebuildStates {
		err = RebuildStates(ctx, r.Log, r.Tx, r.warn)
	}
	if err == nil && !r.d.Trusted {
		err = r.syncAndCheckpoint(ctx, live)
	}
	return live, err
}

// newQueueSink returns the sink that repairs the queues during a replay.
func (r *runner) newQueueSink() *queueSink {
	p := &queuePlanner{planning: &planning{Parts: r.Parts, d: r.d}}
	isRight := func(q *consumequeue.Queue, at int64, u consumequeue.Unit) bool {
		return p.compareUnit(q, at, u) == unitRight
	}
	return &queueSink{
		table: r.Queues, derive: r.rules(), warn: r.warn, belongs: isRight,
		ext: &derive.Extensions{FS: r.FS}, recreated: r.d.recreated, skipped: r.d.trackSkipped, rewrote: r.trackChanged,
	}
}

// followReplay returns the function that reports the replay's progress and unmaps the segments that it has left.
func (r *runner) followReplay() func(at int64) {
	segments := r.Log.Queue().Segments()
	return func(at int64) {
		for ; len(segments) > 1 && segments[1].Start <= at; segments = segments[1:] {
			r.Log.Queue().Evict(segments[0].Start)
		}
		if r.opts.Progress != nil {
			r.opts.Progress("replay", at-r.d.replayFrom, r.d.LogEnd-r.d.replayFrom)
		}
	}
}

// onlyReplays reports whether the replay is all that queues and index need.
func (r *runner) onlyReplays() bool {
	hasDangling := func(pl queuePlan) bool { return len(pl.dangling) > 0 }
	return len(r.d.damaged) == 0 && !slices.ContainsFunc(r.d.queues, hasDangling)
}

// postpone leaves the replay to the live dispatch because the disk is full. The store opens, so that old messages
// can be deleted. The checkpoint is not advanced, because the queues are incomplete.
func (r *runner) postpone(ctx context.Context, live *Dispatcher) error {
	if r.d.rebuildStates { // from the part of the redo log that is there; the live dispatch adds the rest
		if err := RebuildStates(ctx, r.Log, r.Tx, r.warn); err != nil {
			return err
		}
		for _, s := range live.sinks {
			if s, ok := s.(*stateSink); ok {
				s.from = live.Offset()
			}
		}
	}
	live.reader.SeekTo(r.d.replayFrom)
	live.last, live.count = -1, 0
	live.time.Store(0)
	return r.syncAll(ctx, live)
}

// syncAndCheckpoint makes the result durable and then writes the checkpoint.
func (r *runner) syncAndCheckpoint(ctx context.Context, live *Dispatcher) error {
	// The walk may have read pages that a killed process never synced. The log's own Sync does not cover those.
	if err := r.syncAll(ctx, live); err != nil {
		return err
	}
	claim := derive.Claim{Dispatched: live.Offset(), Physic: live.StoreTime(), Logics: live.StoreTime()}
	c := Checkpoint(r.checkpointer(live).Advance(derive.Checkpoint(r.Checkpoint), claim))
	err := WriteCheckpoint(r.FS, c, filePerm)
	if err == nil {
		r.Checkpoint = c
	}
	if errors.Is(err, syscall.ENOSPC) {
		return nil // the store must open on a full disk; the old checkpoint claims nothing unsynced
	}
	return err
}
