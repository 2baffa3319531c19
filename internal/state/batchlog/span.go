package batchlog

import (
	"encoding/binary"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// The queues of names.BatchTopic.
const (
	HeadQueue    = 0
	TrailerQueue = 1
)

const (
	// version is the first byte in the body of a head or trailer.
	version = 1
	// HeadSize is the length of a head's body in bytes.
	HeadSize = 9
	// MaxBytes limits the records of a batch. All puts wait while they are written.
	MaxBytes = 256 << 20
	// MaxSpan exceeds the bytes of any batch with its blanks. A blank is hardly longer than the record after it.
	MaxSpan = 3 * MaxBytes
)

// AppendHead appends the body of a head to b. records and bytes count what follows the head, without blanks.
func AppendHead(b []byte, records, bytes int) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(append(b, version), uint32(records)), uint32(bytes))
}

// State is how much of a batch the log holds.
type State int

// The states of a [Span].
const (
	None       State = iota // there is no batch
	Unfinished              // its other records may still follow
	Whole
	Broken // other records follow a part of it
)

// Span follows one batch through the records of the log.
type Span struct {
	State     State
	Start     int64 // physical offset of the head
	First     int64 // physical offset of the record after the head, once it is found
	End       int64 // physical offset after the last record so far
	StoreTime int64 // ms
	Records   int   // announced by the head, which does not count itself
	Found     int   // those seen so far
	Missing   int64 // bytes of the others
}

// Begin returns the span of the batch that begins with r, if r is a head.
func Begin(r *commitlog.Record) (Span, bool) {
	if !IsHead(r) {
		return Span{}, false
	}
	return Span{
		State: Unfinished, Start: r.PhysicalOffset, End: r.PhysicalOffset + int64(r.Size), StoreTime: r.StoreTimestamp,
		Records: int(binary.BigEndian.Uint32(r.Body[1:])), Missing: int64(binary.BigEndian.Uint32(r.Body[5:])),
	}, true
}

// IsHead reports whether r begins a batch.
func IsHead(r *commitlog.Record) bool {
	return string(r.Topic) == names.BatchTopic && r.QueueID == HeadQueue && len(r.Body) == HeadSize && r.Body[0] == version
}

// IsTrailer reports whether r holds the offsets and ids of a batch.
func IsTrailer(r *commitlog.Record) bool {
	return string(r.Topic) == names.BatchTopic && r.QueueID == TrailerQueue
}

// Add takes the log's next record and reports whether it belongs to the batch. Any other record breaks an unfinished batch.
func (s *Span) Add(r *commitlog.Record) bool {
	if s.State != Unfinished {
		return false
	}
	missing, last := s.Missing-int64(r.Size), s.Found+1 >= s.Records
	agreesWithHead := r.StoreTimestamp == s.StoreTime && missing >= 0 && last == (missing == 0)
	if !agreesWithHead || !r.SysFlag.Queued() || IsHead(r) {
		s.State = Broken
		return false
	}
	if s.Found == 0 {
		s.First = r.PhysicalOffset
	}
	s.End, s.Found, s.Missing = r.PhysicalOffset+int64(r.Size), s.Found+1, missing
	if last {
		s.State = Whole
	}
	return true
}

// Breaks takes each record of a log in order, and reports whether it interrupts a batch. The span follows the latest batch.
func (s *Span) Breaks(r *commitlog.Record) bool {
	if s.Add(r) {
		return false
	}
	broken := s.State == Broken
	*s, _ = Begin(r)
	return broken
}

// IsCut reports whether an opening cuts a batch from its head. The span holds the records before any damage. The log's last good
// record has a store time and ends at a physical offset. endsAtDamage is true if the records after damage are cut anyway.
func (s *Span) IsCut(storeTime, end int64, endsAtDamage bool) bool {
	if s.State != Unfinished {
		return false
	}
	nothingFollows := end <= s.End || endsAtDamage
	return nothingFollows || s.Scatters(storeTime, end)
}

// Scatters reports whether good records follow damage in a batch, but its end is missing too. An interrupted cut leaves that.
// The arguments are those of [Span.IsCut].
func (s *Span) Scatters(storeTime, end int64) bool {
	return storeTime == s.StoreTime && s.End < end && end < s.End+s.Missing
}

// Follow adds the records of a log until the batch or the log ends. It checks no CRC. After an error, the span holds the
// records before the damage.
func (s *Span) Follow(log *commitlog.Log) error {
	reader := log.NewReader(s.End)
	defer reader.Close()
	reader.TrustCRC = true
	reader.Gap = func(_, _ int64) { s.State = Broken }
	for s.State == Unfinished {
		r, err := reader.Next()
		if r == nil {
			return err
		}
		if err := reader.Guard(func() error { s.Add(r); return nil }); err != nil {
			return err
		}
	}
	return nil
}

// Around returns the batch that a cut at a physical offset would leave unfinished, if there is one. heads is the queue of the
// heads, or nil. It is complete up to the physical offset dispatched, which is not inside a batch.
func Around(log *commitlog.Log, heads *consumequeue.Queue, dispatched, offset int64) (Span, error) {
	from, to := dispatched, offset
	if offset < dispatched && heads != nil {
		at, err := heads.MinFor(offset)
		first, _ := heads.Bounds()
		if err != nil || at <= first {
			return Span{}, err
		}
		u, err := heads.Get(at - 1)
		for at--; err == nil && u.IsFiller() && at > first; at-- { // the lost head may have been after the offset
			u, err = heads.Get(at - 1)
		}
		if err != nil || u.IsFiller() {
			return Span{}, err
		}
		from, to = u.PhysicalOffset, u.End()
	}
	s, err := lastBegun(log, from, to)
	if err == nil {
		err = s.Follow(log)
	}
	endsAtCut := s.End == offset && s.State == Whole
	if err != nil || s.End < offset || endsAtCut {
		return Span{}, err
	}
	return s, nil
}

// lastBegun returns the last batch that begins between two physical offsets.
func lastBegun(log *commitlog.Log, from, to int64) (last Span, err error) {
	reader := log.NewReader(from)
	defer reader.Close()
	for reader.Offset() < to && err == nil {
		var r *commitlog.Record
		if r, err = reader.Next(); r == nil || r.PhysicalOffset >= to {
			break
		}
		err = reader.Guard(func() error {
			if s, ok := Begin(r); ok {
				last = s
			}
			return nil
		})
	}
	return last, err
}
