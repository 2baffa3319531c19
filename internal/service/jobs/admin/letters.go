package admin

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// A dead letter of a work queue is work that an operator has yet to look at, so a limit must not take it. Retention keeps it
// until it is redriven, cancelled or too old.

// Letters is the [service.Holder] of the dead letters.
type Letters struct {
	service.Passive
	Jobs *jobs.Service
	// Count receives the number of a work queue's letters that a pass has taken.
	Count func(k pops.Key, n int)
}

// letters holds some dead letters by group and topic, in the order of their queue.
type letters map[pops.Key][]backlog.Copy

// lettersBefore returns the dead letters before a physical offset that have not ended. With an age, it leaves out those that have reached it.
func (h Letters) lettersBefore(ctx context.Context, before int64, maxAge time.Duration) (letters, error) {
	groups := h.groupsWithLetters(before)
	if len(groups) == 0 {
		return nil, nil
	}
	found := letters{}
	err := Look(ctx, h.Jobs, func(survey *Survey) error {
		for _, name := range groups {
			keys, err := letterKeys(ctx, survey.newView(), name)
			if err != nil {
				return err
			}
			for _, k := range keys {
				v := survey.newView()
				survey.groups[k].AddLettersTo(v.Jobs)
				list, err := v.DeadLetters(ctx, k)
				if err != nil {
					return err
				}
				found[k] = h.selectLetters(list, before, maxAge)
			}
		}
		return nil
	})
	return found, err
}

// groupsWithLetters returns the groups whose queue of dead letters may have a record before a physical offset.
func (h Letters) groupsWithLetters(before int64) (groups []string) {
	for topic := range h.Jobs.Store.Topics(names.DeadLetterPrefix) {
		q := h.Jobs.Store.Reader().Queue(topic, 0)
		first, end := h.Jobs.Store.Held(q)
		if first == end {
			continue
		}
		if after, err := h.Jobs.Store.Reader().MinFor(q, before); err != nil || after > first {
			groups = append(groups, strings.TrimPrefix(topic, names.DeadLetterPrefix))
		}
	}
	return groups
}

// letterKeys returns the topics for which a group may have dead letters.
func letterKeys(ctx context.Context, v *backlog.View, group string) (keys []pops.Key, _ error) {
	topics, err := v.DeadTopics(ctx, group)
	for _, topic := range backlog.Topics(group, append(topics, v.OffsetTopics(group)...)) {
		keys = append(keys, pops.Key{Topic: topic, Name: group})
	}
	return keys, err
}

// selectLetters returns those of a list that lie before a physical offset, and are younger than an age unless that is 0.
func (h Letters) selectLetters(list []backlog.Copy, before int64, maxAge time.Duration) (selected []backlog.Copy) {
	rd, clock := h.Jobs.Store.Reader(), ages.At(h.Jobs.Store.Now())
	for _, c := range list {
		if c.Physical >= before {
			continue
		}
		if maxAge == 0 || clock.Now()-rd.TimeOf(clock, c.Physical, c.First.Time) < maxAge.Milliseconds() {
			selected = append(selected, c)
		}
	}
	return selected
}

// Name adds the dead letters that must stay. Those who read their topic still see them, so all later letters stay too.
func (h Letters) Name(ctx context.Context, d service.Deletion, live *service.Live) error {
	found, err := h.lettersBefore(ctx, d.Before, d.MaxAge)
	for k, list := range found {
		if !h.Jobs.KeepsLetters(k) {
			continue
		}
		q := h.Jobs.Store.Reader().Queue(k.DeadLetters(), 0)
		for _, c := range list {
			live.Add(q, service.Need{From: c.At, To: c.At + 1, Each: service.Counts{Jobs: 1}, Served: true})
		}
	}
	if d.Urgency == service.Forced {
		return nil
	}
	return err
}

// BeginPass returns a function that logs the dead letters that the pass has taken.
func (h Letters) BeginPass(ctx context.Context, d service.Deletion) (end func()) {
	found, _ := h.lettersBefore(ctx, d.Before, 0) // Name reports a failure that matters
	return func() {
		for k, list := range found {
			list = slices.DeleteFunc(list, func(c backlog.Copy) bool { return !hasExpired(h.Jobs, k, c) })
			if len(list) == 0 {
				continue
			}
			level := slog.LevelWarn
			if h.Jobs.KeepsLetters(k) {
				level = slog.LevelError
				h.Count(k, len(list))
			}
			h.Jobs.Logger.Log(ctx, level, "retention deletes dead letters", "topic", k.Topic, "group", k.Name, "letters", len(list))
		}
	}
}
