package consumption

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// MaxSearched limits the records that a search reads in each queue. It begins at the time of the message.
const MaxSearched = 100_000

// Search looks for the traces of messages in the queues of a store.
type Search struct {
	Source backlog.Source
	// Cut lists the topics in which a search has ended at MaxSearched.
	Cut []string
}

// Pop is one check point of a message. A change of the invisible time writes a new one.
type Pop struct {
	Group            string
	Time, Deadline   int64 // ms
	Physical, Stored int64 // of the check point: its physical offset and its store time
	InLine           bool  // no worker had the message; see pops.Job.InLine
	// Ended is the time of its acknowledgement in ms, or 0. A broker also writes one when it replaces the check point by another
	// one or by a retry.
	Ended   int64
	EndedBy int64 // physical offset of the acknowledgement
}

// Pops returns the recorded pops of some records, by their index, oldest first. Ordered pops, those in RocksDB, and jobs that
// end before their check point is stored leave no record.
func (s *Search) Pops(ctx context.Context, records []*commitlog.Record) ([][]Pop, error) {
	from, found := int64(math.MaxInt64), make([]map[revive.Pop]Pop, len(records))
	for i, r := range records {
		from, found[i] = min(from, r.PhysicalOffset), map[revive.Pop]Pop{}
	}
	queues := append([]names.Queue{{Topic: names.TimerTopic}}, s.Source.ReviveQueues()...) // the timer has the original times
	err := s.walk(ctx, queues, from, func(stored *commitlog.Record) {
		d, ok := decodeRevive(stored)
		for i, r := range records {
			if !ok || d.Topic != string(r.Topic) || d.QueueID != r.QueueID || !slices.Contains(d.Offsets, r.QueueOffset) {
				continue
			}
			p, seen := found[i][d.Pop]
			if !seen {
				p = Pop{Group: d.Group, Time: d.Time, Physical: stored.PhysicalOffset, Stored: stored.StoreTimestamp}
			}
			if d.CheckPoint {
				p.Deadline, p.InLine = d.Time+d.Invisible, d.InLine()
			} else if p.Ended == 0 {
				p.Ended, p.EndedBy = stored.StoreTimestamp, stored.PhysicalOffset
			}
			found[i][d.Pop] = p
		}
	})
	all := make([][]Pop, len(records))
	for i := range found {
		all[i] = slices.SortedFunc(maps.Values(found[i]), func(a, b Pop) int {
			return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Physical, b.Physical))
		})
	}
	return all, err
}

// Cancellations returns, for some records by their index, the physical offset of the mark with which a group has cancelled each.
// It leaves out those that a rewind has taken back.
func (s *Search) Cancellations(ctx context.Context, records []*commitlog.Record) ([]map[string]int64, error) {
	from, found := int64(math.MaxInt64), make([]map[string]int64, len(records))
	for i, r := range records {
		from, found[i] = min(from, r.PhysicalOffset), map[string]int64{}
	}
	err := s.walk(ctx, []names.Queue{{Topic: names.JobsTopic}}, from, func(stored *commitlog.Record) {
		k, marks, _ := pops.DecodeMarks(stored.Body) // an invalid body has no marks
		for _, m := range marks {
			for i, r := range records {
				switch {
				case m.Queue.ID != r.QueueID || k.TopicOf(m.Queue.From) != string(r.Topic):
				case m.Kind == pops.MarkCancelled && m.Offset == r.QueueOffset:
					found[i][k.Name] = cmp.Or(found[i][k.Name], stored.PhysicalOffset)
				case m.Kind == pops.MarkReset && m.Offset <= r.QueueOffset:
					delete(found[i], k.Name)
				}
			}
		}
	})
	return found, err
}

func decodeRevive(r *commitlog.Record) (revive.Record, bool) {
	topic := r.Topic
	if string(topic) == names.TimerTopic {
		topic = message.Lookup(r.Properties, message.PropertyRealTopic)
	}
	if !bytes.HasPrefix(topic, []byte(names.RevivePrefix)) {
		return revive.Record{}, false
	}
	d, err := revive.Decode(propertyOf(r, message.PropertyTags), r.Body)
	return d, err == nil
}

