package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Redrive makes retries of the dead letters of a group and topic, and returns how many it has stored. It does not wait for the disk.
func Redrive(ctx context.Context, s *jobs.Service, k pops.Key) (n int64, err error) {
	redrive := func(j *jobs.Joint) error {
		letters, err := j.View.DeadLetters(ctx, k)
		for len(letters) > 0 && err == nil {
			e, taken, added := j.Edit(k), 0, int64(0)
			for ; taken < len(letters) && !j.Full(); taken++ {
				err := redriveLetter(ctx, j, e, letters[taken])
				if err == nil {
					added++
				} else if !errors.Is(err, mappedfile.ErrOutOfRange) || !hasExpired(s, k, letters[taken]) {
					return err
				}
			}
			endLetters(e, pops.MarkRedriven, letters[taken-1].At+1)
			e.Then(func() { n += added })
			letters = letters[taken:]
			err = j.Commit(ctx)
		}
		return err
	}
	err = s.WithRoom(ctx, func() error {
		return s.AsLeader(ctx, func() error { return s.Jointly(ctx, []pops.Key{k}, reserve.None, redrive) })
	})
	return n, err
}

// hasExpired reports whether retention has deleted a dead letter since it was listed.
func hasExpired(s *jobs.Service, k pops.Key, c backlog.Copy) bool {
	rd := s.Store.Reader()
	return !rd.Has(rd.Queue(k.DeadLetters(), 0), c.At, c.Physical)
}

// endLetters adds a mark about dead letters, after the copies that they have become.
func endLetters(e *jobs.Edit, kind pops.MarkKind, offset int64) {
	retries := e.Group.RetryQueues()[0]
	if e.Retries && !e.Group.HasOffsets() { // or retention would take the group for forgotten
		e.SetOffset(retries, pops.MarkPassed, retries.Floor())
	}
	e.AddReset(retries, pops.Mark{Kind: kind, Offset: offset})
}

// redriveLetter gives a dead letter back in the way that the group has last consumed.
func redriveLetter(ctx context.Context, j *jobs.Joint, e *jobs.Edit, c backlog.Copy) error {
	if err := copyLetter(ctx, j, e, c); err != nil {
		return fmt.Errorf("the dead letter at offset %d of %s: %w", c.At, e.Group.DeadLetters(), err)
	}
	return nil
}

func copyLetter(ctx context.Context, j *jobs.Joint, e *jobs.Edit, c backlog.Copy) error {
	g := e.Group
	read, err := j.ReadCopy(j.View, names.Queue{Topic: g.DeadLetters()}, c.At, c.Original)
	if err != nil {
		return err
	}
	if err := e.DropTakenName(ctx, read); err != nil {
		return err
	}
	m := &read.Message
	sentBack := m.Property(property.OriginMessageID) != "" && m.Property(reserved.FirstPop) == ""
	m.Properties = m.Properties.Delete(reserved.FirstPop).Delete(property.ReconsumeTime).Delete(property.MaxReconsumeTimes)
	if !g.IsOpen() {
		if sentBack || onlyPulls(g) {
			return e.AddPulledCopy(read, 0)
		}
	}
	read.Rank = board.RankAt(g.Store.NextOffset(g.Topic, m.QueueID), c.First.At) // the end of its key
	err = e.AddRetryCopy(&board.Job{Since: g.Store.Now()}, read, 0)
	if errors.Is(err, commitlog.ErrMessageIllegal) && !j.SharesRetriesNow(g.Key) { // it has no room for more properties
		err = e.AddCopy(read, *m, g.TopicOf(pops.FromRetry), 0)
	}
	if errors.Is(err, commitlog.ErrMessageIllegal) {
		return fmt.Errorf("%w; put it into its topic again, and trim it from the dead letters", err)
	}
	return err
}

// onlyPulls reports whether a group has never used jobs, and has an offset in the retry topic of pull consumers.
func onlyPulls(g *jobs.Group) bool {
	return !g.Works() && g.Store.Progress().GroupOffsets(g.Pulled().Topic, g.Name) != nil
}
