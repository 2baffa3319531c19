package jobs

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Cursors, the broker and package admin ask what the groups have, without changing them.

// WithGroups calls f with all groups and a source of empty views, which f must not keep. Consumers go on meanwhile, but the log is not cut.
func (s *Service) WithGroups(ctx context.Context, f func(groups map[pops.Key]*Group, newView func() *backlog.View) error) error {
	if err := pops.CheckTakeover(s.FS); err != nil {
		return err
	}
	return s.withCopies(ctx, func(src source) error {
		groups, err := s.groups(ctx)
		if err != nil {
			return err
		}
		return f(groups, src.newView)
	})
}

// Inspect calls f with mu held, and with a view of the other parts of the group. Its cost does not grow with the group's jobs.
// The caller repeats it as [Service.WhenQueued] does.
func (g *Group) Inspect(ctx context.Context, s *Service, f func(*backlog.View) error) error {
	return g.withCopies(ctx, func(src source) error {
		v, t := src.newView(), s.table.Load()
		if t == nil {
			return errRepeat
		}
		for _, k := range PartsOf(g.Key)[1:] {
			if part := t.group(k); part != nil {
				part.mu.Lock()
				part.Describe(v.Jobs)
				part.mu.Unlock()
			}
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.term.Err() != nil {
			return errRepeat
		}
		g.readNews()
		g.dropTrimmed()
		return f(v)
	})
}

// WatchLocked is [board.Board.Watch] for a caller that holds mu, but does not when it calls stop.
func (g *Group) WatchLocked(at board.Position) (ended <-chan struct{}, stop func()) {
	ended, stopLocked := g.Watch(at)
	return ended, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		stopLocked()
	}
}

// WatchUnlocked is WatchLocked for a caller without a lock.
func (g *Group) WatchUnlocked(at board.Position) (ended <-chan struct{}, stop func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.WatchLocked(at)
}

// AnnounceUnlocked is [board.Board.AnnounceEnd] for a caller without a lock.
func (g *Group) AnnounceUnlocked(at board.Position) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.AnnounceEnd(at)
}

// withCopies calls f with the right to use shared.copies.
func (s *shared) withCopies(ctx context.Context, f func(source) error) error {
	return s.surveying.Do(ctx, func() error {
		src := s.Source()
		defer src.Release()
		rd := s.Store.Reader()
		start, _ := rd.Bounds()
		list := rd.Kept().List()
		if s.StaleCopies.Swap(false) {
			s.copies = backlog.Copies{}
		} else if start != s.surveyedFrom || list != s.surveyedKept {
			s.copies.Forget(src, func(q names.Queue, c backlog.Copy) bool { return !rd.Has(rd.Queue(q.Topic, q.ID), c.At, c.Physical) })
			s.surveyedFrom, s.surveyedKept = start, list
		}
		return f(src)
	})
}

func (s source) newView() *backlog.View {
	return &backlog.View{Source: s, Jobs: &pops.State{Queues: map[pops.GroupQueueKey]*pops.GroupQueue{}}, Copies: &s.copies, Now: s.Store.Now()}
}

// CountLost returns how many messages between two queue offsets are lost; see [backlog.View.Lost].
func (s *Service) CountLost(ctx context.Context, q names.Queue, from, to int64) (n int64, _ error) {
	err := s.withCopies(ctx, func(src source) error {
		for range src.newView().Lost(q, from, to) {
			n++
		}
		return nil
	})
	return n, err
}

// KeysWhere returns the keys of the matching groups. It calls match with the group's mu held.
func KeysWhere(groups map[pops.Key]*Group, match func(*Group) bool) (keys []pops.Key) {
	for k, g := range groups {
		g.mu.Lock()
		if match(g) {
			keys = append(keys, k)
		}
		g.mu.Unlock()
	}
	return keys
}

// MayKnow reports false if a group is sure to have neither jobs, nor their retries, nor marks.
func (s *Service) MayKnow(k pops.Key) bool {
	t := s.table.Load()
	return t == nil || t.group(k) != nil || s.hasRetryQueue(k)
}

func (s *shared) hasRetryQueue(k pops.Key) bool {
	rd := s.Store.Reader()
	return rd.Queue(k.TopicOf(pops.FromRetry), 0) != nil || rd.Queue(k.TopicOf(pops.FromRetryV2), 0) != nil
}

// HasEnded reports whether a mark has ended a retry of a pull consumer.
func (s *Service) HasEnded(ctx context.Context, p pops.Place) (bool, error) {
	resets, done, err := s.MarksAt(ctx, p)
	return done || p.Offset < resets.Ended, err
}

// readMarks holds what some records of marks say.
type readMarks struct {
	journal pops.Range
	state   *pops.State
}

