package pops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// A group's offset passes a job once a check point or a retry copy stands for it. If damage takes that record, nothing leads to the
// job any more. There is one remedy: the group goes back to the start of all its queues. So each job whose message still exists
// comes again, and finished ones repeat. The surrounding records could often tell which jobs were meant, but one wrong guess loses a job.
//
//   - A retry copy lies in the queue of its group, so only that group goes back.
//   - A check point names its group only in the lost bytes, so all groups go back that have worked on jobs.
//   - Lost acknowledgements and marks need no remedy, because they only make jobs repeat.
//
// A [MarkRestored] follows the remedy, so each loss moves the groups only once. A crash before that mark repeats the remedy.

// AllGroups is the key of a loss whose group is unknown.
var AllGroups = Key{names.JobsTopic, names.JobsGroup}

// MayHoldJobs reports whether the loss of a topic's record can be a [Loss].
func MayHoldJobs(topic string) bool {
	return topic == names.TimerTopic || strings.HasPrefix(topic, names.RevivePrefix) || strings.HasPrefix(topic, names.RetryPrefix)
}

// Loss is a damaged record that may have stood for jobs, or a run of such records that were skipped.
type Loss struct {
	Range
	Of  Key
	Err error // the damage, if the record is still there
}

// Error says what is lost, and what follows from that.
func (l Loss) Error() string {
	who := "each work queue"
	if l.Of != AllGroups {
		who = "work queue " + l.Of.String()
	}
	return fmt.Sprintf("the record of topic %s at queue offset %d may have held open jobs, so %s goes back to its oldest message, and finished jobs repeat: %v",
		l.Topic, l.From, who, cmp.Or(l.Err, mappedfile.ErrCorrupt))
}

// mark returns the MarkRestored of a loss. Its Tries hold the hash of the topic, and Offset and Since hold From and To.
func (l Loss) mark() Mark {
	m := Mark{Kind: MarkRestored, Queue: QueueKey{ID: l.ID}, Offset: l.From, Since: l.To}
	m.Tries = message.HashMore(0, []byte(l.Topic)) & math.MaxInt32
	if l.Of != AllGroups {
		m.Queue.From = FromRetry
	}
	return m
}

// RestoredMarks returns the marks which say that the groups have gone back. logEnd goes into their Deadline: once the store has
// nothing before it, they are not needed.
func (s *State) RestoredMarks(logEnd int64) (marks []Mark) {
	for _, l := range s.Lost {
		marks = append(marks, l.mark())
	}
	if s.newSkip > 0 {
		marks = append(marks, Mark{Kind: MarkRestored, Queue: skipQueue, Offset: s.newSkip})
	}
	for i := range marks {
		marks[i].Deadline = logEnd
	}
	return marks
}

// skipQueue is the Queue of the MarkRestored which says that all gaps from one skip were found.
var skipQueue = QueueKey{From: FromRetryV2}

// HasNewSkip reports whether nobody has searched the queues since a skip. skip is the result of derive.SkippedBefore.
func (s *State) HasNewSkip(skip int64) bool {
	return skip > 0 && !slices.ContainsFunc(s.Restored, func(m Mark) bool { return m.Queue == skipQueue && m.Offset == skip })
}

// addLoss enters a loss, unless it has had its remedy.
func (s *State) addLoss(l Loss) {
	own := l.mark()
	isRestored := slices.ContainsFunc(s.Restored, func(m Mark) bool {
		return m.Queue == own.Queue && m.Tries == own.Tries && m.Offset <= l.From && l.To <= m.Since
	})
	if !isRestored && !slices.ContainsFunc(s.Lost, func(known Loss) bool { return known.Range == l.Range }) {
		s.Lost = append(s.Lost, l)
	}
}

func hasTag(u consumequeue.Unit, tag string) bool {
	return u.TagsCode == int64(message.HashMore(0, []byte(tag)))
}

// FindDamagedTimers adds the damaged timers that a [Reader] does not meet, because the index never knew them as check points.
// It reads all units of the timer queue.
func (s *State) FindDamagedTimers(ctx context.Context, src Source, index *timerindex.Index) error {
	first, end := src.Bounds(names.TimerTopic, 0)
	for at := range state.Offsets(src, names.TimerTopic, 0, first, end) {
		if ctx.Err() != nil {
			break
		}
		if index.IsRevive(at) { // a Reader has read it
			continue
		}
		u, err := src.Unit(names.TimerTopic, 0, at)
		mayBePoint := !u.Valid() || hasTag(u, revive.TagCheckPoint)
		if err == nil && mayBePoint && index.Waits(at) {
			_, err = src.Record(names.TimerTopic, 0, at)
		}
		if errors.Is(err, mappedfile.ErrCorrupt) {
			s.addLoss(Loss{Range{timerQueue, at, at + 1}, AllGroups, err})
		} else if err != nil && !errors.Is(err, mappedfile.ErrOutOfRange) {
			return err
		}
	}
	return ctx.Err()
}

