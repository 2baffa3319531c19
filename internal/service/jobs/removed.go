package jobs

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// errRemoved reports a message that was trimmed, or deleted with its topic. That is no loss.
var errRemoved = fmt.Errorf("the message was removed: %w", mappedfile.ErrOutOfRange)

// Removals tells which messages are removed. Package removals implements it.
type Removals interface {
	Floor(q *consumequeue.Queue) int64
	DeletedAt(topic string) int64
	IsDeleted(q *consumequeue.Queue) bool
}

// isRemoved reports whether the message of a job is removed.
func (g *Group) isRemoved(j *board.Job) bool { return g.removedIn(j.Queue).has(j) }

// isStored reports whether retention has left the message of a job.
func (g *Group) isStored(j *board.Job) bool {
	rd := g.Store.Reader()
	start, _ := rd.Bounds()
	return j.Physical >= start || rd.Has(rd.Queue(j.Queue.Topic, j.Queue.ID), j.Offset, j.Physical)
}

// removedPart describes the removed messages of a queue. A retry copy goes with the group's topic.
type removedPart struct {
	floor     int64 // queue offset
	deletedAt int64 // physical offset
}

func (g *Group) removedIn(gq *board.Queue) removedPart {
	return removedPart{g.Removals.Floor(g.Store.Reader().Queue(gq.Topic, gq.ID)), g.Removals.DeletedAt(g.Topic)}
}

func (r removedPart) has(j *board.Job) bool {
	deletedWithTopic := j.Physical > 0 && j.Physical < r.deletedAt
	return j.Offset < r.floor || deletedWithTopic
}

// groupsOf returns the groups of a topic, in the order in which batches claim them.
func groupsOf(topic string, all map[pops.Key]*Group) (groups []*Group) {
	for k, g := range all {
		if k.Topic == topic {
			groups = append(groups, g)
		}
	}
	slices.SortFunc(groups, func(a, b *Group) int { return strings.Compare(a.Name, b.Name) })
	return groups
}

// sharesRetries reports whether another group may use the retry topic of a group.
func (s *Service) sharesRetries(k pops.Key, all map[pops.Key]*Group) bool {
	retries, progress := k.TopicOf(pops.FromRetry), s.Store.Progress()
	for other := range all {
		if other != k && other.TopicOf(pops.FromRetry) == retries {
			return true
		}
	}
	return len(progress.Topics(strings.TrimPrefix(retries, names.RetryPrefix))) > 0 ||
		slices.ContainsFunc(progress.Groups(retries), func(name string) bool { return name != k.Name })
}

// SharesRetriesNow is sharesRetries among the groups of the table.
func (j *Joint) SharesRetriesNow(k pops.Key) bool { return j.sharesRetries(k, j.table.Load().all()) }

// whilePaused has each group exclusively during a call, and starts a group over if the call has deleted its topic.
func whilePaused(ctx context.Context, groups []*Group, remove func() error) error {
	if len(groups) == 0 {
		return remove()
	}
	g := groups[0]
	return g.Exclusively(ctx, func() error {
		before := g.Removals.DeletedAt(g.Topic)
		g.mu.Unlock()
		err := whilePaused(ctx, groups[1:], remove)
		g.mu.Lock()
		if g.Removals.DeletedAt(g.Topic) != before {
			g.startOver()
		}
		return err
	})
}

// startOver forgets all that the group knew of its deleted topic.
func (g *Group) startOver() {
	for _, j := range g.AllJobs() {
		g.abandon(j)
	}
	g.FreeKeys(func(*board.Job) bool { return true })
	for _, gq := range g.Queues {
		gq.Resets = gq.OfLetters()
		g.seek(gq, g.storedOffset(gq))
		gq.ClearDone()
	}
	g.unclean, g.announcedAt, g.outdated = false, -1, true
	if g.queue != nil {
		g.queue.resets.Clear()
	}
}

// abandon ends a job without a message. It must not hide a later message at its offset, but its check points still need their
// acknowledgement.
func (g *Group) abandon(j *board.Job) {
	j.Condition = board.Missing
	if g.isRemoved(j) {
		j.Condition = board.Removed
	}
	g.Discard(j)
}

// isDeleted reports whether a queue has had no message since its topic was deleted.
func (g *Group) isDeleted(gq *board.Queue) bool {
	q := g.Store.Reader().Queue(gq.Topic, gq.ID)
	return q != nil && g.Removals.IsDeleted(q)
}

// dropTrimmed ends the jobs below the floors that have risen. Their receipts expire, and their keys go on.
// It looks at the changed queues, so the caller has read the news.
func (g *Group) dropTrimmed() {
	for _, gq := range g.ChangedQueues {
		floor := g.Removals.Floor(g.Store.Reader().Queue(gq.Topic, gq.ID))
		if floor <= gq.Trimmed {
			continue
		}
		gq.Trimmed = floor
		for at, j := range gq.Jobs {
			if at < floor && j.Claimed {
				gq.Trimmed = 0 // look again; the end of the edit touches the queue
			} else if at < floor {
				g.abandon(j)
			}
		}
		g.FreeKeys(func(j *board.Job) bool { return j.Queue == gq && j.Offset < floor })
		g.Alert(gq)
	}
}

// openJobs yields the jobs of a queue that still have their messages, in no order. The caller holds mu.
func (g *Group) openJobs(gq *board.Queue) iter.Seq[*board.Job] {
	return func(yield func(*board.Job) bool) {
		if len(gq.Jobs) == 0 {
			return
		}
		removed := g.removedIn(gq)
		for _, j := range gq.Jobs {
			isGone := !g.isStored(j) || removed.has(j) || g.isPassed(j)
			if !isGone && !yield(j) {
				return
			}
		}
	}
}

// DeleteTopic calls remove while the groups of a topic stand still, and then ends their jobs. remove receives the topic and
// the retry topics that serve only it.
func (s *Service) DeleteTopic(ctx context.Context, topic string, remove func(topics []string) error) error {
	return s.Turn.Do(ctx, func() error {
		all, err := s.groups(ctx)
		if err != nil {
			return err
		}
		groups, topics := groupsOf(topic, all), []string{topic}
		for _, g := range groups {
			k := g.Key
			if name := k.TopicOf(pops.FromRetryV2); s.Store.Reader().Queue(name, 0) != nil {
				topics = append(topics, name)
			}
			mayHaveRetries := s.Store.Reader().Queue(k.TopicOf(pops.FromRetry), 0) != nil || s.Tables.HasRetryTopic(k)
			if mayHaveRetries && !s.sharesRetries(k, all) {
				topics = append(topics, k.TopicOf(pops.FromRetry))
			}
		}
		if err := whilePaused(ctx, groups, func() error { return remove(topics) }); err != nil {
			return err
		}
		s.ForgetCounts(func(k pops.Key) bool { return k.Topic == topic })
		return nil
	})
}
