package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Status is the state of a group in one topic.
type Status struct {
	pops.Key
	backlog.Sum
	DeadLetters int64
	Missed      int64
	BlockedKeys []backlog.BlockedKey
	Oldest      time.Time // the store time of the oldest unfinished message, or zero
}

// Depth says how much of a status is needed. Each depth reads more records.
type Depth int

// The depths.
const (
	JobsOnly    Depth = iota // without the retries of pull consumers, and without Oldest
	WithRetries              // without DeadLetters
	Whole                    // without BlockedKeys
	WithKeys
)

// survey waits for earlier puts. A full disk may keep the newest out of their queues.
func (s *Service) survey(ctx context.Context, f func(*admin.Survey) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := s.store.WaitReadable(ctx); err != nil && !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return admin.Look(ctx, s.Jobs, f)
}

// Statuses returns the status for each key. A group's retry topic of POP has an empty one, because its topic counts the retries.
func (s *Service) Statuses(ctx context.Context, d Depth, keys ...pops.Key) ([]Status, error) {
	all := make([]Status, len(keys))
	err := s.survey(ctx, func(survey *admin.Survey) (err error) {
		for i := 0; i < len(keys) && err == nil; i++ {
			all[i].Key, all[i].Missed = keys[i], s.Missed.Of(keys[i])
			if _, from := pops.KeyOf(keys[i].Topic, keys[i].Name); from == pops.FromTopic {
				err = cmp.Or(s.fill(ctx, survey, d, &all[i]), ctx.Err())
			}
		}
		return err
	})
	return all, err
}

func (s *Service) fill(ctx context.Context, survey *admin.Survey, d Depth, to *Status) error {
	v, err := survey.View(ctx, to.Key)
	if err != nil {
		return err
	}
	list := v.Unfinished
	if d == JobsOnly {
		list = v.OpenJobs
	}
	spans, unlisted := s.Spans(to.Key)
	work, err := list(ctx, to.Key)
	to.Sum, err = v.Sum(to.Key, spans, work), cmp.Or(err, unlisted)
	if err != nil || d == JobsOnly {
		return err
	}
	to.Oldest = s.oldest(ctx, to)
	if d == WithRetries {
		return nil
	}
	letters, err := v.DeadLetters(ctx, to.Key)
	to.DeadLetters = int64(len(letters))
	if err != nil || d == Whole {
		return err
	}
	to.BlockedKeys, err = v.BlockedKeys(ctx, to.Key, spans, work)
	return err
}

func (s *Service) oldest(ctx context.Context, of *Status) time.Time {
	oldest := of.OldestCopy
	for _, q := range of.Queues {
		if q.Unfinished == q.End {
			continue
		}
		if ms := s.store.StoreTime(ctx, names.Queue{Topic: of.Topic, ID: q.ID}, q.Unfinished); ms > 0 {
			oldest = min(cmp.Or(oldest, ms), ms)
		}
	}
	if oldest == 0 {
		return time.Time{}
	}
	return time.UnixMilli(oldest)
}

// Lag returns how many messages of one queue a group has not read, or has as jobs.
func (s *Service) Lag(ctx context.Context, k pops.Key, id int32) (int64, error) {
	if s.Jobs.MayKnow(k) {
		all, err := s.Statuses(ctx, JobsOnly, k)
		if err != nil {
			return 0, err
		}
		if i := slices.IndexFunc(all[0].Queues, func(q backlog.Queue) bool { return q.ID == id }); i >= 0 {
			return all[0].Queues[i].Lag(), nil
		}
	}
	q := names.Queue{Topic: k.Topic, ID: id}
	span := s.store.Span(q)
	at, _ := s.store.Progress().Offset(k.Topic, k.Name, id)
	next := max(span.First, at)
	if next >= span.End {
		return 0, nil
	}
	lost, err := s.Jobs.CountLost(context.WithoutCancel(ctx), q, next, span.End) // an ended context does not fail a lag
	return span.End - next - lost, err
}

// Keys returns each group with each topic in which it has offsets or jobs, without the store's own groups.
func (s *Service) Keys(ctx context.Context) (keys []pops.Key, _ error) {
	seen := map[pops.Key]bool{}
	add := func(k pops.Key) {
		if !seen[k] && !names.StoreGroup(k.Name) {
			seen[k], keys = true, append(keys, k)
		}
	}
	for _, o := range s.store.Progress().List() {
		original, _ := pops.KeyOf(o.Topic, o.Group)
		add(original)
		add(pops.Key{Topic: o.Topic, Name: o.Group})
	}
	err := s.survey(ctx, func(survey *admin.Survey) error {
		for _, k := range survey.Working() {
			add(k)
		}
		return nil
	})
	return keys, err
}

// Redriven returns, by group, how many records among its dead letters were redriven or cancelled.
func (s *Service) Redriven(ctx context.Context) (map[string]int64, error) {
	counts := map[string]int64{}
	return counts, s.survey(ctx, func(survey *admin.Survey) error {
		for _, k := range survey.Marked() {
			v, err := survey.View(ctx, k)
			if err != nil {
				return err
			}
			n, err := v.EndedLetters(ctx, k)
			counts[k.Name] += n
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// List returns the sorted topics of each group that has offsets, jobs or settings. For the group named, it adds the topics of its
// dead letters.
func (s *Service) List(ctx context.Context, named string) (map[string][]string, error) {
	topics := map[string][]string{}
	keys, err1 := s.Keys(ctx)
	err2 := s.readTable(func(t *config.SubscriptionGroups) {
		for name := range t.Table.All() {
			topics[name] = nil
		}
	})
	err3 := s.survey(ctx, func(survey *admin.Survey) error {
		v, err := survey.View(ctx, pops.Key{Name: named})
		if err != nil {
			return err
		}
		dead, err := v.DeadTopics(ctx, named)
		if len(dead) > 0 {
			topics[named] = dead
		}
		return err
	})
	for _, k := range keys {
		topics[k.Name] = append(topics[k.Name], k.Topic)
	}
	for name, list := range topics {
		topics[name] = backlog.Topics(name, list)
	}
	return topics, cmp.Or(err1, err2, err3)
}
