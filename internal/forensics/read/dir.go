package read

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/dledger"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/presence"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
)

// ErrNoStore means that a directory contains none of a store's files.
var ErrNoStore = errors.New("not a store directory: none of commitlog, consumequeue, index, transaction, checkpoint and config is there")

// Dir is a read-only view of a store directory. It keeps no file open between calls.
type Dir struct {
	// Store, if set, puts real paths into the advice in the text of findings and in reports. Set it before the first call.
	Store remedy.Store
	// TieredDir is the broker's tieredStoreFilePath, if that lies outside the store. Set it before the first call.
	TieredDir string
	// InUse, if set, reports whether a process writes to the store.
	InUse func() bool

	storefs.Tree

	// line detects, on first use, which line of RocketMQ wrote the store.
	line func() (*derive.Identity, error)
	// keepsStates detects, on first use, whether the store should have a state table although its folder is missing.
	keepsStates func() bool
	// openDLedger opens the DLedger log on first use. It returns nil if there is none.
	openDLedger func() (*DLedger, error)
	// logFolders are the folders beside commitlog that hold segments of the log.
	logFolders []string
	// pushdown is nil unless the store is a backup. Its walks then fetch what needed allows, or all if that is nil.
	pushdown *pushdownLog
	needed   *pushdown.Query

	keptCache *keptCache
	skipsKept bool
}

// Open returns a Dir for fsys, whose root must be the store directory. It fails with [ErrNoStore] or a read error. A
// Dir needs no closing.
func Open(fsys fs.FS) (*Dir, error) {
	entries, err := fs.ReadDir(fsys, ".")
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == layout.Import }) {
		return nil, derive.ErrImportUnfinished
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == layout.Restore }) {
		return nil, derive.ErrRestoreUnfinished
	}
	d := &Dir{FS: fsys, keptCache: new(keptCache)}
	if !slices.ContainsFunc(entries, marksStore) {
		return nil, ErrNoStore
	}
	if derive.IsLedgerFolder(entries) {
		return nil, derive.ErrLedgerFolder
	}
	if below := storeBelow(fsys, entries); below != "" {
		return nil, aboveError(below)
	}
	d.line, d.keepsStates = sync.OnceValues(d.findLine), sync.OnceValue(d.findKeepsStates)
	d.openDLedger, d.logFolders = sync.OnceValues(d.findDLedger), d.findLogFolders(entries)
	if err := d.findPushdown(); err != nil {
		return nil, err
	}
	d.FS = newPlainView(d.WithFS(fsys))
	return d, nil
}

// aboveError is an ErrNoStore. It names the folder that holds the store.
type aboveError string

func (e aboveError) Error() string {
	return fmt.Sprintf("not a store directory: it has neither a commit log nor queues, but its folder %q has a commit log", string(e))
}

func (aboveError) Is(target error) bool { return target == ErrNoStore }

// storeBelow returns a folder with a commit log in a directory that has only names such as "config", which many directories have.
func storeBelow(fsys fs.FS, entries []fs.DirEntry) (below string) {
	for _, e := range entries {
		switch name := e.Name(); {
		case name == derive.ConfigDir, name == derive.IndexDir:
		case marksStore(e):
			return ""
		case below == "" && hasLog(fsys, name):
			below = name
		}
	}
	return below
}

func hasLog(fsys fs.FS, dir string) bool {
	_, err := fs.Stat(fsys, path.Join(dir, derive.CommitLogDir))
	return err == nil && dir != layout.LostAndFound
}

// marksStore reports whether a top-level entry shows that its directory is a store.
func marksStore(e fs.DirEntry) bool {
	switch e.Name() {
	case derive.CommitLogDir, derive.QueueDir, derive.ExtensionDir, derive.BatchQueueDir, derive.IndexDir, derive.TransactionDir, derive.CheckpointFile, derive.ConfigDir:
		return true
	}
	return e.IsDir() && strings.HasPrefix(e.Name(), dledger.FolderPrefix)
}

// IsStopped reports whether the store is known to have no writer. After a crash, only Linux shows that, by the lock.
func (d *Dir) IsStopped() bool {
	if d.Store.Archive || d.Clean() {
		return true
	}
	return d.Store.Dir != "" && presence.Gone(filepath.Join(d.Store.Dir, layout.Lock), 0)
}

// Stored returns the directory with only the files that are really there.
func (d *Dir) Stored() *Dir {
	if view, ok := d.FS.(*plainView); ok {
		return d.WithFS(view.FS)
	}
	return d
}

// WithFS returns a copy of d that reads its files from fsys.
func (d *Dir) WithFS(fsys fs.FS) *Dir {
	other := *d
	other.FS = fsys
	return &other
}

// Tiered opens tiered storage as it is now, inside the store or in TieredDir. It returns nil for a store without any, and an
// error if its folder is not found. The caller closes the result, even nil.
func (d *Dir) Tiered() (*tiered.Dir, error) {
	return tiered.Open(d.Mapped(), tiered.Options{Dir: d.TieredDir})
}

// Archives lists what the store keeps beyond its commit log, and the parts of that which cannot be read. The caller closes the result.
func (d *Dir) Archives() *archived.Set { return archived.Find(d.Mapped(), d.TieredDir) }
