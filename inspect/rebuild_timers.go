package inspect

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/safefile"
	"github.com/rocketstore/rocketstore/internal/timerindex"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// RebuildTimers derives the timer log, the wheel and their checkpoint from the commit log, and replaces those in another
// directory. It keeps RocketMQ's progress. It returns the number of waiting timers, with those of work queues.
func (d *Dir) RebuildTimers(ctx context.Context, to mappedfile.FS, report func(Finding)) (waiting int64, err error) {
	return d.rebuildTimers(ctx, to, func(s *timerSource) error { return s.useLog(ctx, 0) }, report)
}

// makeTimers is the last step of a rebuild. A store that never had a timer gets no files, and keeps sound ones.
func (b *builder) makeTimers(ctx context.Context) (err error) {
	var t timers
	if err := t.readProgress(b.dir); err != nil || t.inRocksDB { // a wheel beside RocksDB would deliver each timer twice
		if err != nil {
			b.deliver(Finding{Kind: Unreadable, Severity: Warning, File: timerlog.CheckpointFile, Text: "the timer files were not rebuilt: " + err.Error()})
		}
		return nil
	}
	locate := func(*timerSource) error { return nil }
	if first := b.progress.FirstTimer; first != nil {
		locate = func(s *timerSource) error { return s.useLog(ctx, *first) }
	} else {
		sound := true
		err := checkTimers(ctx, b.dir, func(f Finding) { sound = sound && f.Severity == Info })
		if sound || err != nil {
			return ctx.Err() // unreadable files do not stop a rebuild
		}
	}
	b.made.Timers, err = b.dir.rebuildTimers(ctx, b.to, locate, b.deliver)
	if err != nil {
		return err
	}
	return safefile.Replace(b.to, derive.TimerSourceFile, t.checkpoint.Append(nil), 0o640)
}

func (d *Dir) rebuildTimers(ctx context.Context, to mappedfile.FS, locate func(*timerSource) error, report func(Finding)) (waiting int64, err error) {
	err = d.withTimers(ctx, locate, func(t *timers) error {
		if t.inferred {
			report(Finding{
				Kind: NoTimerProgress, Severity: Warning, File: timerlog.CheckpointFile,
				Text: "the file is missing or wrong; the log shows that all timers before " + timeText(t.progress.ReadTime) + " were delivered, and later deliveries may repeat",
			})
		}
		shape, err := timerlog.ReadShape(lenientFS{d.mapped()})
		if err != nil {
			return err
		}
		state := t.index.State(ctx, t, time.Now().UnixMilli())
		if t.progress.Enqueued > 0 {
			state = carry(state, t.progress)
		}
		seed := t.checkpoint // Write keeps the shape and the data version that it finds
		seed.Shape, seed.Carried = shape, !seed.Own
		if err := timerlog.WriteCheckpoint(to, seed); err != nil {
			return err
		}
		waiting = t.index.Waiting(timerindex.Any).Len()
		return timerlog.Write(to, state)
	})
	return waiting, err
}

// carry returns the state as of RocketMQ's progress, so that the new checkpoint ends the same timers as the old one.
func carry(s timerlog.State, p timerindex.Progress) timerlog.State {
	all, end := s.Waiting, min(s.End, p.Enqueued)
	s.Carried, s.Now, s.Earliest, s.First, s.End = true, p.ReadTime, p.ReadTime, min(s.First, end), end
	s.Waiting = func(yield func(timerlog.Timer, error) bool) {
		for t, err := range all {
			if t.Out = max(t.Out, p.ReadTime); err == nil && t.QueueOffset >= end || !yield(t, err) {
				return
			}
		}
	}
	return s
}
