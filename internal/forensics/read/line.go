package read

import (
	"bytes"
	"io/fs"
	"maps"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Line returns the line of RocketMQ that wrote the store. It examines the store only once.
func (d *Dir) Line() (*derive.Identity, error) { return d.line() }

// findLine detects which line wrote the store. Like opening, it uses a sample of the files and the store's marker.
func (d *Dir) findLine() (*derive.Identity, error) {
	marker := d.Marker()
	_, unknown := dialect.Parse(marker.Dialect)
	if d.HasPushdown() && unknown == nil { // the uploader has examined the files
		return &derive.Identity{Line: marker.Dialect, Why: "the backup says so", Certain: true}, nil
	}
	_, usesRocksDB := d.FS.(*plainView)
	d = d.Stored()
	id, err := derive.Identify(d.Mapped())
	if err != nil { // a broken index file or checkpoint must not hide the other evidence
		if id, err = derive.Identify(noIndexFS{d.Mapped()}); err != nil {
			return nil, err
		}
	}
	if usesRocksDB && id.Line != dialect.V53().Name {
		id.Line, id.Why, id.Certain = dialect.V53().Name, "queues or settings are in RocksDB", true
	}
	if unknown == nil {
		id.Weigh(marker.Dialect, marker.TransactionEngine == derive.StateTableEngine)
	}
	return id, nil
}

// LineBestEffort always returns a line, detected from the readable files, together with any read error.
func (d *Dir) LineBestEffort() (*derive.Identity, error) {
	id, err := d.Line()
	if err == nil {
		return id, nil
	}
	id, again := derive.Identify(d.Stored().Lenient())
	if again != nil {
		id = &derive.Identity{Line: dialect.V49().Name} // the default
	}
	return id, err
}

// noIndexFS hides the index and the checkpoint.
type noIndexFS struct{ mappedfile.FS }

// ReadDir lists a directory.
func (w noIndexFS) ReadDir(name string) ([]fs.DirEntry, error) {
	if name == derive.IndexDir {
		return nil, fs.ErrNotExist
	}
	return w.FS.ReadDir(name)
}

// OpenFile opens a file.
func (w noIndexFS) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	if name == derive.CheckpointFile {
		return nil, fs.ErrNotExist
	}
	return w.FS.OpenFile(name, flag, perm)
}

// LineName returns the display name of a dialect's line.
func LineName(name string) string {
	switch name {
	case dialect.V49().Name:
		return "4.x"
	case dialect.V53().Name:
		return "5.x"
	}
	return name
}

// Properties parses a record's properties like the line that wrote the store: 3.1 drops a pair whose value contains
// the byte 0x01. If a name repeats, the last value wins.
func (d *Dir) Properties(text []byte) map[string]string {
	p := message.Properties(text)
	if !hasOddPair(text) {
		return p.Map() // all lines agree, and detecting the line is slow in an archive
	}
	if id, err := d.Line(); err == nil && id.Line == dialect.V31().Name {
		return maps.Collect(p.Old())
	}
	return p.Map()
}

// hasOddPair reports whether a property is anything but a name, one separator and a value.
func hasOddPair(text []byte) bool {
	for pair := range bytes.SplitSeq(text, []byte{2}) {
		name, value, _ := bytes.Cut(pair, []byte{1})
		wellFormed := len(name) > 0 && len(value) > 0 && bytes.IndexByte(value, 1) < 0
		if len(pair) > 0 && !wellFormed {
			return true
		}
	}
	return false
}