// MarksAt returns what the marks say about a place. It waits for no other service, because those call it.
func (s *Service) MarksAt(ctx context.Context, p pops.Place) (_ pops.Resets, done bool, _ error) {
	t := s.table.Load()
	if t == nil {
		return s.readMarksAt(ctx, p)
	}
	if g := t.group(p.Key); g != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		if gq := g.ByKey[p.QueueKey]; gq != nil {
			return gq.Resets, gq.Done[p.Offset], nil
		}
	}
	return pops.Resets{}, false, nil
}

// readMarksAt is MarksAt for a store without a group table.
func (s *Service) readMarksAt(ctx context.Context, p pops.Place) (_ pops.Resets, done bool, _ error) {
	src := s.Source()
	defer src.Release()
	read := s.marks.Load()
	if journal := pops.Journal(src); read == nil || read.journal != journal {
		state, err := pops.ReadMarks(ctx, src)
		if err != nil {
			return pops.Resets{}, false, err
		}
		read = &readMarks{journal, state}
		s.marks.Store(read)
	}
	if gq := read.state.Queues[p.GroupQueueKey]; gq != nil {
		return gq.Resets, gq.Done[p.Offset], nil
	}
	return pops.Resets{}, false, nil
}

// CheckUnused returns an error if a topic has an open work queue, or jobs that only a work queue can finish.
func (s *Service) CheckUnused(ctx context.Context, topic string) error {
	return s.Turn.Do(ctx, func() error {
		for k := range s.queues.Range {
			if k := k.(pops.Key); k.Topic == topic {
				return fmt.Errorf("group %s has an open work queue on topic %s; finish its jobs and close it, or use a new topic", k.Name, topic)
			}
		}
		groups, err := s.groups(ctx)
		for k, g := range groups {
			if k.Topic != topic {
				continue
			}
			if n := g.unfinished(); n > 0 {
				return fmt.Errorf("group %s has %d open jobs in topic %s; finish them with a work queue, or use a new topic", k.Name, n, topic)
			}
		}
		return err
	})
}

// Workers is [Survey.Working] for the names in one topic, without the forgotten groups. It does not read the log.
func (s *Service) Workers(topic string) (groups []string) {
	if t := s.table.Load(); t != nil {
		for _, k := range KeysWhere(t.all(), func(g *Group) bool { return g.Topic == topic && g.IsWorking() && !g.forgotten() }) {
			groups = append(groups, k.Name)
		}
	}
	return groups
}

// WorkersWithin returns each topic@group that has a job between two physical offsets. It does not read the log.
func (s *Service) WorkersWithin(from, to int64) (consumers []string) {
	if t := s.table.Load(); t != nil {
		isWithin := func(j *board.Job) bool { return from <= j.Physical && j.Physical < to }
		for _, k := range KeysWhere(t.all(), func(g *Group) bool { return len(g.SelectJobs(isWithin)) > 0 }) {
			consumers = append(consumers, k.String())
		}
	}
	return consumers
}

// KeysOf returns the keys under which a group may have work. The caller holds the turn.
func (s *Service) KeysOf(name string) []pops.Key {
	keys := []pops.Key{pops.Key{Name: name}.Pulled(), pops.Key{Name: name}.Scheduled()}
	for _, g := range s.table.Load().named(name) {
		keys = append(keys, g.Key)
	}
	for topic := range s.Store.Topics(names.RetryPrefix + name) {
		if k, from := pops.KeyOf(topic, name); from != pops.FromTopic {
			keys = append(keys, k)
		}
	}
	return keys
}

// unfinished counts the open jobs, and the retry copies that the group has yet to read.
func (g *Group) unfinished() (n int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	rd := g.Store.Reader()
	for _, gq := range g.Queues {
		for range g.openJobs(gq) {
			n++
		}
		if gq.From == pops.FromTopic || gq.ID == pops.ParkingQueue {
			continue
		}
		first, end := g.Store.Visible(rd.Queue(gq.Topic, gq.ID))
		for at := max(first, gq.Next); at < end; at++ {
			if gq.Jobs[at] == nil && !gq.Done[at] {
				n++
			}
		}
	}
	return n
}

// IsWorking reports whether the group is open or has jobs. The caller holds mu.
func (g *Group) IsWorking() bool { return g.queue != nil || g.HasJobs() }

// AddLettersTo is DescribeLetters for a caller without a lock. Its cost does not grow with the group's jobs. The group may be nil.
func (g *Group) AddLettersTo(state *pops.State) {
	if g != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.DescribeLetters(state)
	}
}

// DescribeLetters adds what has become of the group's dead letters to a state. The caller holds mu.
func (g *Group) DescribeLetters(to *pops.State) {
	key := g.Queue(pops.FromRetry, 0)
	if gq := g.ByKey[key.QueueKey]; gq != nil {
		to.Queues[key] = &pops.GroupQueue{GroupQueueKey: key, Resets: gq.Clone()}
	}
}

// PartsOf returns the keys under which the marks about a group's work in a topic are stored.
func PartsOf(k pops.Key) []pops.Key { return []pops.Key{k, k.Pulled(), k.Scheduled()} }
