package jobs

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/consumequeue"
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
func (g *group) isRemoved(j *job) bool { return g.removedIn(j.gq).has(j) }

// removedPart describes the removed messages of a queue. A retry copy goes with the group's topic.
type removedPart struct {
	floor     int64 // queue offset
	deletedAt int64 // physical offset
}

func (g *group) removedIn(gq *groupQueue) removedPart {
	return removedPart{g.Removals.Floor(g.store.Reader().Queue(gq.topic, gq.ID)), g.Removals.DeletedAt(g.Topic)}
}

func (r removedPart) has(j *job) bool {
	deletedWithTopic := j.physical > 0 && j.physical < r.deletedAt
	return j.offset < r.floor || deletedWithTopic
}

// DeleteTopic calls remove while the groups of a topic stand still, and then ends their jobs. remove receives the topic and
// the retry topics that serve only it.
func (s *Service) DeleteTopic(ctx context.Context, topic string, remove func(topics []string) error) error {
	return s.turn.Do(ctx, func() error {
		all, err := s.groups(ctx)
		if err != nil {
			return err
		}
		groups, topics := groupsOf(topic, all), []string{topic}
		for _, g := range groups {
			k := g.Key
			if name := k.TopicOf(pops.FromRetryV2); s.store.Reader().Queue(name, 0) != nil {
				topics = append(topics, name)
			}
			mayHaveRetries := s.store.Reader().Queue(k.TopicOf(pops.FromRetry), 0) != nil || s.hasRetryTopic(k)
			if mayHaveRetries && !s.sharesRetries(k, all) {
				topics = append(topics, k.TopicOf(pops.FromRetry))
			}
		}
		return whilePaused(ctx, groups, func() error { return remove(topics) })
	})
}

// groupsOf returns the groups of a topic, in the order in which batches claim them.
func groupsOf(topic string, all map[pops.Key]*group) (groups []*group) {
	for k, g := range all {
		if k.Topic == topic {
			groups = append(groups, g)
		}
	}
	slices.SortFunc(groups, func(a, b *group) int { return strings.Compare(a.Name, b.Name) })
	return groups
}

// sharesRetries reports whether another group may use the retry topic of a group.
func (s *Service) sharesRetries(k pops.Key, all map[pops.Key]*group) bool {
	retries, progress := k.TopicOf(pops.FromRetry), s.store.Progress()
	for other := range all {
		if other != k && other.TopicOf(pops.FromRetry) == retries {
			return true
		}
	}
	return len(progress.Topics(strings.TrimPrefix(retries, names.RetryPrefix))) > 0 ||
		slices.ContainsFunc(progress.Groups(retries), func(name string) bool { return name != k.Name })
}

// whilePaused has each group exclusively during a call, and starts a group over if the call has deleted its topic.
func whilePaused(ctx context.Context, groups []*group, remove func() error) error {
	if len(groups) == 0 {
		return remove()
	}
	g := groups[0]
	return g.exclusively(ctx, func() error {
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
func (g *group) startOver() {
	for _, j := range g.selectJobs(func(*job) bool { return true }) {
		g.abandon(j)
	}
	for _, gq := range g.groupQueues {
		gq.Resets = gq.OfLetters()
		g.seek(gq, g.storedOffset(gq))
		gq.clearDone()
	}
	g.unclean, g.announcedAt, g.outdated = false, -1, true
	if g.queue != nil {
		g.queue.resets.Clear()
	}
}

// abandon ends a job without a message. It must not hide a later message at its offset, but its check points still need their
// acknowledgement.
func (g *group) abandon(j *job) {
	j.condition = missing
	if g.isRemoved(j) {
		j.condition = removed
	}
	g.discard(j)
	g.forgetJob(j)
}

// isDeleted reports whether a queue has had no message since its topic was deleted.
func (g *group) isDeleted(gq *groupQueue) bool {
	q := g.store.Reader().Queue(gq.topic, gq.ID)
	return q != nil && g.Removals.IsDeleted(q)
}

// dropTrimmed ends the jobs below the floors that have risen. Their receipts expire, and their keys go on.
// It looks at the changed queues, so the caller has read the news.
func (g *group) dropTrimmed() {
	for _, gq := range g.changedQueues {
		floor := g.Removals.Floor(g.store.Reader().Queue(gq.topic, gq.ID))
		if floor <= gq.trimmed {
			continue
		}
		gq.trimmed = floor
		for at, j := range gq.jobs {
			if at < floor && j.claimed {
				gq.trimmed = 0 // look again; the end of the edit touches the queue
			} else if at < floor {
				g.abandon(j)
			}
		}
		g.alert(gq)
	}
}
