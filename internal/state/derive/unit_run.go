package derive

import "github.com/rocketstore/rocketstore/consumequeue"

// UnitRun buffers consecutive units for the end of a queue, to write them together.
type UnitRun struct {
	Queue *consumequeue.Queue
	Runs  int // how many were written

	from  int64 // queue offset of the first unit
	units []byte
}

// Add buffers a unit that simply continues the queue, in runs of up to most units. For any other unit it flushes the buffer
// and returns false, and the caller must write that unit.
func (u *UnitRun) Add(p *Placement, most int) (bool, error) {
	if n := len(u.units) / consumequeue.UnitSize; n > 0 {
		if p.QueueOffset == u.from+int64(n) && n < most {
			u.units = p.Unit.AppendTo(u.units)
			return true, nil
		}
		if err := u.Flush(); err != nil {
			return false, err
		}
	}
	if first, end := u.Queue.Bounds(); most > 0 && end > first && p.QueueOffset == end && InRange(end) {
		u.from, u.units = end, p.Unit.AppendTo(u.units)
		return true, nil
	}
	return false, nil
}

// Empty reports whether no unit is buffered.
func (u *UnitRun) Empty() bool { return len(u.units) == 0 }

// Flush writes the buffered units. The buffer is empty afterwards, even after an error.
func (u *UnitRun) Flush() error {
	if u.Empty() {
		return nil
	}
	err := u.Queue.AppendRun(u.from, u.units)
	u.Runs++
	u.Reset()
	return err
}

// Reset drops the buffered units.
func (u *UnitRun) Reset() { u.units = u.units[:0] }
