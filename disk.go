package rocketstore

import (
	"fmt"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// DiskFullError reports that puts are refused because too much of the disk is in use ([Retention].RefuseRatio). It matches
// [ErrDiskFull].
type DiskFullError struct {
	Usage mappedfile.Usage // at the last measurement
	Limit float64
}

func (e *DiskFullError) Error() string {
	return fmt.Sprintf("disk full: puts are refused: %.1f %% of it is in use, the limit is %.1f %%", 100*e.Usage.Ratio(), 100*e.Limit)
}

// Unwrap makes the error match [ErrDiskFull].
func (e *DiskFullError) Unwrap() []error { return []error{ErrDiskFull} }

// DiskUse returns the used share of the log's file system, from 0 to 1. It fails where that is unknown, as with some file layers in Options.FS.
//
// Deprecated: Use [Store.DiskSpace] and the Ratio of its result.
func (s *Store) DiskUse() (float64, error) {
	u, err := s.retention.Usage()
	return u.Ratio(), err
}

// DiskSpace returns the used and total bytes of the log's file system. It fails where they are unknown.
func (s *Store) DiskSpace() (mappedfile.Usage, error) { return s.retention.Usage() }

// saveState runs a save that can be repeated. On a full disk it may use the reserve.
//
// The comment of internal/engine/reserve explains how a store gets out of a full disk.
func (s *Store) saveState(save func() error) error {
	defer s.steps.Add()
	return s.reserve.Do(reserve.State, save)
}
