package derive

import (
	"bytes"
	"errors"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// SectorSize is the smallest unit that a disk writes atomically.
const SectorSize = 512

// ZeroRules tell legal zeros in a record's properties from a sector that was never written. Our records with such zeros
// carry a seal or a CRC property, which decides. The rules are for the records of RocketMQ and of earlier releases.
type ZeroRules struct {
	segmentSize int64
	// Records before this physical offset, or stored before this time in ms, were durable at the last checkpoint.
	durableOffset, durableTime int64
	// endsNonZero is true if zeros at the end of any record mean that it is torn, and lastEndsNonZero if they mean that
	// for the last record.
	endsNonZero, lastEndsNonZero bool
}

// Stop is what a store's marker and checkpoint show about an unclean stop.
type Stop struct {
	Ours          bool  // this library was writing
	SameBoot      bool  // the system has not restarted since
	DurableOffset int64 // physical offset of our last checkpoint
	DurableTime   int64 // the log's time in the checkpoint file, ms
}

// NewZeroRules returns the rules that both opening and checking apply after an unclean stop.
func NewZeroRules(d *dialect.Dialect, segmentSize int64, stop Stop) ZeroRules {
	z := ZeroRules{segmentSize: segmentSize, endsNonZero: d.EndsProperties}
	if !stop.Ours {
		z.durableTime = stop.DurableTime
	} else { // a power cut, or a kill during a write, may have taken that checksum
		z.durableOffset = stop.DurableOffset
		z.endsNonZero = z.endsNonZero || !stop.SameBoot
		z.lastEndsNonZero = true
	}
	return z
}

// Suspects is a quick test for a record without a CRC property. If it reports false, [ZeroRules.Next] accepts the record.
func (z *ZeroRules) Suspects(r *commitlog.Record) bool {
	if r.Seal == commitlog.Sealed {
		return false
	}
	if bytes.IndexByte(r.Topic, 0) >= 0 {
		return true
	}
	return !z.durable(r) && bytes.IndexByte(r.Properties, 0) >= 0
}

// Next is s.Next, but it also accepts a record whose zeros no crash explains.
func (z *ZeroRules) Next(s *commitlog.Scanner) bool {
	if s.Next() {
		return true
	}
	return errors.Is(s.Err(), commitlog.ErrTorn) && z.legal(s)
}

// legal reports whether the zeros that made the scanner stop belong to the message.
func (z *ZeroRules) legal(s *commitlog.Scanner) bool {
	r := s.Record()
	if _, _, hasCRC := commitlog.PropertyCRC(r.AppendTo(nil)); hasCRC || bytes.IndexByte(r.Topic, 0) >= 0 {
		return false
	}
	if z.durable(r) {
		return true
	}
	b := r.Properties
	if b[len(b)-1] == 0 && z.mustEndNonZero(s) {
		return false
	}
	end := r.PhysicalOffset%z.segmentSize + int64(r.PropertiesAt()+len(b))
	for i := bytes.IndexByte(b, 0); i >= 0; i = bytes.IndexByte(b, 0) {
		from := end - int64(len(b)-i)
		b = bytes.TrimLeft(b[i:], "\x00")
		if lostSectors(from, end-int64(len(b)), end) {
			return false
		}
	}
	return true
}

// mustEndNonZero reports whether a zero at the end of the scanner's record means that it is torn.
func (z *ZeroRules) mustEndNonZero(s *commitlog.Scanner) bool {
	if z.endsNonZero {
		return true
	}
	return z.lastEndsNonZero && isLast(*s)
}

func (z *ZeroRules) durable(r *commitlog.Record) bool {
	return r.PhysicalOffset < z.durableOffset || r.StoreTimestamp < z.durableTime
}

// isLast reports whether only zeros follow the current record of a scanner.
func isLast(s commitlog.Scanner) bool { return !s.Next() && s.Ending() == commitlog.EndZeros }

// lostSectors reports whether a power cut explains the zeros at the file positions from up to to, in a record that ends at
// end. A power cut loses whole sectors, but the zeros of a message start and end anywhere.
func lostSectors(from, to, end int64) bool {
	switch {
	case to == end:
		return from%SectorSize == 0
	case to%SectorSize != 0 || to-from < SectorSize:
		return false
	}
	// If the sector held the start of our checksum, legal zeros may precede it.
	return from%SectorSize == 0 || end-to <= int64(commitlog.PropertyCRCSize)
}

// minUnwritten is the number of trailing zeros that marks a sector as unwritten. Only a body can have that many in a row.
const minUnwritten = 16

// HasUnwrittenSector reports whether damage in a segment of size bytes has a sector that ends with zeros. The good records end
// at the file position from, where b starts, and go on at next. A sync may have ended at from too, so the first sector needs
// only zeros from there on, however few.
func HasUnwrittenSector(b []byte, from, next, size int64) bool {
	n := min(next-from, int64(len(b)))
	for n < int64(len(b)) && b[n] == 0 { // the sector may reach into the size of the next good record
		n++
	}
	for end := SectorSize - from%SectorSize; end <= n; end += SectorSize {
		if mappedfile.AllZero(b[max(0, end-minUnwritten):end]) {
			return true
		}
	}
	// The last sector of a file may be short.
	return from+n == size && mappedfile.AllZero(b[max(0, size-1-(size-1)%SectorSize-from):])
}
