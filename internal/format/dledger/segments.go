package dledger

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path"
	"sort"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// run reads the segments of one folder, with one segment open at a time. Its close method returns the first error.
type run struct {
	fsys   mappedfile.FS
	dir    string
	starts []int64
	file   mappedfile.File
	reader *Reader
	err    error
}

func openRun(fsys mappedfile.FS, dir string) *run {
	r := &run{fsys: fsys, dir: dir, reader: &Reader{}}
	files, err := fsys.ReadDir(dir)
	if !errors.Is(err, fs.ErrNotExist) {
		r.err = err
	}
	for _, f := range files {
		if start, ok := mappedfile.ParseSegmentName(f.Name()); ok && !f.IsDir() {
			r.starts = append(r.starts, start)
		}
	}
	return r
}

// locate returns the last segment that starts at or before position, or the folder and -1.
func (r *run) locate(position int64) (name string, start int64) {
	i := sort.Search(len(r.starts), func(i int) bool { return r.starts[i] > position })
	if i == 0 {
		return r.dir, -1
	}
	return path.Join(r.dir, mappedfile.SegmentName(r.starts[i-1])), r.starts[i-1]
}

func (r *run) errorAt(position int64, err error) *mappedfile.CorruptError {
	name, start := r.locate(position)
	return &mappedfile.CorruptError{File: name, Offset: position - max(start, 0), Err: err}
}

// at returns the reader for a position. If no segment has the position, the reader finds nothing there.
func (r *run) at(position int64) *Reader {
	if r.reader.start <= position && position < r.reader.end {
		return r.reader
	}
	name, start := r.locate(position)
	alreadyOpen := r.file != nil && start == r.reader.start
	if start < 0 || alreadyOpen {
		return r.reader
	}
	if err := r.close(); err != nil { // r.err keeps it
		return r.reader
	}
	f, err := r.fsys.OpenFile(name, os.O_RDONLY, 0)
	r.err = err
	if err == nil {
		var size int64
		size, r.err = f.Size()
		r.file, r.reader = f, NewReader(f, start, size)
	}
	return r.reader
}

func (r *run) close() error {
	if r.file != nil {
		r.err = errors.Join(r.err, r.reader.err, r.file.Close())
		r.file, r.reader = nil, &Reader{}
	}
	return r.err
}

func (r *run) unit(index int64) (Header, bool) {
	h, ok := DecodeUnit(r.at(index * UnitSize).peek(index * UnitSize))
	return h, ok && h.Index == index
}

// entryAt returns the entry at position. After an end mark, that is the first entry of the next segment.
func (r *run) entryAt(position int64) (Header, bool) {
	if len(r.starts) > 0 {
		position = max(position, r.starts[0])
	}
	if segment := r.at(position); segment.IsEndMark(position) {
		position = segment.end
	}
	return r.at(position).Header(position)
}

// maxZeros is the run of zeros after which a search skips the rest of a segment. It is twice the largest entry.
const maxZeros = 8 << 20

// search returns the first entry from a position on that can be later in the log than previous.
func (r *run) search(from int64, previous Header) (Header, bool) {
	_, first := r.locate(from)
	for _, start := range r.starts {
		if start < first {
			continue
		}
		segment := r.at(start)
		for at, zeros := max(from, start), 0; zeros < maxZeros; {
			b := segment.peek(at)
			if len(b) < HeaderSize {
				break
			}
			if h, ok := segment.Header(at); ok && h.Index > previous.Index && h.Term >= previous.Term {
				return h, true
			}
			step := bytes.IndexByte(b[4:], entryMagic) + 1 // to the next place where a magic may start
			if step == 0 {
				step = len(b) - 3
			}
			zeros += step
			if bytes.Count(b[:step], []byte{0}) < step {
				zeros = 0
			}
			at += int64(step)
		}
	}
	return Header{}, false
}
