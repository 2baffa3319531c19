package stat

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// computeLags compares the stored offsets of the groups with the queues.
func (s *counter) computeLags(ctx context.Context) error {
	offsets := &config.ConsumerOffsets{}
	if err := finding.Tolerate(ctx, offsets.File(), s.dir.LoadTable(offsets, s.report), s.reportOnce); err != nil {
		return err
	}
	if err := finding.Tolerate(ctx, derive.CommitLogDir, s.dir.ApplyBatchOffsets(ctx, offsets), s.reportOnce); err != nil {
		return err
	}
	groups := &config.SubscriptionGroups{}
	_ = s.dir.LoadTable(groups, finding.Ignore) // check reports damage; no group then counts as deleted
	s.ends = s.dir.Outlook(ctx, offsets)
	for key, table := range offsets.Table.All() {
		topic, group := config.SplitKey(key)
		if !find.AllowsTopic(&s.o.Filter, topic) || group == names.BatchGroup || backlog.IsDeleted(groups, group) {
			continue
		}
		if err := s.addGroup(ctx, pops.Key{Topic: topic, Name: group}, table); err != nil {
			return err
		}
	}
	losses, _ := s.dir.Missed(offsets, func(q names.Queue) int64 { return s.removals.Floors(q.Topic)[q.ID] }) // check reports damage
	for i, l := range s.out.Lags {
		s.out.Lags[i].Missed = losses.In(pops.Key{Topic: l.Topic, Name: l.Group}, l.QueueID).Messages
	}
	return nil
}

// addGroup adds a row for each queue of a topic, also for those in which the group has no offset yet.
func (s *counter) addGroup(ctx context.Context, k pops.Key, offsets *config.Offsets) error {
	ids := slices.Collect(maps.Keys(maps.Collect(offsets.All())))
	if _, from := pops.KeyOf(k.Topic, k.Name); s.topics[k.Topic] != nil && from == pops.FromTopic && !names.OfStore(k.Topic) {
		ids = slices.AppendSeq(ids, maps.Keys(s.topics[k.Topic].queues))
	}
	slices.Sort(ids)
	g := groupRows{first: len(s.out.Lags)}
	for _, id := range slices.Compact(ids) {
		l := GroupLag{Group: k.Name, Topic: k.Topic, QueueID: id}
		l.Offset, _ = offsets.Get(id)
		span, err := s.computeLag(ctx, &l)
		if err != nil {
			return err
		}
		s.out.Lags, g.spans = append(s.out.Lags, l), append(g.spans, span)
	}
	s.groups[k] = g
	return nil
}

// groupRows says which of the lags are those of one group and topic.
type groupRows struct {
	first int // index
	spans []backlog.Span
}

// computeLag sets the end, and the lag as far as the offset shows it. A gap at the end of the queue is no lag.
func (s *counter) computeLag(ctx context.Context, l *GroupLag) (_ backlog.Span, err error) {
	var logged, queued int64 // where the records and the units end
	floor := s.removals.Floors(l.Topic)[l.QueueID]
	if t := s.topics[l.Topic]; t != nil && t.queues[l.QueueID] != nil {
		q := t.queues[l.QueueID]
		logged, floor = q.end, max(floor, q.floor, q.first)
	}
	light := strings.HasPrefix(l.Topic, names.LightQueuePrefix)
	onlyUnitsShowEnd := logged == 0 && light // the records of a light queue carry another topic
	if onlyUnitsShowEnd || !s.o.LogOnly {    // units outlive expired and lost messages
		queued, err = s.dir.QueueEnd(ctx, l.Topic, l.QueueID)
	}
	if onlyUnitsShowEnd {
		logged = queued
	}
	span := backlog.Span{ID: l.QueueID, First: min(floor, logged), End: logged}
	l.End, l.Lag = s.ends.Next(l.Topic, l.QueueID, max(logged, queued), logged == 0), afterOffset(l, span)
	return span, finding.Tolerate(ctx, derive.QueueDir, err, s.reportOnce)
}

func afterOffset(l *GroupLag, q backlog.Span) int64 { return max(0, q.End-max(l.Offset, q.First)) }

// countWork counts the open jobs, and adds the jobs and retries to the lags.
func (s *counter) countWork(ctx context.Context) error {
	err := timers.WithBacklog(ctx, s.dir, s.out.At, func(v *backlog.View) (err error) {
		for gq, j := range v.Jobs.Open() {
			if !gq.IsUnread(j) && find.AllowsTopic(&s.o.Filter, gq.Topic) {
				s.out.Jobs++
			}
		}
		// An unreadable file or group must not keep the others from being counted.
		for _, e := range v.Jobs.UnreadableFiles() {
			err = cmp.Or(err, finding.Tolerate(ctx, e.File, e.Err, s.reportOnce))
		}
		for k, g := range s.groups {
			err = cmp.Or(err, s.addWork(ctx, v, k, g))
		}
		return cmp.Or(err, s.countDeadLetters(ctx, v))
	})
	return finding.Tolerate(ctx, derive.QueueDir, err, s.reportOnce)
}

func (s *counter) addWork(ctx context.Context, v *backlog.View, k pops.Key, g groupRows) error {
	rows := s.out.Lags[g.first:][:len(g.spans)]
	if original, from := pops.KeyOf(k.Topic, k.Name); from != pops.FromTopic {
		for i := 0; i < len(rows) && len(s.groups[original].spans) > 0; i++ {
			rows[i].Lag = 0 // the rows of that topic count them
		}
		s.noteBehind(v, k, g, nil)
		return nil
	}
	work, err := v.Unfinished(ctx, k)
	for i, q := range v.Sum(k, g.spans, work).Queues {
		l := &rows[i]
		archived := l.Lag - afterOffset(l, q.Span) // what the archives have added or dropped
		l.Lag, l.InFlight, l.Retrying, l.Lost = max(0, q.Lag()+archived), q.InFlight, q.Retrying, q.Lost
	}
	s.noteBehind(v, k, g, work)
	return err
}

func (s *counter) countDeadLetters(ctx context.Context, v *backlog.View) error {
	counts := map[string]int64{}
	for topic, t := range s.topics {
		if group, ok := strings.CutPrefix(topic, names.DeadLetterPrefix); ok && find.AllowsTopic(&s.o.Filter, topic) {
			for id, q := range t.queues {
				counts[group] += max(0, q.end-max(q.first, q.floor, v.Floor(topic, id)))
			}
			s.out.DeadLetters = counts
		}
	}
	for _, gq := range v.Jobs.Queues {
		if gq.HasEndedLetters() && counts[gq.Name] > 0 {
			n, err := v.EndedLetters(ctx, gq.Key)
			counts[gq.Name] -= n
			if err != nil {
				return err
			}
		}
	}
	return nil
}
