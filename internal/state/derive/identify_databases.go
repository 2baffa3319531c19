package derive

import (
	"bytes"
	"io/fs"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// findDatabases records the databases that replace files of a plain store. root lists the store's directory.
func (id *Identity) findDatabases(fsys mappedfile.FS, root []fs.DirEntry) {
	settings, _ := fsys.ReadDir(layout.Config) // loading the settings reports an unreadable folder
	listed := map[string][]fs.DirEntry{".": root, layout.Config: settings}
	for db := range layout.Databases() {
		switch {
		case !slices.ContainsFunc(listed[path.Dir(db.Name)], func(e fs.DirEntry) bool { return e.Name() == path.Base(db.Name) }):
		case db.Holds == layout.OfQueues && isRocksDB(fsys, db.Name):
			id.RocksDB, id.QueueDatabase = true, db.Name
		case db.Holds == layout.OfSettings && isRocksDB(fsys, db.Name):
			id.RocksDBConfig = db.Name
		}
	}
}

// isRocksDB reports whether a directory is a RocksDB database: its file CURRENT names a manifest.
func isRocksDB(fsys mappedfile.FS, dir string) bool {
	text, err := safefile.ReadPrefix(fsys, path.Join(dir, "CURRENT"), 1<<20)
	return err == nil && bytes.Contains(text, []byte("MANIFEST-"))
}

// WasWritten reports whether the RocksDB database in a folder may hold a key: it has a table, or an entry in a write-ahead log.
// RocketMQ also creates databases that it does not use.
func WasWritten(fsys mappedfile.FS, dir string) bool {
	entries, _ := fsys.ReadDir(dir) // most stores have no such folder
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		switch path.Ext(e.Name()) {
		case ".sst":
			return true
		case ".log":
			info, err := e.Info()
			return err != nil || info.Size() > 0
		}
		return false
	})
}
