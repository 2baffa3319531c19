package pops

import (
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// CheckTakeover refuses a store whose jobs are in kvStore. A conversion replaces that database by check points.
func CheckTakeover(fsys mappedfile.FS) error {
	if !derive.WasWritten(fsys, layout.PopDatabase) {
		return nil
	}
	return remedy.Errorf("%s: the POP state is in a RocksDB database, which this library only reads: make a plain store with %v, "+
		"or move this folder away if the broker no longer uses it", layout.PopDatabase, remedy.Run("convert", "--to", "NEW"))
}

// Database takes in the keys of kvStore.
//
// In that mode a group's offset stays at the start of its last pop. Deleted keys show which later messages are finished. They
// also outlast a reset of the offset, so they count only for the last pop, and for the pops just before a crash.
type Database struct {
	// Pulled returns the saved end of a group's last pop in a queue, or 0. It is nil if the store does not save those.
	Pulled func(GroupQueueKey) int64
	// Unsaved is the time, in ms, from which a crash may have kept pops out of the saved offsets. It is 0 after a clean stop.
	Unsaved int64

	reader *Reader
	ahead  map[*GroupQueue]deadlines
}

// deadlines holds the deadlines of a queue's keys by queue offset, from the group's offset on.
type deadlines map[int64][]int64

// Database starts the reading of kvStore.
func (r *Reader) Database() *Database {
	return &Database{reader: r, ahead: map[*GroupQueue]deadlines{}}
}

// Add takes in a key.
func (d *Database) Add(s revive.Stored, deleted bool) {
	gq := d.reader.groupQueue(QueueKeyOf(s.Topic, s.Group, s.QueueID))
	if s.Offset >= gq.Saved {
		if d.ahead[gq] == nil {
			d.ahead[gq] = deadlines{}
		}
		d.ahead[gq][s.Offset] = append(d.ahead[gq][s.Offset], s.Deadline)
	}
	if deleted {
		return
	}
	if j := gq.job(s.Offset); !j.Stored || s.Time >= j.Since {
		j.Since, j.Deadline, j.Tries, j.Recorded, j.Stored = s.Time, s.Deadline, 1, true, true
		if s.Suspended {
			j.Tries = 0
		}
		delete(gq.Done, s.Offset)
	}
}

// Finish records the finished messages that the offsets have not passed. Call it only if all keys were read.
func (d *Database) Finish() {
	for gq, keys := range d.ahead {
		from, to := gq.Saved, d.savedEnd(gq, keys)
		if from < 0 { // a crash has taken the first offset of a new group
			from, _ = d.reader.src.Bounds(gq.StoredTopic(), gq.ID)
			to = from
		}
		for d.isUnsaved(keys[to]) {
			to++
		}
		if to > from {
			gq.Popped = to
		}
		for at := from; at < to; at++ {
			if gq.Jobs[at] == nil {
				gq.Done[at] = true
			}
		}
	}
}

func (d *Database) isUnsaved(deadlines []int64) bool {
	return d.Unsaved > 0 && len(deadlines) > 0 && slices.Max(deadlines) >= d.Unsaved
}

// maxSkipped limits the messages without a key within one pop. A filter has passed over them, or a compaction has dropped the keys.
const maxSkipped = 1 << 16

// savedEnd returns the end of the pop that starts at the group's offset. It returns that offset if the group was set back.
func (d *Database) savedEnd(gq *GroupQueue, keys deadlines) int64 {
	end := gq.Saved
	if d.Pulled == nil {
		for slices.ContainsFunc(keys[end], func(ms int64) bool { return slices.Contains(keys[gq.Saved], ms) }) {
			end++
		}
		if keys[end] != nil && !d.isUnsaved(keys[end]) {
			return gq.Saved
		}
		return end
	}
	pulled, skipped := d.Pulled(gq.GroupQueueKey), int64(maxSkipped)
	if d.Unsaved > 0 { // with enablePopBufferMerge, a crash loses the keys of open jobs
		skipped = 0
	}
	for at := end; at < pulled && at-end <= skipped; at++ {
		if keys[at] != nil {
			end = at + 1
		}
	}
	return end
}
