package mappedfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/internal/text/mapfail"
)

// New is [Open] for a dir that is known to have no segments. It touches no file.
func New(fsys FS, dir string, o *Options) (*Queue, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	q := &Queue{fsys: fsys, dir: path.Clean(dir), opts: opts}
	q.bg = newBackground(q)
	q.stage.done.L = &q.mu
	return q, nil
}

// Open reads the names and lengths of the files in dir. A missing dir is an empty queue. Open creates, repairs and maps
// nothing. Until SetEnd is called, the queue ends with its last file, or with a short file if there is one.
//
// A foreign file, a gap, or a short segment followed only by all-zero files is a [Notice]. A name that is not a multiple
// of the segment size, an oversized file, or a short file in the middle is a [CorruptError].
func Open(fsys FS, dir string, o *Options) (*Queue, error) {
	q, err := New(fsys, dir, o)
	if err != nil {
		return nil, err
	}
	entries, err := fsys.ReadDir(q.dir)
	if isNotExist(err) {
		return q, nil
	}
	if err != nil {
		return nil, err
	}
	segs, err := q.load(entries)
	if err != nil {
		return nil, err
	}
	q.segs.Store(&segs)
	q.dirExists = len(segs) > 0 // a folder without segments may never have been synced, so it counts as new
	end, err := q.checkLengths(segs)
	if err != nil {
		return nil, err
	}
	q.trackGaps(segs)
	q.setPositions(end, end)
	return q, nil
}

// load builds segments from directory entries. The entries are sorted by name, and therefore by offset.
func (q *Queue) load(entries []fs.DirEntry) ([]*segment, error) {
	segs := make([]*segment, 0, len(entries))
	for _, e := range entries {
		name := path.Join(q.dir, e.Name())
		start, ok := ParseSegmentName(e.Name())
		if ok && !e.Type().IsRegular() {
			// Skipping the entry would turn linked data into a gap, and its name would block a future segment.
			return nil, &CorruptError{File: name, Err: fmt.Errorf("%w but %s", errNotRegular, KindOf(e.Type()))}
		}
		if layout.IsKept(name) {
			continue
		}
		if !ok {
			q.notices = append(q.notices, Notice{Kind: ForeignFile, File: name, Text: "not a segment, ignored: " + name})
			continue
		}
		info, err := e.Info()
		if isNotExist(err) {
			continue // the writer deleted it after the listing
		}
		if err != nil {
			return nil, err
		}
		if start%q.opts.SegmentSize != 0 || start > math.MaxInt64-q.opts.SegmentSize {
			return nil, &CorruptError{File: name, Err: fmt.Errorf(
				"a file of %d bytes that starts at %d does not fit segments of %d bytes", info.Size(), start, q.opts.SegmentSize)}
		}
		s := &segment{q: q, start: start, name: name, modTime: info.ModTime()}
		s.length.Store(info.Size())
		s.skipped.Store(max(q.opts.SegmentSize-fileinfo.EntryBlocks(e), 0))
		segs = append(segs, s)
	}
	return segs, nil
}

// checkLengths checks the length of each segment and returns the end of the data that the lengths imply.
func (q *Queue) checkLengths(segs []*segment) (end int64, err error) {
	short := -1
	for i, s := range segs {
		length := s.length.Load()
		switch {
		case length == q.opts.SegmentSize:
			end = s.end()
		case length > q.opts.SegmentSize:
			return 0, q.wrongLength(s)
		case short < 0:
			short = i
		}
		if short >= 0 && i > short {
			zero, err := q.isZero(s)
			if err != nil {
				return 0, err
			}
			if !zero {
				return 0, q.wrongLength(segs[short])
			}
		}
	}
	if short < 0 {
		return end, nil
	}
	for _, s := range segs[short:] {
		q.trackShort(s)
	}
	return segs[short].start + segs[short].length.Load(), nil
}

func (q *Queue) wrongLength(s *segment) error {
	return &CorruptError{File: s.name, Offset: min(s.length.Load(), q.opts.SegmentSize), Err: fmt.Errorf(
		"the file has %d bytes where segments have %d", s.length.Load(), q.opts.SegmentSize)}
}

