package input

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/engine/workdir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/tool/unpack"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// kind says what a path is.
type kind int

const (
	store             kind = iota // a folder with files of a store; also a path that cannot be read, which the verb then reports
	absent                        // nothing, or an empty folder
	archive                       // zip or tar
	insideStore                   // a path in one of a store's own folders, even if it does not exist
	aboveStore                    // a folder that has stores below it
	segment                       // one file of a commit log
	segmentFolder                 // a folder that has such files, itself or below it
	ledgerFolder                  // the folder of a DLedger member, outside a store
	unfinishedCommand             // the work directory of an interrupted command
	otherFile
	otherFolder
)

// recognised describes a path.
type recognised struct {
	kind    kind
	places  []string // the stores that it is inside or above, or the folders with segments
	command string   // the command of an unfinishedCommand
}

func recognise(name string) recognised {
	info, err := os.Stat(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return recognised{kind: store}
	}
	isFolder := err == nil && info.IsDir()
	switch {
	case IsArchive(name):
		return recognised{kind: archive}
	case isFolder && hasLog(name):
		return recognised{kind: store}
	}
	switch around := storeAround(name); {
	case around != "":
		return recognised{kind: insideStore, places: []string{around}}
	case isFolder && isSurelyStore(name):
		return recognised{kind: store}
	case err != nil:
		return recognised{kind: absent}
	case isFolder:
		return recogniseFolder(name)
	case beginsWithRecord(name):
		return recognised{kind: segment}
	}
	return recognised{kind: otherFile}
}

func recogniseFolder(dir string) recognised {
	entries, err := volume.List(os.ReadDir, dir)
	if err != nil {
		return recognised{kind: store}
	}
	if derive.IsLedgerFolder(entries) {
		return recognised{kind: ledgerFolder}
	}
	if command, ok := workdir.Unfinished(dir); ok {
		return recognised{kind: unfinishedCommand, command: command}
	}
	switch stores, logs := searchBelow(dir); {
	case stores != nil:
		return recognised{kind: aboveStore, places: stores}
	case len(entries) == 0:
		return recognised{kind: absent}
	case slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return isRestOfStore(dir, e) }):
		return recognised{kind: store}
	case logs != nil:
		return recognised{kind: segmentFolder, places: logs}
	}
	return recognised{kind: otherFolder}
}

// IsArchive reports whether a path is a file with the name of an archive that the tool reads.
func IsArchive(name string) bool { return unpack.IsArchive(name) && isRegular(name) }

func isRegular(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular()
}

func beginsWithRecord(name string) bool {
	if !isRegular(name) { // opening a pipe could block
		return false
	}
	f, err := os.Open(name)
	if err != nil {
		return false // the verb reports the error
	}
	defer func() { _ = f.Close() }() // read-only
	head := make([]byte, 16)
	n, _ := f.ReadAt(head, 0) // a shorter file has a shorter head
	return derive.BeginsRecord(head[:n])
}

// hasLog reports whether a folder has segments of a commit log. Only then is a folder inside a store a store itself. Names alone do
// not tell: the folder of a DLedger log has a "checkpoint", and the folder of the queues may have a topic "commitlog".
func hasLog(dir string) bool {
	log := filepath.Join(dir, layout.CommitLog)
	entries, _ := os.ReadDir(log) // the verb meets the error again
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		_, isSegment := mappedfile.ParseSegmentName(e.Name())
		return isSegment
	})
}

// isSetAside reports whether a folder holds what a repair has moved out of a store. It may be read, but an undo needs it unchanged.
func isSetAside(dir string) bool {
	dir, _ = filepath.Abs(dir) // without a working directory, the verb fails anyway
	return filepath.Base(dir) == derive.AsideDir && strings.HasPrefix(filepath.Base(filepath.Dir(dir)), derive.JournalPrefix)
}

// isSurelyStore reports whether a folder has a name that only a store uses.
func isSurelyStore(dir string) bool {
	entries, _ := os.ReadDir(dir) // recogniseFolder meets the error again
	return !derive.IsLedgerFolder(entries) && slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		switch e.Name() {
		case layout.CommitLog, layout.Queues, layout.BatchQueues, layout.Extensions, layout.Import, layout.Restore:
			return true
		case layout.Checkpoint, layout.Abort:
			return !e.IsDir()
		case layout.Raft:
			return Exists(filepath.Join(dir, filepath.FromSlash(layout.MemberIdentity)))
		}
		return e.IsDir() && strings.HasPrefix(e.Name(), layout.DLedgerPrefix)
	})
}

// isRestOfStore reports whether an entry of a folder holds files of a store. Many programs have folders named config or index, so
// their content decides.
func isRestOfStore(dir string, e fs.DirEntry) bool {
	inside, err := os.ReadDir(filepath.Join(dir, e.Name()))
	if errors.Is(err, fs.ErrPermission) {
		return layout.Of(e.Name()).Known()
	}
	return slices.ContainsFunc(inside, func(f fs.DirEntry) bool {
		name := path.Join(e.Name(), f.Name())
		switch e.Name() {
		case layout.Index:
			return strings.Trim(f.Name(), "0123456789") == ""
		case layout.Transactions:
			return name == layout.StateTable || strings.HasPrefix(layout.RedoLog, name+"/")
		}
		return layout.Of(name).Known()
	})
}

// Exists reports whether a path names anything, even a broken link.
func Exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}

// storeAround returns the store in whose own files or folders a path lies, or "". A folder that a user has added does not count.
func storeAround(name string) string {
	absolute, err := filepath.Abs(name)
	for err == nil && filepath.Dir(absolute) != absolute {
		name = filepath.Join(name, "..")
		if layout.Of(filepath.Base(absolute)).Known() && isSurelyStore(name) && hasOtherFiles(name, filepath.Base(absolute)) {
			return name
		}
		absolute = filepath.Dir(absolute)
	}
	return ""
}

// hasOtherFiles reports whether a folder has files of a store beside one entry. A disk that only holds a log has none.
func hasOtherFiles(dir, entry string) bool {
	entries, _ := volume.List(os.ReadDir, dir) // isSurelyStore has read it
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != entry && layout.Of(e.Name()).Known() })
}

// The limits of the search below a folder.
const (
	maxDepth   = 4
	maxFolders = 2000
)

// searchBelow returns the stores below a folder, and the folders that hold segments of a log outside those stores.
func searchBelow(dir string) (stores, logs []string) {
	type folder struct {
		name  string
		depth int
	}
	todo := []folder{{dir, 0}}
	for i := 0; i < min(len(todo), maxFolders); i++ {
		at := todo[i]
		if i > 0 && isSurelyStore(at.name) {
			stores = append(stores, at.name)
			continue
		}
		entries, _ := os.ReadDir(at.name) // the result is only a hint
		if holdsSegments(at.name, entries) {
			logs = append(logs, at.name)
		}
		for _, e := range entries {
			mayBeFolder := e.IsDir() || e.Type() == fs.ModeSymlink
			isJournal := strings.HasPrefix(e.Name(), layout.LostAndFound)
			if mayBeFolder && !isJournal && at.depth < maxDepth && len(todo) < maxFolders {
				todo = append(todo, folder{filepath.Join(at.name, e.Name()), at.depth + 1})
			}
		}
	}
	return stores, logs
}

// holdsSegments reports whether the first file with the name of a segment begins with a record.
func holdsSegments(dir string, entries []fs.DirEntry) bool {
	for _, e := range entries {
		if _, ok := mappedfile.ParseSegmentName(e.Name()); ok {
			return beginsWithRecord(filepath.Join(dir, e.Name()))
		}
	}
	return false
}
