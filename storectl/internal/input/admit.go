package input

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/internal/tool/unpack"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// Need says what a verb does with a path.
type Need int

// The needs. Only the first takes an archive.
const (
	Read    Need = iota // reads the files of a store
	Change              // works on the files of a store
	Open                // opens a store that has a log or queues, and must not create one
	Put                 // opens a store, or creates one in an empty folder
	Serve               // opens a store, or creates one, also beside other files
	Create              // creates a store, and itself refuses a folder that is not empty
	Scratch             // writes temporary files
)

// NearStoreError refuses a path inside or above a store.
type NearStoreError struct {
	Stores []string // the paths that were probably meant
	path   string
	where  string
}

// Error implements error.
func (e *NearStoreError) Error() string {
	const most = 5
	list := strings.Join(e.Stores[:min(len(e.Stores), most)], " or ")
	if len(e.Stores) > most {
		list += fmt.Sprintf(" or one of %d more", len(e.Stores)-most)
	}
	return fmt.Sprintf("%s is not a store directory, but lies %s one\ngive the folder that holds commitlog: %s", e.path, e.where, list)
}

// Admit returns an error unless a verb with that need may work on a path. logDirs is the value of --commitlog.
func Admit(a *cli.App, path string, need Need, logDirs []string) error {
	in := recognise(path)
	if in.isStoreWith(path, need, logDirs) {
		in.kind = store
	}
	if around := storeAround(path); around != "" && need != Read && isSetAside(path) {
		in = recognised{kind: insideStore, places: []string{around}}
	}
	if in.kind == store && len(logDirs) == 0 && need != Read && need != Create && need != Scratch {
		adviseMovedLog(a, path)
	}
	makesStore := need == Put || need == Serve || need == Create
	switch {
	case in.kind == archive && need != Read:
		return fmt.Errorf("%s is an archive, and %s needs a directory: unpack it, and give the folder that holds commitlog",
			path, strings.TrimPrefix(a.Verb.CommandPath(), "storectl "))
	case in.kind == archive, need == Scratch:
		return nil
	case in.kind == ledgerFolder:
		return in.refusal(path)
	case in.kind == insideStore && need == Create:
		return fmt.Errorf("%s lies inside the store %s: name a new directory outside it", path, in.places[0])
	case need == Create, in.kind == otherFolder && need == Serve:
		return nil
	case need == Put && Exists(filepath.Join(path, layout.Restore)):
		return fmt.Errorf("%s: %w", path, derive.ErrRestoreUnfinished)
	case need == Put && (in.kind == store || in.kind == otherFolder):
		return refuseOtherFiles(a.Verb.Context(), path, logDirs)
	case in.kind == store && need == Open:
		return requireContent(a.Verb.Context(), path, logDirs)
	case in.kind == store, in.kind == absent && makesStore:
		return nil
	case in.kind == absent && need != Open && !Exists(path): // the verb reports that, after the mistakes in its flags
		return nil
	}
	return in.refusal(path)
}

// isStoreWith reports whether --commitlog makes a store of a folder that has no file of one. Reading may add a log to any folder.
// A change needs an empty folder, or one with that log below it.
func (in recognised) isStoreWith(path string, need Need, logDirs []string) bool {
	switch {
	case len(logDirs) == 0:
		return false
	case in.kind == absent:
		return Exists(path)
	case need == Read:
		return in.kind == otherFolder || in.kind == segmentFolder
	}
	return in.kind == segmentFolder && in.places[0] != path && slices.ContainsFunc(logDirs, func(log string) bool { return IsSame(log, in.places[0]) })
}

// IsSame reports whether two paths exist and name the same file or folder.
func IsSame(one, other string) bool {
	a, err := os.Stat(one)
	b, failure := os.Stat(other)
	return err == nil && failure == nil && os.SameFile(a, b)
}

