package unitfile

import (
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// Bounds returns the offsets [first, end) of the messages in the segments of a consume queue. It reads only the outer ones.
func Bounds(t storefs.Tree, segs []derive.Segment) (first, end int64, err error) {
	for ; len(segs) > 0 && first == end; segs = segs[1:] {
		if first, end, err = segmentBounds(t, segs[0], false); err != nil {
			return 0, 0, err
		}
	}
	for _, seg := range slices.Backward(segs) {
		if from, to, err := segmentBounds(t, seg, true); err != nil || from < to {
			return first, to, err
		}
	}
	return first, end, nil
}

// segmentBounds returns the bounds of the units in one segment. Fillers count only after a message; found says that an earlier
// segment has one.
func segmentBounds(t storefs.Tree, seg derive.Segment, found bool) (first, end int64, err error) {
	f, err := t.Open(seg.File)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	base := seg.Start / consumequeue.UnitSize
	buf := make([]byte, unitWindow)
	for pos := int64(0); seg.Length-pos >= consumequeue.UnitSize; {
		b := buf[:min(unitWindow, (seg.Length-pos)/consumequeue.UnitSize*consumequeue.UnitSize)]
		if _, err := f.ReadAt(b, pos); err != nil {
			return 0, 0, err
		}
		for at := 0; at < len(b); at += consumequeue.UnitSize {
			u, err := consumequeue.Decode(b[at:])
			if err != nil {
				return 0, 0, err
			}
			if !u.Valid() || u.IsFiller() && !found {
				continue
			}
			n := base + (pos+int64(at))/consumequeue.UnitSize
			if !found {
				first, found = n, true
			}
			end = n + 1
		}
		if pos, err = f.NextByte(pos+int64(len(b)), seg.Length); err != nil {
			return 0, 0, err
		}
		pos -= pos % consumequeue.UnitSize
	}
	return first, end, nil
}
