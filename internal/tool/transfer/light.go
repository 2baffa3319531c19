package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// claimOf returns r as if it had been sent to a light queue in which it claims an offset.
func claimOf(r *Record, queue []byte, offset int64) Record {
	return Record{Record: derive.AsClaim(&r.Record, queue, offset)}
}

// assignLightOffsets applies the rules for queue offsets to the claims of a record. New offsets may change its size.
func (b *builder) assignLightOffsets(ctx context.Context, r *Record) (err error) {
	if r.Archived() && message.Lookup(r.Properties, message.PropertyMultiQueueOffset) != nil { // its light queues lost it with its segment
		r.setProperties(message.Properties(r.Properties).Delete(message.PropertyMultiQueueOffset))
	}
	var moved map[string]int64
	derive.LightClaims(&r.Record, func(queue []byte, offset int64) {
		claim := claimOf(r, queue, offset)
		key := queueOf(&claim)
		claim.PhysicalOffset = b.End
		if err != nil || consumequeue.CheckName(key.Topic, key.ID) != nil {
			return
		}
		end := b.endOf(key, b.End)
		if 0 < offset && offset < end.offset && b.state.refersTo(key) {
			return // the source has not honoured it either; at 0, RocketMQ may have begun the queue again
		}
		if offset != end.offset {
			err = b.keepOrRenumber(ctx, &claim, end)
		}
		end.offset = claim.QueueOffset + 1
		if claim.QueueOffset != offset {
			if moved == nil {
				moved = map[string]int64{}
			}
			moved[key.Topic] = claim.QueueOffset
		}
		b.claimed = append(b.claimed, end)
	})
	if err != nil || moved == nil {
		return err
	}
	return r.moveClaims(moved)
}

// moveClaims gives a record new offsets in some of its light queues.
func (r *Record) moveClaims(moved map[string]int64) error {
	offsets := strings.Split(string(message.Lookup(r.Properties, message.PropertyMultiQueueOffset)), ",")
	for i, queue := range strings.Split(string(message.Lookup(r.Properties, message.PropertyMultiDispatch)), ",") {
		if at, ok := moved[queue]; ok && i < len(offsets) {
			offsets[i] = strconv.FormatInt(at, 10)
		}
	}
	p, err := message.Properties(r.Properties).Set(message.PropertyMultiQueueOffset, strings.Join(offsets, ","))
	if err != nil || len(p) > math.MaxInt16 {
		return errors.New("this message needs new offsets in its light queues, but its properties have no room: shorten them in its line")
	}
	r.setProperties(p)
	return nil
}

// setProperties replaces the properties. They end as the old ones did.
func (r *Record) setProperties(p message.Properties) {
	if !bytes.HasSuffix(r.Properties, []byte{2}) {
		p = message.Properties(strings.TrimSuffix(string(p), "\x02"))
	}
	r.Properties = []byte(p)
	r.Size = int32(r.EncodedSize())
}

// A removal concerns one queue, so a record may be removed from some of its queues and readable in others. A copy then needs the
// record and the removals.

// removalFinder returns the entry that has removed a record from its own queue.
type removalFinder = func(*commitlog.Record) (catalog.Entry, bool)

// IsGone reports whether a record is removed from all its queues among some topics. No topics stand for all.
func IsGone(find removalFinder, r *commitlog.Record, topics []string) bool {
	_, gone := find(r)
	selected := len(topics) == 0 || slices.Contains(topics, string(r.Topic))
	derive.LightClaims(r, func(queue []byte, offset int64) {
		if len(topics) == 0 || slices.Contains(topics, string(queue)) {
			_, removed := find(new(derive.AsClaim(r, queue, offset)))
			goneSoFar := gone || !selected
			gone = goneSoFar && removed
			selected = true
		}
	})
	return gone
}

// recordHidden adds the topics and light queues from which a record is removed.
func recordHidden(find removalFinder, r *commitlog.Record, hidden map[string]bool) {
	if _, removed := find(r); removed {
		hidden[string(r.Topic)] = true
	}
	derive.LightClaims(r, func(queue []byte, offset int64) {
		if _, removed := find(new(derive.AsClaim(r, queue, offset))); removed {
			hidden[string(queue)] = true
		}
	})
}

// writeOrphan exports a record whose topic RocketMQ has deleted, if a selected light queue still has it. The record becomes a
// message of that queue, because a new topic of the old name may use its queue offset.
func (x *Exporter) writeOrphan(ctx context.Context, r *read.LogRecord) (err error) {
	var heir Record
	derive.LightClaims(&r.Record, func(queue []byte, offset int64) {
		claim := derive.AsClaim(&r.Record, queue, offset)
		shortestName := heir.Topic == nil || len(queue) < len(heir.Topic)
		if x.o.selects(string(queue)) && !x.deleted(ctx, &claim) && shortestName {
			heir.Record = claim
		}
	})
	if len(heir.Topic) > math.MaxInt8 {
		x.w.Warn(fmt.Errorf("the record at %d is left out of %s, because its topic is deleted and that name is too long for one", r.PhysicalOffset, heir.Topic))
	}
	if heir.Topic == nil || len(heir.Topic) > math.MaxInt8 {
		return x.leaveOut(&r.Record)
	}
	moved := *r
	_, _, heir.hasCRC = commitlog.PropertyCRC(r.AppendTo(nil))
	if moved.Record, err = commitlog.Decode(heir.AppendTo(nil)); err != nil {
		return err
	}
	return x.Write(ctx, &moved)
}
