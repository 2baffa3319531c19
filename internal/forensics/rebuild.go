package forensics

import (
	"context"
	"io/fs"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Rebuild derives structures from the commit log and writes them to another, empty directory. Like [Dir.Log], it
// reports and skips damage in the log.
//
// If the directory holds an interrupted rebuild, Rebuild resumes it and repeats its findings. The log may have grown
// meanwhile. If the records already processed or the options differ, the error matches [ErrCannotResume].
func (d *Dir) Rebuild(ctx context.Context, to mappedfile.FS, o rebuild.Options, report func(finding.Finding)) (*rebuild.Result, error) {
	return rebuild.Run(ctx, d.configured(), to, o, report)
}

// Deriver returns the rules that derive queue units and index keys from this store's records. Delayed messages keep the
// delivery times of their stored units; delayLevels is as in [RebuildOptions]. Call release when done.
func (d *Dir) Deriver(delayLevels string, report func(finding.Finding)) (deriver *recovery.Deriver, release func(), err error) {
	return d.configured().Deriver(delayLevels, report)
}

// ReadRebuilt returns the part that a rebuilt directory covers. The error matches [ErrInterrupted] if the rebuild
// did not finish, and [mappedfile.ErrCorrupt] if its summary is invalid.
func ReadRebuilt(fsys fs.FS) (p rebuild.RebuiltPart, err error) { return rebuild.ReadPart(fsys) }

// RebuildTimers derives the timer log, the wheel and their checkpoint from the commit log, and replaces those in another
// directory. It keeps RocketMQ's progress. It returns the number of waiting timers, with those of work queues.
func (d *Dir) RebuildTimers(ctx context.Context, to mappedfile.FS, report func(finding.Finding)) (waiting int64, err error) {
	return timers.Rebuild(ctx, d.configured(), to, report)
}
