package read

import (
	"io/fs"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// Layout describes how a store differs from a plain one. Paths are relative to the store directory.
type Layout struct {
	// DLedger is the folder of the DLedger member, or "".
	DLedger string
	// Uncommitted counts the DLedger entries after the last one that is known to be committed. They start at the physical
	// offset CommittedEnd, which is 0 if no entry is known to be committed.
	Uncommitted, CommittedEnd int64
	// LogFolders are further folders with segments of the commit log, such as commitlog2.
	LogFolders []string
	// RocksDBQueues is true if the queues are read from RocksDB.
	RocksDBQueues bool
	// Databases lists the RocksDB databases.
	Databases []Recognised
}

// Layout returns the store's layout. After an error, the result holds what could be determined.
func (d *Dir) Layout() (Layout, error) {
	l := Layout{LogFolders: d.logFolders, RocksDBQueues: d.queuesInRocksDB()}
	for _, db := range []Recognised{
		{"queues in RocksDB", derive.QueueDir},
		{"topics in RocksDB", topicsDatabase},
		{"subscription groups in RocksDB", groupsDatabase},
		{"consumer offsets in RocksDB", offsetsDatabase},
		{"settings in RocksDB", settingsDatabase},
		{"POP state in RocksDB", layout.PopDatabase},
		{"timers and transactions in RocksDB", layout.MessageDatabase},
	} {
		if d.Stored().hasDatabase(db.Path) {
			l.Databases = append(l.Databases, db)
		}
	}
	dl, err := d.DLedger()
	if dl != nil {
		l.DLedger, l.CommittedEnd = dl.Dir, dl.CommittedEnd
		l.Uncommitted = max(dl.Last().Index-dl.CommittedIndex, 0)
	}
	return l, err
}

// UnusualParts lists the unusual parts of the store.
func UnusualParts(l *Layout) []Recognised {
	var parts []Recognised
	if l.DLedger != "" {
		parts = append(parts, Recognised{"DLedger log", l.DLedger})
	}
	for _, name := range l.LogFolders {
		parts = append(parts, Recognised{"a further folder of the commit log; to write, name all folders with --commitlog", name})
	}
	return append(parts, l.Databases...)
}

// hasDatabase reports whether a folder holds a RocksDB database, without listing the folder.
func (d *Dir) hasDatabase(dir string) bool {
	return slices.ContainsFunc([]string{"CURRENT", "IDENTITY"}, func(name string) bool {
		info, err := fs.Stat(d.FS, path.Join(dir, name))
		return err == nil && !info.IsDir()
	})
}

// OpenDatabase opens the RocksDB database in a folder of the store.
func (d *Dir) OpenDatabase(dir string) (*rocksdb.DB, error) {
	return rocksdb.Open(d.Stored().Mapped(), dir)
}

// EachPair visits a family of the database in dir, if there is one. Visit reports whether it understood the pair.
func (d *Dir) EachPair(dir, family string, visit func(rocksdb.Pair) bool) error {
	if !d.hasDatabase(dir) {
		return nil
	}
	db, err := d.OpenDatabase(dir)
	if err != nil {
		return err
	}
	for p, err := range db.Scan(family, nil, nil) {
		if err != nil {
			return err
		}
		if !visit(p) {
			return badPair(dir, p)
		}
	}
	return nil
}
