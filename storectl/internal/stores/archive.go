package stores

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/tarball"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

const (
	limitFlag    = "max-unpacked"
	defaultLimit = 32 << 30
)

// AddUnpackLimit adds --max-unpacked to a verb that reads archives.
func AddUnpackLimit(cmd *cobra.Command) {
	if cmd.Flags().Lookup(limitFlag) == nil {
		cmd.Flags().Int64(limitFlag, defaultLimit, "refuse an archive that unpacks to more than this many bytes")
	}
}

// withArchive calls f with the store in an archive.
func withArchive(a *cli.App, name string, f func(fs.FS) error) (err error) {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	plain := io.NewSectionReader(file, 0, info.Size())
	if tarball.IsCompressed(file) {
		bar := a.Progress()
		spool, failed := tarball.Unpack(a.Verb.Context(), watched{plain, bar}, unpackLimit(a))
		bar.Clear()
		if failed != nil {
			return unpackError(a, name, failed)
		}
		defer func() { err = errors.Join(err, spool.Close()) }()
		plain = io.NewSectionReader(spool, 0, spool.Size())
	}
	fsys, err := read.OpenArchive(plain, plain.Size())
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return f(fsys)
}

// WithUnpacked calls f with a temporary directory that holds the store of an archive.
func WithUnpacked(a *cli.App, name string, f func(dir string) error) (err error) {
	dir, err := os.MkdirTemp("", "storectl-")
	if err != nil {
		return unpackError(a, name, err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	err = withArchive(a, name, func(fsys fs.FS) error {
		if _, err := read.Open(fsys); err != nil {
			return unpackError(a, name, err)
		}
		return unpackError(a, name, tarball.Extract(a.Verb.Context(), fsys, dir, unpackLimit(a)))
	})
	if err != nil {
		return err
	}
	return f(dir)
}

func unpackLimit(a *cli.App) int64 {
	if limit, err := a.Verb.Flags().GetInt64(limitFlag); err == nil {
		return limit
	}
	return defaultLimit
}

func unpackError(a *cli.App, name string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, tarball.ErrLimit):
		return fmt.Errorf("%s: %w: raise --%s from %d bytes, or unpack it yourself", name, err, limitFlag, unpackLimit(a))
	}
	return fmt.Errorf("%s: %w", name, err)
}

// watched shows how much of a file is read.
type watched struct {
	file *io.SectionReader
	bar  *cli.Progress
}

func (w watched) Read(p []byte) (int, error) {
	at, _ := w.file.Seek(0, io.SeekCurrent) // it cannot fail
	w.bar.Update(at, w.file.Size())
	return w.file.Read(p)
}
