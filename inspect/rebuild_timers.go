package inspect

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/systopic"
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
	return err
}

func (d *Dir) rebuildTimers(ctx context.Context, to mappedfile.FS, locate func(*timerSource) error, report func(Finding)) (waiting int64, err error) {
	err = d.withTimers(ctx, locate, func(t *timers) error {
		if t.checkpointErr != nil && !t.inRocksDB {
			if err := t.inferProgress(ctx, report); err != nil {
				return err
			}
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

// deliveryKey holds what a timer and its delivered copy have in common.
type deliveryKey struct {
	topic, key string
	out, born  int64
	bodyCRC    uint32
}

func deliveryKeyOf(r *commitlog.Record) (deliveryKey, bool) {
	t, ok := timerindex.Parse(r)
	if !ok {
		return deliveryKey{}, false
	}
	if string(r.Topic) != systopic.Timer {
		t.Topic = r.Topic
	}
	return deliveryKey{string(t.Topic), string(t.Key), t.Out, r.BornTimestamp, uint32(r.BodyCRC)}, true
}

// inferProgress replaces a lost checkpoint by looking for delivered copies in the log. The read time stops at the first
// timer without a copy, so nothing is lost.
func (t *timers) inferProgress(ctx context.Context, report func(Finding)) error {
	open := make(map[deliveryKey]int)
	var readTime int64
	err := t.log.dir.eachServed(ctx, 0, func(r *LogRecord) {
		switch key, ok := deliveryKeyOf(&r.Record); {
		case !ok:
		case string(r.Topic) == systopic.Timer:
			if t.index.Waits(r.QueueOffset) {
				open[key]++
			}
		case open[key] > 0:
			if open[key]--; open[key] == 0 {
				delete(open, key)
			}
			readTime = max(readTime, timerindex.OutOf(key.out+1)+1000)
		}
	})
	if err != nil || readTime == 0 {
		return err
	}
	for key := range open {
		readTime = min(readTime, timerindex.OutOf(key.out+1))
	}
	t.progress = timerindex.Progress{ReadTime: readTime, Enqueued: t.queues[systopic.Timer].end}
	t.index.Adopt(t.progress)
	report(Finding{
		Kind: NoTimerProgress, Severity: Warning, File: timerlog.CheckpointFile,
		Text: "the file is missing or damaged; the log shows that all timers before " + timeText(readTime) + " were delivered, and later deliveries may repeat",
	})
	return nil
}
