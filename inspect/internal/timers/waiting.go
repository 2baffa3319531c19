package timers

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/inspect/internal/finding"
	"github.com/rocketstore/rocketstore/inspect/internal/read"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Waiting is what a broker has yet to deliver, apart from what the group offsets show.
type Waiting struct {
	// Timers counts the timed messages that are neither delivered nor recalled.
	Timers int
	// Popped holds the messages that a group has popped and not acknowledged, with the time (ms) when they come back.
	Popped map[PoppedMessage]int64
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
	s := &waitingScan{
		Waiting: Waiting{Popped: make(map[PoppedMessage]int64)},
		pops:    make(map[pop]int64), acked: make(map[pop]bool),
	}
	err := withState(ctx, d, useQueues, func(t *state) error {
		s.Timers, s.TimersInRocksDB = int(t.index.Waiting(timerindex.Messages).Len()), t.inRocksDB
		return t.eachWaiting(ctx, timerindex.Revives, s.addRevive)
	})
	err = errors.Join(err, d.EachPair(read.PopStateDir, "popState", s.addPopState), d.EachPair(read.MessageStateDir, "trans", s.addTransaction))
	if err == nil {
		err = s.scanQueues(ctx, d)
	}
	if err != nil {
		return nil, err
	}
	for p, due := range s.pops {
		if !s.acked[p] {
			s.Popped[p.PoppedMessage] = max(s.Popped[p.PoppedMessage], due)
		}
	}
	return &s.Waiting, nil
}

type waitingScan struct {
	Waiting
	pops  map[pop]int64 // the time of coming back, ms
	acked map[pop]bool
}

// pop is one delivery of a message.
type pop struct {
	PoppedMessage
	time, startOffset int64
}

func (s *waitingScan) addPopState(p rocksdb.Pair) bool {
	var m PoppedMessage
	if len(p.Key) < 8 || json.Unmarshal(p.Value, &m) != nil {
		return false
	}
	s.Popped[m] = int64(binary.BigEndian.Uint64(p.Key))
	return true
}

func (s *waitingScan) addTransaction(p rocksdb.Pair) bool {
	if string(p.Key) != "lastOffsetPy" {
		s.RocksDBTransactions++
	}
	return true
}

// scanQueues reads the unprocessed records of the revive topics.
func (s *waitingScan) scanQueues(ctx context.Context, d *read.Dir) error {
	topics, err := d.Topics()
	topics = slices.DeleteFunc(topics, func(t string) bool { return !strings.HasPrefix(t, names.RevivePrefix) })
	if err != nil || len(topics) == 0 {
		return err
	}
	var offsets config.ConsumerOffsets
	if err := d.LoadTable(&offsets, finding.Ignore); err != nil {
		return err
	}
	log := d.RecordReader()
	defer log.Close()
	for _, topic := range topics {
		for u, err := range d.Queues(ctx, read.QueueFilter{Topic: topic}, finding.Ignore) {
			if err != nil {
				return err
			}
			if last, ok := offsets.At(topic, revive.Group, u.QueueID); u.IsFiller() || ok && u.Index <= last {
				continue // the revive group stores the last processed offset, not the next one
			}
			r, err := log.At(u.PhysicalOffset)
			if err != nil {
				return err
			}
			if r != nil {
				s.addRevive(r)
			}
		}
	}
	return nil
}

// addRevive takes in a record that notes a pop or acknowledgements.
func (s *waitingScan) addRevive(stored *commitlog.Record) {
	r, err := revive.Decode(string(message.Lookup(stored.Properties, message.PropertyTags)), stored.Body)
	if err != nil {
		return
	}
	for _, offset := range r.Offsets {
		if p := (pop{PoppedMessage{r.Group, r.Topic, r.QueueID, offset}, r.Time, r.StartOffset}); r.CheckPoint {
			s.pops[p] = r.Time + r.Invisible
		} else {
			s.acked[p] = true
		}
	}
}
