package timers

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/inspect/internal/read"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
	rules "github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// useQueues opens the two queues. The done lists come first, so that a running store adds no list of an unknown timer.
func useQueues(s *read.Source) error {
	s.Bounds(names.TimerDoneTopic, 0)
	s.Bounds(names.TimerTopic, 0)
	return s.Err()
}

// useLog returns what scans the log for the two queues, from a physical offset on.
func useLog(ctx context.Context, from int64) func(*read.Source) error {
	return func(s *read.Source) error {
		return s.Scan(ctx, from, func(topic []byte) bool {
			return string(topic) == names.TimerTopic || string(topic) == names.TimerDoneTopic
		})
	}
}

// state holds which of a store's timers wait, and the evidence for that.
type state struct {
	*read.Source
	dir           *read.Dir
	index         *timerindex.Index
	checkpoint    timerlog.Checkpoint
	checkpointErr error               // it is missing or damaged
	progress      timerindex.Progress // of RocketMQ
	inferred      bool                // the progress comes from the delivered copies
	inRocksDB     bool
	deleted       []int64 // queue offsets of the timers that endDeleted has ended
}

// withState works out which timers wait, and calls use. Locate prepares the source.
func withState(ctx context.Context, d *read.Dir, locate func(*read.Source) error, use func(*state) error) error {
	t := &state{Source: d.Source(), dir: d, index: timerindex.New()}
	defer t.Close()
	if err := t.readProgress(d); err != nil {
		return err
	}
	if err := locate(t.Source); err != nil {
		return err
	}
	if _, err := t.index.CatchUp(ctx, t, math.MaxInt64); err != nil { // a check reports the invalid notes
		return err
	}
	if err := t.adopt(ctx); err != nil {
		return err
	}
	if err := t.endDeleted(ctx); err != nil {
		return err
	}
	return use(t)
}

// adopt ends the timers that RocketMQ has delivered. As in a store, its progress counts only up to the log's last second.
func (t *state) adopt(ctx context.Context) error {
	if t.index.WaitsDespite(t.progress) {
		last, err := t.Log.At(t.dir.LastGoodRecord(ctx))
		if last == nil {
			return cmp.Or(err, ctx.Err())
		}
		t.index.Adopt(timerindex.Progress{ReadTime: min(t.progress.ReadTime, timerindex.OutOf(last.StoreTimestamp+1)), Enqueued: t.progress.Enqueued})
	}
	_, notes := t.Bounds(names.TimerDoneTopic, 0)
	unknown := notes == 0 && !t.checkpoint.Own && t.progress.Enqueued == 0 && t.index.Earliest() != timerindex.Never
	if unknown || t.index.WaitsDespite(t.progress) {
		return t.inferProgress(ctx)
	}
	return nil
}

// inferProgress searches the log for delivered copies, as a store without a good checkpoint does. The read time stops at the
// first timer without a copy, so nothing is lost.
func (t *state) inferProgress(ctx context.Context) error {
	var from, readTime, lastTime int64
	first, end := t.Bounds(names.TimerTopic, 0)
	if r, _ := t.Record(names.TimerTopic, 0, first); r != nil { // the index has read it
		from = r.PhysicalOffset
	}
	before := t.index.Waiting(timerindex.Any).Len()
	var readErr error
	err := t.index.EndDelivered(t, func(yield func(*commitlog.Record) bool) {
		more := true
		readErr = t.dir.EachServed(ctx, from, func(r *read.LogRecord) {
			lastTime = r.StoreTimestamp
			if delivered, ok := timerindex.Parse(&r.Record); ok && more && string(r.Topic) != names.TimerTopic {
				readTime, more = max(readTime, timerindex.OutOf(delivered.Due)+1000), yield(&r.Record)
			}
		})
	})
	if t.progress.Enqueued == 0 && t.index.Waiting(timerindex.Any).Len() < before {
		t.progress, t.inferred = timerindex.Progress{ReadTime: readTime, Enqueued: end}, true
	}
	if t.index.WaitsDespite(t.progress) {
		t.progress.ReadTime, t.inferred = min(timerindex.OutOf(t.index.Earliest()), max(readTime, timerindex.OutOf(lastTime+1))), true
	}
	return errors.Join(err, readErr)
}

// readProgress reads how far RocketMQ has come. 5.5 can keep that in RocksDB instead of the checkpoint.
func (t *state) readProgress(d *read.Dir) error {
	c, err := timerlog.ReadCheckpoint(d.Mapped())
	if err != nil && d.Exists(timerlog.CheckpointFile) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, mappedfile.ErrCorrupt) {
		return err
	}
	if t.checkpoint, t.checkpointErr = c, err; !c.Own && c.QueueOffset > 0 {
		t.progress = timerindex.Progress{ReadTime: c.ReadTime, Enqueued: c.QueueOffset}
	}
	var stored timerindex.Progress
	err = d.EachPair(read.MessageStateDir, "timer", func(p rocksdb.Pair) bool {
		switch {
		case len(p.Value) != 8:
			t.inRocksDB = true
		case string(p.Key) == "timeline_checkpoint":
			stored.ReadTime = int64(binary.BigEndian.Uint64(p.Value))
		case string(p.Key) == "sys_topic_scan_offset_checkpoint":
			stored.Enqueued = int64(binary.BigEndian.Uint64(p.Value))
		}
		return true
	})
	if stored.Enqueued > t.progress.Enqueued {
		t.progress, t.inRocksDB = stored, true
	}
	return err
}

// intact returns a record of one of the two queues, or nil. A check of the log reports damage.
func (t *state) intact(topic string, at int64) (*commitlog.Record, error) {
	return rules.Intact(t, topic, 0, at)
}

// eachWaiting visits the readable records of the waiting timers of a kind.
func (t *state) eachWaiting(ctx context.Context, kind timerindex.Kind, visit func(*commitlog.Record)) error {
	for at := range t.index.Waiting(kind).All() {
		r, err := t.intact(names.TimerTopic, at)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if r != nil {
			visit(r)
		}
	}
	return nil
}

// Finished reads the log from a physical offset to its end.
// See inspect.Dir.FinishedTimers for the details.
func Finished(ctx context.Context, d *read.Dir, from int64) (finished func(*commitlog.Record) bool, err error) {
	err = withState(ctx, d, useLog(ctx, from), func(t *state) error {
		index, end := t.index, t.ScanEnd
		waited, err := t.waitedAtDeletion(ctx)
		finished = func(r *commitlog.Record) bool {
			_, deleted := slices.BinarySearch(waited, r.QueueOffset)
			return string(r.Topic) == names.TimerTopic && from <= r.PhysicalOffset && r.PhysicalOffset < end && !index.Waits(r.QueueOffset) && !deleted
		}
		return err
	})
	return finished, err
}

// Index returns the timers that wait according to the queues.
func Index(ctx context.Context, d *read.Dir) (index *timerindex.Index, err error) {
	err = withState(ctx, d, useQueues, func(t *state) error {
		index = t.index
		return nil
	})
	return index, err
}
