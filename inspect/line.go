package inspect

import (
	"io/fs"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// findLine detects which line wrote the store. Like opening, it uses a sample of the files and the store's note.
func (d *Dir) findLine() (*recovery.Identity, error) {
	_, usesRocksDB := d.fsys.(*plainView)
	d = d.stored()
	id, err := derive.Identify(d.mapped())
	if err != nil { // a broken index file or checkpoint must not hide the other evidence
		if id, err = derive.Identify(noIndexFS{d.mapped()}); err != nil {
			return nil, err
		}
	}
	if usesRocksDB && id.Line != dialect.V53().Name {
		id.Line, id.Why, id.Certain = dialect.V53().Name, "queues or settings are in RocksDB", true
	}
	note := d.note()
	if _, err := dialect.Parse(note.Dialect); err != nil {
		return id, nil //nolint:nilerr // the note names no known dialect
	}
	id.Weigh(note.Dialect, note.TransactionEngine == stateTableEngine)
	return id, nil
}

// note returns rocketstore's own note about the store, or an empty note if it cannot be read.
func (d *Dir) note() *config.Marker {
	note, err := config.LoadMarker[mappedfile.File](d.mapped())
	if err != nil {
		return &config.Marker{}
	}
	return note
}

// lineBestEffort always returns a line, detected from the readable files, together with any read error.
func (d *Dir) lineBestEffort() (*recovery.Identity, error) {
	id, err := d.lineOf()
	if err == nil {
		return id, nil
	}
	id, again := derive.Identify(lenientFS{d.stored().mapped()})
	if again != nil {
		id = &recovery.Identity{Line: dialect.V49().Name} // the default
	}
	return id, err
}

// noIndexFS hides the index and the checkpoint.
type noIndexFS struct{ mappedfile.FS }

// ReadDir lists a directory.
func (w noIndexFS) ReadDir(name string) ([]fs.DirEntry, error) {
	if name == recovery.IndexDir {
		return nil, fs.ErrNotExist
	}
	return w.FS.ReadDir(name)
}

// OpenFile opens a file.
func (w noIndexFS) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	if name == recovery.CheckpointFile {
		return nil, fs.ErrNotExist
	}
	return w.FS.OpenFile(name, flag, perm)
}

// lineName returns the display name of a dialect's line.
func lineName(name string) string {
	switch name {
	case dialect.V49().Name:
		return "4.x"
	case dialect.V53().Name:
		return "5.x"
	}
	return name
}
