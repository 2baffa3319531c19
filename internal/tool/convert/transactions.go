package convert

import (
	"cmp"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// addTransactions moves the transactions of transRocksDBEnable to the half topic, as a store does.
func (c *conversion) addTransactions(foreign *halves.Foreign, add func(*message.Message) error) error {
	c.movedHalves = map[int64]int64{}
	for _, h := range foreign.Unended() {
		r, ok, err := c.source.RecordAt(h.PhysicalOffset, finding.Ignore)
		if !ok {
			return cmp.Or(err, fmt.Errorf("the half message at %d is gone; stop the broker, and convert again", h.PhysicalOffset))
		}
		copied, op, err := halves.Move(&r.Record)
		if err == nil && !h.Settled {
			c.movedHalves[c.queueEnd(names.HalfTopic, 0)] = h.Number
			err = add(copied)
		}
		if err == nil {
			err = add(op)
		}
		if err != nil {
			return fmt.Errorf("the half message at %d: %w", h.PhysicalOffset, err)
		}
	}
	if n := len(c.movedHalves); n > 0 {
		c.notef("open transactions moved from rocksdbstore to the half topic: %d", n)
	}
	return nil
}

// placeInSource returns the queue and the offset of a record, or those of its original if addTransactions has made it.
func (c *conversion) placeInSource(r *commitlog.Record) (names.Queue, int64) {
	if at, moved := c.movedHalves[r.QueueOffset]; moved && halves.Is(r) {
		return names.Queue{Topic: names.RocksDBHalfTopic}, at
	}
	return names.Queue{Topic: string(r.Topic), ID: r.QueueID}, r.QueueOffset
}
