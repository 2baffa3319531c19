package write

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/change"
)

// This file is the part of admission that concerns jobs. The comment of internal/service/retention/room.go has the account.

// owe charges what the jobs of a change will write.
func (w *SizeWatch) owe(bytes int64) {
	if bytes > 0 {
		w.Owed.Add(bytes)
	}
}

// owing returns how much of the log's room the jobs would take if they owed some more bytes.
func (w *SizeWatch) owing(more int64) int64 { return max(0, w.Owed.Load()+more) }

// jobCost returns what the messages of a change will write as jobs. It leaves out the runs that have no queue yet.
func (l *Limits) jobCost(c *change.Change) (bytes int64) {
	if len(l.JobCost) == 0 {
		return 0
	}
	for _, run := range c.Runs {
		q, ok := run.Sequence.(*consumequeue.Queue)
		for at := run.From; ok && q != nil && at < run.To; at += change.RecordSize(c.Records[at:]) {
			bytes += l.JobCost[q.Topic()]
		}
	}
	return bytes
}

// Review asks for new limits, because a work queue has opened.
func (w *SizeWatch) Review() { w.wake() }

// MayRefuse reports whether a limit on size is set that refuses puts.
func (w *SizeWatch) MayRefuse() bool { return w.limits.Load().hasStop() }

// IsTight reports whether the store has no room for puts. A job then writes as little as it can.
func (w *SizeWatch) IsTight() bool { return w.Left() < 0 }

// Left returns the bytes that puts may still add, which may be negative.
func (w *SizeWatch) Left() int64 {
	l := w.limits.Load()
	if !l.hasStop() {
		return math.MaxInt64
	}
	return l.Stop - w.level(l)
}

// AwaitCeiling precedes the handing out of jobs, whose attempts would otherwise outrun the deletion of the earlier ones. It reports
// whether the open jobs fill the store, so that no further one should begin.
func (w *SizeWatch) AwaitCeiling(ctx context.Context) (crowded bool) {
	var began time.Time
	for {
		l := w.limits.Load()
		if !l.hasStop() {
			return false
		}
		end := w.End()
		if end <= l.Ceiling {
			return end > l.Crowded
		}
		if began.IsZero() {
			began = time.Now()
		}
		w.wake()
		if !l.await(ctx, longestStop-time.Since(began)) {
			return true
		}
	}
}

// Finisher stands for work that finishes a job. What it adds may go on up to [Limits].FollowUps.
type Finisher struct {
	topic   string // of the job
	watch   *SizeWatch
	refused atomic.Bool
}

type finisherKey struct{}

// Finishing returns a context whose writes are part of finishing a job of a topic.
func (w *SizeWatch) Finishing(ctx context.Context, topic string) (context.Context, *Finisher) {
	if f := w.finisherOf(ctx); f != nil {
		return ctx, f
	}
	f := &Finisher{topic: topic, watch: w}
	return context.WithValue(ctx, finisherKey{}, f), f
}

// finisherOf returns nil unless a context finishes a job of this store.
func (w *SizeWatch) finisherOf(ctx context.Context) *Finisher {
	if f, ok := ctx.Value(finisherKey{}).(*Finisher); ok && f.watch == w {
		return f
	}
	return nil
}

// NoteRefusal tells the finisher of a context, if there is one, that a write has found no room. It returns err, which may be nil.
func (w *SizeWatch) NoteRefusal(ctx context.Context, err error) error {
	if err == nil || !errors.Is(err, syscall.ENOSPC) || errors.Is(err, change.ErrNeverFits) {
		return err
	}
	if f := w.finisherOf(ctx); f != nil {
		f.refused.Store(true)
		w.refusesFollowUps.Store(true)
	}
	return err
}

// TakeRefusal reports whether a write has found no room since the last call.
func (f *Finisher) TakeRefusal() bool { return f.refused.Load() && f.refused.Swap(false) }
