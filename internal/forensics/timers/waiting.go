package timers

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
)

// Waiting is what a broker has yet to deliver, apart from what the group offsets show.
type Waiting struct {
	// Timers counts the timed messages that are neither delivered nor recalled.
	Timers int
	// Popped holds the open jobs of POP and of work queues, with the time (ms) when they come back.
	Popped map[PoppedMessage]int64
	// BehindKeys counts the unread messages that the offset of an ordered work queue has passed. Only check points lead to them.
	BehindKeys int
	// TimersInRocksDB is true if the timer keeps its state in rocksdbstore, as 5.5.0 can.
	TimersInRocksDB bool
	// RocksDBTransactions counts the open transactions in rocksdbstore.
	RocksDBTransactions int
}

// PoppedMessage names a message that a group has popped.
type PoppedMessage struct {
	Group       string `json:"groupId"`
	Topic       string `json:"topicId"`
	QueueID     int32  `json:"queueId"`
	QueueOffset int64  `json:"offset"`
}

// ReadWaiting reads the state of the timer and of POP consumption. Its memory grows with the number of waiting messages.
func ReadWaiting(ctx context.Context, d *read.Dir) (*Waiting, error) {
	w := &Waiting{Popped: make(map[PoppedMessage]int64)}
	err := withState(ctx, d, useQueues, func(t *state) error {
		w.Timers, w.TimersInRocksDB = int(t.index.Waiting(timerindex.Messages).Len()), t.inRocksDB
		jobs, err := t.readJobs(ctx, t.jobSource(ctx))
		if err != nil {
			return err
		}
		for gq, j := range jobs.Open() {
			if gq.IsUnread(j) {
				w.BehindKeys++
			} else {
				w.Popped[PoppedMessage{gq.Name, gq.StoredTopic(), gq.ID, j.Offset}] = j.Deadline
			}
		}
		for _, file := range jobs.UnreadableFiles() {
			err = errors.Join(err, file)
		}
		return err
	})
	err = errors.Join(err, d.EachPair(layout.MessageDatabase, "trans", func(p rocksdb.Pair) bool {
		if string(p.Key) != "lastOffsetPy" {
			w.RocksDBTransactions++
		}
		return true
	}))
	if err != nil {
		return nil, err
	}
	return w, nil
}
