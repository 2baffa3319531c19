// Package saved is the state object of a backup: what a restore needs besides the commit log. A [Writer] makes it from the
// files of a store, and [Decode] reads it. Package pack seals the bytes.
package saved

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"slices"
	"sort"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// State describes a store at one moment, apart from its log. Its files and the log from LogStart to LogEnd, or to any later
// record, make a store that has crashed and lost its queues and its index.
type State struct {
	LogStart, LogEnd int64 // physical offsets
	SegmentSize      int64 // bytes
	// Digest is equal for two states that differ only in what an idle broker rewrites.
	Digest [sha256.Size]byte
	// Writer is zero in the states of v0.4.0.
	Writer Author
	// Previous names the newest state that the uploader knew to be stored, or is empty.
	Previous string
	// Rewound means that the store has gone back behind an earlier state, and that its log has not grown since.
	Rewound bool
	Files   []File // sorted by name
}

// File is a file or an empty folder. Bytes that no part covers are zeros.
type File struct {
	Name   string // a path inside the store, with forward slashes
	Folder bool
	Size   int64
	Parts  []Part // ascending
}

// Part is a range of a file. It has either Data or Object.
type Part struct {
	At, Length int64
	Data       []byte
	Object     string // a name in the bucket
}

// Objects yields the names of the objects that the state needs. A name may come more than once.
func (s *State) Objects() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, f := range s.Files {
			for _, p := range f.Parts {
				if p.Object != "" && !yield(p.Object) {
					return
				}
			}
		}
	}
}

// HasKept reports whether the state has kept files.
func (s *State) HasKept() bool { return slices.ContainsFunc(s.Files, File.IsKept) }

// File returns the file with a name, or an empty one without a name.
func (s *State) File(name string) *File {
	if i, ok := slices.BinarySearchFunc(s.Files, name, func(f File, name string) int { return strings.Compare(f.Name, name) }); ok {
		return &s.Files[i]
	}
	return new(File)
}

// KeptList returns the list of the kept files, which is empty if the state has none.
func (s *State) KeptList(fetch Fetch) (*kept.List, error) {
	f := s.File(layout.KeptList)
	if f.Name == "" {
		return kept.NewList(0, nil, nil), nil
	}
	content, err := io.ReadAll(io.NewSectionReader(f.Reader(fetch), 0, min(f.Size, layout.Limit(f.Name))))
	if err != nil {
		return nil, err
	}
	return kept.DecodeList(content)
}

// IsKept reports whether the file is a kept file or their list.
func (f File) IsKept() bool { return layout.IsKept(f.Name) }

// Fetch returns the unsealed content of an object.
type Fetch func(object string) ([]byte, error)

// Reader returns the content of the file. It keeps one part in memory, and is safe for concurrent use.
func (f *File) Reader(fetch Fetch) io.ReaderAt { return &reader{file: f, fetch: fetch} }

type reader struct {
	file  *File
	fetch Fetch

	mu     sync.Mutex
	object string
	data   []byte // of object
}

func (r *reader) ReadAt(b []byte, at int64) (int, error) {
	if at < 0 {
		return 0, fs.ErrInvalid
	}
	n, parts := max(0, min(int64(len(b)), r.file.Size-at)), r.file.Parts
	clear(b[:n])
	first := sort.Search(len(parts), func(i int) bool { return parts[i].At+parts[i].Length > at })
	for _, p := range parts[first:] {
		if p.At >= at+n {
			break
		}
		data, err := r.load(p)
		if err != nil {
			return 0, err
		}
		copy(b[max(0, p.At-at):n], data[max(0, at-p.At):])
	}
	if n < int64(len(b)) {
		return int(n), io.EOF
	}
	return len(b), nil
}

func (r *reader) load(p Part) ([]byte, error) {
	if p.Object == "" {
		return p.Data, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.object != p.Object {
		data, err := r.fetch(p.Object)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", r.file.Name, err)
		}
		r.object, r.data = p.Object, data
	}
	if int64(len(r.data)) != p.Length {
		return nil, &mappedfile.CorruptError{File: p.Object, Err: fmt.Errorf("it holds %d bytes, but %s needs %d", len(r.data), r.file.Name, p.Length)}
	}
	return r.data, nil
}
