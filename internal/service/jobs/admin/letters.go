package admin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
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

// Letters is the [service.Holder] of the dead letters. It must follow the service of jobs, whose BeginRun may add letters.
type Letters struct {
	service.Passive
	Jobs *jobs.Service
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
		first, end := h.Jobs.Store.Visible(q)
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

// selectLetters returns those of a list that lie in the log before a physical offset, and are younger than an age unless that is 0.
func (h Letters) selectLetters(list []backlog.Copy, before int64, maxAge time.Duration) (selected []backlog.Copy) {
	rd, clock := h.Jobs.Store.Reader(), ages.At(h.Jobs.Store.Now())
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
func (h Letters) keptLetters(ctx context.Context, before int64, maxAge time.Duration) (letters, error) {
	if keeps, _ := h.Jobs.Store.KeepsLetters(); !keeps {
		return nil, nil
	}
	return h.lettersBefore(ctx, before, maxAge)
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

// Pending counts the dead letters that must stay.
func (h Letters) Pending(d service.Deletion) (service.Pending, error) {
	kept, err := h.keptLetters(context.Background(), d.Before, d.MaxAge)
	if d.Urgency == service.Forced {
		err = nil
	}
	return func(from, to int64, counts *service.Counts) error {
		n, _ := kept.within(from, to)
		counts.Jobs += n
		if !h.Jobs.Hold {
			counts.MovableJobs += n
		}
		return nil
	}, err
}

// Weigh estimates the copies of the dead letters before a physical offset.
func (h Letters) Weigh(before int64) service.Weight {
	_, maxAge := h.Jobs.Store.KeepsLetters()
	kept, _ := h.keptLetters(context.Background(), before, maxAge) // Pending reports a failure
	n, bytes := kept.within(0, before)
	return service.Weight{Others: bytes + n*jobs.RollCost}
}

// Move writes the dead letters before d.Before that must stay again at the end of the log, and syncs it. BeginRun has moved the jobs.
func (h Letters) Move(ctx context.Context, d service.Deletion) error {
	if start, _ := h.Jobs.Store.Reader().Bounds(); d.Before <= start || h.Jobs.Hold {
		return nil
	}
	found, err := h.keptLetters(ctx, d.Before, d.MaxAge)
	if n, _ := found.within(0, d.Before); n == 0 || err != nil {
		return err
	}
	err = h.Jobs.Turn.Do(ctx, func() error {
		err := h.Jobs.NeedTable(ctx)
		for k, list := range found {
			if err == nil && len(list) > 0 {
				err = h.Jobs.JointlyUnseen(ctx, []pops.Key{k}, reserve.Freeing, func(j *jobs.Joint) error { return moveLetters(ctx, j, k, list) })
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	_ = h.Jobs.Store.WaitReadable(ctx) // on a full disk, the deletion makes the room for their units
	return h.Jobs.Store.SyncLog()
}

// moveLetters moves those of some dead letters that have not ended meanwhile.
func moveLetters(ctx context.Context, j *jobs.Joint, k pops.Key, list []backlog.Copy) error {
	j.Groups[0].DescribeLetters(j.View.Jobs)
	ended := j.View.Jobs.Letters(k)
	for _, c := range slices.DeleteFunc(list, func(c backlog.Copy) bool { return ended.EndOfLetter(c.At) != 0 }) {
		if err := j.MakeRoom(ctx); err != nil {
			return err
		}
		r, err := j.View.Record(k.DeadLetters(), 0, c.At)
		if r == nil && (err == nil || errors.Is(err, mappedfile.ErrCorrupt)) { // it was trimmed or damaged since
			j.StaleCopies.Store(true)
			continue
		}
		if err == nil {
			err = moveLetter(j.Edit(k), r, c)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// moveLetter leaves out as many of the store's properties as it must, as the first letter has.
func moveLetter(e *jobs.Edit, r *commitlog.Record, c backlog.Copy) error {
	read := &jobs.Stored{Message: *r.Message(), Origin: c.Original}
	read.LastError = read.Message.Property(reserved.LastError)
	topic, attempts := e.Group.DeadLetters(), int(r.ReconsumeTimes)
	err := e.AddCopyWithError(read, topic, 0, attempts, read.WithOriginal(reserved.FirstLetter, c.First.String()))
	if errors.Is(err, commitlog.ErrMessageIllegal) {
		err = e.AddCopy(read, read.Message, topic, 0, attempts)
	}
	if err == nil {
		endLetters(e, pops.MarkLetterMoved, c.At)
	}
	return err
}

// Secure logs the dead letters that are about to go. No count shows them afterwards.
func (h Letters) Secure(ctx context.Context, d service.Deletion) error {
	found, _ := h.lettersBefore(ctx, d.Before, 0) // Pending reports a failure that matters
	for k, list := range found {
		if len(list) > 0 {
			h.Jobs.Logger.Warn("retention deletes dead letters", "topic", k.Topic, "group", k.Name, "letters", len(list))
		}
	}
	return ctx.Err()
}
