package jobs

import (
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Survey shows the groups to package backlog.
type Survey struct {
	src    source
	groups map[pops.Key]*group
}

// Survey calls f with a survey, which f must not keep. Consumers go on meanwhile, but the log is not cut.
func (s *Service) Survey(ctx context.Context, f func(*Survey) error) error {
	if err := pops.CheckTakeover(s.FS); err != nil {
		return err
	}
	return s.withCopies(ctx, func(src source) error {
		groups, err := s.groups(ctx)
		if err != nil {
			return err
		}
		return f(&Survey{src, groups})
	})
}

// withCopies calls f with the right to use Service.copies.
func (s *Service) withCopies(ctx context.Context, f func(source) error) error {
	return s.surveying.Do(ctx, func() error {
		src := s.source()
		defer src.Release()
		start, _ := s.store.Reader().Bounds()
		if s.staleCopies.Swap(false) {
			s.copies = backlog.Copies{}
		} else if start != s.surveyedFrom {
			s.copies.Forget(src)
			s.surveyedFrom = start
		}
		return f(src)
	})
}

// Working returns the groups that are open or have jobs. They may have no offsets yet.
func (v *Survey) Working() []pops.Key { return keysWhere(v.groups, (*group).isWorking) }

// Workers is [Survey.Working] for the names in one topic, without the forgotten groups. It does not read the log.
func (s *Service) Workers(topic string) (groups []string) {
	if t := s.table.Load(); t != nil {
		for _, k := range keysWhere(t.all(), func(g *group) bool { return g.Topic == topic && g.isWorking() && !g.forgotten() }) {
			groups = append(groups, k.Name)
		}
	}
	return groups
}

func (g *group) isWorking() bool { return g.queue != nil || g.hasJobs() }

// keysWhere returns the keys of the matching groups. It calls match with the group's mu held.
func keysWhere(groups map[pops.Key]*group, match func(*group) bool) (keys []pops.Key) {
	for k, g := range groups {
		g.mu.Lock()
		if match(g) {
			keys = append(keys, k)
		}
		g.mu.Unlock()
	}
	return keys
}

// Marked returns the groups that records about jobs name.
func (v *Survey) Marked() []pops.Key { return slices.Collect(maps.Keys(v.groups)) }

// View returns the present state of one group.
func (v *Survey) View(ctx context.Context, k pops.Key) (*backlog.View, error) {
	return v.view(ctx, k, true)
}

// view is View that may leave the open jobs out.
func (v *Survey) view(ctx context.Context, k pops.Key, withJobs bool) (*backlog.View, error) {
	view := v.src.newView()
	for _, part := range partsOf(k) {
		g := v.groups[part]
		if g == nil {
			continue
		}
		var copied snapshot
		err := g.exclusively(ctx, func() error {
			copied = g.snapshot(withJobs)
			if part == k {
				_, view.End = g.store.Reader().Bounds()
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		copied.addTo(view.Jobs)
	}
	if view.End > 0 {
		_ = v.src.store.WaitReadable(ctx) // on a full disk the newest retries are missing
	}
	return view, nil
}

// partsOf returns the keys under which the marks about a group's work in a topic are stored.
func partsOf(k pops.Key) []pops.Key { return []pops.Key{k, k.Pulled(), k.Scheduled()} }

func (s source) newView() *backlog.View {
	return &backlog.View{Source: s, Jobs: &pops.State{Queues: map[pops.GroupQueueKey]*pops.GroupQueue{}}, Copies: &s.copies, Now: s.store.Now()}
}

// MayKnow reports false if a group is sure to have neither jobs, nor their retries, nor marks.
func (s *Service) MayKnow(k pops.Key) bool {
	t := s.table.Load()
	return t == nil || t.group(k) != nil || s.hasRetryQueue(k)
}

func (s *Service) hasRetryQueue(k pops.Key) bool {
	rd := s.store.Reader()
	return rd.Queue(k.TopicOf(pops.FromRetry), 0) != nil || rd.Queue(k.TopicOf(pops.FromRetryV2), 0) != nil
}

// HasEnded reports whether a mark has ended a retry of a pull consumer.
func (s *Service) HasEnded(ctx context.Context, p pops.Place) (bool, error) {
	resets, done, err := s.marksAt(ctx, p)
	return done || p.Offset < resets.Ended, err
}

// Unfollowed returns the target of a reset that no pull consumer has followed, and from which the group has not moved since.
func (s *Service) Unfollowed(ctx context.Context, key pops.GroupQueueKey) (target int64, ok bool, _ error) {
	resets, _, err := s.marksAt(ctx, pops.Place{GroupQueueKey: key})
	if !resets.Unfollowed {
		return 0, false, err
	}
	at, ok := s.store.Progress().Offset(key.Topic, key.Name, key.ID)
	return at, ok && at == resets.Target, nil
}

// readMarks holds what some records of marks say.
type readMarks struct {
	journal pops.Range
	state   *pops.State
}

// marksAt returns what the marks say about a place. It waits for no other service, because those call it.
func (s *Service) marksAt(ctx context.Context, p pops.Place) (_ pops.Resets, done bool, _ error) {
	t := s.table.Load()
	if t == nil {
		return s.readMarksAt(ctx, p)
	}
	if g := t.group(p.Key); g != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		if gq := g.byKey[p.QueueKey]; gq != nil {
			return gq.Resets, gq.done[p.Offset], nil
		}
	}
	return pops.Resets{}, false, nil
}

// readMarksAt is marksAt for a store without a group table.
func (s *Service) readMarksAt(ctx context.Context, p pops.Place) (_ pops.Resets, done bool, _ error) {
	src := s.source()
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
