package identify

import (
	"context"
	"path"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/recovery"
)

// root examines the top-level names, the abort file and the checkpoint.
func (s *survey) root(ctx context.Context) error {
	entries, err := s.dir.List(".")
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !s.dir.KnownInRoot(e.Name) {
			s.id.Other = append(s.id.Other, e.Name)
		}
		if what := layout.Of(e.Name).What; what != "" && !s.isUnused(e.Name) {
			s.id.Recognised = append(s.id.Recognised, read.Recognised{What: what, Path: e.Name})
		}
	}
	if err := s.config(ctx); err != nil {
		return err
	}
	s.id.Clean = s.dir.Clean()
	return s.checkpoint(ctx)
}

// isUnused reports whether a name is the folder for compacted topics, which RocketMQ 5 creates even if it has none.
func (s *survey) isUnused(name string) bool {
	if name != layout.Compaction {
		return false
	}
	topics, err := compacted.Topics(s.dir.Mapped())
	return err == nil && len(topics) == 0
}

func (s *survey) config(ctx context.Context) error {
	entries, err := s.dir.List(derive.ConfigDir)
	if err != nil {
		return finding.Tolerate(ctx, derive.ConfigDir, err, s.report)
	}
	for _, e := range entries {
		if f := layout.Of(path.Join(layout.Config, e.Name)); f.What != "" && path.Base(f.Name) == e.Name { // not its siblings
			s.id.Recognised = append(s.id.Recognised, read.Recognised{What: f.What, Path: f.Name})
		}
	}
	parts, _ := s.dir.Layout() // reading the log reports the error
	s.id.Modes = read.UnusualParts(&parts)
	for _, db := range s.dir.Databases() {
		if db.Holds == layout.OfAccess {
			s.id.Recognised = append(s.id.Recognised, read.Recognised{What: db.What, Path: db.Name})
		}
	}
	if inside, err := s.dir.List(derive.QueueDir); err == nil && read.IsRocksDB(inside) && !read.HasFolder(inside) {
		s.id.Recognised = append(s.id.Recognised, read.Recognised{What: "queues in RocksDB", Path: derive.QueueDir})
	}
	return nil
}

func (s *survey) checkpoint(ctx context.Context) error {
	if !s.dir.Exists(derive.CheckpointFile) {
		return nil
	}
	c, damaged, err := recovery.ReadCheckpoint(s.dir.Mapped())
	if err != nil {
		return finding.Tolerate(ctx, derive.CheckpointFile, err, s.report)
	}
	if find, ok := finding.OfCorruption(damaged, finding.BadFile); ok {
		s.report(find)
		return nil
	}
	s.id.Checkpoint = &Checkpoint{c.Physic, c.Logics, c.Index, c.MasterFlushed, c.ConfirmOffset}
	return nil
}
