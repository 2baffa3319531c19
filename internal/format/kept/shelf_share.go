package kept

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// A store may take the list of another store with the same log. It gives the files numbers of its own, so a file that arrives
// never replaces one that the old list needs, and a crash leaves one whole list, as it does in a pass.

// SharedSum is [List.Sum] without the numbers of the files. So it is the same in each store that has taken the list.
func (l *List) SharedSum() uint64 {
	if l.sharedSum.Load() == 0 && !l.IsEmpty() {
		l.sharedSum.Store(l.renumber(func(f File) int64 { return f.From }).Sum())
	}
	return l.sharedSum.Load()
}

func (l *List) renumber(numberOf func(File) int64) *List {
	files, queues := slices.Clone(l.Files), map[names.Queue]Queue{}
	for i, f := range files {
		files[i].Number = numberOf(f)
	}
	for name, q := range l.Queues {
		q.Runs = slices.Clone(q.Runs)
		for i, r := range q.Runs {
			q.Runs[i].File = files[l.places[r.File]].Number
		}
		queues[name] = q
	}
	return NewList(l.Boundary, files, queues)
}

// Twin returns the file that has the same bytes as a file of another store.
func (l *List) Twin(f File) (_ File, ok bool) {
	own, ok := l.FileAt(f.From)
	return own, ok && own.Sum == f.Sum && own.Size() == f.Size()
}

// Twin is [List.Twin] that prefers a file which [Shelf.Receive] has stored since the last [Shelf.Tidy].
func (s *Shelf) Twin(f File) (_ File, ok bool) {
	if own, ok := s.received[f.Sum]; ok && own.Size() == f.Size() {
		return own, true
	}
	return s.List().Twin(f)
}

// Receive stores n bytes as the file of another store. It returns an error if they are damaged, unless asIs is set.
func (s *Shelf) Receive(f File, from io.Reader, n int64, asIs bool) error {
	f.Number = s.next
	err := s.Create(func(to io.Writer, _ int64) error {
		_, err := io.CopyN(to, from, n)
		return err
	})
	if err == nil && !asIs {
		err = s.Verify(f)
	}
	if err != nil {
		_ = safefile.Remove(s.fsys, f.Name()) // or else Tidy removes it
		return err
	}
	s.received[f.Sum] = f
	return nil
}

// Localize returns the list of another store with the numbers of the shelf's twins, for [Shelf.Commit].
func (s *Shelf) Localize(l *List) (*List, error) {
	whole := true
	own := l.renumber(func(f File) int64 {
		twin, ok := s.Twin(f)
		whole = whole && ok
		return twin.Number
	})
	if !whole {
		return nil, errors.New("retention has deleted kept files that had arrived")
	}
	return own, nil
}

// Lend calls use with the bytes that the disk has of a file. A missing file has none.
func (s *Shelf) Lend(f File, use func(*io.SectionReader) error) error {
	opened, err := s.fsys.OpenFile(f.Name(), os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return use(io.NewSectionReader(nil, 0, 0))
	} else if err != nil {
		return err
	}
	defer func() { _ = opened.Close() }() // nothing was written
	size, err := opened.Size()
	if err != nil {
		return err
	}
	return use(io.NewSectionReader(opened, 0, min(size, f.Size())))
}

// Verify reads a whole file, and returns its first damage. A record that was stored as damaged does not count.
func (s *Shelf) Verify(f File) error {
	return s.Lend(f, func(r *io.SectionReader) error {
		if r.Size() < f.Size() {
			return f.damaged(r.Size(), "the file is missing, or shorter than its %d bytes", f.Size())
		}
		content, c := &Content{File: f, ReaderAt: r}, new(Chunk)
		for row := int64(0); row < f.Units; row += int64(len(c.Rows)) {
			c.Rows = c.Rows[:0]
			if err := c.fill(content, row, min(chunkRows, f.Units-row)); err != nil {
				return err
			}
			for i := range c.Rows {
				if record, err := c.Record(i); err != nil && !c.Rows[i].storedDamaged(record) {
					return err
				}
			}
		}
		pairs, entry := bufio.NewReaderSize(io.NewSectionReader(r, f.placesAt(), f.Size()), chunkBytes), make([]byte, pairSize)
		for at := f.placesAt(); at < f.Size(); at += pairSize {
			if _, err := io.ReadFull(pairs, entry); err != nil {
				return err
			}
			if _, err := f.checked(entry, at); err != nil {
				return err
			}
		}
		return nil
	})
}

// doubt passes damage to Shelf.Doubt. The shelf may be nil.
func (s *Shelf) doubt(err error) error {
	if damage, ok := errors.AsType[*mappedfile.CorruptError](err); ok && s != nil && s.Doubt != nil {
		return s.Doubt(damage)
	}
	return err
}
