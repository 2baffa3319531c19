package resume

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/engine/workdir"
	"github.com/rocketstore/rocketstore/internal/forensics/backup"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

const (
	// snapshotSaveEvery is about how much copying a kill can waste, in bytes. A file counts as at least snapshotFileCost.
	snapshotSaveEvery = 256 << 20
	snapshotFileCost  = 32 << 10
)

// Snapshot makes or resumes a snapshot. After a failure it removes its files, unless they include an earlier run's work.
// If it has continued such work, it calls resumed with the number of files that it did not copy again.
func Snapshot(ctx context.Context, d *read.Dir, target snapshot.Dir, to string, report func(finding.Finding), resumed func(reused int)) (_ *backup.Result, err error) {
	t := &snapshotDir{Dir: target}
	if t.work, err = workdir.Open(filepath.Clean(to)+".partial", "snapshot of "+absolutePath(t.From.Dir)); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.work.Close()) }()
	t.Path = t.work.Result()
	if t.journal, err = loadCopyJournal(t.work.File("copies")); err != nil {
		return nil, err
	}
	if t.work.Resumed {
		t.Withdraw = t.journal.withdraw
	}
	s, err := backup.Run(ctx, d, t, report)
	if err == nil {
		err = t.save()
	}
	if err == nil {
		err = t.Finish(to)
	}
	switch {
	case errors.Is(err, context.Canceled):
		return nil, errors.Join(workdir.Resumable(err, t.work.Path), t.save()) // the next run reuses the finished files
	case err != nil && t.work.Resumed:
		return nil, workdir.Resumable(err, t.work.Path)
	case t.work.Resumed:
		resumed(t.reused)
	}
	return s, errors.Join(err, t.work.Remove())
}

// snapshotDir is the directory of a snapshot that a later run can resume.
type snapshotDir struct {
	snapshot.Dir
	work    *workdir.Work
	journal *copyJournal
	reused  int // files
}

// Reuse implements snapshot.Keeper.
func (s *snapshotDir) Reuse(name, version string) bool {
	if c, err := describeCopy(s.File(name), name, version); err != nil || c != s.journal.earlier[name] {
		return false
	}
	s.Keep(name)
	s.reused++
	return true
}

// Copied implements snapshot.Keeper.
func (s *snapshotDir) Copied(name, version string) error {
	c, err := describeCopy(s.File(name), name, version)
	if err != nil {
		return err
	}
	s.journal.pending = append(s.journal.pending, c)
	s.Unsaved += snapshotFileCost
	if s.Unsaved < snapshotSaveEvery {
		return nil
	}
	return s.save()
}

// Share implements snapshot.Target.
func (s *snapshotDir) Share(name string) error {
	if s.journal.earlier[name].Version != "" { // an attempt to share would discard that copy
		return errors.ErrUnsupported
	}
	return s.Dir.Share(name)
}

// save makes the copies so far durable, and lists them for a later run.
func (s *snapshotDir) save() error {
	if err := s.Sync(); err != nil {
		return err
	}
	return s.journal.flush()
}
