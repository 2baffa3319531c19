package inspect

import (
	"context"

	"github.com/rocketstore/rocketstore/inspect/internal/backup"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
)

// SnapshotTarget is the directory that receives a snapshot. Names are relative to the store directory.
//
// Its methods:
//
//	// Share clones or hard-links a file of the store. If it returns errors.ErrUnsupported, the file is copied.
//	Share(name string) error
//	// Create creates a zero-filled file and its parent folders.
//	Create(name string, size int64) (SnapshotFile, error)
//	// Open opens a file that was created.
//	Open(name string) (SnapshotFile, error)
//	// Mkdir creates an empty folder.
//	Mkdir(name string) error
type SnapshotTarget = backup.Target

// ResumableTarget is a [SnapshotTarget] that keeps the copies of an interrupted snapshot. A version is an opaque text that
// changes with the store's file. The target must discard earlier copies that the snapshot does not reuse.
//
// Its methods:
//
//	SnapshotTarget
//	// Reuse reports whether the target has a complete copy of this version, which then belongs to the snapshot.
//	Reuse(name, version string) bool
//	// Copied announces that a copy is complete and will not be changed.
//	Copied(name, version string) error
type ResumableTarget = backup.ResumableTarget

// SnapshotFile is one file of a snapshot: an io.ReaderAt, io.WriterAt and io.Closer.
//
// Its methods:
//
//	io.ReaderAt
//	io.WriterAt
//	io.Closer
type SnapshotFile = snapshot.TargetFile

// Snapshot summarizes a finished snapshot.
//
// Its fields:
//
//	At     int64 // start of the snapshot in ms
//	LogEnd int64 // end of the last included record
//	Clean  bool  // the store was stopped cleanly
//	Shared int   // files that are clones or hard links
//	Copied int
//	Bytes  int64 // copied
//	// LeftOut counts the omitted non-zero bytes after the last record: a write in progress or a torn record.
//	LeftOut int64
type Snapshot = backup.Result

// Snapshot backs up a store, even while a broker writes to it. The target chooses the modes of its files, which may hold passwords.
//
// It copies the derived files first and the log last,
// so nothing in the backup points past its log. Opening the backup dispatches the remaining records. Full segments
// are shared if possible, and other files are copied sparsely. Incomplete writes and the lock file are omitted.
// Missing and truncated segments of the log are reported; the backup is still made. The same holds for tiered
// storage that is not found. Otherwise the backup gets a copy of it.
func (d *Dir) Snapshot(ctx context.Context, to SnapshotTarget, report func(Finding)) (*Snapshot, error) {
	return backup.Run(ctx, d.configured(), to, report)
}
