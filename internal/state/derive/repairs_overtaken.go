package derive

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"os"
	"path"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// MaxJournal is the largest journal in bytes.
const MaxJournal = 256 << 20

// patch is a step of a journal that overwrites bytes. Saved and Bytes name files beside the journal.
type patch struct {
	Op, File, Saved, Bytes string
	Offset, Length         int64
}

// MarkerSum returns a hash of the store's marker, which each release rewrites when it opens the store for writing.
func MarkerSum(fsys mappedfile.FS) (string, error) {
	b, err := safefile.Read(fsys, layout.Marker, MaxJournal)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	h := fnv.New64a()
	_, _ = h.Write(b) // a hash cannot fail
	return hex.EncodeToString(h.Sum(nil)), nil
}

// Overtaken returns what shows that the store was written after the repair in a folder was interrupted, or "". Such a repair can
// be neither finished nor undone. This release keeps its writers out until then, but earlier ones and RocketMQ do not.
func Overtaken(fsys mappedfile.FS, dir string) (sign string, _ error) {
	const opened = "the store was opened for writing"
	if there, err := safefile.Exists(fsys, path.Join(dir, OpenedFile)); there || err != nil {
		return opened, err
	}
	text, err := safefile.Read(fsys, path.Join(dir, JournalFile), MaxJournal)
	if err != nil {
		return "", err
	}
	var journal struct {
		Note  string
		Steps []patch
	}
	if err := json.Unmarshal(text, &journal); err != nil {
		return "", &mappedfile.CorruptError{File: path.Join(dir, JournalFile), Err: err}
	}
	now, err := MarkerSum(fsys)
	markerChanged := journal.Note != "" && now != journal.Note
	if err != nil || markerChanged {
		return opened, err
	}
	for i, s := range journal.Steps {
		if s.Op != "patch" || s.Offset < 0 || s.Length < 0 {
			continue
		}
		at, err := s.firstForeignByte(fsys, dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a step that needs a missing file reports it
			return "", fmt.Errorf("step %d, %s %s: %w", i, s.Op, s.File, err)
		}
		if at >= 0 {
			return fmt.Sprintf("byte %d of %s was changed", at, s.File), nil
		}
	}
	return "", nil
}

// firstForeignByte returns the position of the first byte in the range of a patch that is neither the old nor the new one,
// or -1.
func (s *patch) firstForeignByte(fsys mappedfile.FS, dir string) (int64, error) {
	const chunk = 1 << 20
	size := min(s.Length, chunk)
	now, old, fresh := make([]byte, size), make([]byte, size), make([]byte, size)
	for at := int64(0); at < s.Length; at += size {
		n := min(size, s.Length-at)
		err := ReadPadded(fsys, s.File, now[:n], s.Offset+at)
		if err == nil {
			err = ReadPadded(fsys, path.Join(dir, s.Saved), old[:n], at)
		}
		if err == nil && s.Bytes != "" {
			err = ReadPadded(fsys, path.Join(dir, s.Bytes), fresh[:n], at)
		}
		if err != nil {
			return -1, err
		}
		for i, c := range now[:n] {
			if c != old[i] && c != fresh[i] {
				return s.Offset + at + int64(i), nil
			}
		}
	}
	return -1, nil
}

// ReadPadded fills b from a file. Bytes past its end count as zeros.
func ReadPadded(fsys mappedfile.FS, name string, b []byte, off int64) error {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	n, err := f.ReadAt(b, off)
	clear(b[n:])
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return errors.Join(err, f.Close())
}
