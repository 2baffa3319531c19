package pops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Place is a message as one group reads it.
type Place struct {
	GroupQueueKey
	Offset int64
}

// Loss says what must come again so that lost records cost no job. It may name more jobs than those records held.
//
// The store writes each check point and each retry copy in an atomic batch. The rest of that batch, and the later batches that
// moved offsets, tell what the lost record stood for.
type Loss struct {
	// Jobs lists the messages that come again singly.
	Jobs []Place
	// Back holds the offsets that go back. It is nil if none of the lost records can have been a check point.
	Back map[GroupQueueKey]Rewind
	// Untraced is true if RocketMQ may have written a check point there. Nothing then tells which jobs it had.
	Untraced bool
}

// Trace finds the jobs that depended on some lost records of the timer queue or of a revive queue.
func Trace(ctx context.Context, log Log, lost LostRecords) (loss Loss, _ error) {
	s := &search{ctx, log, lost}
	batches, err := s.brokenBatches()
	if err != nil {
		return loss, err
	}
	if len(batches) == 0 && !s.mayBeForeignPoint() {
		return loss, nil
	}
	if ended, err := s.timersEnded(); ended || err != nil {
		return loss, err
	}
	loss.Back, loss.Untraced = map[GroupQueueKey]Rewind{}, len(batches) == 0
	for _, b := range batches {
		listed, err := s.listedTimers(b)
		switch {
		case err != nil:
		case len(listed) > 0:
			err = s.tracePass(b, listed, &loss)
		case lost.Queue == timerQueue && !b.foreign:
			err = s.traceReplaced(b, &loss)
			if err == nil {
				err = s.tracePassed(b, &loss)
			}
		}
		if err != nil {
			return loss, err
		}
	}
	return loss, nil
}

// Originals returns the messages of which a lost record of a group's retry topic may have been the copy.
func Originals(ctx context.Context, log Log, lost Place, cause error) (all []Place, _ error) {
	s := &search{ctx, log, LostRecords{Range{names.Queue{Topic: lost.StoredTopic(), ID: lost.ID}, lost.Offset, lost.Offset + 1}, cause}}
	if !lost.IsRead() { // a parked copy comes alone, and its first check point ends the original
		found := false
		err := s.eachRevive(0, func(at int64, r *revive.Record) bool {
			found = r.CheckPoint && queueKeyOfPop(r.Pop) == lost.GroupQueueKey && slices.Contains(r.Offsets, lost.Offset)
			if found {
				s.LostRecords = LostRecords{Range{timerQueue, at, at + 1}, errFound}
			}
			return !found
		})
		if !found {
			return nil, err
		}
	}
	batches, err := s.brokenBatches()
	if err != nil {
		return nil, err
	}
	for _, b := range batches {
		if b.marked {
			continue
		}
		ended, err := s.endedIn(b)
		if err != nil {
			return nil, err
		}
		maps.DeleteFunc(ended, func(p Place, _ int64) bool { return p.Key != lost.Key || p == lost })
		uncopied, err := s.withoutCopy(b, lost.Key, slices.Collect(maps.Keys(ended)))
		if err != nil {
			return nil, err
		}
		all = append(all, uncopied...)
	}
	return sortPlaces(all), nil
}

// likeness is what a copy has in common with its original. Several messages can have the same.
type likeness struct {
	crc, flag, size int64
	born            int64
	key             string
}

func likenessOf(r *commitlog.Record) likeness {
	return likeness{int64(r.BodyCRC), int64(r.Flag), int64(len(r.Body)), r.BornTimestamp, string(message.Lookup(r.Properties, message.PropertyUniqueKey))}
}

// withoutCopy returns those of a group's messages for which a batch may lack an intact copy.
func (s *search) withoutCopy(b brokenBatch, k Key, places []Place) (missing []Place, _ error) {
	alike := map[likeness][]Place{}
	for _, p := range places {
		r, err := state.Intact(s.log, p.StoredTopic(), p.ID, p.Offset)
		if err != nil {
			return nil, err
		}
		if r != nil {
			alike[likenessOf(r)] = append(alike[likenessOf(r)], p)
		}
	}
	copies := map[likeness]int{}
	for _, topic := range []string{k.TopicOf(FromRetry), k.DeadLetters()} {
		if err := s.eachIn(b, names.Queue{Topic: topic}, func(r *commitlog.Record) { copies[likenessOf(r)]++ }); err != nil {
			return nil, err
		}
	}
	for l, list := range alike {
		if copies[l] < len(list) {
			missing = append(missing, list...)
		}
	}
	return missing, nil
}

