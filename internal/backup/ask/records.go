package ask

import (
	"cmp"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
)

// records holds the records of some blocks, to put them back into the order of the log.
type records struct {
	bytes  []byte
	places []place
}

type place struct {
	physical int64
	at       int // in bytes
}

func byOffset(a, b place) int { return cmp.Compare(a.physical, b.physical) }

// reset empties the list, and makes room for a number of bytes.
func (s *records) reset(room int) {
	if cap(s.bytes) < room {
		s.bytes = make([]byte, room+room/16) // the next pack may be a little longer
	}
	s.bytes, s.places = s.bytes[:0], s.places[:0]
}

func (s *records) add(physical int64, record []byte) {
	s.places = append(s.places, place{physical, len(s.bytes)})
	s.bytes = append(s.bytes, record...)
}

// between yields the records that start between two physical offsets. The places must be sorted.
func (s *records) between(from, to int64) iter.Seq[*commitlog.Record] {
	return func(yield func(*commitlog.Record) bool) {
		var r commitlog.Record
		i, _ := slices.BinarySearchFunc(s.places, place{physical: from}, byOffset)
		for ; i < len(s.places) && s.places[i].physical < to; i++ {
			if r, _ = commitlog.Decode(s.bytes[s.places[i].at:]); !yield(&r) { // the decoder of the pack has checked it
				return
			}
		}
	}
}

// at returns a copy of the record at a physical offset, or nil.
func (s *records) at(offset int64) *commitlog.Record {
	for r := range s.between(offset, offset+1) {
		return new(r.Clone())
	}
	return nil
}
