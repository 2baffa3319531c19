package kept

import (
	"errors"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Shelf holds the kept files of one store. Many goroutines may read, while one at a time changes it.
//
// Opening reads only the list. A file is opened when it is first read, and is never mapped. So neither memory nor the time
// to open depends on how many records a run has.
type Shelf struct {
	// Follows is set, before the first read, if another process may write the store.
	Follows bool
	// Doubt may be set like Follows. It receives the damage that a read meets, and returns the error of that read.
	Doubt func(*mappedfile.CorruptError) error

	fsys mappedfile.FS
	list atomic.Pointer[List]
	next int64 // number of the next file

	received map[uint64]File // by checksum; the list may not have them yet

	reading sync.RWMutex // held for writing while the list is replaced, or files are closed
	opening sync.Mutex
	open    map[int64]mappedfile.File // by number; nil after Close
}

// mostOpen is about how many files stay open.
const mostOpen = 128

// Open reads the list of a store. It writes nothing.
func Open(fsys mappedfile.FS) (*Shelf, error) {
	list, err := ReadList(fsys)
	if err != nil {
		return nil, err
	}
	return NewShelf(fsys, list), nil
}

// NewShelf is [Open] with a list that was read before.
func NewShelf(fsys mappedfile.FS, list *List) *Shelf {
	s := &Shelf{fsys: fsys, open: map[int64]mappedfile.File{}, received: map[uint64]File{}}
	s.use(list)
	return s
}

// List returns the present list.
func (s *Shelf) List() *List { return s.list.Load() }

// use replaces the list in memory.
func (s *Shelf) use(l *List) {
	s.reading.Lock()
	defer s.reading.Unlock()
	s.closeFiles()
	s.list.Store(l)
	for _, f := range l.Files {
		s.next = max(s.next, f.Number+1)
	}
}

// closeFiles needs reading to be locked.
func (s *Shelf) closeFiles() {
	for _, f := range s.open {
		_ = f.Close() // nothing was written
	}
	clear(s.open)
}

// Close closes the files. Later reads return [mappedfile.ErrClosed].
func (s *Shelf) Close() {
	s.reading.Lock()
	defer s.reading.Unlock()
	s.closeFiles()
	s.open = nil
}

// session is one read. The list and its files stay as they are until end.
type session struct {
	*List
	shelf   *Shelf
	content Content
	crowded bool // too many files are open
}

var sessions = sync.Pool{New: func() any { return new(session) }}

func (s *Shelf) begin() *session {
	s.reading.RLock()
	r := sessions.Get().(*session)
	r.List, r.shelf = s.List(), s
	return r
}

func (r *session) end() {
	s, crowded := r.shelf, r.crowded
	*r = session{content: Content{entry: r.content.entry}}
	sessions.Put(r)
	s.reading.RUnlock()
	if crowded {
		s.reading.Lock()
		defer s.reading.Unlock()
		s.closeFiles()
	}
}

// Missing returns the error for a listed file that does not exist. It must not match fs.ErrNotExist, which stands for deleted data.
func (f File) Missing() error {
	return f.damaged(0, "the file is missing, and its messages with it; put it back from a backup or another copy of the store")
}

// contentOf returns a file of the list. The result is valid until the next call.
func (r *session) contentOf(f File) (*Content, error) {
	s := r.shelf
	s.opening.Lock()
	defer s.opening.Unlock()
	if s.open == nil {
		return nil, mappedfile.ErrClosed
	}
	if s.open[f.Number] == nil {
		opened, err := s.fsys.OpenFile(f.Name(), os.O_RDONLY, 0)
		if errors.Is(err, fs.ErrNotExist) {
			err = f.Missing()
		}
		if err != nil {
			return nil, err
		}
		s.open[f.Number] = opened
		r.crowded = len(s.open) > mostOpen
	}
	r.content.File, r.content.ReaderAt = f, s.open[f.Number]
	return &r.content, nil
}

// read calls f in a session. A file may be missing because another process writes the store, so f then gets the newer list.
func (s *Shelf) read(f func(*session) error) error {
	for {
		r := s.begin()
		used, err := r.List, f(r)
		r.end()
		if !s.Follows || !errors.Is(err, mappedfile.ErrCorrupt) {
			return s.doubt(err)
		}
		newer, unreadable := ReadList(s.fsys)
		if unreadable != nil || newer.Sum() == used.Sum() {
			return err
		}
		s.use(newer)
	}
}
