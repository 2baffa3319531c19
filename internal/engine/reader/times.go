package reader

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Times returns the store times that count for the messages of a queue. It leaves out deleted and damaged ones.
func (rd *Reader) Times(q *consumequeue.Queue, c ages.Clock) ages.Series {
	return func(from, to int64) (int64, int64, error) {
		for {
			at, u, err := rd.NextUnit(q, from, to)
			if errors.Is(err, mappedfile.ErrCorrupt) && at < to {
				from = at + 1
				continue
			}
			if err != nil || at >= to {
				return to, 0, err
			}
			time, err := rd.storeTime(u)
			from = at + 1
			switch {
			case err == nil:
				return at, rd.TimeOf(c, u.PhysicalOffset, time), nil
			case errors.Is(err, mappedfile.ErrOutOfRange): // retention raises the queue's minimum later
				start, _ := rd.log.Bounds()
				first, err := q.MinFor(start)
				if err != nil {
					return to, 0, err
				}
				k, _ := rd.KeptOf(q)
				if run, ok := k.From(from); ok {
					first = min(first, run.From)
				}
				from = max(from, first)
			case !errors.Is(err, mappedfile.ErrCorrupt):
				return to, 0, err
			}
		}
	}
}

// storeTime returns the store time of the record that a unit points to, in ms.
func (rd *Reader) storeTime(u consumequeue.Unit) (int64, error) {
	h, err := rd.Peek(u.PhysicalOffset)
	if rd.repairer != nil && isDamage(err) {
		r, v, err := rd.Read(u.PhysicalOffset)
		v.Release()
		return r.StoreTimestamp, err
	}
	return h.StoreTimestamp, err
}

// TimeOf returns the store time that counts for the record at a physical offset, given the one that it shows.
func (rd *Reader) TimeOf(c ages.Clock, offset, time int64) int64 {
	if c.Believes(time) {
		return time
	}
	rd.laterMu.Lock()
	defer rd.laterMu.Unlock()
	return rd.later.StoredBy(c, logTimes{rd.log, rd.queues}, offset)
}

// ForgetTimes makes TimeOf start again after the log was cut.
func (rd *Reader) ForgetTimes() {
	rd.laterMu.Lock()
	defer rd.laterMu.Unlock()
	rd.later = ages.Later{}
}

// logTimes reads store times at any place of the log. It implements [ages.Log].
type logTimes struct {
	*commitlog.Log
	queues *consumequeue.Table
}

func (l logTimes) Believed(c ages.Clock, from, to int64) (at, time int64) {
	for size := l.SegmentSize(); from < to; from += size - from%size {
		end := min(to, from+size-from%size)
		if at, time, err := c.Next(l.first, from, end); err == nil && at < end {
			return at, time
		}
	}
	return to, 0
}

const (
	magicAt   = 4       // after the record's size
	probeSize = 8 << 10 // bytes that a sample expects to read
)

// magicPrefix returns the bytes that both magic numbers begin with.
func magicPrefix() []byte { return binary.BigEndian.AppendUint32(nil, commitlog.MagicV1)[:3] }

// first is an [ages.Series] for physical offsets within one segment.
func (l logTimes) first(from, to int64) (at, time int64, err error) {
	if from%l.SegmentSize() == 0 {
		if h, err := l.Peek(from); err == nil {
			return from, h.StoreTimestamp, nil
		}
	}
	v, err := l.Queue().ViewFrom(from)
	if err != nil {
		return to, 0, err
	}
	defer v.Release()
	v.Load(0, probeSize, nil)
	at = to
	err = mappedfile.Guard(v.File(), func() error {
		b, magic := v.Bytes(), magicPrefix()
		starts := b[:min(int64(len(b)), to-from+magicAt+int64(len(magic))-1)]
		for i := 0; i+magicAt < len(starts); i++ {
			n := bytes.Index(starts[i+magicAt:], magic)
			i += n
			if n < 0 {
				break
			}
			if t, ok := l.queued(from+int64(i), b[i:]); ok {
				at, time = from+int64(i), t
				break
			}
		}
		return nil
	})
	return at, time, err
}

// last returns the physical offset of a segment's last record that is in a queue, or start if there is none.
func (l logTimes) last(start int64, segment []byte) int64 {
	magic := magicPrefix()
	for i := bytes.LastIndex(segment, magic); i > magicAt; i = bytes.LastIndex(segment[:i], magic) {
		if _, ok := l.queued(start+int64(i-magicAt), segment[i-magicAt:]); ok {
			return start + int64(i-magicAt)
		}
	}
	return start
}

// queued returns the store time of the record that begins with b, at a physical offset. A body may look like a record, but no
// unit points to it.
func (l logTimes) queued(offset int64, b []byte) (time int64, ok bool) {
	r, err := commitlog.Decode(b)
	if err != nil || r.Seal == commitlog.SealBroken {
		return 0, false
	}
	q := l.queues.LookupBytes(r.Topic, r.QueueID)
	if q == nil {
		return 0, false
	}
	u, err := q.Peek(r.QueueOffset)
	return r.StoreTimestamp, err == nil && u.PhysicalOffset == offset
}
