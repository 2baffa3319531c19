package jobs

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Under back pressure, a dead letter is work that an operator has yet to look at, so a limit must not take it. It must not keep its
// segment either, because one letter would then stop the store. So retention moves it, until it is redriven, cancelled or too old.
//
// A move is one batch: a new letter at the end of the same queue, and a mark that ends the old one. The new letter names the job, and
// the time and the place of the first letter. So it keeps its id, its age, and its rank among the letters of its key.

// letters holds some dead letters by group and topic, in the order of their queue.
type letters map[pops.Key][]backlog.Copy

// lettersBefore returns the dead letters before a physical offset that have not ended. With an age, it leaves out those that have reached it.
func (s *Service) lettersBefore(ctx context.Context, before int64, maxAge time.Duration) (letters, error) {
	groups := s.groupsWithLetters(before)
	if len(groups) == 0 {
		return nil, nil
	}
	found := letters{}
	err := s.Survey(ctx, func(survey *Survey) error {
		for _, name := range groups {
			keys, err := letterKeys(ctx, survey.src.newView(), name)
			if err != nil {
				return err
			}
			for _, k := range keys {
				v := survey.lettersView(k)
				list, err := v.DeadLetters(ctx, k)
				if err != nil {
					return err
				}
				found[k] = s.selectLetters(list, before, maxAge)
			}
		}
		return nil
	})
	return found, err
}

// groupsWithLetters returns the groups whose queue of dead letters may have a record before a physical offset.
func (s *Service) groupsWithLetters(before int64) (groups []string) {
	for topic := range s.store.Topics(names.DeadLetterPrefix) {
		q := s.store.Reader().Queue(topic, 0)
		first, end := s.store.Visible(q)
		if first == end {
			continue
		}
		if after, err := q.MinFor(before); err != nil || after > first {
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

// lettersView is View for the dead letters alone. Its cost does not grow with the group's jobs.
func (v *Survey) lettersView(k pops.Key) *backlog.View {
	view := v.src.newView()
	if g := v.groups[k]; g != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.describeLetters(view.Jobs)
	}
	return view
}

// describeLetters adds what has become of the group's dead letters to a state. The caller holds mu.
func (g *group) describeLetters(to *pops.State) {
	key := g.Queue(pops.FromRetry, 0)
	if gq := g.byKey[key.QueueKey]; gq != nil {
		to.Queues[key] = &pops.GroupQueue{GroupQueueKey: key, Resets: gq.Clone()}
	}
}

// selectLetters returns those of a list that lie in the log before a physical offset, and are younger than an age unless that is 0.
func (s *Service) selectLetters(list []backlog.Copy, before int64, maxAge time.Duration) (selected []backlog.Copy) {
	rd, clock := s.store.Reader(), ages.At(s.store.Now())
	start, _ := rd.Bounds()
	for _, c := range list {
		if c.Physical < start || c.Physical >= before {
			continue
		}
		if maxAge == 0 || clock.Now()-rd.TimeOf(clock, c.Physical, c.First.Time) < maxAge.Milliseconds() {
			selected = append(selected, c)
		}
	}
	return selected
}

// keptLetters is lettersBefore for the letters that retention must not take.
func (s *Service) keptLetters(ctx context.Context, before int64, maxAge time.Duration) (letters, error) {
	if keeps, _ := s.store.KeepsLetters(); !keeps {
		return nil, nil
	}
	return s.lettersBefore(ctx, before, maxAge)
}

// within returns the number and the size of the letters between two physical offsets.
func (l letters) within(from, to int64) (n, bytes int64) {
	for _, list := range l {
		for _, c := range list {
			if from <= c.Physical && c.Physical < to {
				n, bytes = n+1, bytes+int64(c.Size)
			}
		}
	}
	return n, bytes
}

// Move writes the dead letters before d.Before that must stay again at the end of the log, and syncs it. BeginRun has moved the jobs.
func (s *Service) Move(ctx context.Context, d service.Deletion) error {
	if start, _ := s.store.Reader().Bounds(); d.Before <= start || s.Hold {
		return nil
	}
	found, err := s.keptLetters(ctx, d.Before, d.MaxAge)
	if n, _ := found.within(0, d.Before); n == 0 || err != nil {
		return err
	}
	err = s.turn.Do(ctx, func() (err error) {
		if t := s.table.Load(); t == nil || t.term.Err() != nil {
			_, err = s.refresh(ctx)
		}
		for k, list := range found {
			if err == nil && len(list) > 0 {
				err = s.jointlyUnseen(ctx, []pops.Key{k}, reserve.Freeing, func(j *joint) error { return j.moveLetters(ctx, k, list) })
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	_ = s.store.WaitReadable(ctx) // on a full disk, the deletion makes the room for their units
	return s.store.SyncLog()
}

// moveLetters moves those of some dead letters that have not ended meanwhile.
func (j *joint) moveLetters(ctx context.Context, k pops.Key, list []backlog.Copy) error {
	j.groups[0].describeLetters(j.view.Jobs)
	ended := j.view.Jobs.Letters(k)
	for _, c := range slices.DeleteFunc(list, func(c backlog.Copy) bool { return ended.EndOfLetter(c.At) != 0 }) {
		if err := j.makeRoom(ctx); err != nil {
			return err
		}
		r, err := j.view.Record(k.DeadLetters(), 0, c.At)
		if r == nil && (err == nil || errors.Is(err, mappedfile.ErrCorrupt)) { // it was trimmed or damaged since
			j.staleCopies.Store(true)
			continue
		}
		if err == nil {
			err = j.edit(k).moveLetter(r, c)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// moveLetter leaves out as many of the store's properties as it must, as the first letter has.
func (e *edit) moveLetter(r *commitlog.Record, c backlog.Copy) error {
	read := &Stored{Message: *r.Message(), original: c.Original}
	read.lastError = read.Message.Property(reserved.LastError)
	topic, attempts := e.g.DeadLetters(), int(r.ReconsumeTimes)
	err := e.addCopyWithError(read, topic, 0, attempts, read.withOriginal(reserved.FirstLetter, c.First.String()))
	if errors.Is(err, commitlog.ErrMessageIllegal) {
		err = e.addCopy(read, read.Message, topic, 0, attempts)
	}
	if err == nil {
		e.endLetters(pops.MarkLetterMoved, c.At)
	}
	return err
}

// Secure logs the dead letters that are about to go. No count shows them afterwards.
func (s *Service) Secure(ctx context.Context, d service.Deletion) error {
	found, _ := s.lettersBefore(ctx, d.Before, 0) // Pending reports a failure that matters
	for k, list := range found {
		if len(list) > 0 {
			s.logger.Warn("retention deletes dead letters", "topic", k.Topic, "group", k.Name, "letters", len(list))
		}
	}
	return ctx.Err()
}
