package derive

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The journal of a repair is KeepDir/JournalPrefix<number>/JournalFile.
const (
	JournalPrefix = "repair."
	JournalFile   = "journal.json"
	// OpenedFile beside a journal says that an earlier release has opened the store for writing while the repair was unfinished.
	OpenedFile = "opened"
)

// KeepDir returns the folder for new journals and cut bytes. Root and the store's owner get the same answer.
func KeepDir(fsys mappedfile.FS) string {
	entries, _ := fsys.ReadDir(".") // writing to the folder reports the error
	ofRoot, otherOwner := false, false
	for _, e := range entries {
		switch info, err := e.Info(); {
		case e.Name() == layout.OwnLostAndFound:
			return layout.OwnLostAndFound
		case err != nil:
		case e.Name() == layout.LostAndFound:
			ofRoot = volume.OwnedByRoot(info)
		case !volume.OwnedByRoot(info):
			otherOwner = true
		}
	}
	ofVolume := ofRoot && otherOwner
	if _, err := fsys.ReadDir(layout.LostAndFound); ofVolume || errors.Is(err, fs.ErrPermission) {
		return layout.OwnLostAndFound
	}
	return layout.LostAndFound
}

// JournalDirs returns the paths that may be folders of journals. It skips a layout.LostAndFound that it may not read.
func JournalDirs(fsys mappedfile.FS) (dirs []string, failed error) {
	for _, keep := range []string{layout.LostAndFound, layout.OwnLostAndFound} {
		entries, err := fsys.ReadDir(keep)
		if ofVolume := keep == layout.LostAndFound && errors.Is(err, fs.ErrPermission); !ofVolume && !errors.Is(err, fs.ErrNotExist) {
			failed = errors.Join(failed, err)
		}
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), JournalPrefix) {
				dirs = append(dirs, path.Join(keep, e.Name()))
			}
		}
	}
	return dirs, failed
}

// UnfinishedRepairs returns the folders of the repairs that stopped halfway. It skips what it cannot read.
func UnfinishedRepairs(fsys mappedfile.FS) (dirs []string) {
	all, _ := JournalDirs(fsys)
	for _, dir := range all {
		if h := readJournalHead(fsys, dir); h.state == "begun" || h.state == "undoing" {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// journalHead holds the members of a journal that come before its steps, which can take megabytes.
type journalHead struct {
	state, marker string
	logEnd        *int64
}

// readJournalHead returns the members that it can read.
func readJournalHead(fsys mappedfile.FS, dir string) (h journalHead) {
	b, _ := safefile.ReadPrefix(fsys, path.Join(dir, JournalFile), 256)
	d := json.NewDecoder(bytes.NewReader(b))
	for _, err := d.Token(); err == nil && d.More(); {
		var value any = new(json.RawMessage)
		switch key, _ := d.Token(); key { // after an error, Decode fails too
		case "state":
			value = &h.state
		case "note":
			value = &h.marker
		case "logEnd":
			value = &h.logEnd
		}
		err = d.Decode(value)
	}
	return h
}

// CheckVersion refuses a store that a newer release has written.
func CheckVersion(marker *ownfile.Marker) error {
	if marker.FormatVersion > layout.FormatVersion {
		return fmt.Errorf("%s: the store has format version %d, but this release knows only those up to %d; use a newer release",
			layout.Marker, marker.FormatVersion, layout.FormatVersion)
	}
	return nil
}

// LoadMarker is [ownfile.LoadMarker] for a reader of the log. A repair that cuts the log leaves the marker as it is, and so does RocketMQ.
// So until the store writes its next marker, LoadMarker drops what the marker claims past such a cut.
// A missing marker counts as empty.
func LoadMarker(fsys mappedfile.FS) (*ownfile.Marker, error) {
	marker, err := ownfile.LoadMarker(fsys)
	if errors.Is(err, fs.ErrNotExist) {
		return &ownfile.Marker{}, nil
	}
	if err != nil || marker.Clean == nil {
		return marker, err
	}
	dirs, _ := JournalDirs(fsys) // without its journal, a cut looks like a lost end
	for _, dir := range dirs {
		h := readJournalHead(fsys, dir)
		if h.logEnd == nil || h.state == "undone" || *h.logEnd < 0 || *h.logEnd >= marker.Clean.Dispatched {
			continue
		}
		if sum, err := MarkerSum(fsys); err == nil && sum == h.marker {
			marker.Clean = stopBefore(*marker.Clean, *h.logEnd)
		}
	}
	return marker, nil
}

// stopBefore returns what is still true of a stop after the log was cut at a physical offset.
func stopBefore(s ownfile.CleanStop, at int64) *ownfile.CleanStop {
	s.LogEnd, s.Dispatched = min(s.LogEnd, at), at
	s.LastRecord, s.RedoEnd, s.Units, s.Index = -1, 0, 0, nil
	if s.Settled != nil {
		s.Settled = new(min(*s.Settled, at))
	}
	return &s
}

// SyncErased makes the renames of an interrupted erase durable. A power cut could otherwise bring back an old segment,
// without the records that were appended since.
func SyncErased(fsys mappedfile.FS) error {
	if erasing, err := safefile.Exists(fsys, layout.EraseJournal); !erasing || err != nil {
		return err
	}
	return SyncDirs(fsys, CommitLogDir, IndexDir)
}

// SyncDirs makes the entries of some folders durable. It skips those that are missing.
func SyncDirs(fsys mappedfile.FS, dirs ...string) error {
	for _, dir := range dirs {
		if err := fsys.SyncDir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
