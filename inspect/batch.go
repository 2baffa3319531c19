package inspect

import (
	"bytes"
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/batchbody"
	"github.com/rocketstore/rocketstore/message"
)

// Messages returns the messages in r that match f. An ordinary record is its own message. So is a batch of 5.x that cannot
// be unpacked, or that f selects by the batch's own id. The results are valid as long as r.
func (d *Dir) Messages(f *Filter, r *LogRecord) []LogRecord {
	whole := d.matchOne(f, r)
	if !whole || f.ID == "" {
		if inner := slices.DeleteFunc(r.unpack(), func(m LogRecord) bool { return !d.matchOne(f, &m) }); len(inner) > 0 {
			return inner
		}
	}
	if whole {
		return []LogRecord{*r}
	}
	return nil
}

// isPacked reports whether the body of r is a list of messages.
func (r *LogRecord) isPacked() bool {
	return r.SysFlag.Has(message.FlagInnerBatch) && r.SysFlag.Has(message.FlagNeedUnwrap) && !r.InBatch
}

// unpack returns the messages in the body of a batch, or nil if r has no valid list of them.
func (r *LogRecord) unpack() []LogRecord {
	if !r.isPacked() {
		return nil
	}
	body, err := PlainBody(&r.Record)
	if err != nil {
		return nil
	}
	items, err := batchbody.Decode(body)
	if err != nil {
		return nil
	}
	list := make([]LogRecord, len(items))
	for i, item := range items {
		m := *r
		m.InBatch, m.QueueOffset, m.SysFlag = true, r.QueueOffset+int64(i), r.SysFlag&^packing
		m.Flag, m.Body, m.BodyCRC, m.Properties = item.Flag, item.Body, message.CRC(item.Body), []byte(item.Properties)
		list[i] = m
	}
	return list
}

// lastQueueOffset returns the queue offset of the last message in r.
func (r *LogRecord) lastQueueOffset() int64 {
	if !r.SysFlag.Has(message.FlagInnerBatch) || r.InBatch {
		return r.QueueOffset
	}
	return r.QueueOffset + max(int64(batchOf(r, 0).BatchSize), 1) - 1
}

// idInBatch returns the id that the producer gave a message which it sent in a batch to an ordinary topic, or "". A 5.x broker
// appends the batch's UNIQ_KEY after the message's own. The index and the consumers see only the batch's.
func (r *LogRecord) idInBatch() string {
	if bytes.Count(r.Properties, []byte(message.PropertyUniqueKey)) < 2 {
		return ""
	}
	first := ""
	for name, value := range message.Properties(r.Properties).All() {
		if name != message.PropertyUniqueKey {
			continue
		}
		if first != "" {
			return first
		}
		first = value
	}
	return ""
}

// isSibling reports whether other, which has the UNIQ_KEY of r, is a different message of the same batch.
func (r *LogRecord) isSibling(other *LogRecord) bool {
	own, others := r.idInBatch(), other.idInBatch()
	if (own == "") == (others == "") {
		return own != others
	}
	// A retry keeps only the batch's id.
	return r.BodyCRC != other.BodyCRC ||
		!bytes.Equal(message.Lookup(r.Properties, message.PropertyKeys), message.Lookup(other.Properties, message.PropertyKeys))
}

// batchPlace is what a batch queue knows about one queue offset.
type batchPlace struct {
	first, end int64      // the bounds of the queue; equal if it has no units
	unit       *QueueUnit // covers the offset, or is nil
}

// batchPlaceOf reads a batch queue and looks for a queue offset.
func (d *Dir) batchPlaceOf(ctx context.Context, topic string, queueID int32, queueOffset int64) (p batchPlace, err error) {
	d.batchQueues(ctx, QueueFilter{Topic: topic, Queue: &queueID}, func(Finding) {}, func(u QueueUnit, failed error) bool {
		if err = failed; err != nil {
			return false
		}
		from, to := u.Batch.BaseOffset, u.Batch.BaseOffset+int64(u.Batch.BatchSize)
		if p.first == p.end {
			p.first = from
		}
		if p.end = max(p.end, to); from <= queueOffset && queueOffset < to {
			p.unit = new(u)
		}
		return true
	})
	return p, err
}

// unitCovering is [Dir.UnitAt] for both kinds of queue.
func (d *Dir) unitCovering(ctx context.Context, topic string, queueID int32, queueOffset int64) (QueueUnit, bool, error) {
	u, ok, err := d.UnitAt(topic, queueID, queueOffset)
	if ok || err != nil {
		return u, ok, err
	}
	p, err := d.batchPlaceOf(ctx, topic, queueID, queueOffset)
	if p.unit != nil {
		return *p.unit, true, err
	}
	return u, false, err
}

// messageBounds is [Dir.queueBounds] for both kinds of queue.
func (d *Dir) messageBounds(ctx context.Context, topic string, queueID int32) (first, end int64, err error) {
	if first, end, err = d.queueBounds(topic, queueID); end > 0 || err != nil {
		return first, end, err
	}
	p, err := d.batchPlaceOf(ctx, topic, queueID, -1)
	return p.first, p.end, err
}

// withBatches adds the records in the topics' batch queues to the hits of the index, which lacks the keys inside a batch.
// Like [Dir.lookUpKey], it returns none if there are more than maxHits.
func (d *Dir) withBatches(ctx context.Context, hits []int64, topics []string) ([]int64, error) {
	folders, err := d.list(batchQueueDir)
	for _, folder := range folders {
		if err != nil || !slices.Contains(topics, folder.name) {
			continue
		}
		d.batchQueues(ctx, QueueFilter{Topic: folder.name}, func(Finding) {}, func(u QueueUnit, failed error) bool {
			hits, err = append(hits, u.PhysicalOffset), failed
			return err == nil && len(hits) <= maxHits
		})
	}
	if err != nil || len(hits) > maxHits {
		return nil, err
	}
	slices.Sort(hits)
	return slices.Compact(hits), nil
}
