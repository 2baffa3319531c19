package commitlog

import (
	"encoding/binary"
	"errors"
)

// placer is the caller's side of [Log.AppendAll].
type placer interface {
	Check() error
	Sequence(record int) Sequence
	Placed(physicalOffset, queueOffset, storeTime int64)
}

// AppendAll is [Log.Append] for records of any queues. It writes all of them, with one store time and nothing between
// them, or none. It never waits for a sync; hold is as in [Log.AppendRun].
//
// Under the append lock, p.Check may refuse the records. p.Sequence then numbers each of them, and p.Placed learns
// its place, which holds only if stored is true. With an error, stored means that the records wait in the write buffer.
//
// Records that fit into one segment stay together. Others begin a new segment, and a failure removes the segments that
// they have filled. Nobody may use those bytes before the call returns.
func (l *Log) AppendAll(records []byte, p placer, hold bool) (stored bool, err error) {
	l.appendMu.Lock()
	if hold && l.opts.Sync == SyncGroup {
		err = l.awaiting(func() error { return l.appendAll(records, p) })
	} else {
		err = l.appendAll(records, p)
	}
	l.appendMu.Unlock()
	if err != nil {
		l.signalGrown() // a blank may have moved the end to the next segment
		return false, err
	}
	return true, l.afterAppend(hold)
}

func (l *Log) appendAll(records []byte, p placer) error {
	if err := p.Check(); err != nil || len(records) == 0 {
		return err
	}
	room := int(min(int64(len(records)), l.opts.SegmentSize-BlankSize))
	if err := l.makeRoom(room); err != nil {
		return err
	}
	if room < len(records) {
		l.setSpanning(true)
		defer l.setSpanning(false)
	}
	start, storeTime := l.queue.Written(), l.opts.Now()
	for placed := 0; len(records) > 0; {
		if err := l.makeRoom(sizeOf(records)); err != nil {
			return l.takeBack(start, p, placed, err)
		}
		offset, n := l.queue.Written(), 0
		for ; n < len(records) && n+sizeOf(records[n:]) <= room; placed++ {
			r, seq := records[n:n+sizeOf(records[n:])], p.Sequence(placed)
			queueOffset := seq.NextOffset()
			seq.Advance(1)
			stamp(r, offset+int64(n), storeTime, queueOffset)
			p.Placed(offset+int64(n), queueOffset, storeTime)
			n += len(r)
		}
		if _, err := l.queue.Append(records[:n]); err != nil {
			return l.takeBack(start, p, placed, err)
		}
		records = records[n:]
	}
	l.lastTime = storeTime
	return nil
}

// sizeOf returns the size of the record at the start of b.
func sizeOf(b []byte) int { return int(binary.BigEndian.Uint32(b)) }

// takeBack undoes an appendAll that began at a physical offset and has failed. If the log cannot be cut, it takes no more
// records, so that the part stays at its end.
func (l *Log) takeBack(start int64, p placer, placed int, cause error) error {
	for i := range placed {
		p.Sequence(i).Advance(-1)
	}
	if l.queue.Written() == start {
		return cause
	}
	if err := l.queue.TakeBack(start); err != nil {
		l.queue.Fail(err)
		return errors.Join(cause, err)
	}
	for _, g := range [...]*sharedSync{l.shared, l.writes} { // new records at these offsets need their own sync
		g.waitIdle()
		g.durable.Store(0)
	}
	return cause
}
