package read

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
)

// Outlook tells where the queues continue after the next opening. It applies [ends.Evidence] to a directory, so a check, the lag
// and why agree with opening.
//
// Opening learns of damage from recovery, which forensics does not run. After a clean stop recovery mends only the log's end, so
// Outlook reads that end itself. It does so only if a group is past the end. It misses other signs of a loss, such as units
// past a sound end of the log: opening then moves the queue instead of the group.
type Outlook struct {
	table     *ends.Table
	readTo    derive.NextOffsets
	member    bool
	evidence  func() *ends.Evidence
	deletions func() *derive.Deletions
}

// Outlook returns the outlook for the offsets of the groups. They should include those that batches have set.
func (d *Dir) Outlook(ctx context.Context, offsets *config.ConsumerOffsets) *Outlook {
	o := &Outlook{table: d.Ends(), readTo: derive.ReadOffsets(offsets), member: d.Exists(layout.MemberIdentity)}
	o.evidence = sync.OnceValue(func() *ends.Evidence {
		segs, _ := d.LogSegments(finding.Ignore) // the caller's own pass reports errors
		losses := ends.Losses{LogGone: max(d.LostLog(), storefs.StartOf(segs)), Troubled: d.isTroubled(ctx, segs)}
		evidence := ends.NewEvidence(o.table, losses)
		evidence.AddOffsets(offsets)
		return evidence
	})
	o.deletions = sync.OnceValue(func() *derive.Deletions { return d.Deleted(finding.Ignore).Rules })
	return o
}

// End returns where a queue ends, whatever its groups have read. Its units or records end at shown.
func (o *Outlook) End(topic string, id int32, shown int64) int64 {
	return max(shown, o.table.Next(topic, id))
}

// Next is [ends.Evidence.Next] for the next opening.
func (o *Outlook) Next(topic string, id int32, shown int64, empty bool) int64 {
	end := o.End(topic, id, shown)
	if o.readTo[topic][id] <= end || o.member { // a member's lost messages come back with their old offsets
		return end
	}
	if end == 0 && o.deletedByRocketMQ(topic, id) {
		return 0 // RocketMQ 4.9 keeps the offsets of a topic that it deletes
	}
	return o.evidence().Next(topic, id, shown, empty)
}

func (o *Outlook) deletedByRocketMQ(topic string, id int32) bool {
	rules := o.deletions()
	return rules.AfterRocketMQ() && rules.Has(&commitlog.Record{Topic: []byte(topic), QueueID: id})
}

// Outcome says what the next opening does about a group whose offset is past [Outlook.End]. Next is the result of [Outlook.Next].
func (o *Outlook) Outcome(offset, next int64) string {
	switch {
	case o.member:
		return "a member gets the missing messages from its broker group"
	case offset <= next:
		return fmt.Sprintf("before rocketstore stores another message, the queue continues at %d", next)
	default:
		return fmt.Sprintf("before rocketstore stores another message, the group goes back to %d", next)
	}
}

// isTroubled reports whether the store has a log, and has crashed or is damaged at the log's end.
func (d *Dir) isTroubled(ctx context.Context, segs []derive.Segment) bool {
	from := int64(-1)
	for _, s := range slices.Backward(segs) {
		if d.beginsWithData(s) {
			from = s.Start
			break
		}
	}
	if from < 0 {
		_, refused := d.MissingLog(ctx)
		expired := storefs.StartOf(segs) > 0
		return refused || expired && !d.Clean()
	}
	if !d.Clean() {
		return true
	}
	if stop := d.Marker().Clean; stop != nil && stop.LastRecord >= 0 {
		last, ok, _ := d.RecordAt(stop.LastRecord, finding.Ignore)
		if !ok || last.Damaged != "" {
			return true
		}
		from = stop.LastRecord
	}
	damaged := false
	report := func(f finding.Finding) { damaged = damaged || f.Severity != finding.Info }
	d.ReadLog(ctx, LogRange{From: from}, report, func(*LogRecord, error) bool { return !damaged })
	return damaged
}

// LostLog returns where the log ended according to the marker, if all of it is gone. Otherwise it returns 0.
func (d *Dir) LostLog() int64 {
	stop := d.Marker().Clean // first, because a running store may be storing its first message
	segs, err := d.LogSegments(finding.Ignore)
	if err != nil {
		return 0
	}
	hasLog := slices.ContainsFunc(segs, func(s derive.Segment) bool { return s.Start > 0 || d.beginsWithData(s) })
	if hasLog {
		return 0
	}
	return derive.LogEndAt(stop)
}
