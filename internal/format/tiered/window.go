package tiered

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/rocketstore/rocketstore/mappedfile"
)

const maxWindow = 256 << 10 // bytes that are read ahead

// window reads ahead in the files of one folder. It keeps one of them open.
type window struct {
	dir   *Dir
	files []File
	open  mappedfile.File
	index int    // of the open file
	shown string // its name for people
	start int64  // position of bytes
	bytes []byte
}

// read returns n bytes at a position, or nil if no file has them all.
func (w *window) read(position, n, ahead int64) ([]byte, error) {
	if at := position - w.start; position >= w.start && at <= int64(len(w.bytes))-n {
		return w.bytes[at : at+n], nil
	}
	i := fileAt(w.files, position)
	if i < 0 || n > w.files[i].End()-position {
		return nil, nil
	}
	if err := w.use(i); err != nil {
		return nil, err
	}
	size := int(max(n, min(ahead, maxWindow, w.files[i].End()-position)))
	w.start, w.bytes = position, slices.Grow(w.bytes[:0], size)[:size]
	got, err := w.open.ReadAt(w.bytes, position-w.files[i].Start)
	w.bytes = w.bytes[:got]
	switch {
	case int64(got) >= n:
		return w.bytes[:n], nil
	case errors.Is(err, io.EOF):
		return nil, nil
	}
	return nil, fmt.Errorf("read %s: %w", w.shown, err)
}

func (w *window) use(i int) error {
	if w.open != nil && w.index == i {
		return nil
	}
	w.close()
	w.index, w.shown = i, w.dir.Show(w.files[i].Path)
	f, err := w.dir.fsys.OpenFile(w.files[i].Path, os.O_RDONLY, 0)
	if err != nil {
		return fmt.Errorf("tiered storage %s: %w", w.shown, err)
	}
	w.open = f
	return nil
}

func (w *window) close() {
	if w.open != nil {
		_ = w.open.Close() // nothing was written
	}
	w.open, w.bytes = nil, w.bytes[:0]
	if cap(w.bytes) > 2*maxWindow {
		w.bytes = nil
	}
}