// FindMissing adds the places for which the timer queue, a revive queue or a retry queue has no valid unit. A crash, a cut and
// retention leave gaps too, so those count only after a new skip.
func (s *State) FindMissing(ctx context.Context, src Source, skip int64) error {
	if err := s.Fill(); err != nil {
		return err
	}
	if s.HasNewSkip(skip) {
		s.newSkip = skip
	}
	owners := map[names.Queue]Key{timerQueue: AllGroups}
	for _, q := range src.ReviveQueues() {
		owners[q] = AllGroups
	}
	users, err := s.Users(ctx, src)
	for k := range users {
		for _, q := range []QueueKey{{FromRetry, 0}, {FromRetry, ParkingQueue}, {FromRetryV2, 0}} {
			owners[names.Queue{Topic: k.TopicOf(q.From), ID: q.ID}] = k
		}
	}
	for q, k := range owners {
		if err == nil {
			err = s.findMissingIn(ctx, src, q, k)
		}
	}
	return err
}

func (s *State) findMissingIn(ctx context.Context, src Source, q names.Queue, of Key) error {
	first, end := src.Bounds(q.Topic, q.ID)
	from := max(0, first-1, src.Floor(q.Topic, q.ID)) // a skipped first record has moved the start, but an expired one keeps its unit
	if last, ok := src.Offset(q.Topic, revive.Group, q.ID); ok {
		from = max(from, last+1)
	} else if of != AllGroups && s.hasFinished(src, QueueKeyOf(q.Topic, of.Name, q.ID), first) {
		from = max(from, first)
	}
	next, gap := src.NextOffset(q.Topic, q.ID), from
	endGap := func(at int64) {
		if gap < at && s.newSkip > 0 {
			s.addLoss(Loss{Range: Range{q, gap, at}, Of: of})
		}
		gap = at + 1
	}
	for at := from; at < min(next, end+1) && ctx.Err() == nil; at++ {
		if kept := state.SkipGap(src, q.Topic, q.ID, at); kept > at { // a pass has left these out
			at, gap = kept, kept
		}
		switch _, err := src.Unit(q.Topic, q.ID, at); {
		case errors.Is(err, mappedfile.ErrOutOfRange):
			continue
		case errors.Is(err, mappedfile.ErrCorrupt):
			s.addLoss(Loss{Range{q, at, at + 1}, of, err})
		case at == end: // it is on its way to the queue
			next = end
		case err != nil:
			return err
		}
		endGap(at)
	}
	endGap(next)
	return ctx.Err()
}

// hasFinished reports whether a group needs none of the copies before a queue offset.
func (s *State) hasFinished(src Source, k GroupQueueKey, before int64) bool {
	if gq := s.Queues[k]; gq != nil && len(gq.Jobs) > 0 && slices.Min(slices.Collect(maps.Keys(gq.Jobs))) < before {
		return false
	}
	saved, _ := src.Offset(k.StoredTopic(), k.Name, k.ID)
	return saved >= before || !k.IsRead()
}

// Users returns the groups that records about jobs name, and for each whether it has worked on jobs. A reset gives marks to cursors and
// pull consumers too. It also reads the marks that no longer count, because a lost check point may have been all that was left of a group.
func (s *State) Users(ctx context.Context, src Source) (map[Key]bool, error) {
	users := map[Key]bool{}
	maps.Copy(users, s.Worked)
	for k, gq := range s.Queues {
		users[k.Key] = users[k.Key] || gq.LastPop > 0 || len(gq.Jobs) > 0
	}
	first, end := src.Bounds(names.JobsTopic, 0)
	for at := range state.Offsets(src, names.JobsTopic, 0, first, end) {
		r, err := state.Intact(src, names.JobsTopic, 0, at)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		if r == nil {
			continue
		}
		k, marks, _ := DecodeMarks(r.Body) // a Reader reports it
		for _, m := range marks {
			if m.Kind != MarkRestored && k != AllGroups {
				works := m.Kind == MarkLimit || m.Kind == MarkClosed || m.Kind == MarkPassed && k != k.Pulled()
				users[k] = users[k] || works
			}
		}
	}
	return users, nil
}

// GoingBack returns the groups that must go back for s.Lost, in order.
func (s *State) GoingBack(ctx context.Context, src Source) (keys []Key, _ error) {
	if len(s.Lost) == 0 {
		return nil, nil
	}
	users, err := s.Users(ctx, src)
	for _, l := range s.Lost {
		if l.Of != AllGroups {
			keys = append(keys, l.Of)
			continue
		}
		for k, works := range users {
			if works {
				keys = append(keys, k)
			}
		}
	}
	slices.SortFunc(keys, Key.Compare)
	return slices.Compact(keys), err
}