// refusal says what a path is, and what to do with it. It advises no change to the path.
func (in recognised) refusal(path string) error {
	const hint = "give the folder that holds commitlog"
	switch in.kind {
	case insideStore:
		return &NearStoreError{in.places, path, "inside"}
	case aboveStore:
		return &NearStoreError{in.places, path, "above"}
	case ledgerFolder:
		return fmt.Errorf("%s: %w", path, derive.ErrLedgerFolder)
	case unfinishedCommand:
		return fmt.Errorf("%s holds an unfinished %s: repeat that command to complete it", path, in.command)
	case segment:
		return fmt.Errorf("%s is one file of a commit log, not a store: %s; put it into a folder of that name, "+
			"under its name of 20 digits, or read it with: storectl carve %s", path, hint, remedy.Quote(path))
	case segmentFolder:
		return fmt.Errorf("%s is not a store directory, but %s holds files of a commit log: give their store, and add --commitlog %s\n"+
			"without a store, read them with: storectl cat %s --commitlog %[3]s",
			path, strings.Join(in.places, " and "), remedy.QuoteList(in.places...), remedy.Quote(path))
	case otherFile:
		return fmt.Errorf("%s: not a directory, and its name does not end in %s: unpack it, and %s\n"+
			"if it is an export in plain JSON, make a store of it with: storectl import NEW %s", path, unpack.Endings, hint, remedy.Quote(path))
	case store, absent, archive, otherFolder:
	}
	if _, err := os.Stat(path); err != nil {
		return err
	}
	if in.kind == absent {
		return fmt.Errorf("%s: %w; the folder is empty, so its disk may not be mounted", path, read.ErrNoStore)
	}
	return fmt.Errorf("%s is not a store directory: it has no commit log, and no other file of a store; %s", path, hint)
}

// requireContent returns an error for a store that has neither a log nor a queue, unless opening it reports their loss.
func requireContent(ctx context.Context, dir string, logDirs []string) error {
	fsys, err := storedir.Place{Dir: dir, LogDirs: logDirs}.OpenFS(true)
	_, contradicts := errors.AsType[*remedy.ContradictionError](err)
	if errors.Is(err, mappedfile.ErrCorrupt) || contradicts {
		return nil // opening the store reports the missing log
	}
	if err != nil {
		return err
	}
	defer func() { _ = fsys.(io.Closer).Close() }() // only read
	if empty, err := isEmpty(ctx, fsys); !empty || errors.Is(recovery.CheckPlaces(fsys), derive.ErrImportUnfinished) {
		return err
	}
	return fmt.Errorf("%s: no store: there is neither a commit log nor a queue", dir)
}

// isEmpty reports whether a store has neither a log nor a queue, and opening would report neither damage nor a missing log.
func isEmpty(ctx context.Context, fsys mappedfile.FS) (bool, error) {
	id, err := derive.Identify(fsys)
	if errors.Is(err, mappedfile.ErrCorrupt) {
		return false, nil
	}
	if err != nil || !id.Empty {
		return false, err
	}
	d, err := read.Open(readfs.Of(fsys))
	if err != nil {
		return true, nil
	}
	_, missing := d.MissingLog(ctx)
	return !missing, nil
}

// EmptyStoreNames returns the names that a store without messages may have in its root.
func EmptyStoreNames() []string {
	return []string{layout.Lock, layout.Abort, layout.Checkpoint, layout.Config, layout.Reserve}
}

// refuseOtherFiles refuses a folder that has files but no messages, because the path is probably a mistake.
func refuseOtherFiles(ctx context.Context, dir string, logDirs []string) error {
	entries, err := volume.List(os.ReadDir, dir)
	if err != nil || len(entries) == 0 {
		return err
	}
	fsys, err := storedir.Place{Dir: dir, LogDirs: logDirs}.OpenFS(true)
	if err != nil {
		return err
	}
	defer func() { _ = fsys.(io.Closer).Close() }() // only read
	if empty, err := isEmpty(ctx, fsys); !empty {
		return err
	}
	i := slices.IndexFunc(entries, func(e fs.DirEntry) bool {
		if e.Name() == layout.Index {
			files, err := volume.List(os.ReadDir, filepath.Join(dir, e.Name()))
			return err != nil || len(files) > 0 // an empty one is a volume of its own
		}
		return !slices.Contains(EmptyStoreNames(), e.Name()) && !strings.HasPrefix(e.Name(), layout.LostAndFound)
	})
	if i >= 0 {
		return fmt.Errorf("%s holds other files (%s) but no store: give an empty or new directory", dir, entries[i].Name())
	}
	return nil
}
