package consensus

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func checksum(b []byte) uint32 { return peerrepair.ExtendSum(0, b) }

// segmentSums holds a running checksum for each segment, by its physical offset. Unlike a record's CRC it covers all bytes.
type segmentSums map[int64]uint32

// extend adds the bytes that are appended at a physical offset.
func (sums segmentSums) extend(at int64, b []byte, segmentSize int64) {
	for len(b) > 0 {
		start := at - at%segmentSize
		n := min(int64(len(b)), start+segmentSize-at)
		sums[start] = peerrepair.ExtendSum(sums[start], b[:n])
		at, b = at+n, b[n:]
	}
}

// foundingSums is how many bytes at the end of a founder's log get checksums. Reading all could keep it down for hours.
const foundingSums = 1 << 30

// sumsOf returns the checksums of a store's newest segments.
func sumsOf(s *assembly.Store) (sums segmentSums, err error) {
	start, end := s.Bounds()
	size, from := s.Log().SegmentSize(), max(start, end-foundingSums)
	sums = segmentSums{}
	for at := from - from%size; at < end && err == nil; at += size {
		sums[at], err = sumSegment(s, at, end)
	}
	return sums, err
}

// sumSegment returns the checksum of a segment, or of its part before the physical offset end.
func sumSegment(s *assembly.Store, start, end int64) (sum uint32, err error) {
	err = s.ReadRaw(start, int(min(end-start, s.Log().SegmentSize())), func(b []byte) error {
		sum = checksum(b)
		return nil
	})
	return sum, err
}

// firstWrong returns the first segment between two physical offsets that has another checksum in the store, or -1. The
// offset to is the start of a segment, or the end of the summed bytes. Deleted segments are skipped.
func (sums segmentSums) firstWrong(s *assembly.Store, from, to int64) (int64, error) {
	from -= from % s.Log().SegmentSize()
	for _, start := range slices.Sorted(maps.Keys(sums)) {
		if start < from || start >= to {
			continue
		}
		sum, err := sumSegment(s, start, to)
		if errors.Is(err, mappedfile.ErrOutOfRange) {
			continue
		}
		if err != nil || sum != sums[start] {
			return start, err
		}
	}
	return -1, nil
}

// isForeign reports whether own differs from the agreed bytes by another message, rather than by damage to the same one.
func isForeign(own, agreed []byte) bool {
	for len(agreed) > 0 {
		want, _ := commitlog.Decode(agreed) // fails for a blank
		size := cmp.Or(blankSize(agreed), int(want.Size))
		if size <= 0 || !bytes.HasPrefix(own, agreed[:size]) {
			got, err := commitlog.Decode(own)
			if err != nil {
				return isForeignStart(own, agreed)
			}
			otherTimes := got.BornTimestamp != want.BornTimestamp && got.StoreTimestamp != want.StoreTimestamp
			soundMessage := got.Check() == nil && !derive.StandsForLoss(&got)
			otherMessage := got.BodyCRC != want.BodyCRC || otherTimes
			return soundMessage && otherMessage
		}
		own, agreed = own[size:], agreed[size:]
	}
	return false
}

// isForeignStart is isForeign for bytes that are no whole record. They are foreign if they begin a blank in the place of a
// record, or a record with another size and another CRC.
func isForeignStart(own, agreed []byte) bool {
	const sizeEnd, magicEnd, crcEnd = 4, 8, 12
	if blankSize(own) > 0 {
		return blankSize(agreed) == 0
	}
	same := func(from, to int) bool { return bytes.Equal(own[from:to], agreed[from:to]) }
	return min(len(own), len(agreed)) >= crcEnd && !same(0, sizeEnd) && same(sizeEnd, magicEnd) && !same(magicEnd, crcEnd)
}
