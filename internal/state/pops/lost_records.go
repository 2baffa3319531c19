package pops

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// LostRecords is a damaged record, or a run of records that a repair or a recovery has skipped.
type LostRecords struct {
	Range
	Err error // the damage; nil for skipped records
}

// Mark returns the mark which says that the jobs of the lost records are restored. Its Tries hold the hash of the topic, and
// Offset and Since hold From and To. logEnd goes into its Deadline: once the log starts there, the mark is not needed.
func (lost LostRecords) Mark(logEnd int64) Mark {
	topic := message.HashMore(0, []byte(lost.Topic)) & math.MaxInt32
	return Mark{Kind: MarkRestored, Queue: QueueKey{ID: lost.ID}, Offset: lost.From, Tries: topic, Since: lost.To, Deadline: logEnd}
}

// IsRestored reports whether some lost records have their mark.
func (s *State) IsRestored(lost LostRecords) bool {
	return slices.ContainsFunc(s.Restored, func(m Mark) bool { return m == lost.Mark(m.Deadline) })
}

func addLost(lost []LostRecords, q names.Queue, at int64, err error) []LostRecords {
	if len(lost) > 0 {
		last := &lost[len(lost)-1]
		bothSkipped := err == nil && last.Err == nil
		adjacent := last.Queue == q && last.To == at
		if bothSkipped && adjacent {
			last.To++
			return lost
		}
	}
	return append(lost, LostRecords{Range{q, at, at + 1}, err})
}

func hasTag(u consumequeue.Unit, tag string) bool {
	return u.TagsCode == int64(message.HashMore(0, []byte(tag)))
}

func isAck(u consumequeue.Unit) bool {
	return hasTag(u, revive.TagAck) || hasTag(u, revive.TagBatchAck)
}

// LostEdges returns the records that may be skipped at the ends of the timer queue and of the revive queues, where no filler
// stands for them. Retention or a slow dispatch look the same, so [Trace] has the last word. With heads it includes the
// records before the start of each queue.
func LostEdges(src Source, heads bool) (lost []LostRecords) {
	for _, q := range append(src.ReviveQueues(), timerQueue) {
		next, from := src.NextOffset(q.Topic, q.ID), int64(0)
		first, end := src.Bounds(q.Topic, q.ID)
		if last, ok := src.Offset(q.Topic, revive.Group, q.ID); ok {
			from = max(0, last+1)
		}
		if heads && from < first {
			lost = append(lost, LostRecords{Range: Range{q, from, first}})
		}
		if end < next {
			lost = append(lost, LostRecords{Range: Range{q, end, next}})
		}
	}
	return lost
}

// LostTimers returns the lost records of the timer queue that a [Reader] does not meet, because the index never knew them as check
// points. It reads all units of the queue.
func LostTimers(ctx context.Context, src Source, index *timerindex.Index) (lost []LostRecords, _ error) {
	for at, end := src.Bounds(names.TimerTopic, 0); at < end && ctx.Err() == nil; at++ {
		u, err := src.Unit(names.TimerTopic, 0, at)
		if errors.Is(err, mappedfile.ErrOutOfRange) {
			lost = addLost(lost, timerQueue, at, nil)
			continue
		}
		mayBePoint := !u.Valid() || hasTag(u, revive.TagCheckPoint)
		if err == nil && mayBePoint && index.Waits(at) {
			_, err = src.Record(names.TimerTopic, 0, at)
		}
		if errors.Is(err, mappedfile.ErrCorrupt) {
			lost = addLost(lost, timerQueue, at, err)
		} else if err != nil {
			return nil, err
		}
	}
	return lost, ctx.Err()
}

// LostCopies returns the originals of the unfinished retry copies that a repair has skipped. A work queue copies them again
// when it gets there.
func (s *State) LostCopies(ctx context.Context, log Log) (originals []Place, _ error) {
	var lost []Place
	groups := map[Key]bool{}
	for k, gq := range s.Queues {
		groups[k.Key] = true
		for at, j := range gq.Jobs {
			if k.From != FromTopic && j.Gone && !j.Removed {
				lost = append(lost, Place{k, at})
			}
		}
	}
	for k := range groups {
		lost = append(lost, s.unreadGaps(log, GroupQueueKey{k, QueueKey{From: FromRetry}})...)
	}
	for _, p := range lost {
		found, err := Originals(ctx, log, p, nil)
		if err != nil {
			return nil, err
		}
		originals = append(originals, found...)
	}
	return sortPlaces(originals), nil
}

// unreadGaps returns the first place of each gap that a group has not passed.
func (s *State) unreadGaps(src Source, k GroupQueueKey) (gaps []Place) {
	topic, gq, inGap := k.StoredTopic(), s.Queues[k], false
	saved, _ := src.Offset(topic, k.Name, k.ID)
	for at, end := max(0, saved, src.Floor(topic, k.ID)), src.NextOffset(topic, k.ID); at < end; at++ {
		_, err := src.Unit(topic, k.ID, at)
		finished := gq != nil && gq.IsDone(at)
		missing := errors.Is(err, mappedfile.ErrOutOfRange) && !finished
		if missing && !inGap {
			gaps = append(gaps, Place{k, at})
		}
		inGap = missing
	}
	return gaps
}
