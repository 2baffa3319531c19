package rocketstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
)

// Snapshot backs the store up once into dir, while [Options].Backup uploads the store continuously. It works as `storectl
// snapshot` does, and puts, reads and retention go on. The backup is a store with every earlier put, batch and consumer offset,
// except messages that retention deletes meanwhile. [Open] recovers it as after a crash. The backup of a group's member is a lone
// store.
//
// dir is a path of the operating system, even with [Options].FS. It must be outside the store, and its parent must exist.
// If dir exists, the error matches fs.ErrExist. It appears only when the backup is complete and durable. A kill may leave
// a folder whose name begins with dir + ".partial".
//
// Full files are cloned where the file system can do that, and all others are copied, so no later write reaches the backup.
// No file is more readable than its original. The backup has tiered storage inside, and finds it without [Options].TieredDir.
//
// ctx is checked between files. [Store.Truncate] during the call makes it fail with [ErrTruncated], and [Store.Close] with
// [ErrClosed]. The store must be able to save its offsets: for a read-only store or a full disk, use `storectl snapshot`.
func (s *Store) Snapshot(ctx context.Context, dir string) error {
	if err := cmp.Or(s.checkOpenForWriting(), ctx.Err()); err != nil {
		return err
	}
	cuts := s.Truncations()
	from := s.snapshotSource()
	_ = s.waitWritten(ctx) // opening the backup dispatches the rest
	err := s.saveProgress()
	if err == nil {
		err = from.CopyTo(ctx, dir, func() error {
			if s.Truncations() != cuts {
				return ErrTruncated
			}
			return s.syncLog() // a power cut must not leave the backup ahead of the store
		})
	}
	if err != nil {
		return fmt.Errorf("snapshot to %s: %w", dir, err)
	}
	return nil
}

func (s *Store) snapshotSource() *snapshot.OpenStore {
	from := &snapshot.OpenStore{
		Files: s.fsys, Home: snapshot.Home{Dir: s.dir}, CommitLog: s.log,
		Index: index.Shape{Slots: s.shape.indexSlots, Entries: s.shape.indexEntries},
	}
	from.Options.Tiered.Dir = s.opts.TieredDir
	if s.opts.TieredDir == "" {
		from.Options.WithoutTiered = func(err error) { s.opts.Logger.Warn("the snapshot lacks tiered storage, like the store", "err", err) }
	}
	if inuse.Pins(s.fsys) {
		from.OpenFiles = &s.cuts.copies
	}
	if s.opts.FS != nil || from.OpenFiles != nil {
		from.Options.WithoutRounds = s.compactor.Hold
	}
	if s.logDir != nil {
		from.Home.Logs = slices.Concat(s.logDir.Dirs, s.logDir.ReadOnly)
	}
	return from
}