func (q *Queue) trackShort(s *segment) {
	length := s.length.Load()
	n := Notice{Kind: ShortSegment, File: s.name, From: s.start + length, To: s.end()}
	switch length {
	case q.opts.SegmentSize:
		return
	case 0:
		n.Kind, n.Text = EmptySegment, "empty segment "+s.name
	default:
		n.Text = fmt.Sprintf("short segment %s: %d of %d bytes", s.name, length, q.opts.SegmentSize)
	}
	q.notices = append(q.notices, n)
}

func (q *Queue) trackGaps(segs []*segment) {
	for i := 1; i < len(segs); i++ {
		a, b := segs[i-1], segs[i]
		if a.end() < b.start {
			q.notices = append(q.notices, Notice{Kind: Gap, File: b.name, From: a.end(), To: b.start, Text: fmt.Sprintf(
				"gap of %d bytes between %s and %s", b.start-a.end(), a.name, b.name)})
		}
	}
}

// isZero reports whether the file holds only zeros.
func (q *Queue) isZero(s *segment) (bool, error) {
	f, err := q.fsys.OpenFile(s.name, 0, 0)
	if err != nil {
		return false, err
	}
	lo, _, err := findNonZero(f, s.name, 0, s.length.Load())
	return lo < 0, errors.Join(err, f.Close())
}

// dataSeeker is a [File] that can skip holes. NextData returns the first offset at or after off that may hold data, or
// false if there is none.
type dataSeeker interface{ NextData(off int64) (int64, bool) }

const scanChunk = 64 << 10

// errNotRegular reports a folder, link or device that is named like a segment.
var errNotRegular = errors.New("is named like a segment, yet is not a regular file")

// findNonZero returns the range [lo, hi) of whole chunks that covers all non-zero bytes in [from, to). If there are none,
// lo is negative. The file may end before to.
//
// It uses a separate mapping without read-ahead. Cached zeros no longer count as a hole, so read-ahead would pull in the
// whole reserved segment.
func findNonZero(f File, name string, from, to int64) (lo, hi int64, err error) {
	lo, hi = -1, -1
	size, err := f.Size()
	if to = min(to, size); err != nil || from >= to {
		return lo, hi, err
	}
	m, err := f.Map(to, ReadOnly)
	if err != nil {
		return lo, hi, mapfail.Error(name, to, err)
	}
	defer func() { err = errors.Join(err, m.Unmap()) }()
	_ = m.Advise(0, int(to), Random) // a failure only costs time
	err = Guard(name, func() error {
		lo, hi, err = nonZeroChunks(f, from, to, func(off, end int64) ([]byte, error) {
			_ = m.Advise(int(off), int(end-off), WillNeed) // avoids one wait per page
			return m.Bytes()[off:end], nil
		})
		return err
	})
	if !errors.Is(err, ErrFault) {
		return lo, hi, err
	}
	// On a full tmpfs, touching a mapped hole faults. A plain read needs no page.
	b := make([]byte, min(scanChunk, to-from))
	return nonZeroChunks(f, from, to, func(off, end int64) ([]byte, error) {
		n, err := f.ReadAt(b[:end-off], off)
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return b[:n], err
	})
}

// nonZeroChunks examines the chunks of [from, to) in order, skipping holes.
func nonZeroChunks(f File, from, to int64, chunk func(off, end int64) ([]byte, error)) (lo, hi int64, err error) {
	lo, hi = -1, -1
	s, skips := f.(dataSeeker)
	for off := from; off < to; {
		if skips {
			next, more := s.NextData(off)
			if off = max(off, next); !more || off >= to {
				break
			}
		}
		end := min(off-off%scanChunk+scanChunk, to)
		b, err := chunk(off, end)
		if err != nil {
			return -1, -1, err
		}
		if !AllZero(b) {
			if lo < 0 {
				lo = off
			}
			hi = end
		}
		off = end
	}
	return lo, hi, nil
}

// AllZero reports whether b holds only zeros. It compares b with itself shifted by one byte, which is much faster than a
// loop.
func AllZero(b []byte) bool { return sparse.AllZero(b) }
