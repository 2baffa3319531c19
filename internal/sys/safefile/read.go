package safefile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/rocketstore/rocketstore/internal/sys/volume"
)

// ErrTooLarge reports a file that exceeds the limit for its kind. docs/tools/storectl.md lists the limits.
var ErrTooLarge = errors.New("larger than the limit")

// ReadFile is like [os.ReadFile], but refuses a file of more than limit bytes, as [ReadAll] does.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.IsDir() { // its size means nothing, and reading reports the mistake
		return ReadAll(path, f, 0, limit)
	}
	return ReadAll(path, f, info.Size(), limit)
}

// Opener is the part of a store's file layer that reading needs.
type Opener[F any] interface {
	OpenFile(name string, flag int, perm fs.FileMode) (F, error)
}

// Read is [ReadFile] for a file of a store.
func Read[F Sized](fsys Opener[F], name string, limit int64) ([]byte, error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	b, err := ReadSized(name, f, limit)
	return b, cmp.Or(err, f.Close())
}

// Exists reports whether a file of a store exists. It is an error if that cannot be found out.
func Exists[F io.Closer](fsys Opener[F], name string) (bool, error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return false, volume.UnlessMissing(err)
	}
	return true, f.Close()
}

// Size returns the length of a file of a store.
func Size[F Sized](fsys Opener[F], name string) (int64, error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return 0, err
	}
	size, err := f.Size()
	return size, cmp.Or(err, f.Close())
}

// ReadPrefix returns at most the first n bytes of a file of a store. The result is nil only if the file is missing or unreadable.
func ReadPrefix[F Sized](fsys Opener[F], name string, n int64) ([]byte, error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, volume.UnlessMissing(err)
	}
	b, err := io.ReadAll(io.NewSectionReader(f, 0, n))
	return b, cmp.Or(err, f.Close())
}

// Sized is an open file of a store.
type Sized interface {
	io.ReaderAt
	io.Closer
	Size() (int64, error)
}

// ReadSized is [ReadAll] for an open file of a store.
func ReadSized(name string, f Sized, limit int64) ([]byte, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	return ReadAll(name, io.NewSectionReader(f, 0, size), size, limit)
}

// ReadAll returns the content of the file name from r. If the stated size exceeds limit, it reads nothing. Pipes and
// devices state no size, so it also stops one byte after the limit. Both errors match [ErrTooLarge].
func ReadAll(name string, r io.Reader, size, limit int64) ([]byte, error) {
	if size <= limit {
		if b, err := io.ReadAll(io.LimitReader(r, limit+1)); err != nil || int64(len(b)) <= limit {
			return b, err
		}
	}
	return nil, &fs.PathError{Op: "read", Path: name, Err: fmt.Errorf("%w of %s: check that this is the right file", ErrTooLarge, SizeText(limit))}
}

// CheckSize refuses new content for a file if [ReadAll] would not read it again.
func CheckSize(name string, content []byte, limit int64) error {
	if int64(len(content)) > limit {
		return fmt.Errorf("%s was not changed: it would be %w of %s", name, ErrTooLarge, SizeText(limit))
	}
	return nil
}

// SizeText formats a limit in MiB if that is exact, or else in bytes.
func SizeText(n int64) string {
	if n%(1<<20) == 0 {
		return fmt.Sprintf("%d MiB", n>>20)
	}
	return fmt.Sprintf("%d bytes", n)
}
