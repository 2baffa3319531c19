package resume

import (
	"bufio"
	"cmp"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// markedBytes is how many bytes before a mark identify its file.
const markedBytes = 4096

// Mark is a place in an output file.
type Mark struct {
	Path string `json:"path"`
	Size int64  `json:"size"`
	CRC  uint32 `json:"crc"` // of the bytes just before it
}

// Output appends to a file that may end with the work of a killed run. It compares that end with what it is given, and writes only
// the rest. So half a record becomes whole, and none is repeated.
type Output struct {
	// Aside names the file that keeps the old end, if that was different.
	Aside string
	// AsideHasLines says that the difference was more than a torn line.
	AsideHasLines bool

	to, from      *os.File // the same file, for writing and for reading
	cursor        Cursor
	mark, at, end int64 // the bytes from at to end are still to be compared
	buf           []byte
}

// OpenOutput returns nil unless to is a regular file that can be read back. The caller closes the result, and to.
func OpenOutput(to *os.File, c Cursor) *Output {
	from, err := os.Open(fileinfo.PathOf(to))
	if err != nil {
		return nil
	}
	return &Output{to: to, from: from, cursor: c}
}

// Close ends the reading.
func (o *Output) Close() error { return o.from.Close() }

// Rewind goes back to a mark, and reports whether the file has it.
func (o *Output) Rewind(m Mark) bool {
	here, err := o.markAt(m.Size)
	sameFile := here.CRC == m.CRC && (m.Size != 0 || here.Path == m.Path) // at the start of a file, no bytes identify it
	if err != nil || !sameFile {
		return false
	}
	end, err := o.to.Seek(0, io.SeekEnd)
	o.mark, o.at, o.end = m.Size, m.Size, end
	return err == nil
}

// Behind reports whether the file has more than was given to Write.
func (o *Output) Behind() bool { return o.at < o.end }

// Mark makes the file durable, and returns the present place.
func (o *Output) Mark() (Mark, error) {
	info, err := o.from.Stat()
	if err != nil {
		return Mark{}, err
	}
	if err := o.to.Sync(); err != nil {
		return Mark{}, err
	}
	o.mark = info.Size()
	if o.Behind() {
		o.mark = o.at
	}
	return o.markAt(o.mark)
}

func (o *Output) markAt(size int64) (Mark, error) {
	b := make([]byte, max(0, min(size, markedBytes)))
	_, err := o.from.ReadAt(b, size-int64(len(b)))
	return Mark{strings.ToValidUTF8(o.from.Name(), "?"), size, crc32.ChecksumIEEE(b)}, err
}

// Write implements [io.Writer].
func (o *Output) Write(p []byte) (same int, err error) {
	if o.Behind() {
		o.buf = slices.Grow(o.buf[:0], len(p))[:min(int64(len(p)), o.end-o.at)]
		if _, err := o.from.ReadAt(o.buf, o.at); err != nil {
			return 0, err
		}
		for same < len(o.buf) && p[same] == o.buf[same] {
			same++
		}
		o.at += int64(same)
		if same < len(o.buf) {
			err = o.cut()
		}
		if err != nil || same == len(p) {
			return same, err
		}
	}
	n, err := o.to.Write(p[same:])
	return same + n, err
}

// cut removes the end that differs. It keeps a copy, because another program may have written it, or the store may have lost it.
func (o *Output) cut() error {
	aside, err := os.CreateTemp(filepath.Dir(string(o.cursor)), filepath.Base(string(o.cursor))+".cut-")
	if err != nil {
		return err
	}
	_, err = io.Copy(aside, io.NewSectionReader(o.from, o.mark, o.end-o.mark))
	if err == nil {
		err = aside.Sync()
	}
	if err = cmp.Or(err, aside.Close()); err == nil {
		err = safefile.SyncDir(filepath.Dir(aside.Name()))
	}
	if err != nil {
		return errors.Join(err, os.Remove(aside.Name()))
	}
	_, err = bufio.NewReader(io.NewSectionReader(o.from, o.at, o.end-o.at)).ReadSlice('\n')
	o.Aside, o.AsideHasLines = aside.Name(), !errors.Is(err, io.EOF)
	if o.to.Truncate(o.at) != nil { // Windows refuses a handle that only appends
		if err := os.Truncate(o.from.Name(), o.at); err != nil {
			return err
		}
	}
	o.end, err = o.to.Seek(o.at, io.SeekStart)
	return err
}
