package read

import (
	"io/fs"
	"path"
	"slices"
	"strings"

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
	// Databases lists the RocksDB databases that the broker has used instead of plain files.
	Databases []Recognised
}

// Layout returns the store's layout. After an error, the result holds what could be determined.
func (d *Dir) Layout() (Layout, error) {
	l := Layout{LogFolders: d.logFolders, RocksDBQueues: d.queuesInRocksDB()}
	for _, db := range d.Databases() {
		if what := d.useOf(db); what != "" {
			l.Databases = append(l.Databases, Recognised{what + " in RocksDB", db.Name})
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

// Databases returns all databases of the store, even unused ones.
func (d *Dir) Databases() []layout.Database {
	stored := d.Stored()
	return slices.DeleteFunc(slices.Collect(layout.Databases()), func(db layout.Database) bool { return !stored.hasDatabase(db.Name) })
}

// useOf names what a database holds instead of plain files. It returns "" if the database proves no mode.
func (d *Dir) useOf(db layout.Database) string {
	switch {
	case db.Holds == layout.OfQueues, db.Holds == layout.OfSettings:
		return db.What
	case db.Holds == layout.OfAccess, !derive.WasWritten(d.Stored().Mapped(), db.Name):
		return ""
	case db.Holds == layout.OfJobs:
		return db.What
	}
	opened, err := d.OpenDatabase(db.Name)
	if err != nil {
		return db.What // a check reports the error
	}
	var uses []string
	for _, f := range [][2]string{{"timer", "timers"}, {"trans", "transactions"}, {rocksdb.DefaultFamily, "key index"}} {
		if !opened.IsEmpty(f[0]) {
			uses = append(uses, f[1])
		}
	}
	return strings.Replace(strings.Join(uses, " and "), " and", ",", max(0, len(uses)-2))
}

// queueDatabase returns the folder for the database of queues. RocketMQ refuses a store that has a database in both places.
func (d *Dir) queueDatabase() string {
	if d.hasDatabase(layout.QueueDatabase) {
		return layout.QueueDatabase
	}
	return derive.QueueDir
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