// ShowsPop reports whether a record of the log is a check point or an acknowledgement, and whose.
func ShowsPop(r *commitlog.Record) (pops.Key, bool) {
	d, ok := decodeRevive(r)
	k, _ := pops.KeyOf(d.Topic, d.Group)
	return k, ok
}

// Copies returns the physical offsets of the retries and dead letters of r that lie after it in some topics. It is for a message
// without a unique key. r may be such a copy itself.
func (s *Search) Copies(ctx context.Context, r *commitlog.Record, topics []string) (found []int64, _ error) {
	first, id := originalOf(r), r.ID()
	if names.OfGroup(r.Topic) {
		id = cmp.Or(propertyOf(r, property.OriginMessageID), id)
	}
	homes := origin.Of(nil, string(r.Topic), message.Properties(r.Properties))
	isHome := func(p origin.Pair) bool {
		return p.Group != "" && slices.ContainsFunc(homes, func(home origin.Pair) bool { return home.Topic == p.Topic })
	}
	namesFirst := func(c *commitlog.Record) bool {
		if first.Offset >= 0 && backlog.OriginalOf(c) == first {
			return true
		}
		return propertyOf(c, property.OriginMessageID) == id
	}
	var queues []names.Queue
	for _, topic := range topics {
		for _, queue := range s.Source.QueueIDs(topic) {
			queues = append(queues, names.Queue{Topic: topic, ID: queue})
		}
	}
	err := s.walk(ctx, queues, r.PhysicalOffset, func(c *commitlog.Record) {
		sameMessage := c.BodyCRC == r.BodyCRC && namesFirst(c)
		if sameMessage && slices.ContainsFunc(origin.Of(nil, string(c.Topic), message.Properties(c.Properties)), isHome) {
			found = append(found, c.PhysicalOffset)
		}
	})
	return found, err
}

// originalOf returns what the copies of a record say about their original.
func originalOf(r *commitlog.Record) backlog.Original {
	if names.OfGroup(r.Topic) {
		return backlog.OriginalOf(r)
	}
	return backlog.Original{QueueID: r.QueueID, Offset: r.QueueOffset, StoreTime: r.StoreTimestamp, Timed: jobid.Stated(r)}
}

// ChosenLetters returns, by group, the physical offset of the dead letter of r that a work queue has sent to a topic of its choice.
func (s *Search) ChosenLetters(ctx context.Context, r *commitlog.Record, groups *config.SubscriptionGroups) (map[string]int64, error) {
	found, first, home := map[string]int64{}, originalOf(r), origin.Topic(string(r.Topic), message.Properties(r.Properties))
	var queues []names.Queue
	for _, g := range groups.Table.All() {
		if topic, chosen := g.Attributes.Get(backlog.LettersAttribute + home); chosen {
			queues = append(queues, names.Queue{Topic: topic})
		}
	}
	err := s.walk(ctx, queues, r.PhysicalOffset, func(c *commitlog.Record) {
		if backlog.OriginalOf(c) == first && propertyOf(c, message.PropertyRetryTopic) == home {
			found[propertyOf(c, reserved.Owner)] = c.PhysicalOffset
		}
	})
	return found, err
}

// walk visits the intact records of queues from a physical offset on.
func (s *Search) walk(ctx context.Context, queues []names.Queue, physical int64, visit func(*commitlog.Record)) error {
	for _, q := range queues {
		at, err := pops.Seek(s.Source, q, physical)
		if err != nil {
			return err
		}
		_, end := s.Source.Bounds(q.Topic, q.ID)
		if end-at > MaxSearched {
			end, s.Cut = at+MaxSearched, slices.Compact(append(s.Cut, q.Topic))
		}
		for ; at < end; at++ {
			r, err := state.Intact(s.Source, q.Topic, q.ID, at)
			if err := cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			if r != nil {
				visit(r)
			}
		}
	}
	return nil
}
