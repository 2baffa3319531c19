package jobs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// pullGrace is how long a pull consumer has to commit the retries that it has received. Java commits every five seconds.
const pullGrace = 8 * time.Second

// RecordPulledRetries keeps the open queues of a group from taking over retries that a pull consumer has just received.
func (s *Service) RecordPulledRetries(group string) {
	if s.opened.Load() > 0 {
		s.pulled.Store(strings.Clone(group), time.Now())
	}
}

// takeOver gives an open group the retries that its pull consumers have left. The caller holds the turn.
func (u *upkeep) takeOver(ctx context.Context, g *Group) error {
	pulled, ends := g.Pulled(), int64(0)
	for q := range u.Store.Reader().Queues(pulled.Topic) {
		_, end := u.Store.Visible(q)
		ends += end
	}
	if ends == g.takenOver || !u.Tables.HasRetryTopic(g.Key) {
		return nil
	}
	g.keepActive()
	if u.surveying.Held() || u.QueueOf(pulled) != nil {
		return nil
	}
	if at, ok := u.pulled.Load(g.Name); ok {
		if time.Since(at.(time.Time)) < pullGrace {
			return nil
		}
		if pulledAgain := !u.pulled.CompareAndDelete(g.Name, at); pulledAgain {
			return nil
		}
	}
	err := u.Jointly(ctx, []pops.Key{g.Key, pulled}, reserve.Completing, func(j *Joint) error {
		work, err := j.View.SentBack(ctx, g.Key)
		if err != nil {
			return err
		}
		return j.CopyRetries(ctx, g.Key, work)
	})
	if err == nil {
		g.takenOver = ends
		u.PassEnded(ctx, pulled, pops.FromTopic)
	}
	return err
}

// Left returns those of the wanted groups that have jobs or unread retries of jobs.
func (s *Service) Left(wanted func(pops.Key) bool) []pops.Key {
	t := s.table.Load()
	if t == nil {
		return nil
	}
	groups := map[pops.Key]*Group{}
	for k, g := range t.all() {
		if wanted(k) {
			groups[k] = g
		}
	}
	return KeysWhere(groups, func(g *Group) bool { return g.HasJobs() || g.hasUnreadCopies() })
}

func (g *Group) hasUnreadCopies() bool {
	return slices.ContainsFunc(g.RetryQueues(), func(gq *board.Queue) bool {
		first, end := g.Store.Visible(g.Store.Reader().Queue(gq.Topic, gq.ID))
		return max(first, gq.Next) < end
	})
}

// HandOver gives the due retries of a closed group to its pull consumers.
func (s *Service) HandOver(ctx context.Context, k pops.Key) {
	s.Complain(s.AsLeader(ctx, func() error {
		if s.QueueOf(k) != nil || s.surveying.Held() {
			return nil
		}
		defer s.PassEnded(ctx, s.GroupsFor([]pops.Key{k})[0].Key, pops.FromRetry, pops.FromRetryV2)
		return s.Jointly(ctx, []pops.Key{k}, reserve.Completing, func(j *Joint) error {
			work, err := j.View.Copied(ctx, k)
			if err != nil {
				return err
			}
			return j.moveRetries(ctx, work, func(read *Stored, attempts int) error { return j.Edit(k).AddPulledCopy(read, attempts) })
		})
	}))
}

// CopyRetries moves retries to the queue that a group of POP reads.
func (j *Joint) CopyRetries(ctx context.Context, k pops.Key, work []backlog.Work) error {
	return j.moveRetries(ctx, work, func(read *Stored, attempts int) error {
		return j.Edit(k).AddRetryCopy(&board.Job{Since: j.Store.Now()}, read, attempts)
	})
}

// moveRetries replaces retries by the copies that add makes. One that is too large for its copy stays, and is logged.
func (j *Joint) moveRetries(ctx context.Context, work []backlog.Work, add func(read *Stored, attempts int) error) error {
	for i, w := range work {
		read, err := j.ReadCopy(j.View, names.Queue{Topic: w.StoredTopic(), ID: w.ID}, w.Offset, w.Original)
		if err != nil {
			return err
		}
		switch err := add(read, int(read.Message.ReconsumeTimes)); {
		case err == nil:
			j.EndCopy(w.Place)
		case errors.Is(err, commitlog.ErrMessageIllegal):
			j.Complain(err)
		default:
			return err
		}
		if (i+1)%maxEditJobs == 0 || j.Full() {
			if err := j.Commit(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// ReadCopy reads a retry or a dead letter, without the properties that have led it to its queue.
func (s *shared) ReadCopy(src backlog.Source, q names.Queue, at int64, o backlog.Original) (*Stored, error) {
	r, err := src.Record(q.Topic, q.ID, at)
	if r == nil {
		s.StaleCopies.Store(true) // the next try leaves it out
		return nil, cmp.Or(err, mappedfile.ErrOutOfRange)
	}
	read := &Stored{Message: *r.Message(), StoreTimestamp: r.StoreTimestamp, Origin: o}
	read.takeHistory(at)
	m := &read.Message
	m.QueueID, m.Properties = max(0, o.QueueID), change.WithoutInheritedWait(m.Properties).Delete(message.PropertyRetryTopic)
	if strings.HasPrefix(m.Property(message.PropertyRealTopic), names.RetryPrefix) {
		m.Properties = m.Properties.Delete(message.PropertyDelay).Delete(message.PropertyRealTopic).Delete(message.PropertyRealQueueID)
	}
	return read, nil
}

// AddPulledCopy adds a retry for the group's pull consumers.
func (e *Edit) AddPulledCopy(read *Stored, attempts int) error {
	g, m := e.Group, read.Message
	m.Properties = m.Properties.Delete(reserved.FirstPop)
	more := []string{message.PropertyRetryTopic, g.Topic}
	if strings.Contains(g.Name, "_") { // a group of POP may share the topic
		more = append(more, reserved.Owner, g.Name)
	}
	if e.AddCopy(read, m, g.Pulled().Topic, attempts, read.withOriginal(more...)...) == nil {
		return nil
	}
	return e.AddCopy(read, m, g.Pulled().Topic, attempts, more...)
}
