package backup

import (
	"cmp"
	"context"
	"io/fs"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/restore"
	"github.com/rocketstore/rocketstore/internal/format/pack"
)

// ErrAmbiguous means that several histories were written at the same time, so [Point].History must name one.
var ErrAmbiguous = history.ErrAmbiguous

// Point selects a moment of a backup. The zero value is the newest.
type Point struct {
	// History is an id that "storectl backup list" shows. Default: the newest history, if the others ended before it began; see [ErrAmbiguous].
	// With Until, the default is the history that was live then.
	History string
	// Since starts the log with the segment of that time. Default: where the store's log then started. An earlier time brings
	// back expired messages. A later one leaves out all that the older segments and the kept files hold, also timers and values.
	Since time.Time
	// Until ends the log before the first record with a later store time.
	Until time.Time
	// To ends the log at a physical offset instead, or before the record or atomic batch around it.
	To int64
}

// RestoreOptions configure [Backup.Restore]. The zero value, and nil, work.
type RestoreOptions struct {
	// Progress receives the bytes done and the total of the phases "fetch", "check" and "replay".
	Progress func(phase string, done, total int64)
}

// Restored describes a restored store.
type Restored struct {
	History          string
	LogStart, LogEnd int64 // physical offsets
	// Time is the store time of the last record. Settings and consumer offsets are those of StateTime. Each is zero if there is none.
	Time, StateTime time.Time
	// OverdueTimers counts the timed messages that are delivered as soon as the store runs.
	OverdueTimers int64
	// Reused is how many bytes of the log an interrupted restore had fetched already.
	Reused int64
	// NeedsRepair means that recovery refuses or shortens the log, as when the log was damaged before its upload. Warnings say what to do.
	NeedsRepair bool
	Warnings    []string
}

// Restore makes a store in dir that this library and RocketMQ can open. Consumers may get a message again, but skip none.
// For RocketMQ, that holds only if they have stopped, and their groups have offsets.
// The store does not inherit the backup's address.
//
// If dir exists, the error matches fs.ErrExist. It appears only when the store is complete and durable. Until then the work is in
// dir + ".partial", and a later call continues it. If an object is missing or damaged, the error names the ranges that work.
// Only "storectl restore" goes back before the first state if the log is damaged, or if retention has deleted what that needs.
func (b *Backup) Restore(ctx context.Context, dir string, at Point, o *RestoreOptions) (*Restored, error) {
	l, err := b.list(ctx)
	if err != nil {
		return nil, err
	}
	res, err := restore.Dir(ctx, l, dir, restore.Point(at), restore.Options{Progress: cmp.Or(o, &RestoreOptions{}).Progress})
	return (*Restored)(res), err
}

// FS shows a point as a store directory, for package inspect. That store has crashed, and has neither queues nor an index.
// Before the first state, its consumer offsets may be ahead of its log. Reads fetch whole packs, and end with ctx.
func (b *Backup) FS(ctx context.Context, at Point) (fs.FS, error) {
	l, err := b.list(ctx)
	if err != nil {
		return nil, err
	}
	return restore.FS(ctx, l, restore.Point(at))
}

func (b *Backup) list(ctx context.Context) (*history.Listing, error) {
	return history.ListReadable(ctx, bucket.Logged(b.given, b.opts.Logger), (*pack.Keys)(b.opts.Keys))
}
