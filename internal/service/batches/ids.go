package batches

import (
	"encoding/binary"
	"hash/maphash"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/ages"
)

// idKey is a hash of an id. Among a billion ids, two share one with a probability below one in 10^11.
type idKey [12]byte

// generations is the number of parts into which the window is split. A part is forgotten as a whole.
const generations = 4

// idSet remembers when ids were committed, in 16 bytes each. It is not safe for concurrent use.
type idSet struct {
	window int64 // ms
	seeds  [2]maphash.Seed
	parts  []generation
	timeOf func(c ages.Clock, offset, storeTime int64) int64 // reader.Reader.TimeOf
}

// generation holds the ids of one period.
type generation struct {
	first, last int64            // store times, ms
	offset      int64            // physical offset of the last trailer
	times       map[idKey]uint32 // ms after first
}

func newIDSet(window int64, timeOf func(ages.Clock, int64, int64) int64) idSet {
	return idSet{window: window, timeOf: timeOf, seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
}

func (s *idSet) key(id string) (k idKey) {
	binary.LittleEndian.PutUint64(k[:], maphash.String(s.seeds[0], id))
	binary.LittleEndian.PutUint32(k[8:], uint32(maphash.String(s.seeds[1], id)))
	return k
}

func (s *idSet) add(k idKey, offset, storeTime int64) {
	period := min(s.window/generations, math.MaxUint32)
	i := slices.IndexFunc(s.parts, func(g generation) bool { return g.first <= storeTime && storeTime-g.first <= period })
	if i < 0 {
		i, s.parts = len(s.parts), append(s.parts, generation{storeTime, storeTime, offset, map[idKey]uint32{}})
	}
	g := &s.parts[i]
	g.last, g.offset, g.times[k] = max(g.last, storeTime), max(g.offset, offset), uint32(storeTime-g.first)
}

func (s *idSet) has(k idKey, now ages.Clock) bool {
	for _, g := range s.parts {
		if after, ok := g.times[k]; ok && s.within(now, g.offset, g.first+int64(after)) {
			return true
		}
	}
	return false
}

func (s *idSet) within(now ages.Clock, offset, storeTime int64) bool {
	return now.Now()-s.timeOf(now, offset, storeTime) < s.window
}

// prune frees the generations that have left the window. It keeps those with a trailer from dispatched on: if the clock is
// wrong, their ids could not be read again.
func (s *idSet) prune(now ages.Clock, dispatched int64) {
	s.parts = slices.DeleteFunc(s.parts, func(g generation) bool {
		return g.offset < dispatched && !s.within(now, g.offset, g.last) && !s.within(now, g.offset, g.first)
	})
}
