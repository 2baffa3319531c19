package stores

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/unpack"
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
	bar := a.Progress()
	defer bar.Clear()
	err = unpack.Open(a.Verb.Context(), name, watched{io.NewSectionReader(file, 0, info.Size()), bar}, unpackLimit(a), func(fsys fs.FS) error {
		bar.Clear()
		return f(fsys)
	})
	if errors.Is(err, unpack.ErrLimit) {
		return fmt.Errorf("%w: raise --%s from %d bytes, or unpack it yourself", err, limitFlag, unpackLimit(a))
	}
	return err
}

// WithUnpacked calls f with a temporary directory that holds the store of an archive.
func WithUnpacked(a *cli.App, name string, f func(dir string) error) (err error) {
	dir, err := os.MkdirTemp("", "storectl-")
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	err = withArchive(a, name, func(fsys fs.FS) error {
		_, err := read.Open(fsys)
		if err == nil {
			err = unpack.Extract(a.Verb.Context(), fsys, dir, unpackLimit(a))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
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

// watched shows how much of a file is read.
type watched struct {
	*io.SectionReader
	bar *cli.Progress
}

func (w watched) Read(p []byte) (int, error) {
	at, _ := w.Seek(0, io.SeekCurrent) // it cannot fail
	w.bar.Update(at, w.Size())
	return w.SectionReader.Read(p)
}
