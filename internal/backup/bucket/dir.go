package bucket

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
)

const (
	partialDir = ".partial" // holds the files of unfinished puts
	partialAge = time.Hour  // a file there that has not grown for so long belongs to a dead writer
)

// Dir returns a bucket whose objects are the files beneath a directory. The first Put creates the directory.
// Only the owner can read the objects, which may hold passwords. Its String method returns its URL.
func Dir(path string) Bucket {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	return &dir{path: path}
}

type dir struct {
	path  string
	seen  atomic.Bool // the directory has existed, so its absence means a lost disk and not an empty bucket
	sweep sync.Once
}

func (d *dir) String() string {
	return (&url.URL{Scheme: "file", Path: path.Join("/", filepath.ToSlash(d.path))}).String()
}

// in calls f with the directory, which no name or link can leave.
func (d *dir) in(ctx context.Context, f func(*os.Root) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	seen := d.seen.Load()
	root, err := os.OpenRoot(d.path)
	if seen && errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s has disappeared; check that its disk is mounted", d.path)
	} else if err != nil {
		return err
	}
	d.seen.Store(true)
	if err := errors.Join(f(root), root.Close()); err != nil {
		return fmt.Errorf("%s: %w", d.path, err)
	}
	return nil
}

func (d *dir) Put(ctx context.Context, name string, data []byte) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if !d.seen.Load() {
		if err := createDir(d.path); err != nil {
			return err
		}
	}
	return d.in(ctx, func(root *os.Root) error {
		d.sweep.Do(func() { removeAbandoned(root) })
		err := writeWhole(root, name, data)
		for folder := name; err == nil && folder != "."; {
			folder = path.Dir(folder)
			err = safefile.SyncDir(filepath.Join(d.path, folder))
		}
		return err
	})
}

// createDir creates a directory and its parents durably.
func createDir(path string) error {
	parent := filepath.Dir(path)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || parent == path {
		return err
	}
	if err := createDir(parent); err != nil {
		return err
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	return safefile.SyncDir(parent)
}

// writeWhole gives a file its name after its content is durable. Two writers may put one name, so each has its own file.
func writeWhole(root *os.Root, name string, data []byte) error {
	for _, folder := range []string{partialDir, path.Dir(name)} {
		if err := root.MkdirAll(folder, 0o700); err != nil {
			return err
		}
	}
	partial := path.Join(partialDir, rand.Text())
	f, err := root.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = inuse.Retry(func() error { return root.Rename(partial, name) })
	}
	if err != nil {
		_ = root.Remove(partial) // else removeAbandoned does it
	}
	return err
}

// removeAbandoned frees the room that killed writers have left. A failure costs only that room.
func removeAbandoned(root *os.Root) {
	entries, _ := fs.ReadDir(root.FS(), partialDir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > partialAge {
			_ = root.Remove(path.Join(partialDir, e.Name()))
		}
	}
}

func (d *dir) Get(ctx context.Context, name string, at, n int64) (data []byte, err error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	err = d.in(ctx, func(root *os.Root) error {
		o, err := statObject(root, name)
		if err != nil {
			return err
		}
		if n, err = Length(o, at, n); err != nil {
			return err
		}
		f, err := root.Open(name)
		if err != nil {
			return err
		}
		data = make([]byte, n)
		_, err = f.ReadAt(data, at)
		return errors.Join(err, f.Close())
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

func statObject(root *os.Root, name string) (Object, error) {
	info, err := root.Stat(name)
	if err != nil {
		return Object{}, err
	}
	if !info.Mode().IsRegular() {
		return Object{}, fmt.Errorf("%s is not a regular file: %w", name, fs.ErrInvalid)
	}
	return Object{Name: name, Size: info.Size()}, nil
}

func (d *dir) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return listing(func() (all []Object, err error) {
		err = d.in(ctx, func(root *os.Root) error {
			return fs.WalkDir(root.FS(), ".", func(name string, e fs.DirEntry, err error) error {
				switch {
				case err != nil:
				case e.IsDir() && (name == partialDir || name == "lost+found"):
					return fs.SkipDir
				case e.IsDir() && name != "." && !mayHold(name+"/", prefix):
					return fs.SkipDir
				case !e.IsDir() && strings.HasPrefix(name, prefix):
					var o Object
					if o, err = statObject(root, name); err == nil {
						all = append(all, o)
					}
				}
				return errors.Join(volume.UnlessMissing(err), ctx.Err()) // an uploader deletes its tails meanwhile
			})
		})
		return all, volume.UnlessMissing(err)
	})
}

// mayHold reports whether some names in a folder may have a prefix.
func mayHold(folder, prefix string) bool {
	return strings.HasPrefix(folder, prefix) || strings.HasPrefix(prefix, folder)
}

func (d *dir) Delete(ctx context.Context, name string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	return volume.UnlessMissing(d.in(ctx, func(root *os.Root) error {
		if err := root.Remove(name); err != nil {
			return err
		}
		return safefile.SyncDir(filepath.Join(d.path, path.Dir(name)))
	}))
}