// errFound makes a search treat an intact record as lost.
var errFound = errors.New("the record that is looked for")

func queueKeyOfPop(p revive.Pop) GroupQueueKey { return QueueKeyOf(p.Topic, p.Group, p.QueueID) }

func decodeRevive(stored *commitlog.Record) (revive.Record, bool) {
	if _, ok := revivePlace(stored); !ok {
		return revive.Record{}, false
	}
	r, err := revive.Decode(tagOf(stored), stored.Body)
	return r, err == nil
}

// eachRevive visits the check points and acknowledgements of the timer queue from a physical offset on, waiting or not.
func (s *search) eachRevive(from int64, visit func(at int64, r *revive.Record) bool) error {
	return s.each(timerQueue, from, func(at int64, stored *commitlog.Record) bool {
		r, ok := decodeRevive(stored)
		return !ok || visit(at, &r)
	})
}

// timersEnded reports whether done lists have ended all the lost timers. Those were finished, or have a later record.
func (s *search) timersEnded() (bool, error) {
	if s.Queue != timerQueue {
		return false, nil
	}
	from, _, err := s.window()
	if err != nil {
		return false, err
	}
	ended := map[int64]bool{}
	err = s.each(doneQueue, from, func(_ int64, r *commitlog.Record) bool {
		var list timerindex.DoneList
		_ = list.Decode(r.Body) // the timer reports it
		for _, at := range list.Done {
			if s.From <= at && at < s.To {
				ended[at] = true
			}
		}
		return int64(len(ended)) < s.To-s.From
	})
	return int64(len(ended)) == s.To-s.From, err
}

// mayBeForeignPoint reports whether a lost record outside all batches may have been a check point.
func (s *search) mayBeForeignPoint() bool {
	first, end := s.log.Bounds(s.Topic, s.ID)
	if s.From < first {
		return false // retention may have deleted it
	}
	if u, err := s.log.Unit(s.Topic, s.ID, s.From); err == nil && u.Valid() {
		return s.Err != nil // its tag or its queue has made a damaged record suspect; without damage, dispatch was only slow
	}
	_, marks := s.log.Bounds(names.JobsTopic, 0)
	skippedAtEnd := s.Err == nil && s.To >= end
	if marks > 0 || s.From >= end || skippedAtEnd {
		return false // a cut leaves fillers too
	}
	if s.Queue != timerQueue {
		return true
	}
	return slices.ContainsFunc([]int64{s.From - 1, s.To}, func(at int64) bool {
		r, _ := s.log.Record(s.Topic, s.ID, at) // a failure is no evidence
		if r == nil {
			return false
		}
		_, ok := revivePlace(r)
		return ok
	})
}

// listedTimers returns the timers that a batch has ended.
func (s *search) listedTimers(b brokenBatch) (listed []int64, err error) {
	err = s.eachIn(b, doneQueue, func(r *commitlog.Record) {
		var list timerindex.DoneList
		_ = list.Decode(r.Body) // the timer reports it
		listed = append(listed, list.Done...)
	})
	return listed, err
}

// tracePass handles a pass of the timer, which has delivered or rolled the lost record. Its earlier record has the same content.
func (s *search) tracePass(b brokenBatch, listed []int64, loss *Loss) error {
	missing := map[revive.Pop][]int64{}
	for _, at := range listed {
		stored, err := state.Intact(s.log, names.TimerTopic, 0, at)
		if err != nil {
			return err
		} else if stored == nil {
			continue // retention has deleted it, and its messages before it
		}
		if r, ok := decodeRevive(stored); ok && r.CheckPoint {
			missing[r.Pop] = r.Offsets
		}
	}
	account := func(_ int64, stored *commitlog.Record) bool {
		r, ok := decodeRevive(stored)
		earlierPoint := r.CheckPoint && stored.PhysicalOffset <= b.from
		if ok && missing[r.Pop] != nil && !earlierPoint {
			missing[r.Pop] = slices.DeleteFunc(missing[r.Pop], func(at int64) bool { return slices.Contains(r.Offsets, at) })
		}
		return true
	}
	for _, q := range append(s.log.ReviveQueues(), timerQueue) {
		if err := s.each(q, 0, account); err != nil {
			return err
		}
	}
	for id, offsets := range missing {
		for _, at := range offsets {
			loss.Jobs = append(loss.Jobs, Place{queueKeyOfPop(id), at})
		}
	}
	sortPlaces(loss.Jobs)
	return nil
}

