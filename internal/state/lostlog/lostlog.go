// Package lostlog tells a store that has lost its log from one that never had a message. Recovery and the tools both ask it.
//
// Queues and index are the plainest witnesses, but they often lie on the log's volume. So this package reads the small files.
// The marker and the checkpoint know only of records that a checkpoint has covered. Until the first one, the empty file
// [layout.Begun] stands in. Like a queue's unit, it follows the append and may precede the sync, so a power cut can explain it.
//
// Whoever empties a log on purpose first withdraws these signs.
package lostlog

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Log describes a commit log that has no record.
type Log struct {
	HasSegments bool
	Start       int64 // physical offset; earlier records have expired
}

// Witness returns a file that shows that the log should have records, or "". Unreadable files claim nothing.
// syncedAt is the store time up to which the checkpoint file calls the log durable.
func (l Log) Witness(fsys mappedfile.FS, syncedAt int64) string {
	marker, err := derive.LoadMarker(fsys)
	if err == nil && marker.Clean != nil {
		stop := marker.Clean
		mayEndInRecord := l.HasSegments && stop.LogEnd >= 0 // a copy may close with a part of its first record
		if stop.Dispatched > l.Start && !mayEndInRecord {
			return layout.Marker
		}
		if stop.LogEnd > 0 && stop.LastRecord >= l.Start {
			return layout.Marker
		}
	}
	if l.HasSegments { // the other signs do not show whether their records have expired
		return ""
	}
	if syncedAt > 0 {
		return layout.Checkpoint
	}
	if begun, _ := safefile.Exists(fsys, layout.Begun); begun {
		return layout.Begun
	}
	return ""
}

// MarkBegun records that the log has got its first segment. After a failure, only the next checkpoint shows that.
func MarkBegun(fsys mappedfile.FS) {
	if f, err := fsys.OpenFile(layout.Begun, os.O_RDWR|os.O_CREATE, 0o640); err == nil {
		_ = f.Close() // it is empty
	}
}

// Unmark takes [MarkBegun] back.
func Unmark(fsys mappedfile.FS) error {
	if begun, err := safefile.Exists(fsys, layout.Begun); !begun {
		return err
	}
	return fsys.Remove(layout.Begun)
}

// WithdrawMarker makes the store's marker claim no record. A full disk leaves that to the next marker.
func WithdrawMarker(fsys mappedfile.FS) error {
	marker, err := derive.LoadMarker(fsys)
	if err != nil || derive.LogEndAt(marker.Clean) == 0 {
		return err
	}
	marker.Clean = &ownfile.CleanStop{LogEnd: -1, LastRecord: -1, Boot: marker.Clean.Boot}
	err = ownfile.SaveMarker(fsys, marker)
	if errors.Is(err, syscall.ENOSPC) {
		return nil
	}
	return err
}

// IsFragment reports whether a folder lacks all files that even a store without messages has. A program may prepare a new store
// in that way, but to a reader it is an incomplete copy.
func IsFragment(fsys fs.FS) bool {
	for _, name := range []string{layout.Checkpoint, layout.Abort, layout.Marker, layout.CommitLog} {
		if _, err := fs.Stat(fsys, name); !errors.Is(err, fs.ErrNotExist) {
			return false
		}
	}
	return true
}
