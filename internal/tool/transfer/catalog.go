package transfer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// findRemovals reads the trims and deletions of the input. An export cannot leave out a message that is removed after it was written.
func (s *Spool) findRemovals(ctx context.Context) error {
	removals := catalog.NewTable()
	for r, err := range s.All() {
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		if !catalog.Is(&r.Record) {
			continue
		}
		decoded, err := catalog.Decode(&r.Record)
		if err != nil {
			return fmt.Errorf("record %d: %w; remove its line", r.Number+1, err)
		}
		decoded.Entries = slices.DeleteFunc(decoded.Entries, func(e catalog.Entry) bool { return !e.IsRemoval() })
		if s.byTime {
			s.IgnoredRemovals += len(decoded.Entries)
			continue
		}
		removals.Apply(decoded)
	}
	if len(removals.Removals()) == 0 {
		return nil
	}
	return s.applyRemovals(ctx, removals)
}

// applyRemovals makes each queue begin after its removed messages.
func (s *Spool) applyRemovals(ctx context.Context, removals *catalog.Table) error {
	clear(s.first)
	s.hidden = map[string]bool{}
	ends := map[names.Queue]int64{}
	for r, err := range s.All() {
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		if !r.isRemovedBy(removals) {
			s.trackFirst(r)
			if !r.moved && !r.Archived() {
				recordHidden(removals.RemovalOf, &r.Record, s.hidden)
			}
		} else if r.keepsOffset() {
			ends[queueOf(r)] = r.QueueOffset + 1
		}
	}
	for _, e := range removals.Removals() {
		key := names.Queue{Topic: e.Name, ID: e.QueueID}
		if e.Kind == catalog.Trim && derive.InRange(e.Before) {
			ends[key] = max(ends[key], e.Before)
		}
	}
	s.removedTo = maps.Clone(ends)
	maps.Copy(ends, s.first)
	s.first, s.removals = ends, removals
	return nil
}

// isRemovedBy reports whether a later record of the input removes r. Its offsets say nothing about a queue to which r was moved.
func (r *Record) isRemovedBy(removals *catalog.Table) bool {
	if removals == nil || r.moved {
		return false
	}
	placed := r.Record
	if r.Archived() {
		placed.PhysicalOffset = max(0, r.before-1)
	}
	return IsGone(removals.RemovalOf, &placed, nil)
}

// keepEntries prepares a record of the catalog for the new log, and reports whether an entry is left. The removed messages are
// not in that log, so a removal stays only where it cannot hit others. It then marks an empty queue as trimmed or deleted.
// It also stays if it hides a record that another queue needs.
func (b *builder) keepEntries(r *Record) bool {
	decoded, _ := catalog.Decode(&r.Record) // the spool has checked it
	entries := slices.DeleteFunc(decoded.Entries, func(e catalog.Entry) bool {
		if b.hidden[e.Name] {
			return false
		}
		if e.Kind == catalog.Trim {
			key := names.Queue{Topic: e.Name, ID: e.QueueID}
			return b.queues[key] != nil || b.logFrom[key] > 0
		}
		return e.Kind == catalog.DeleteTopic && b.topics[e.Name]
	})
	setBody(&r.Record, catalog.AppendBody(nil, entries))
	r.QueueID = 0
	return len(entries) > 0
}

// trackTopic remembers that the new log has a message of a topic, or one that waits for it.
func (b *builder) trackTopic(r *Record) {
	topic := r.Topic
	if string(topic) == names.ScheduleTopic || string(topic) == names.TimerTopic {
		topic = message.Lookup(r.Properties, message.PropertyRealTopic)
	}
	if !b.topics[string(topic)] {
		b.topics[string(topic)] = true
	}
}

// RollBack turns a removed commit of 3.1 into an empty rollback, and reports whether r was such a commit. Without any outcome,
// its prepared message would be committed again. Commits of later lines name their real topic, and have op messages instead.
func RollBack(r *commitlog.Record) bool {
	if r.SysFlag.Transaction() != message.FlagCommit || message.Lookup(r.Properties, message.PropertyRealTopic) != nil {
		return false
	}
	makeRollback(r)
	return true
}

func makeRollback(r *commitlog.Record) {
	r.SysFlag, r.QueueOffset = r.SysFlag|message.FlagRollback, 0
	setBody(r, nil)
}

func setBody(r *commitlog.Record, body []byte) {
	r.Size += int32(len(body) - len(r.Body))
	r.Body, r.BodyCRC = body, message.CRC(body)
}
