package inspect

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
)

// queueEnd returns the next offset of a consume queue or batch queue, or 0 if the queue has no units.
func (d *Dir) queueEnd(ctx context.Context, topic string, queueID int32) (int64, error) {
	_, end, err := d.messageBounds(ctx, topic, queueID)
	return end, err
}

// queueBounds returns the offsets [first, end) of the messages in a consume queue. It reads only the outer segments.
func (d *Dir) queueBounds(topic string, queueID int32) (first, end int64, err error) {
	segs, err := d.queueSegments(queueDir, topic, queueID)
	if err != nil {
		return 0, 0, err
	}
	for ; len(segs) > 0 && first == end; segs = segs[1:] {
		if first, end, err = d.unitBounds(segs[0]); err != nil {
			return 0, 0, err
		}
	}
	for _, seg := range slices.Backward(segs) {
		if from, to, err := d.unitBounds(seg); err != nil || from < to {
			return first, to, err
		}
	}
	return first, end, nil
}

// unitBounds returns the bounds of the units in one segment, without leading fillers.
func (d *Dir) unitBounds(seg Segment) (first, end int64, err error) {
	f, err := d.open(seg.File)
	if err != nil {
		return 0, 0, err
	}
	defer f.close()
	base := seg.Start / consumequeue.UnitSize
	found := false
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
		if pos, err = nextByte(f, pos+int64(len(b)), seg.Length); err != nil {
			return 0, 0, err
		}
		pos -= pos % consumequeue.UnitSize
	}
	return first, end, nil
}

// tagsCode returns a unit's tags code and the file that holds it. The file is "" if the unit points to a missing
// extension.
func (d *Dir) tagsCode(u QueueUnit) (code int64, where string, err error) {
	if !consumequeue.IsExtAddress(u.TagsCode) {
		return u.TagsCode, u.File, nil
	}
	segs, err := d.queueSegments(extDir, u.Topic, u.QueueID)
	address := consumequeue.ExtOffset(u.TagsCode)
	n, ok := segmentOf(segs, address)
	if err != nil || !ok {
		return 0, "", err
	}
	seg := segs[n]
	f, err := d.open(seg.File)
	if err != nil {
		return 0, "", err
	}
	defer f.close()
	for e, err := range consumequeue.ScanExt(seg.File, seg.Start, f, seg.Length) {
		if err != nil || e.Offset > address {
			break
		}
		if e.Offset == address && !e.End {
			return e.TagsCode, seg.File, nil
		}
	}
	return 0, "", nil
}
