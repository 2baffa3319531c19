package timerindex

import (
	"context"
	"errors"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// ProgressOf returns the progress in a checkpoint. One of rocketstore has none, because the done lists tell more.
func ProgressOf(c timerlog.Checkpoint) Progress {
	if c.Own || c.QueueOffset <= 0 {
		return Progress{}
	}
	return Progress{ReadTime: c.ReadTime, Enqueued: c.QueueOffset}
}

// MayUseRocksDB reports whether RocketMQ 5.5 was the last to deliver timers, and has written to its database. It may keep timers
// there. The wheel's checkpoint goes on meanwhile, but says nothing about them.
func MayUseRocksDB(c timerlog.Checkpoint, fsys mappedfile.FS) bool {
	return !c.Own && !c.Carried && derive.WasWritten(fsys, layout.MessageDatabase)
}

// LacksProgress reports whether neither a checkpoint nor a done list tells which timers were delivered. The checkpoint is zero if
// it is lost or was never copied.
func LacksProgress(c timerlog.Checkpoint, src state.Source) bool {
	_, doneLists := src.Bounds(names.TimerDoneTopic, 0)
	return !c.Own && c.QueueOffset <= 0 && doneLists == 0
}

// LostCheckpoint reports whether a checkpoint has existed, and is now missing or damaged. RocketMQ may have been its last writer.
func LostCheckpoint(c timerlog.Checkpoint, fsys mappedfile.FS) bool {
	hasWheel, _ := safefile.Exists(fsys, timerlog.WheelFile) // a reader of the wheel reports the failure
	return hasWheel && c == timerlog.Checkpoint{}
}

// Takeover is the evidence of the deliveries that RocketMQ has made in a store.
type Takeover struct {
	Progress
	Lacking bool  // see [LacksProgress]
	Lost    bool  // see [LostCheckpoint]
	Copy    bool  // the store copies a log, so the progress may be ahead of its records
	Now     int64 // ms
	// LastStoreTime returns the store time of the log's last record, in ms. It is called only if needed.
	LastStoreTime func() (int64, error)
	// Search yields the intact records from a physical offset on. It is nil if the log must not be read.
	Search func(from int64, yield func(*commitlog.Record) bool) error
}

// TakeOver ends the timers that RocketMQ has delivered. It returns the progress that has ended some, or zero. Unless that
// explains everything, it searches the log for delivered copies; unsure reports that it could not.
func (x *Index) TakeOver(src state.Source, t Takeover) (adopted Progress, unsure bool, err error) {
	lacking := t.Lacking && x.Earliest() != Never
	mayLag := (t.Enqueued > 0 || t.Lost) && t.Search != nil && x.Earliest() != Never
	if !lacking && !mayLag && !x.WaitsDespite(t.Progress) {
		return Progress{}, false, nil
	}
	last, err := t.LastStoreTime()
	if err != nil {
		return Progress{}, true, err
	}
	// A delivery leaves a record, so the progress counts only up to the log's last second. The checkpoint may be damaged, or the
	// log may have lost its end.
	adopted = t.Progress
	if !t.Copy {
		adopted.ReadTime = min(adopted.ReadTime, OutOf(last+1))
		if adopted.ReadTime, err = x.confirmedTime(src, t, adopted); err != nil {
			return Progress{}, true, err
		}
	}
	if !x.Adopt(adopted) {
		adopted = Progress{}
	}
	slotBegunBy := func(time int64) bool { return x.Earliest() != Never && OutOf(x.Earliest()) <= time }
	mayBeDelivered := lacking && slotBegunBy(max(t.Now, last+second))
	unexplained := x.WaitsDespite(t.Progress) || mayBeDelivered
	switch {
	case unexplained && t.Search == nil:
		return adopted, true, nil
	case unexplained:
		return adopted, false, x.search(src, t, 0)
	case mayLag && slotBegunBy(last+second): // RocketMQ saves its progress after the deliveries
		return adopted, false, x.search(src, t, storedBefore(src, OutOf(x.Earliest())-second))
	}
	return adopted, false, nil
}

// confirmedTime returns the read time of a progress, as far as the log confirms it. RocketMQ delivers slot by slot, so a copy from
// the slot of the last timer that it would end confirms all of it. Otherwise the log's last delivered slot is the limit.
func (x *Index) confirmedTime(src state.Source, t Takeover, p Progress) (readTime int64, _ error) {
	last, lastDue := int64(-1), int64(0)
	for at, e := range x.dueWithin(1, p.ReadTime) {
		if at < p.Enqueued && e.due() >= lastDue {
			last, lastDue = at, e.due()
		}
	}
	if last < 0 {
		return p.ReadTime, nil
	}
	r, err := state.Intact(src, names.TimerTopic, 0, last)
	if r == nil {
		return p.ReadTime, err
	}
	timer, _ := Parse(r)
	slot, physical := OutOf(lastDue), r.PhysicalOffset
	confirms := func(r *commitlog.Record) bool {
		delivered, ok := Delivered(r)
		if ok {
			readTime = max(readTime, OutOf(delivered.Due))
		}
		return readTime >= slot
	}
	confirmed, err := state.HasAfter(src, string(timer.Topic), timer.QueueID, physical, slot-second, confirms)
	if !confirmed && err == nil && t.Search != nil {
		err = t.Search(0, func(r *commitlog.Record) bool { return !confirms(r) })
	}
	if readTime >= slot {
		return p.ReadTime, err
	}
	return readTime, err
}

// search ends the timers whose delivered copies follow them in the log, at or after a physical offset.
func (x *Index) search(src state.Source, t Takeover, from int64) error {
	for at := range x.Waiting(Any).All() {
		r, err := state.Intact(src, names.TimerTopic, 0, at)
		if err != nil {
			return err
		}
		if r != nil {
			from = max(from, r.PhysicalOffset)
			failure := x.EndDelivered(src, func(yield func(*commitlog.Record) bool) { err = t.Search(from, yield) })
			return errors.Join(failure, err)
		}
	}
	return nil
}

// storedBefore returns the physical offset of a late timer record that was stored before a time in ms, or 0.
func storedBefore(src state.Source, time int64) (physical int64) {
	for low, high := src.Bounds(names.TimerTopic, 0); low < high; {
		middle := low + (high-low)/2
		if r, err := state.Intact(src, names.TimerTopic, 0, middle); err == nil && r != nil && r.StoreTimestamp < time {
			low, physical = middle+1, r.PhysicalOffset
		} else { // an unreadable record only makes the result earlier
			high = middle
		}
	}
	return physical
}

// EndRemoved ends those of some timers that a deletion of their topic has removed, and returns them. A store writes their done
// lists only later.
func (x *Index) EndRemoved(ctx context.Context, src state.Source, timers iter.Seq[int64], removed func(*commitlog.Record) bool) (ended []int64, _ error) {
	for at := range timers {
		r, err := state.Intact(src, names.TimerTopic, 0, at)
		if err = errors.Join(err, ctx.Err()); err != nil {
			return ended, err
		}
		if r != nil && x.Waits(at) && removed(r) {
			x.End(at)
			ended = append(ended, at)
		}
	}
	return ended, nil
}

// ListedAfterRemoval returns the timers that a done list has ended after their topic was deleted, so that they never arrived.
// removedAt returns the physical offset of the deletion that has removed a record.
func ListedAfterRemoval(ctx context.Context, src state.Source, removedAt func(*commitlog.Record) (int64, bool)) (timers []int64, _ error) {
	var list DoneList
	for at, end := src.Bounds(names.TimerDoneTopic, 0); at < end; at++ {
		r, err := state.Intact(src, names.TimerDoneTopic, 0, at)
		if err = errors.Join(err, ctx.Err()); err != nil {
			return nil, err
		}
		if r == nil || list.Decode(r.Body) != nil {
			continue
		}
		listedAt := r.PhysicalOffset
		for _, done := range list.Done {
			if r, err = state.Intact(src, names.TimerTopic, 0, done); err != nil {
				return nil, err
			} else if r == nil {
				continue
			}
			if deletion, removed := removedAt(r); removed && deletion < listedAt {
				timers = append(timers, done)
			}
		}
	}
	return timers, nil
}
