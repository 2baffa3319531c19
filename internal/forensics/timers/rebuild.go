package timers

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// Rebuild derives the timer log, the wheel and their checkpoint from the commit log, and replaces those in another
// directory. It keeps RocketMQ's progress. It returns the number of waiting timers, with those of work queues.
func Rebuild(ctx context.Context, d *read.Dir, to mappedfile.FS, report func(finding.Finding)) (waiting int64, err error) {
	return rebuildTimers(ctx, d, to, useLog(ctx, 0), report)
}

// RebuildFrom is Rebuild as the last step of a full rebuild, which knows the physical offset of the first timer, if any.
// A store that never had a timer gets no files, and keeps sound ones.
func RebuildFrom(ctx context.Context, d *read.Dir, to mappedfile.FS, first *int64, report func(finding.Finding)) (waiting int64, err error) {
	var t state
	if err := t.readProgress(d); err != nil || t.inRocksDB { // a wheel beside RocksDB would deliver each timer twice
		if err != nil {
			report(finding.Finding{
				Kind: finding.Unreadable, Severity: finding.Warning, File: timerlog.CheckpointFile,
				Text: "the timer files were not rebuilt: " + err.Error(),
			})
		}
		return 0, nil
	}
	locate := func(*read.Source) error { return nil }
	if first != nil {
		locate = useLog(ctx, *first)
	} else {
		sound := true
		err := Check(ctx, d, func(f finding.Finding) { sound = sound && f.Severity == finding.Info })
		if sound || err != nil {
			return 0, ctx.Err() // unreadable files do not stop a rebuild
		}
	}
	waiting, err = rebuildTimers(ctx, d, to, locate, report)
	if err != nil {
		return waiting, err
	}
	return waiting, safefile.Replace(to, layout.TimerSource, t.checkpoint.Append(nil), 0o640)
}

func rebuildTimers(ctx context.Context, d *read.Dir, to mappedfile.FS, locate func(*read.Source) error, report func(finding.Finding)) (waiting int64, err error) {
	err = withState(ctx, d, locate, func(t *state) (err error) {
		if t.progress.Inferred {
			report(finding.Finding{Kind: finding.NoTimerProgress, Severity: finding.Warning, File: timerlog.CheckpointFile, Text: t.progress.Explain(finding.Time)})
		}
		old := t.checkpoint
		if old.Shape, err = timerlog.ReadShape(d.Lenient()); err != nil {
			return err
		}
		waiting = t.index.Waiting(timerindex.Any).Len()
		return t.index.WriteWheel(ctx, t, to, old, t.progress.Progress, time.Now().UnixMilli())
	})
	return waiting, err
}
