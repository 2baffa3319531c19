package audit

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"math"
	"path"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// maxAbsent bounds the memory of a comparison. Beyond that many keys, it finds only some of the missing messages.
const maxAbsent = 1 << 20

// merge visits, in order, each queue offset that the compaction log or the commit log has. One of copied and original may be nil.
func merge(ctx context.Context, l *compactlog.Log, q Queue, visit func(at int64, copied *compactlog.Entry, original *commitlog.Record)) error {
	next := q.First
	catchUp := func(to int64) {
		for ; next < min(to, q.End) && ctx.Err() == nil; next++ {
			if r := q.At(next); r != nil {
				visit(next, nil, r)
			}
		}
	}
	err := l.Scan(0, math.MaxInt64, 0, func(e *compactlog.Entry) bool {
		var original *commitlog.Record
		catchUp(e.QueueOffset)
		if next == e.QueueOffset && next < q.End {
			original, next = q.At(next), next+1
		}
		visit(e.QueueOffset, e, original)
		return ctx.Err() == nil
	})
	if err == nil {
		catchUp(q.End)
	}
	return cmp.Or(err, ctx.Err())
}

// comparison compares a compaction log with its ordinary queue.
//
// A round may remove any message that a later one replaces. So only the last message of a key can be missing, which does not
// depend on the position file.
type comparison struct {
	findings
	log   *compactlog.Log
	queue Queue
	sizes compactlog.Sizes

	records   int64
	values    map[uint64]int64 // by hash of the key: the offset of its last message, if the compaction log lacks that
	deletions map[uint64]int64 // the same for messages without a body
	next      int64            // after the last readable message
	blind     int64            // a message before it may be replaced by one that cannot be read
	matched   bool             // some copy has its original
	former    bool             // the first copy that could have one is another message: the log belongs to a former topic
	torn      int              // damaged records at the end of the log
}

func (c *comparison) visit(at int64, e *compactlog.Entry, original *commitlog.Record) {
	r := original
	if e != nil {
		c.checkEntry(e, original)
		if r == nil && e.Err == nil {
			r = &e.Record
		}
	}
	if r == nil {
		return
	}
	if at > c.next && c.next < c.log.Covered() {
		c.blind = c.next
	}
	key := compactlog.Key(r)
	c.next = at + 1
	if key == nil || int64(r.Size) > c.sizes.MaxRecord() {
		return
	}
	hash := xxhash.Sum64(key)
	delete(c.values, hash)
	delete(c.deletions, hash)
	switch {
	case e != nil:
	case len(r.Body) > 0 && len(c.values) < maxAbsent:
		c.values[hash] = at
	case len(r.Body) == 0 && len(c.deletions) < maxAbsent:
		c.deletions[hash] = at
	}
}

func (c *comparison) checkEntry(e *compactlog.Entry, original *commitlog.Record) {
	c.records++
	if e.Err == nil || original == nil {
		c.torn = 0
	}
	if e.Err == nil && original != nil && !c.matched && !c.former {
		c.former = isOther(&e.Record, original)
		c.matched = !c.former
	}
	switch r := &e.Record; {
	case e.Err != nil && original != nil:
		c.torn++
		c.addf(finding.BadCompactedRecord, finding.Error, e.File, offsetOf(e), "%v; the commit log has the message", cause(e.Err))
	case e.Err != nil:
		c.addf(finding.BadCompactedRecord, finding.Error, e.File, offsetOf(e), "%v; the commit log no longer has the message", cause(e.Err))
	case original != nil && isOther(r, original):
		c.addf(finding.CompactionDiffers, finding.Error, e.File, offsetOf(e), "queue offset %d holds another message than in the commit log; was the topic deleted and made again?", e.QueueOffset)
	case original != nil && !isCopy(r, original):
		c.addf(finding.CompactionDiffers, finding.Error, e.File, offsetOf(e), "queue offset %d: header or properties differ from the record at %d of the commit log", e.QueueOffset, original.PhysicalOffset)
	case compactlog.Key(r) == nil:
		c.addf(finding.BadCompactedRecord, finding.Error, e.File, offsetOf(e), "queue offset %d: the record has lost its key", e.QueueOffset)
	case e.StoreTime != r.StoreTimestamp || e.TagsCode != tagsCode(r):
		c.addf(finding.BadCompactedUnits, finding.Error, e.File, offsetOf(e), "queue offset %d: the unit has store time %d and tags code %d, but the record %d and %d",
			e.QueueOffset, e.StoreTime, e.TagsCode, r.StoreTimestamp, tagsCode(r))
	}
}

// missing runs the comparison. It returns the sorted offsets of the messages without which a key has a wrong value or none.
func (c *comparison) missing(ctx context.Context, floor func() int64) ([]int64, error) {
	c.values, c.deletions = map[uint64]int64{}, map[uint64]int64{}
	if err := merge(ctx, c.log, c.queue, c.visit); err != nil || len(c.values)+len(c.deletions) == 0 {
		return nil, err
	}
	if c.next < c.log.Covered() {
		c.blind = c.next
	}
	first := floor()
	err := c.log.Scan(first, math.MaxInt64, 0, func(e *compactlog.Entry) bool { // a deletion counts if its value is still there
		hash := xxhash.Sum64(compactlog.Key(&e.Record))
		if at, ok := c.deletions[hash]; ok {
			c.values[hash] = at
		}
		return len(c.deletions) > 0 && ctx.Err() == nil
	})
	return slices.DeleteFunc(slices.Sorted(maps.Values(c.values)), func(at int64) bool { return at < max(first, c.blind) }), cmp.Or(err, ctx.Err())
}

func offsetOf(e *compactlog.Entry) int64 {
	start, _ := mappedfile.ParseSegmentName(path.Base(e.File)[:len(mappedfile.SegmentName(0))])
	return e.Position - start
}

func tagsCode(r *commitlog.Record) int64 {
	return message.TagsCode(string(message.Lookup(r.Properties, message.PropertyTags)))
}

// isOther reports whether two records are different messages, and not just a message and its damaged copy.
func isOther(a, b *commitlog.Record) bool {
	return a.StoreTimestamp != b.StoreTimestamp && (a.BodyCRC != b.BodyCRC || a.Size != b.Size)
}

// isCopy compares all but the physical offsets and the CRC property that covers them, because a conversion changes those.
func isCopy(a, b *commitlog.Record) bool {
	withoutCRC := func(r *commitlog.Record) []byte {
		before, _, _ := bytes.Cut(r.Properties, []byte(message.PropertyCRC32+"\x01"))
		return before
	}
	sameBody := a.Size == b.Size && a.BodyCRC == b.BodyCRC
	sameHeader := a.Flag == b.Flag && a.SysFlag == b.SysFlag && a.ReconsumeTimes == b.ReconsumeTimes
	sameTimes := a.BornTimestamp == b.BornTimestamp && a.StoreTimestamp == b.StoreTimestamp
	sameHosts := a.BornHost == b.BornHost && a.StoreHost == b.StoreHost
	return sameBody && sameHeader && sameTimes && sameHosts && bytes.Equal(withoutCRC(a), withoutCRC(b))
}
