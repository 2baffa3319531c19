package read

import (
	"context"
	"fmt"
	"math"
	"path"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Deleted finds the records that no queue serves, because RocketMQ has deleted their topic. It is not safe for concurrent use.
type Deleted struct {
	// Rules are those of the next opening. They lack most topics that were created again.
	Rules *derive.Deletions

	dir    *Dir
	queues map[string]*topicHeads
	ranges map[names.Queue][2]int64 // physical offsets of each queue's first and last record; nil until they are needed
}

// topicHeads says where the queues of a topic begin.
type topicHeads struct {
	byID  map[int32]int64 // the physical offset of the record at queue offset 0, or 0 if the queue begins otherwise
	first int64           // the lowest of them
}

// Deleted returns the topics that RocketMQ has deleted, as the next opening sees them. Such a deletion is not in the catalog, and
// the records stay readable by id and key. It reports a damaged file. The result is not safe for concurrent use.
func (d *Dir) Deleted(report func(finding.Finding)) *Deleted {
	rules, err := derive.ReadDeletions(d.Mapped())
	if err := finding.ReportDamage(err, finding.BadFile, report); err != nil {
		report(finding.OfReadError(layout.DeletedTopics, err)[0])
	}
	return &Deleted{Rules: rules, dir: d, queues: map[string]*topicHeads{}}
}

// Has reports whether a record of the log was stored before its topic was deleted. A topic that is created again begins at
// queue offset 0, so the records before that unit are deleted. So are those of the queues that the new topic has not used yet.
func (x *Deleted) Has(ctx context.Context, r *commitlog.Record) bool {
	if r.PhysicalOffset < 0 || !r.SysFlag.Queued() {
		return false
	}
	if x.Rules.Has(r) {
		return true
	}
	heads := x.queues[string(r.Topic)]
	if heads == nil {
		heads = x.readHeads(string(r.Topic))
	}
	if head, exists := heads.byID[r.QueueID]; exists || r.PhysicalOffset >= heads.first || !x.Rules.AfterRocketMQ() {
		return r.PhysicalOffset < head
	}
	x.readRanges(ctx)
	var topic derive.Recreation
	for id, head := range heads.byID {
		span, ok := x.ranges[names.Queue{Topic: string(r.Topic), ID: id}]
		topic.Add(head, ok && span[0] < head)
	}
	q := names.Queue{Topic: string(r.Topic), ID: r.QueueID}
	return x.Rules.HasAbsent(q, x.ranges[q][1], topic)
}

// readHeads reads the first unit of each queue of a topic. No checksum covers it, so its record must confirm it.
func (x *Deleted) readHeads(topic string) *topicHeads {
	heads := &topicHeads{byID: map[int32]int64{}}
	x.queues[topic] = heads
	if topic == "" || names.IsSystem(topic) {
		return heads
	}
	queues, _, _ := x.dir.QueueTree(derive.QueueDir, QueueFilter{Topic: topic}, finding.Ignore) // a check reports errors
	first := int64(math.MaxInt64)
	for _, q := range queues {
		var head int64
		if u, ok, _ := x.dir.UnitAt(topic, q.QueueID, 0); ok && u.Valid() && !u.IsFiller() {
			r, ok, _ := x.dir.RecordAt(u.PhysicalOffset, finding.Ignore)
			if ok && r.QueueOffset == 0 && r.Size == u.Size && derive.IsOwn(&r.Record, topic, q.QueueID) {
				head = u.PhysicalOffset
			}
		}
		first = min(first, head)
		heads.byID[q.QueueID], heads.first = head, first
	}
	return heads
}

// readRanges reads the whole log once. Only a store in which a topic lacks one of its queues needs that.
func (x *Deleted) readRanges(ctx context.Context) {
	if x.ranges != nil {
		return
	}
	x.ranges = map[names.Queue][2]int64{}
	for r, err := range x.dir.Log(ctx, LogRange{}, finding.Ignore) {
		if err != nil || r.Damaged != "" || !r.SysFlag.Queued() {
			continue // the caller's own pass reports errors
		}
		k := names.Queue{Topic: string(r.Topic), ID: r.QueueID}
		span, seen := x.ranges[k]
		if !seen {
			span[0] = r.PhysicalOffset
		}
		x.ranges[k] = [2]int64{span[0], r.PhysicalOffset}
	}
}

// DeletedFinding returns the finding for a topic that RocketMQ has deleted.
func DeletedFinding(topic string) finding.Finding {
	return finding.Finding{
		Kind: finding.DeletedTopic, Severity: finding.Info, File: path.Join(derive.QueueDir, topic),
		Text: fmt.Sprintf("the log has records of %s from before RocketMQ deleted the topic; they get no units", topic),
	}
}