// endedIn returns the messages that a batch has acknowledged or marked as done, with the time of their check point or 0.
func (s *search) endedIn(b brokenBatch) (map[Place]int64, error) {
	ended := map[Place]int64{}
	err := s.eachIn(b, journalQueue, func(r *commitlog.Record) {
		k, marks, _ := DecodeMarks(r.Body) // a Reader reports it
		for _, m := range marks {
			if m.Kind == MarkDone {
				ended[Place{GroupQueueKey{k, m.Queue}, m.Offset}] = 0
			}
		}
	})
	if err != nil {
		return nil, err
	}
	err = s.eachIn(b, timerQueue, func(stored *commitlog.Record) {
		if r, ok := decodeRevive(stored); ok && !r.CheckPoint {
			for _, at := range r.Offsets {
				ended[Place{queueKeyOfPop(r.Pop), at}] = r.Time
			}
		}
	})
	return ended, err
}

// traceReplaced finds the jobs whose earlier check point or earlier place the lost record has replaced.
func (s *search) traceReplaced(b brokenBatch, loss *Loss) error {
	ended, err := s.endedIn(b)
	if len(ended) == 0 || err != nil {
		return err
	}
	named := map[Place]bool{}
	err = s.eachRevive(b.from, func(_ int64, r *revive.Record) bool {
		for _, at := range r.Offsets {
			p := Place{queueKeyOfPop(r.Pop), at}
			if time, ok := ended[p]; ok && r.Time > time { // a later record accounts for it
				delete(ended, p)
			}
			if !p.IsRead() {
				named[p] = true
			}
		}
		return true
	})
	if err != nil {
		return err
	}
	parked := map[Key]bool{}
	for p := range ended {
		if first, _ := s.log.Bounds(p.StoredTopic(), p.ID); p.Offset >= first {
			loss.Jobs = append(loss.Jobs, p)
		} else {
			parked[p.Key] = true // retention has deleted it, so the lost record may lead to a parked copy
		}
	}
	for k := range parked {
		key := GroupQueueKey{k, QueueKey{FromRetry, ParkingQueue}}
		err := s.each(names.Queue{Topic: key.StoredTopic(), ID: key.ID}, 0, func(at int64, r *commitlog.Record) bool {
			if p := (Place{key, at}); r.PhysicalOffset < b.from && IsParked(r) && !named[p] {
				loss.Jobs = append(loss.Jobs, p)
			}
			return r.PhysicalOffset < b.from
		})
		if err != nil {
			return err
		}
	}
	sortPlaces(loss.Jobs)
	return nil
}

// passedQueue is what a group has done in a queue after a batch.
type passedQueue struct {
	steps   []batchlog.Offset // the moves of its offset that rested on records
	since   int64             // physical offset of the first message of the steps
	settled map[int64]bool
}

// tracePassed finds the jobs that had no record before the lost one. Their group's offset has passed them in a later batch.
func (s *search) tracePassed(b brokenBatch, loss *Loss) error {
	queues, err := s.passedAfter(b)
	if len(queues) == 0 || err != nil {
		return err
	}
	if err := s.findSettled(queues); err != nil {
		return err
	}
	for k, gq := range queues {
		from, to, err := s.unsettled(k, gq, b)
		if err != nil {
			return err
		}
		if from >= to {
			continue
		}
		if old, known := loss.Back[k]; known {
			from, to = min(from, old.Offset), max(to, old.End)
		}
		maps.DeleteFunc(gq.settled, func(at int64, _ bool) bool { return at < from })
		loss.Back[k] = Rewind{from, to, slices.Sorted(maps.Keys(gq.settled))}
	}
	return nil
}

