package peerrepair

import (
	"cmp"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/recovery"
)

// damagedRange is a part of a segment of which no copy is sound.
type damagedRange struct {
	from, to  int64 // physical offsets
	storeTime int64 // of the record before it, or else of the one after it
}

// trackDamage records a piece of n bytes. storeTime belongs to the last sound record.
func (c *Comparison) trackDamage(at, n int64, lost bool, storeTime int64) {
	last := len(c.damaged) - 1
	switch adjoins := last >= 0 && c.damaged[last].to == at; {
	case adjoins && lost:
		c.damaged[last].to += n
	case adjoins:
		c.damaged[last].storeTime = cmp.Or(c.damaged[last].storeTime, storeTime)
	case lost:
		c.damaged = append(c.damaged, damagedRange{at, at + n, storeTime})
	}
}

// FillDamage adds patches that put filler records in the place of the damage that all copies have. It returns those patches.
// The comparison must cover the whole segment.
//
// The last filler is chosen so that the segment has its agreed checksum again. So the group need not agree on anything: each
// other member finds a sound version that fits the checksum, and takes it. That works without a leader.
func (c *Comparison) FillDamage(l Log, seg Segment) (filled []Patch, _ error) {
	var last Patch
	for _, h := range c.damaged {
		own, b := make([]byte, h.to-h.from), h.filling(seg.Start+l.SegmentSize)
		if b == nil {
			continue
		}
		if _, err := l.ReadAt(own, h.from); err != nil {
			return nil, err
		}
		c.sum ^= sumChange(own, b, c.Next-h.to)
		c.disputes = append(c.disputes, dispute{at: h.from, own: own, choices: [][]byte{b}})
		filled = append(filled, Patch{h.from, b})
		if r, err := commitlog.Decode(b); err == nil {
			last = Patch{h.from, b[:r.Size]}
		}
	}
	slices.SortFunc(c.disputes, func(a, b dispute) int { return cmp.Compare(a.at, b.at) })
	if seg.HasSum && last.Bytes != nil {
		const bornTimeStart, bornTimeEnd = 40, 48
		copy(last.Bytes[bornTimeStart:], bytesForChange(c.sum^seg.Sum, c.Next-last.At-bornTimeEnd))
		c.sum = seg.Sum
	}
	return filled, nil
}

// filling returns the bytes that replace the damaged range, or nil if nothing fits.
func (h damagedRange) filling(segmentEnd int64) (b []byte) {
	to := min(h.to, segmentEnd-commitlog.BlankSize)
	if to-h.from >= commitlog.MinRecordSize {
		b = recovery.Fillers(h.from, to, h.storeTime)
	}
	if rest := int(h.to-h.from) - len(b); h.to == segmentEnd && rest >= commitlog.BlankSize {
		b = append(commitlog.AppendBlank(b, rest), make([]byte, rest-commitlog.BlankSize)...)
	}
	if len(b) != int(h.to-h.from) {
		return nil
	}
	return b
}
