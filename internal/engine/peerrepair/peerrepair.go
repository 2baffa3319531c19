// Package peerrepair replaces damaged bytes of a commit log with those of other copies, and looks for damage in the background.
//
// [Compare] walks all copies of a segment record by record and proposes patches. [Log.Apply] writes them. [Scrubber] is
// the background pass. The package knows no raft and opens no connection.
package peerrepair

import (
	"sync/atomic"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// BrokerGroup is what a store's Replicator also implements if it can get bytes from other members.
type BrokerGroup interface {
	// Attach receives each store that is opened for the group.
	Attach(s *Store)
	// Repair replaces the record at a physical offset if another member has a better copy. It also returns nil if all
	// members have answered and none has one.
	Repair(offset int64) error
	// RepairedUnits receives the number of units that the store has written again.
	RepairedUnits(n int)
}

// Store is the access to an open store that a repair needs.
type Store struct {
	Log Log
	// Segments takes the patches, so that they cannot collide with retention or a snapshot's hard links.
	Segments *mappedfile.Queue
	// CheckUnits corrects the units of the records that start in a span, and returns where the next record starts.
	CheckUnits func(l Log, s Span) (next int64, err error)
	// Missing holds the start of a segment whose file the [Scrubber] has not found. Retention may have deleted it.
	Missing atomic.Pointer[int64]
}

// Apply writes patches to the open log and syncs them. See [Log.Apply].
func (s *Store) Apply(patches []Patch) (kept []string, err error) {
	return s.Log.Apply(patches, func(b []byte, offset int64) error {
		if err := s.Segments.WriteAt(b, offset); err != nil {
			return err
		}
		return s.Segments.Sync(0)
	})
}

// Span selects the records of one segment that start from From and before Until. All three fields are physical offsets.
type Span struct {
	From, Until int64
	End         int64 // of the segment, or of the agreed bytes in it
}

// Segment is what a group has agreed on about one segment.
type Segment struct {
	Start, End int64  // physical offsets
	Sum        uint32 // CRC-32C of all bytes
	HasSum     bool   // false for the old segments of a founder
}

// Span returns the span of all records.
func (s Segment) Span() Span { return Span{s.Start, s.End, s.End} }

// Patch holds the right bytes for a physical offset. They lie within one segment.
type Patch struct {
	At    int64
	Bytes []byte
}
