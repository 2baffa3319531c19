package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Redrive makes retries of the dead letters of a group and topic, and returns how many it has stored. It does not wait for the disk.
func (s *Service) Redrive(ctx context.Context, k pops.Key) (n int64, err error) {
	redrive := func(j *joint) error {
		letters, err := j.view.DeadLetters(ctx, k)
		for len(letters) > 0 && err == nil {
			e, taken, added := j.edit(k), 0, int64(0)
			for ; taken < len(letters) && !j.full(); taken++ {
				err := j.redriveLetter(e, letters[taken])
				if err == nil {
					added++
				} else if !errors.Is(err, mappedfile.ErrOutOfRange) || !s.hasExpired(letters[taken]) {
					return err
				}
			}
			e.endLetters(pops.MarkRedriven, letters[taken-1].At+1)
			e.then(func() { n += added })
			letters = letters[taken:]
			err = j.commit(ctx)
		}
		return err
	}
	err = s.withRoom(ctx, func() error {
		return s.asLeader(ctx, func() error { return s.jointly(ctx, []pops.Key{k}, reserve.None, redrive) })
	})
	return n, err
}

// hasExpired reports whether retention has deleted a dead letter since it was listed.
func (s *Service) hasExpired(c backlog.Copy) bool {
	start, _ := s.store.Reader().Bounds()
	return c.Physical < start
}

// endLetters adds a mark about dead letters, after the copies that they have become.
func (e *edit) endLetters(kind pops.MarkKind, offset int64) {
	retries := e.g.retryQueues()[0]
	if e.retries && !e.g.hasOffsets() { // or retention would take the group for forgotten
		e.setOffset(retries, pops.MarkPassed, retries.floor())
	}
	e.addReset(retries, pops.Mark{Kind: kind, Offset: offset})
}

// redriveLetter gives a dead letter back in the way that the group has last consumed.
func (j *joint) redriveLetter(e *edit, c backlog.Copy) error {
	if err := j.copyLetter(e, c); err != nil {
		return fmt.Errorf("the dead letter at offset %d of %s: %w", c.At, e.g.DeadLetters(), err)
	}
	return nil
}

func (j *joint) copyLetter(e *edit, c backlog.Copy) error {
	g := e.g
	read, err := j.readCopy(j.view, names.Queue{Topic: g.DeadLetters()}, c.At, c.Original)
	if err != nil {
		return err
	}
	m := &read.Message
	sentBack := m.Property(message.PropertyOriginMessageID) != "" && m.Property(reserved.FirstPop) == ""
	m.Properties = m.Properties.Delete(reserved.FirstPop).Delete(message.PropertyReconsumeTime).Delete(message.PropertyMaxReconsumeTimes)
	if g.queue == nil {
		if sentBack || g.onlyPulls() {
			return e.addPulledCopy(read, 0)
		}
	}
	read.rank = rankAt(g.store.NextOffset(g.Topic, m.QueueID), c.First.At) // the end of its key
	err = e.addRetryCopy(&job{since: g.store.Now()}, read, 0, 0)
	if errors.Is(err, commitlog.ErrMessageIllegal) && !j.sharesRetries(g.Key, j.table.Load().all()) { // it has no room for more properties
		err = e.addCopy(read, *m, g.TopicOf(pops.FromRetry), 0, 0)
	}
	if errors.Is(err, commitlog.ErrMessageIllegal) {
		return fmt.Errorf("%w; put it into its topic again, and trim it from the dead letters", err)
	}
	return err
}

// onlyPulls reports whether a group has never used jobs, and has an offset in the retry topic of pull consumers.
func (g *group) onlyPulls() bool {
	return !g.works() && g.store.Progress().GroupOffsets(g.Pulled().Topic, g.Name) != nil
}

// readCopy reads a retry or a dead letter, without the properties that have led it to its queue.
func (s *Service) readCopy(src backlog.Source, q names.Queue, at int64, o backlog.Original) (*Stored, error) {
	r, err := src.Record(q.Topic, q.ID, at)
	if r == nil {
		s.staleCopies.Store(true) // the next try leaves it out
		return nil, cmp.Or(err, mappedfile.ErrOutOfRange)
	}
	read := &Stored{Message: *r.Message(), StoreTimestamp: r.StoreTimestamp, original: o}
	read.takeHistory(at)
	m := &read.Message
	m.QueueID, m.Properties = max(0, o.QueueID), change.WithoutInheritedWait(m.Properties).Delete(message.PropertyRetryTopic)
	if strings.HasPrefix(m.Property(message.PropertyRealTopic), names.RetryPrefix) {
		m.Properties = m.Properties.Delete(message.PropertyDelay).Delete(message.PropertyRealTopic).Delete(message.PropertyRealQueueID)
	}
	return read, nil
}

// addPulledCopy adds a retry for the group's pull consumers.
func (e *edit) addPulledCopy(read *Stored, attempts int) error {
	g, m := e.g, read.Message
	m.Properties = m.Properties.Delete(reserved.FirstPop)
	more := []string{message.PropertyRetryTopic, g.Topic}
	if strings.Contains(g.Name, "_") { // a group of POP may share the topic
		more = append(more, reserved.Owner, g.Name)
	}
	if e.addCopy(read, m, g.Pulled().Topic, 0, attempts, read.withOriginal(more...)...) == nil {
		return nil
	}
	return e.addCopy(read, m, g.Pulled().Topic, 0, attempts, more...)
}
