package timers

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"math"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// useQueues leaves the source as it is, so that it reads through the queues.
func useQueues(*read.Source) error { return nil }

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
	checkpointErr error // it is missing or damaged
	progress      timerindex.Reached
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
	if err := t.Prepare(ctx); err != nil {
		return err
	}
	t.Bounds(names.TimerDoneTopic, 0)                                                  // first, so that a store that starts now adds no list of an unknown timer
	if _, err := t.index.CatchUp(ctx, t, math.MaxInt64); cmp.Or(err, t.Err()) != nil { // a check reports the invalid lists
		return cmp.Or(err, t.Err())
	}
	if err := t.adopt(ctx); err != nil {
		return err
	}
	if err := t.endDeleted(ctx); err != nil {
		return err
	}
	return use(t)
}

// adopt ends the timers that RocketMQ has delivered. After a search of the log it also infers the progress, for a rebuild.
func (t *state) adopt(ctx context.Context) (err error) {
	t.progress, err = t.index.TakeOverAndInfer(t, timerindex.Takeover{
		Progress: t.progress.Progress, Lacking: t.inRocksDB || timerindex.LacksProgress(t.checkpoint, t), Now: time.Now().UnixMilli(),
		Lost: timerindex.LostCheckpoint(t.checkpoint, t.dir.Mapped()),
		LastStoreTime: func() (int64, error) {
			last, err := t.Log.At(t.dir.LastGoodRecord(ctx))
			if last == nil {
				return 0, cmp.Or(err, ctx.Err())
			}
			return last.StoreTimestamp, cmp.Or(err, ctx.Err())
		},
		Search: func(from int64, yield func(*commitlog.Record) bool) error {
			more := true
			return t.dir.EachServed(ctx, t.dir.Log(ctx, read.LogRange{From: from}, finding.Ignore), func(r *read.LogRecord) error {
				kept := t.ScanEnd == 0 || r.PhysicalOffset < t.ScanEnd
				if more && kept {
					more = yield(&r.Record)
				}
				return nil
			})
		},
	})
	return err
}

// readProgress reads how far RocketMQ has come. 5.5 can keep that in RocksDB instead of the checkpoint.
func (t *state) readProgress(d *read.Dir) error {
	c, err := timerlog.ReadCheckpoint(d.Mapped())
	if err != nil && d.Exists(timerlog.CheckpointFile) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, mappedfile.ErrCorrupt) {
		return err
	}
	t.checkpoint, t.checkpointErr, t.progress.Progress = c, err, timerindex.ProgressOf(c)
	if !timerindex.MayUseRocksDB(c, d.Stored().Mapped()) {
		return nil
	}
	var stored timerindex.Progress
	err = d.EachPair(layout.MessageDatabase, "timer", func(p rocksdb.Pair) bool {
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
	if stored.Enqueued == 0 {
		return err
	}
	if t.progress.Enqueued > 0 { // either may hold a timer
		stored = timerindex.Progress{ReadTime: min(stored.ReadTime, t.progress.ReadTime), Enqueued: max(stored.Enqueued, t.progress.Enqueued)}
	}
	t.progress.Progress, t.inRocksDB = stored, true
	return err
}

// Finished reads the log from a physical offset to its end. The returned function reports whether a record of that
// range is in the timer topic and does not wait: it was delivered, cancelled or written again, or it is a recall.
// The deletion of its topic does not finish a timer; see removal.Catalog for that.
func Finished(ctx context.Context, d *read.Dir, from int64) (finished func(*commitlog.Record) bool, err error) {
	err = withState(ctx, d, useLog(ctx, from), func(t *state) error {
		index, end := t.index, t.ScanEnd
		waited, err := t.waitedAtDeletion(ctx)
		finished = func(r *commitlog.Record) bool {
			_, deleted := slices.BinarySearch(waited, r.QueueOffset)
			scannedTimer := string(r.Topic) == names.TimerTopic && from <= r.PhysicalOffset && r.PhysicalOffset < end
			return scannedTimer && !index.Waits(r.QueueOffset) && !deleted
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
