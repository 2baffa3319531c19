package groupadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Run carries out a request on an open store. It returns no rows for an unknown group or topic, so that a typo changes nothing.
func Run(ctx context.Context, owner *groups.Service, r *Request) (rows []Row, _ error) {
	all, err := owner.List(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	if r.Verb == List {
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if !isSystem(name) {
				rows = append(rows, Row{Group: name, Topics: all[name]})
			}
		}
		return rows, addStates(ctx, owner, rows)
	}
	if err := owner.CheckKnown(ctx, pops.Key{Topic: r.Topic, Name: r.Group}); errors.Is(err, reader.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	topics := all[r.Group]
	if r.Topic != "" {
		topics = []string{r.Topic}
	}
	if rows, err = run(ctx, owner, r, topics); err != nil {
		return nil, err
	}
	if len(rows) == 0 {
		rows = []Row{{Group: r.Group, Topics: topics}}
	}
	if r.Verb == Status {
		return rows, addStates(ctx, owner, rows)
	}
	return rows, addRules(owner, rows)
}

func run(ctx context.Context, owner *groups.Service, r *Request, topics []string) ([]Row, error) {
	switch {
	case r.Verb == Reset:
		return reset(ctx, owner, r)
	case r.Verb == Status, r.Verb == Redrive, r.Verb == Delete:
		return inTopics(ctx, owner, r, topics)
	case r.DryRun:
		return nil, fmt.Errorf("the verb %.40q has no dry run", r.Verb)
	case r.Verb == Pause, r.Verb == Resume:
		return nil, owner.SetPaused(ctx, r.Group, r.Verb == Pause)
	case r.Verb == Rate:
		return nil, owner.SetRate(ctx, r.Group, r.Rate)
	}
	return nil, fmt.Errorf("unknown verb %.40q; the broker may be older than the tool", r.Verb)
}

// addStates is addRules that also marks the deleted groups.
func addStates(ctx context.Context, owner *groups.Service, rows []Row) error {
	var named []string
	for _, row := range rows {
		named = append(named, row.Group)
	}
	remains, err := owner.RemainsOf(ctx, named)
	if err != nil {
		return err
	}
	for i := range rows {
		row := &rows[i]
		row.Deleted = remains[row.Group] != groups.Alive
		if remains[row.Group] == groups.DeadLetters && row.Backlog != nil { // without offsets, all messages would count as unread
			row.Unread, row.Oldest, row.Queues = 0, 0, []Queue{}
		}
	}
	return addRules(owner, rows)
}

func addRules(owner *groups.Service, rows []Row) error {
	all, err := owner.AllRules()
	for i := range rows {
		rows[i].Paused, rows[i].Rate = all[rows[i].Group].Paused, all[rows[i].Group].Rate
	}
	return err
}

// inTopics runs the verbs that begin with the status in each topic.
func inTopics(ctx context.Context, owner *groups.Service, r *Request, topics []string) (rows []Row, _ error) {
	var keys []pops.Key
	for _, topic := range topics {
		keys = append(keys, pops.Key{Topic: topic, Name: r.Group})
	}
	depth := groups.Whole
	if r.Verb == Status {
		depth = groups.WithKeys
	}
	all, err := owner.Statuses(ctx, depth, keys...)
	for i := 0; i < len(all) && err == nil; i++ {
		s := &all[i]
		row := Row{Group: s.Name, Topic: s.Topic}
		if r.Verb != Redrive {
			row.Backlog = backlogOf(s)
		} else {
			row.Redriven = &s.DeadLetters
			if !r.DryRun {
				*row.Redriven, err = owner.Redrive(ctx, s.Key)
			}
		}
		rows = append(rows, row)
	}
	if err == nil && r.Verb == Delete && !r.DryRun {
		err = owner.Delete(ctx, r.Group)
	}
	return rows, err
}

func backlogOf(s *groups.Status) *Backlog {
	b := &Backlog{Unread: s.Unread, InFlight: &s.InFlight, Retrying: &s.Retrying, DeadLetters: &s.DeadLetters, Missed: s.Missed, Queues: []Queue{}}
	if !s.Oldest.IsZero() {
		b.Oldest = s.Oldest.UnixMilli()
	}
	for _, q := range s.Queues {
		b.Queues = append(b.Queues, Queue{q.ID, q.Unfinished, q.End})
	}
	for _, k := range s.BlockedKeys[:min(len(s.BlockedKeys), maxBlockedKeys)] {
		b.BlockedKeys = append(b.BlockedKeys, BlockedKey(k))
	}
	return b
}

func reset(ctx context.Context, owner *groups.Service, r *Request) ([]Row, error) {
	k, apply := pops.Key{Topic: r.Topic, Name: r.Group}, owner.Reset
	if r.DryRun {
		apply = owner.Plan
	}
	if err := owner.Check(k); err != nil {
		return nil, err
	}
	targets, err := owner.Targets(ctx, k, TimeOf(r.Time))
	if err != nil {
		return nil, err
	}
	ended, err := apply(ctx, k, targets)
	row := Row{Group: r.Group, Topic: r.Topic, Ended: new(int64(ended))}
	for _, m := range targets.Moves {
		row.Moves = append(row.Moves, Move{m.ID, m.From, m.To})
	}
	return []Row{row}, err
}

// TimeOf converts the time of a reset.
func TimeOf(ms int64) time.Time {
	if ms == End {
		ms = math.MaxInt64
	}
	return time.UnixMilli(ms)
}
