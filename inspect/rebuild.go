package inspect

import (
	"context"
	"io/fs"

	"github.com/rocketstore/rocketstore/inspect/internal/rebuild"
	"github.com/rocketstore/rocketstore/inspect/internal/timers"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Derived selects structures that are derived from the commit log. States and Redo exist only in 3.1.
//
// Its fields:
//
//	Queues, Index, States, Redo, Checkpoint bool
//	// Timers selects the timer log, the wheel and their checkpoint, if the store has timers.
//	Timers bool
type Derived = rebuild.Derived

// RebuildOptions configure [Dir.Rebuild].
//
// Its fields:
//
//	Derived
//	// Dialect is the line whose rules are followed. Default: the line that wrote the directory.
//	Dialect string
//	// Sizes are the sizes of the new files. A zero field means the directory's size, or else RocketMQ's default.
//	Sizes Sizes
//	// DelayLevels is the messageDelayLevel for delayed messages that have no queue unit. Existing units keep their
//	// delivery times, and a unit that contradicts the levels is an error. The default comes from the store's marker, then
//	// from the units, then from the dialect.
//	DelayLevels string
//	// RebuiltPart limits the rebuild. The zero value rebuilds everything.
//	RebuiltPart
//	// SaveEvery is the number of log bytes after which the progress is saved. Default: 256 MiB, plus 128 KiB per file.
//	SaveEvery int64
type RebuildOptions = rebuild.Options

// Rebuilt counts what a rebuild wrote.
//
// Its fields:
//
//	Records    int64 // log records processed
//	Queues     int
//	Units      int64
//	IndexFiles int
//	Keys       int64
//	States     int64 // records of the state table
//	RedoUnits  int64
//	Timers     int64 // that wait
//	// LastStoreTime is the store time of the last record, ms; the checkpoint holds it.
//	LastStoreTime int64
//	// ResumedAt is the physical offset at which an interrupted rebuild continued, or 0.
//	ResumedAt int64
type Rebuilt = rebuild.Result

// Rebuild derives structures from the commit log and writes them to another, empty directory. Like [Dir.Log], it
// reports and skips damage in the log.
//
// If the directory holds an interrupted rebuild, Rebuild resumes it and repeats its findings. The log may have grown
// meanwhile. If the records already processed or the options differ, the error matches [ErrCannotResume].
func (d *Dir) Rebuild(ctx context.Context, to mappedfile.FS, o RebuildOptions, report func(Finding)) (*Rebuilt, error) {
	return rebuild.Run(ctx, d.configured(), to, o, report)
}

// Deriver returns the rules that derive queue units and index keys from this store's records. Delayed messages keep the
// delivery times of their stored units; delayLevels is as in [RebuildOptions]. Call release when done.
func (d *Dir) Deriver(delayLevels string, report func(Finding)) (deriver *recovery.Deriver, release func(), err error) {
	return d.configured().Deriver(delayLevels, report)
}

// RebuiltFile marks the result of an unfinished or partial rebuild.
const RebuiltFile = rebuild.SummaryFile

// ErrInterrupted means that a directory holds the result of an interrupted or failed rebuild.
var ErrInterrupted = rebuild.ErrInterrupted

// RebuiltPart is the part of a store that a rebuild covers. The zero value is the whole store.
//
// Its fields:
//
//	// From (inclusive) and To (exclusive) bound the physical offsets. To 0 means the end of the log.
//	From int64
//	To   int64
//	// Topic, if set, selects that topic's queues, without light queues. Queue, if set, selects one of them.
//	Topic string
//	Queue *int32
//
// Its methods:
//
//	Tree() string
type RebuiltPart = rebuild.RebuiltPart

// ReadRebuilt returns the part that a rebuilt directory covers. The error matches [ErrInterrupted] if the rebuild
// did not finish, and [mappedfile.ErrCorrupt] if its summary is invalid.
func ReadRebuilt(fsys fs.FS) (p RebuiltPart, err error) { return rebuild.ReadPart(fsys) }

// ErrCannotResume means that an interrupted rebuild does not fit the log or the options, or that its files are damaged.
var ErrCannotResume = rebuild.ErrCannotResume

// RebuildTimers derives the timer log, the wheel and their checkpoint from the commit log, and replaces those in another
// directory. It keeps RocketMQ's progress. It returns the number of waiting timers, with those of work queues.
func (d *Dir) RebuildTimers(ctx context.Context, to mappedfile.FS, report func(Finding)) (waiting int64, err error) {
	return timers.Rebuild(ctx, d.configured(), to, report)
}
