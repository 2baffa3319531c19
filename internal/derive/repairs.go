package derive

import (
	"os"
	"path"
	"regexp"
	"strings"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// The journal of a repair is LostAndFound/JournalPrefix<number>/JournalFile.
const (
	LostAndFound  = "lost+found"
	JournalPrefix = "repair."
	JournalFile   = "journal.json"
	// OpenedFile beside a journal says that the store was opened for writing while the repair was unfinished.
	OpenedFile = "opened"
)

// unfinishedState matches the start of a journal whose steps are only partly done, or partly undone.
// It is compiled on use, because few stores have a journal.
const unfinishedState = `"state":\s*"(begun|undoing)"`

// UnfinishedRepairs returns the folders of the repairs that stopped halfway. It skips what it cannot read, because the
// lost+found of a file system belongs to root.
func UnfinishedRepairs(fsys mappedfile.FS) (dirs []string) {
	entries, _ := fsys.ReadDir(LostAndFound)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), JournalPrefix) {
			continue
		}
		dir := path.Join(LostAndFound, e.Name())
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

// NoteOpening creates OpenedFile for each unfinished repair. It ignores failures, because the store must open all the same.
func NoteOpening(fsys mappedfile.FS) {
	for _, dir := range UnfinishedRepairs(fsys) {
		if f, err := fsys.OpenFile(path.Join(dir, OpenedFile), os.O_RDWR|os.O_CREATE, 0o640); err == nil {
			_ = f.Close()
			_ = fsys.SyncDir(dir)
		}
	}
}