// passedAfter returns the queues whose offsets a work queue has moved in batches after b.
func (s *search) passedAfter(b brokenBatch) (map[GroupQueueKey]*passedQueue, error) {
	queues := map[GroupQueueKey]*passedQueue{}
	targets := map[Place]bool{} // of the marks whose trailer is not found yet
	err := s.each(journalQueue, b.from, func(_ int64, r *commitlog.Record) bool {
		k, marks, _ := DecodeMarks(r.Body) // a Reader reports it
		for _, m := range marks {
			key := GroupQueueKey{k, m.Queue}
			if m.Kind == MarkPassed && r.PhysicalOffset > s.log.DeletedAt(k.Topic) {
				queues[key] = &passedQueue{settled: map[int64]bool{}}
				targets[Place{key, m.Offset}] = true
			}
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	err = s.each(trailerQueue, b.from, func(_ int64, r *commitlog.Record) bool {
		trailer, _ := batchlog.DecodeTrailer(r.Body) // the service of batches reports it
		for _, o := range trailer.Offsets {
			if key := QueueKeyOf(o.Topic, o.Group, o.QueueID); queues[key] != nil {
				queues[key].steps = append(queues[key].steps, o)
				delete(targets, Place{key, o.Offset})
			}
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	for p := range targets { // the trailer is lost too
		queues[p.GroupQueueKey].steps = append(queues[p.GroupQueueKey].steps, batchlog.Offset{Offset: p.Offset})
	}
	return queues, nil
}

// findSettled collects the messages of some queues that a check point, an acknowledgement or a mark names.
func (s *search) findSettled(queues map[GroupQueueKey]*passedQueue) error {
	from := int64(math.MaxInt64)
	for k, gq := range queues {
		slices.SortFunc(gq.steps, func(a, b batchlog.Offset) int { return cmp.Compare(a.Before, b.Before) })
		first, end := s.log.Bounds(k.StoredTopic(), k.ID)
		_, u, err := nextUnit(s.log, Range{names.Queue{Topic: k.StoredTopic(), ID: k.ID}, max(first, gq.steps[0].Before), end})
		if err != nil {
			return err
		}
		gq.since, from = u.PhysicalOffset, min(from, u.PhysicalOffset)
	}
	err := s.each(timerQueue, from, func(_ int64, stored *commitlog.Record) bool {
		if r, ok := decodeRevive(stored); ok {
			if gq := queues[queueKeyOfPop(r.Pop)]; gq != nil && stored.PhysicalOffset > gq.since {
				for _, at := range r.Offsets {
					gq.settled[at] = true
				}
			}
		}
		return true
	})
	if err != nil {
		return err
	}
	return s.each(journalQueue, from, func(_ int64, r *commitlog.Record) bool {
		k, marks, _ := DecodeMarks(r.Body) // a Reader reports it
		for _, m := range marks {
			switch gq := queues[GroupQueueKey{k, m.Queue}]; {
			case gq == nil || r.PhysicalOffset < gq.since:
			case m.Kind == MarkDone:
				gq.settled[m.Offset] = true
			case m.Kind == MarkReset:
				clear(gq.settled)
			}
		}
		return true
	})
}

// unsettled returns the range of the messages before b that a step has passed, and that no intact record accounts for.
func (s *search) unsettled(k GroupQueueKey, gq *passedQueue, b brokenBatch) (from, to int64, err error) {
	q := names.Queue{Topic: k.StoredTopic(), ID: k.ID}
	first, _ := s.log.Bounds(q.Topic, q.ID)
	end, err := Seek(s.log, q, b.from)
	from = end
	for _, step := range gq.steps {
		for at := max(first, step.Before); at < min(end, step.Offset); at++ {
			if !gq.settled[at] && !s.isGap(k, at) {
				from, to = min(from, at), max(to, at+1)
			}
		}
	}
	return from, to, err
}

// isGap reports whether a queue offset has no message that could come again. A lost retry copy can, from its original.
func (s *search) isGap(k GroupQueueKey, at int64) bool {
	if k.From != FromTopic {
		return false
	}
	_, err := s.log.Unit(k.StoredTopic(), k.ID, at)
	return errors.Is(err, mappedfile.ErrOutOfRange)
}

func sortPlaces(all []Place) []Place {
	slices.SortFunc(all, func(a, b Place) int { return cmp.Or(a.Compare(b.GroupQueueKey), cmp.Compare(a.Offset, b.Offset)) })
	return all
}
