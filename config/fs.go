package config

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// FS is the part of mappedfile.FS that this package needs. F is its file type.
type FS[F File] interface {
	OpenFile(name string, flag int, perm fs.FileMode) (F, error)
	MkdirAll(name string, perm fs.FileMode) error
	Rename(oldname, newname string) error
	SyncDir(name string) error
}

// File is the part of an open file that this package needs.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Size() (int64, error)
	Truncate(size int64) error
	Sync() error
}

const (
	configDir = layout.Config
	fileMode  = 0o640
	maxFile   = layout.MaxSettings // bytes
)

// readFile returns the content of a file, or a [*DamageError] if it is longer than limit.
func readFile[F File](fsys FS[F], name string, limit int64) (b []byte, err error) {
	if b, err = safefile.Read(fsys, name, limit); errors.Is(err, safefile.ErrTooLarge) {
		return nil, damage(name, errors.Unwrap(err))
	}
	return b, err
}

// readJSON decodes one of rocketstore's own files, which are standard JSON unless somebody edited them. It returns a
// fault in the content as damaged, and an I/O error as err.
func readJSON[F File](fsys FS[F], name string, limit int64, into any) (damaged, err error) {
	b, err := readFile(fsys, name, limit)
	if tooLarge, ok := errors.AsType[*DamageError](err); ok {
		return tooLarge.Err, nil
	}
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(b, into) == nil {
		return nil, nil
	}
	v, damaged := parse(b)
	if damaged != nil {
		return damaged, nil
	}
	normalizeIntegers(&v)
	return json.Unmarshal(format(&v), into), nil
}

// normalizeIntegers rewrites members such as "2" and 2.0 as 2, for encoding/json.
func normalizeIntegers(v *value) {
	for i := range v.members {
		m := &v.members[i]
		switch m.name {
		case "dialect", "boot", "fingerprint", "file", "sum": // strings of a Marker that can look like numbers
			continue
		}
		if n, ok := parseInteger(m.value.text, 64); ok {
			m.value = integer(n)
		}
		normalizeIntegers(&m.value)
	}
}

// replaceFile writes a file atomically and durably, creating config/ if needed.
func replaceFile[F File](fsys FS[F], name string, content []byte) error {
	if err := fsys.MkdirAll(configDir, 0o750); err != nil {
		return err
	}
	if err := safefile.Replace(fsys, name, content, fileMode); err != nil {
		return err
	}
	return fsys.SyncDir(".")
}
