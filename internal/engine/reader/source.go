package reader

import (
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Source is the state.Source of an open store. Release it after the last read.
type Source struct {
	reader *Reader
	record commitlog.Record
	view   mappedfile.View
}

// Source returns a new source.
func (rd *Reader) Source() *Source { return &Source{reader: rd} }

// Bounds implements state.Source.
func (s *Source) Bounds(topic string, id int32) (first, end int64) {
	return s.reader.QueueBounds(topic, id)
}

// SkipGap implements state.Gapped.
func (s *Source) SkipGap(topic string, id int32, at int64) int64 {
	return s.reader.SkipGap(s.reader.Queue(topic, id), at)
}

// Record implements state.Source.
func (s *Source) Record(topic string, id int32, at int64) (*commitlog.Record, error) {
	s.Release()
	q := s.reader.Queue(topic, id)
	if q == nil {
		return nil, nil
	}
	u, err := s.reader.Unit(q, at)
	filler := err == nil && u.IsFiller()
	if filler || errors.Is(err, mappedfile.ErrOutOfRange) {
		return nil, nil
	}
	if err == nil {
		s.record, s.view, err = s.reader.RecordOf(q, at, &u)
	}
	if err == nil {
		return &s.record, nil
	}
	gone := errors.Is(err, mappedfile.ErrOutOfRange)
	if start, _ := s.reader.Bounds(); gone && u.PhysicalOffset < start {
		return nil, nil
	}
	timerAwaitsRepair := topic == names.TimerTopic && errors.Is(err, ErrNotMended) // it must not hold up other timers
	if gone || timerAwaitsRepair {
		err = fmt.Errorf("%w: %w", mappedfile.ErrCorrupt, err)
	}
	return nil, fmt.Errorf("topic %s, queue offset %d: %w", topic, at, err)
}

// Release ends the use of the last record. The source may read again afterwards.
func (s *Source) Release() {
	s.view.Release()
	s.view = mappedfile.View{}
}

// IsLost reports whether an error of [Source.Record] means damage that no other copy of the log will repair.
func IsLost(err error) bool {
	return errors.Is(err, mappedfile.ErrCorrupt) && !errors.Is(err, ErrNotMended)
}
