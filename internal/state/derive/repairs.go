package derive

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The journal of a repair is KeepDir/JournalPrefix<number>/JournalFile.
const (
	LostAndFound  = layout.LostAndFound
	JournalPrefix = "repair."
	JournalFile   = "journal.json"
	// OwnLostAndFound is used instead of a LostAndFound that belongs to root.
	OwnLostAndFound = layout.OwnLostAndFound
	// OpenedFile beside a journal says that an earlier release has opened the store for writing while the repair was unfinished.
	OpenedFile = "opened"
)

// KeepDir returns the folder for new journals and cut bytes. Root and the store's owner get the same answer.
func KeepDir(fsys mappedfile.FS) string {
	entries, _ := fsys.ReadDir(".") // writing to the folder reports the error
	ofRoot, otherOwner := false, false
	for _, e := range entries {
		switch info, err := e.Info(); {
		case e.Name() == OwnLostAndFound:
			return OwnLostAndFound
		case err != nil:
		case e.Name() == LostAndFound:
			ofRoot = volume.OwnedByRoot(info)
		case !volume.OwnedByRoot(info):
			otherOwner = true
		}
	}
	if _, err := fsys.ReadDir(LostAndFound); ofRoot && otherOwner || errors.Is(err, fs.ErrPermission) {
		return OwnLostAndFound
	}
	return LostAndFound
}

// JournalDirs returns the paths that may be folders of journals. It skips a LostAndFound that it may not read.
func JournalDirs(fsys mappedfile.FS) (dirs []string, failed error) {
	for _, keep := range []string{LostAndFound, OwnLostAndFound} {
		entries, err := fsys.ReadDir(keep)
		if ofVolume := keep == LostAndFound && errors.Is(err, fs.ErrPermission); !ofVolume && !errors.Is(err, fs.ErrNotExist) {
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

// unfinishedState matches the start of a journal whose steps are only partly done, or partly undone.
// It is compiled on use, because few stores have a journal.
const unfinishedState = `"state":\s*"(begun|undoing)"`

// UnfinishedRepairs returns the folders of the repairs that stopped halfway. It skips what it cannot read.
func UnfinishedRepairs(fsys mappedfile.FS) (dirs []string) {
	all, _ := JournalDirs(fsys)
	for _, dir := range all {
		f, err := fsys.OpenFile(path.Join(dir, JournalFile), os.O_RDONLY, 0)
		if err != nil {
			continue
		}
		var head [256]byte // the state comes before the steps, which can take megabytes
		n, _ := f.ReadAt(head[:], 0)
		_ = f.Close() // it was only read
		if regexp.MustCompile(unfinishedState).Match(head[:n]) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// TimerSourceFile is a rebuild's copy of the timer checkpoint that it read. It shows a swap whether the timer has run since.
const TimerSourceFile = layout.TimerSource

// EraseJournal exists while the verb erase has blanked only some copies of its messages.
const EraseJournal = layout.EraseJournal

// SyncErased makes the renames of an interrupted erase durable. A power cut could otherwise bring back an old segment,
// without the records that were appended since.
func SyncErased(fsys mappedfile.FS) error {
	if erasing, err := safefile.Exists(fsys, EraseJournal); !erasing || err != nil {
		return err
	}
	err := fsys.SyncDir(CommitLogDir)
	if err == nil {
		err = fsys.SyncDir(IndexDir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
