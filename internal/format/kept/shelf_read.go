package kept

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Chunk holds consecutive messages of a queue. It can be used again.
type Chunk struct {
	From int64 // queue offset of the first one
	Rows []Row

	shelf *Shelf // or nil
	file  File
	bytes []byte // of the records, from that of the first row on
}

// The limits of a chunk. It has at least one message.
const (
	chunkRows  = 1024
	chunkBytes = 256 << 10
)

// File returns the file that has the messages.
func (c *Chunk) File() File { return c.file }

// Record returns the checked bytes of the message with an index.
func (c *Chunk) Record(i int) ([]byte, error) {
	row := c.Rows[i]
	record := c.bytes[row.Position-c.Rows[0].Position:][:row.Size]
	err := c.file.Check(row, record)
	if err != nil && !row.storedDamaged(record) {
		err = c.shelf.doubt(err)
	}
	return record, err
}

// Read fills a chunk with the first messages that the list names in a span of a queue, at most n. Without any, c.From is the end
// of the span. After an error it is the message that could not be read.
func (s *Shelf) Read(q names.Queue, within Span, n int, c *Chunk) error {
	return s.read(func(r *session) error {
		c.From, c.Rows, c.shelf = within.To, c.Rows[:0], s
		run, ok := r.Queues[q].From(within.From)
		if !ok || run.From >= within.To {
			return nil
		}
		c.From = run.From
		content, err := r.contentOf(r.FileOf(run))
		if err != nil {
			return err
		}
		return c.fill(content, run.Row, min(run.To, within.To, run.From+int64(min(n, chunkRows)))-run.From)
	})
}

// fill reads at most n rows from one on, as far as their records lie side by side.
func (c *Chunk) fill(from *Content, first, n int64) error {
	c.file, c.bytes = from.File, slices.Grow(c.bytes[:0], int(n*rowSize))[:n*rowSize]
	if err := from.Fill(c.bytes, from.Bytes+first*rowSize); err != nil {
		return err
	}
	length := int64(0)
	for i := range n {
		row, err := from.decodeRow(c.bytes[i*rowSize:][:rowSize], first+i)
		if i == 0 && err != nil {
			return err
		}
		if i > 0 && (err != nil || row.Position != c.Rows[0].Position+length || length >= chunkBytes) {
			break
		}
		c.Rows, length = append(c.Rows, row), length+int64(row.Size)
	}
	c.bytes = slices.Grow(c.bytes[:0], int(length))[:length]
	err := from.Fill(c.bytes, c.Rows[0].Position)
	if err != nil {
		c.Rows = c.Rows[:0]
	}
	return err
}

// Unit returns the unit at a queue offset, or a filler if the list does not name it.
func (s *Shelf) Unit(q names.Queue, at int64) (u consumequeue.Unit, _ error) {
	err := s.read(func(r *session) error {
		run, ok := r.Queues[q].At(at)
		if !ok {
			u = consumequeue.Filler()
			return nil
		}
		row, err := r.row(r.FileOf(run), run.Row)
		u = row.Unit
		return err
	})
	return u, err
}

// Seek returns the queue offset of the first kept message at or after a physical offset, or math.MaxInt64. A message whose row is
// damaged counts as earlier.
func (s *Shelf) Seek(q names.Queue, physical int64) (at int64, _ error) {
	err := s.read(func(r *session) (failure error) {
		isLater := func(run Run, n int64) bool {
			f := r.FileOf(run)
			if physical <= f.From || physical >= f.To {
				return physical <= f.From
			}
			row, err := r.row(f, run.Row+n)
			if !errors.Is(err, mappedfile.ErrCorrupt) {
				failure = cmp.Or(failure, err)
			}
			return err == nil && row.PhysicalOffset >= physical
		}
		runs := r.Queues[q].Runs
		i := sort.Search(len(runs), func(i int) bool { return isLater(runs[i], runs[i].To-runs[i].From-1) })
		at = math.MaxInt64
		if i < len(runs) {
			run := runs[i]
			at = run.From + int64(sort.Search(int(run.To-run.From), func(n int) bool { return isLater(run, int64(n)) }))
		}
		return failure
	})
	return at, err
}

func (r *session) row(f File, number int64) (Row, error) {
	content, err := r.contentOf(f)
	if err != nil {
		return Row{}, err
	}
	return content.Row(number)
}

// Find fills a chunk with the record at a physical offset, but does not set c.From. If the list names none there, the error
// is [mappedfile.ErrOutOfRange].
func (s *Shelf) Find(physical int64, c *Chunk) error {
	return s.read(func(r *session) error {
		c.Rows, c.shelf = c.Rows[:0], s
		f, ok := r.FileAt(physical)
		if !ok {
			return mappedfile.ErrOutOfRange
		}
		content, err := r.contentOf(f)
		if err != nil {
			return err
		}
		found := int64(-1)
		err = content.EachPlace(physical, func(at, row int64) bool {
			if at == physical && r.Names(f, row) {
				found = row
			}
			return at == physical && found < 0
		})
		if err == nil && found < 0 {
			err = mappedfile.ErrOutOfRange
		}
		if err != nil {
			return err
		}
		return c.fill(content, found, 1)
	})
}

// Hits returns the physical offsets that one file has for a [KeyHash], the newest first. Some may be dead. It searches the last
// file with records before a physical offset, and returns that offset for the next call, or 0 if no file is left.
func (s *Shelf) Hits(hash uint32, before int64) (hits []int64, next int64, _ error) {
	err := s.read(func(r *session) error {
		hits, next = nil, 0
		i, _ := slices.BinarySearchFunc(r.Files, before, func(f File, at int64) int { return cmp.Compare(f.From, at) })
		if i == 0 {
			return nil
		}
		next = r.Files[i-1].From
		content, err := r.contentOf(r.Files[i-1])
		if err != nil {
			return err
		}
		return content.EachKey(hash, func(physical int64, has uint32) bool {
			if has == hash && physical < before {
				hits = append(hits, physical)
			}
			return has == hash
		})
	})
	slices.Reverse(hits)
	return hits, next, err
}

// weigh returns the bytes that a run takes in its file, with its share of the tables. If the file cannot be read, it guesses.
func (s *Shelf) weigh(run Run) int64 {
	r := s.begin()
	defer r.end()
	f, rows := r.FileOf(run), run.To-run.From
	first, err1 := r.row(f, run.Row)
	last, err2 := r.row(f, run.Row+rows-1)
	if err1 != nil || err2 != nil {
		return f.Size() / f.Units * rows
	}
	return last.Upto - first.Upto + int64(first.Size) + (f.Size()-f.Bytes)/f.Units*rows
}

// Absent returns an error for each file of the list that is missing or too short.
func (s *Shelf) Absent() (all []error) {
	for _, f := range s.List().Files {
		err := s.read(func(r *session) error {
			if !r.Has(f) { // another process has replaced it
				return nil
			}
			content, err := r.contentOf(f)
			if err != nil {
				return err
			}
			_, err = content.readEntry(1, f.Size()-1)
			return err
		})
		if err != nil {
			all = append(all, err)
		}
	}
	return all
}
