package config

import (
	"errors"
	"io/fs"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// FS is the part of [mappedfile.FS] that [Load] and [Save] need. Go infers F.
type FS[F mappedfile.File] interface {
	OpenFile(name string, flag int, perm fs.FileMode) (F, error)
	MkdirAll(name string, perm fs.FileMode) error
	Rename(oldname, newname string) error
	SyncDir(name string) error
}

const (
	configDir = layout.Config
	fileMode  = 0o640
	maxFile   = layout.MaxSettings // bytes
)

// readFile returns the content of a file, or a [*DamageError] if it is longer than limit.
func readFile[F mappedfile.File](fsys FS[F], name string, limit int64) (b []byte, err error) {
	if b, err = safefile.Read(fsys, name, limit); errors.Is(err, safefile.ErrTooLarge) {
		return nil, damage(name, errors.Unwrap(err))
	}
	return b, err
}

// replaceFile writes a file atomically and durably, creating config/ if needed.
func replaceFile[F mappedfile.File](fsys FS[F], name string, content []byte) error {
	if err := fsys.MkdirAll(configDir, 0o750); err != nil {
		return err
	}
	if err := safefile.Replace(fsys, name, content, fileMode); err != nil {
		return err
	}
	return fsys.SyncDir(".")
}
