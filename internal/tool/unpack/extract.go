package unpack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/sparse"
)

// Extract copies the files of an opened archive into an empty temporary folder, with their times. It is for code that needs a real
// directory. limit bounds the sum of their sizes.
func Extract(ctx context.Context, fsys fs.FS, dir string, limit int64) error {
	free := room()
	return fs.WalkDir(fsys, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		local, err := filepath.Localize(name)
		if err != nil {
			return fmt.Errorf("member %q: %w", name, err)
		}
		local = filepath.Join(dir, local)
		if e.IsDir() {
			return os.MkdirAll(local, 0o700)
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		limit -= info.Size()
		if limit < 0 || info.Size() < 0 {
			return fmt.Errorf("%w, from its member %q on", ErrLimit, name)
		}
		from, err := fsys.Open(name)
		if err != nil {
			return err
		}
		if err := errors.Join(writeFile(local, &bounded{from, info.Size(), ctx.Err}, &free), from.Close()); err != nil {
			return err
		}
		return os.Chtimes(local, time.Time{}, info.ModTime())
	})
}

func writeFile(name string, from io.Reader, free *int64) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	copied, err := sparse.Copy(metered{f, free}, from)
	if err == nil {
		err = f.Truncate(copied.Length)
	}
	return cmp.Or(err, f.Close())
}

// metered counts writes against the free space.
type metered struct {
	to   io.WriterAt
	free *int64
}

func (m metered) WriteAt(p []byte, at int64) (int, error) {
	*m.free -= int64(len(p))
	if *m.free < 0 {
		return 0, noRoom()
	}
	return m.to.WriteAt(p, at)
}
