package compactor

import (
	"cmp"
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
)

// BrokerGroup is a group that tells its members which topics are compacted. Their config/topics.json does not count, because it lags.
type BrokerGroup interface {
	// Membership is called for each store that is opened for the group.
	Membership() *Membership
}

// Membership is what the service of a group's member starts with.
type Membership struct {
	// Policy is the last one that was passed to [Service.Agree], or nil.
	Policy *compacted.Policy
	// Sizes apply until the member has files, or the group has sizes.
	Sizes compactlog.Sizes
	// Damaged is called when [Service.Damaged] has more to report. It must not wait. If it is nil, all damage is final.
	Damaged func()
}

// Agree replaces [Service.Follow] for a member.
func (s *Service) Agree(ctx context.Context, p compacted.Policy) error {
	if p.Sizes.Log > 0 && p.Sizes != s.Sizes() && s.unreadable == nil {
		if err := s.Pause(ctx, func() error { return s.resize(p.Sizes) }); err != nil {
			return err
		}
	}
	s.policy.Store(&p)
	s.setTopics(p.Names())
	return nil
}

// Sizes returns the sizes of the files.
func (s *Service) Sizes() compactlog.Sizes {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.dir.Sizes()
}

// resize fails if there are files of other sizes, and leaves open ones alone. The caller holds both turns.
func (s *Service) resize(sizes compactlog.Sizes) error {
	dir, err := compactlog.Open(s.opts.FS, compactlog.Options{Sizes: sizes})
	if err != nil {
		return err
	}
	if len(dir.Queues()) > 0 && len(s.all()) > 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dir = dir
	clear(s.queues)
	return nil
}

// openDir opens the folder, and sets the compacted topics.
func (s *Service) openDir() (err error) {
	m := s.opts.Member
	if s.dir, err = openPreferring(s.opts.FS, compactlog.Options{ReadOnly: s.opts.ReadOnly, Sizes: s.opts.Sizes}); err != nil {
		return err
	}
	if m != nil && m.Sizes.Log > 0 && len(s.dir.Queues()) == 0 {
		if err := s.resize(m.Sizes); err != nil {
			return err
		}
	}
	if m != nil && m.Policy != nil {
		if p := m.Policy; p.Sizes.Log > 0 && p.Sizes != s.dir.Sizes() {
			if err := s.resize(p.Sizes); err != nil && !s.tolerates(err) {
				return err
			}
		}
		return s.Agree(context.Background(), *m.Policy)
	}
	topics, err := compacted.Topics(s.opts.FS)
	s.setTopics(topics)
	return err
}

// agreedFirst returns the first queue offset that a member may copy, or 0 if it has no older messages.
func (q *queue) agreedFirst() (first int64) {
	if p := q.policy.Load(); p != nil && q.source() != nil {
		if start, _ := q.store.Reader().Bounds(); start < p.Topics[q.name.Topic] {
			first, _ = q.source().MinFor(p.Topics[q.name.Topic]) // reading the queue reports a failure
		}
	}
	return first
}

// Found prepares the table of a lone store that founds a group, and reports whether it has changed it. Left-over files are refused:
// a member takes all its files for those of the group, but these may belong to an earlier topic of their name.
func (s *Service) Found(ctx context.Context, table *config.Topics) (changed bool, _ error) {
	for _, topic := range s.Topics() {
		if t, ok := table.Table.Get(topic); !ok || !compactlog.IsCompacted(t) { // the table was lost
			changed = s.enter(table, topic) || changed
		}
	}
	return changed, s.rewriting.Do(ctx, func() error {
		return each(s.all(), func(q *queue) error {
			if err := q.followRemovals(ctx); err != nil || s.Has(q.name.Topic) || q.copied() == 0 {
				return err
			}
			return fmt.Errorf("a group cannot begin with the files of a topic that lacks %s: restore config/topics.json, "+
				"or move the topic's folders out of %s and %s", compactlog.PolicyAttribute, compactlog.LogRoot, compactlog.UnitRoot)
		})
	})
}

// Anchor gives a unit of an expired record to each compacted queue without files, because RocketMQ takes the next queue offset from
// there. The queues must have the group's offsets.
func (s *Service) Anchor(ctx context.Context) error {
	start, _ := s.store.Reader().Bounds()
	err := each(s.compacted(), func(q *queue) error {
		of := q.source()
		if of == nil || start == 0 || len(of.Segments()) > 0 {
			return nil
		}
		return s.opts.RunTask(ctx, func() error {
			_, end := of.Bounds()
			if end == 0 || len(of.Segments()) > 0 {
				return nil
			}
			defer of.SetNext(end)
			if err := of.Resume(end - 1); err != nil {
				return err
			}
			if err := of.Append(end-1, consumequeue.Unit{Size: commitlog.MinRecordSize}); err != nil {
				return err
			}
			if err := of.SetMin(start); err != nil {
				return err
			}
			return of.Sync(0)
		})
	})
	return cmp.Or(err, s.takeInventory(ctx, 0)) // the inventory does not depend on those units
}

// Retract ends the service of a member whose commit log is damaged from a physical offset on, and removes the copies of that part.
// What a round has covered stays, because the earlier values are gone.
func (s *Service) Retract(physical int64) error {
	s.closed.Store(true)
	return s.Pause(context.Background(), func() error {
		return each(s.compacted(), func(q *queue) error {
			first, end := q.logged()
			if first == end {
				return nil
			}
			at, err := q.source().MinFor(physical)
			if err != nil || at >= end {
				return err
			}
			if err := q.settle(); err != nil {
				return err
			}
			return q.cut(max(at, first, q.log.Covered()))
		})
	})
}
