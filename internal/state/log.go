package state

import (
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"os"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Walk visits the intact records between two physical offsets, and steps over damage. A record is valid only during its visit.
type Walk func(from, to int64, visit func(*commitlog.Record)) error

// Log reads the files of a commit log as they are. It needs no queue, and no recovery before it.
type Log struct {
	FS          mappedfile.FS
	Segments    []mappedfile.SegmentInfo
	SegmentSize int64
	// Mapped, if set, lets Scan read the mappings of the open log. That saves a copy of each byte.
	Mapped *mappedfile.Queue
	// OnDamage, if set, is called before Scan goes on after damage or a gap.
	OnDamage func()
}

// LogOf returns the files of an open log. They lack what is still staged.
func LogOf(fsys mappedfile.FS, log *commitlog.Log) Log {
	return Log{FS: fsys, Segments: log.Queue().Segments(), SegmentSize: log.SegmentSize()}
}

// Start returns the physical offset at which the log begins.
func (l Log) Start() int64 {
	if len(l.Segments) == 0 {
		return 0
	}
	return l.Segments[0].Start
}

// Walk returns a walk that ends with ctx.
func (l Log) Walk(ctx context.Context) Walk {
	return func(from, to int64, visit func(*commitlog.Record)) error {
		_, err := l.Scan(ctx, from, to, visit)
		return err
	}
}

// Scan is a [Walk] that also counts the bytes which are neither an intact record nor the unused end of a segment.
func (l Log) Scan(ctx context.Context, from, to int64, visit func(*commitlog.Record)) (unreadable int64, err error) {
	next := max(from, l.Start())
	pass := func(at, size int64) {
		if at > next && l.OnDamage != nil {
			l.OnDamage()
		}
		unreadable, next = unreadable+max(0, at-next), max(next, at+size)
	}
	for _, seg := range l.Segments {
		if seg.Start+seg.Length <= from || seg.Start >= to {
			continue
		}
		err := l.withScanner(seg, func(s *commitlog.Scanner) error {
			s.SeekTo(max(from, seg.Start))
			for {
				for r := range intactRecords(s, min(to, seg.Start+seg.Length)) {
					if ctx.Err() != nil {
						break
					}
					pass(r.PhysicalOffset, int64(r.Size))
					visit(r)
				}
				if s.Offset() >= to || ctx.Err() != nil {
					return ctx.Err()
				}
				if !endsSegment(s) {
					return readError(s)
				}
				pass(s.Offset(), seg.Start+l.SegmentSize-s.Offset())
				mayBeDamage := s.Offset() == from // a cut may begin at damage that looks like a blank
				if !mayBeDamage || !s.Resume() {
					return readError(s)
				}
			}
		})
		if err != nil {
			return 0, err
		}
	}
	return unreadable + max(0, to-next), nil
}

// intactRecords yields the intact records of a scanner's segment that start before a physical offset, and steps over damage. It
// stops at a blank and after a read error, and the scanner then shows which. It searches no further than to, because a hole in
// a mapped file takes memory when it is read.
func intactRecords(s *commitlog.Scanner, to int64) iter.Seq[*commitlog.Record] {
	return func(yield func(*commitlog.Record) bool) {
		for {
			intact := s.Next()
			switch {
			case s.Offset() >= to:
				return
			case intact:
				if !yield(s.Record()) {
					return
				}
			case endsSegment(s), !s.ResumeBefore(to + commitlog.BlankSize):
				return
			}
		}
	}
}

// endsSegment reports whether a scanner has stopped at a blank, or where no record fits.
func endsSegment(s *commitlog.Scanner) bool {
	return s.Ending() == commitlog.EndBlank || s.Ending() == commitlog.EndOfSegment
}

// RecordAt returns the intact record at a physical offset, or nil.
func (l Log) RecordAt(physical int64) (r *commitlog.Record, err error) {
	i := slices.IndexFunc(l.Segments, func(s mappedfile.SegmentInfo) bool { return s.Start <= physical && physical < s.Start+s.Length })
	if i < 0 {
		return nil, nil
	}
	seg := l.Segments[i]
	err = l.withFile(seg, func(f mappedfile.File) error {
		at := physical - seg.Start
		var size [4]byte
		if _, err := f.ReadAt(size[:min(int64(len(size)), seg.Length-at)], at); err != nil {
			return err
		}
		s := commitlog.NewScanner(seg.Name, seg.Start, f, min(seg.Length, at+int64(binary.BigEndian.Uint32(size[:]))+commitlog.BlankSize))
		s.SeekTo(physical)
		if s.Next() {
			r = s.Record()
		}
		return readError(s)
	})
	return r, err
}

// withScanner calls use with a scanner of a segment, unless that is deleted.
func (l Log) withScanner(seg mappedfile.SegmentInfo, use func(*commitlog.Scanner) error) error {
	if l.Mapped == nil {
		return l.withFile(seg, func(f mappedfile.File) error { return use(commitlog.NewScanner(seg.Name, seg.Start, f, seg.Length)) })
	}
	v, err := l.Mapped.ViewSegment(seg.Start)
	if errors.Is(err, mappedfile.ErrOutOfRange) {
		return nil
	}
	if err != nil {
		return err
	}
	defer v.Release()
	return mappedfile.Guard(seg.Name, func() error { return use(commitlog.NewBytesScanner(seg.Name, seg.Start, v.Bytes())) })
}

func (l Log) withFile(seg mappedfile.SegmentInfo, use func(mappedfile.File) error) error {
	f, err := l.FS.OpenFile(seg.Name, os.O_RDONLY, 0)
	if errors.Is(err, os.ErrNotExist) { // a running store has deleted it
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(use(f), f.Close())
}

// readError returns the scanner's error, unless that is damage.
func readError(s *commitlog.Scanner) error {
	if errors.Is(s.Err(), mappedfile.ErrCorrupt) {
		return nil
	}
	return s.Err()
}
