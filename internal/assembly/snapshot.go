package assembly

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
)

// Snapshot is rocketstore.Store.Snapshot.
func (s *Store) Snapshot(ctx context.Context, dir string) error {
	if err := cmp.Or(s.CheckOpenForWriting(), ctx.Err()); err != nil {
		return err
	}
	cuts := s.Truncations()
	from := s.snapshotSource()
	_ = s.WaitWritten(ctx) // opening the backup dispatches the rest
	err := s.SaveProgress()
	if err == nil {
		err = from.CopyTo(ctx, dir, func() error {
			if s.Truncations() != cuts {
				return ErrTruncated
			}
			return s.SyncLog() // a power cut must not leave the backup ahead of the store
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
