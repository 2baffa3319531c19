package main

import (
	"errors"
	"os"

	"github.com/rocketstore/rocketstore/internal/snapshot"
)

const (
	// snapshotSaveEvery is about how much copying a kill can waste, in bytes. A file counts as at least snapshotFileCost.
	snapshotSaveEvery = 256 << 20
	snapshotFileCost  = 32 << 10
)

// snapshotDir is the directory of a snapshot that a later run can resume.
type snapshotDir struct {
	snapshot.Dir
	work    *workDir
	journal *copyJournal
	reused  int // files
}

// Reuse implements inspect.ResumableTarget.
func (s *snapshotDir) Reuse(name, version string) bool {
	if c, err := describeCopy(s.File(name), name, version); err != nil || c != s.journal.earlier[name] {
		return false
	}
	s.Keep(name)
	s.reused++
	return true
}

// Copied implements inspect.ResumableTarget.
func (s *snapshotDir) Copied(name, version string) error {
	c, err := describeCopy(s.File(name), name, version)
	if err != nil {
		return err
	}
	s.journal.pending = append(s.journal.pending, c)
	if s.Unsaved += snapshotFileCost; s.Unsaved < snapshotSaveEvery {
		return nil
	}
	return s.save()
}

func exists(file string) bool {
	_, err := os.Lstat(file)
	return err == nil
}

// Share implements inspect.SnapshotTarget.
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
