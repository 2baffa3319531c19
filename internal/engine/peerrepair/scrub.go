package peerrepair

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Scrubber checks a log in small steps. A pass runs from the newest segment to the oldest, so it ends however fast the
// log grows. It reads each segment twice: for its checksum, and then for the units of its records.
type Scrubber struct {
	// File keeps the position across restarts.
	File string
	// Before returns the agreed segment that holds the last byte before a physical offset, or false if it is deleted.
	Before func(offset int64) (Segment, bool)
	// Repair compares a span of a segment with the peers, repairs it, and returns where the next record starts.
	Repair func(l Log, seg Segment, s Span) (next int64, err error)

	loaded bool
	at     position
}

// position is how far a pass has come. The zero value is between two passes.
type position struct {
	Segment Segment
	Offset  int64
	Sum     uint32 // of the bytes before Offset
	Units   bool   // this is the second reading
}

// Step checks about budget bytes of a log that ends at a physical offset, and reports whether a pass has ended.
// After an error, the rest of that segment waits for the next pass.
func (s *Scrubber) Step(store *Store, end, budget int64) (done bool, err error) {
	if !s.loaded {
		s.at, s.loaded = s.load(store.Log, end), true
	}
	began := s.at
	if s.at == (position{}) {
		s.enter(end)
	}
	for budget > 0 && s.at != (position{}) && err == nil {
		p := &s.at
		var next int64
		next, err = s.check(store, Span{p.Offset, min(p.Offset+budget, p.Segment.End), p.Segment.End})
		budget -= max(0, next-p.Offset)
		p.Offset = next
		switch {
		case errors.Is(err, mappedfile.ErrClosed):
			s.at = began
			return false, nil
		case err != nil, next >= p.Segment.End && p.Units:
			s.enter(p.Segment.Start)
		case next >= p.Segment.End:
			p.Offset, p.Units = p.Segment.Start, true
		}
	}
	segmentGone := errors.Is(err, fs.ErrNotExist) || errors.Is(err, mappedfile.ErrOutOfRange)
	if segmentGone && s.at == (position{}) {
		err = nil // retention has deleted the segment
	}
	if s.at != began { // also after an error, so that the next step goes on past it
		text, _ := json.Marshal(s.at) // it holds only numbers
		err = errors.Join(err, safefile.Replace[mappedfile.File](store.Log.FS, s.File, text, filePerm))
	}
	return s.at == position{}, err
}

// enter moves to the segment before a physical offset, or ends the pass.
func (s *Scrubber) enter(before int64) {
	s.at = position{}
	if seg, ok := s.Before(before); ok {
		s.at = position{Segment: seg, Offset: seg.Start}
	}
}

func (s *Scrubber) check(store *Store, span Span) (next int64, err error) {
	l, p := store.Log, &s.at
	if _, err := l.ReadAt(nil, span.From); errors.Is(err, fs.ErrNotExist) {
		store.Missing.Store(new(p.Segment.Start))
	}
	l.Uncached = true
	switch {
	case p.Units:
		return store.CheckUnits(l, span)
	case !p.Segment.HasSum:
		return s.Repair(l, p.Segment, span)
	}
	if p.Sum, err = l.Sum(p.Sum, span.From, span.Until); err == nil && span.Until == span.End && p.Sum != p.Segment.Sum {
		if seg, ok := s.Before(span.End); ok { // the checksum from File is not trusted for a write
			_, err = s.Repair(l, seg, seg.Span())
		}
	}
	return span.Until, err
}

// load returns the saved position. Without a possible one, a new pass begins.
func (s *Scrubber) load(l Log, end int64) (p position) {
	f, err := l.FS.OpenFile(s.File, os.O_RDONLY, 0)
	if err != nil {
		return position{}
	}
	defer func() { _ = f.Close() }() // nothing was written
	err = json.NewDecoder(io.NewSectionReader(f, 0, mappedfile.PageSize)).Decode(&p)
	seg, ok := s.Before(min(p.Segment.End, end))
	sameSegment := ok && seg.Start == p.Segment.Start && seg.HasSum == p.Segment.HasSum && seg.End >= p.Segment.End
	inSegment := seg.Start <= p.Offset && p.Offset < p.Segment.End
	if err != nil || !sameSegment || !inSegment {
		return position{}
	}
	return p
}
