package keyindex

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
)

// Builder sorts the keys of some records on the disk. End it with Discard.
type Builder struct {
	index   *Index
	most    int // entries in memory
	entries []entry
	runs    []*Run

	// KeepFrom is the queue offset from which a run from 0 also has the keys that are deleted. Default: none has.
	KeepFrom int64
}

// NewBuilder returns a builder that keeps at most 12 MiB of keys in memory.
func (x *Index) NewBuilder() *Builder {
	return &Builder{index: x, most: 1 << 19, KeepFrom: math.MaxInt64}
}

// Add adds a record to the run that is being built.
func (b *Builder) Add(h Hash, offset int64, deletes bool) error {
	e := entry{h, offset << 1}
	if deletes {
		e.value++
	}
	if b.entries = append(b.entries, e); len(b.entries) < b.most {
		return nil
	}
	return b.spill()
}

func (b *Builder) spill() error {
	slices.SortFunc(b.entries, newestFirst)
	_, err := b.write(Span{}, func(w *writer) error {
		for _, e := range b.entries {
			w.add(e)
		}
		return nil
	})
	b.entries = b.entries[:0]
	return err
}

// Finish returns the run for the records of a span, which begins at 0 or at the end of the index. A run from 0 has only the keys
// that are not deleted. A later one absorbs the small runs before it, so that a search needs few reads.
func (b *Builder) Finish(ctx context.Context, s Span) (*Run, error) {
	if err := b.spill(); err != nil {
		return nil, err
	}
	sources, keys := slices.Clone(b.runs), int64(0)
	for _, r := range sources {
		keys += r.Keys
	}
	for _, r := range slices.Backward(b.index.runs) {
		if s.From == 0 || r.Keys > 2*keys {
			break
		}
		sources, keys, s.From = append(sources, r), keys+r.Keys, min(s.From, r.From)
	}
	b.entries = nil
	defer closeRuns(b.runs) // Index.Add removes their files
	return b.write(s, func(w *writer) error {
		if s.From == 0 {
			w.keepFrom = b.KeepFrom
		}
		return merge(ctx, sources, w)
	})
}

// Discard removes the files that [Index.Add] has not taken.
func (b *Builder) Discard() {
	closeRuns(b.runs)
	_ = b.index.replace(b.index.runs) // the next change tries again
}

func closeRuns(runs []*Run) {
	for _, r := range runs {
		r.close()
	}
}

func (b *Builder) write(s Span, fill func(*writer) error) (*Run, error) {
	fsys, name := b.index.fsys, path.Join(b.index.dir, "new-"+strconv.Itoa(len(b.runs)))
	if err := fsys.MkdirAll(b.index.dir, 0o750); err != nil {
		return nil, err
	}
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return nil, err
	}
	w := &writer{Span: s, out: bufio.NewWriterSize(io.NewOffsetWriter(f, 0), 64<<10)}
	err = f.Truncate(0)
	if err == nil {
		err = fill(w)
	}
	if err == nil {
		err = w.end()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	r, err := openRun(fsys, name)
	if err == nil {
		b.runs = append(b.runs, r)
	}
	return r, err
}

// merge passes the entries of some runs to w.
func merge(ctx context.Context, runs []*Run, w *writer) (err error) {
	var waiting []*cursor // the next entry comes last
	advance := func(c *cursor) {
		if !c.next() {
			err = cmp.Or(err, c.err)
			return
		}
		i, _ := slices.BinarySearchFunc(waiting, c, func(a, b *cursor) int { return newestFirst(b.entry, a.entry) })
		waiting = slices.Insert(waiting, i, c)
	}
	for _, r := range runs {
		advance(&cursor{run: r})
	}
	for len(waiting) > 0 && err == nil {
		c := waiting[len(waiting)-1]
		waiting, err = waiting[:len(waiting)-1], ctx.Err()
		w.add(c.entry)
		advance(c)
	}
	return err
}

// Offsets tells which queue offsets a run names. It keeps a bit for each offset of a window, at most 32 MiB, and reads the run once
// for each window. So ask in rising order.
type Offsets struct {
	Run  *Run
	from int64
	bits []uint64
}

const window = 1 << 28

// Has reports whether the record at a queue offset is the last of its key.
func (o *Offsets) Has(at int64) (bool, error) {
	if !o.holds(at) {
		n := int(min(window, max(0, o.Run.To-at))/64 + 1)
		o.from, o.bits = at, slices.Grow(o.bits[:0], n)[:n]
		clear(o.bits)
		c := cursor{run: o.Run}
		for c.next() {
			if i := c.value>>1 - at; o.holds(at + i) {
				o.bits[i/64] |= 1 << (i % 64)
			}
		}
		if c.err != nil {
			o.bits = nil
			return false, c.err
		}
	}
	i := at - o.from
	return o.bits[i/64]>>(i%64)&1 != 0, nil
}

func (o *Offsets) holds(at int64) bool { return at >= o.from && at-o.from < 64*int64(len(o.bits)) }
