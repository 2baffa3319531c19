package pops

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Log is a Source that also reads the commit log in its order.
type Log interface {
	Source
	// Records yields the records from a physical offset on. Damage ends it with an error.
	Records(from int64) iter.Seq2[*commitlog.Record, error]
}

// brokenBatch is an atomic batch that has lost a record.
type brokenBatch struct {
	from, to  int64 // physical offsets that enclose it
	storeTime int64 // ms; 0 if its head is lost too
	foreign   bool  // it begins with a record that no batch of check points has
	marked    bool  // the loss lies after a record of marks, and so after all copies
}

// search reads the surroundings of one run of lost records.
type search struct {
	ctx context.Context //nolint:containedctx // the search lives for one call
	log Log
	LostRecords
}

var (
	headQueue    = names.Queue{Topic: names.BatchTopic, ID: batchlog.HeadQueue}
	trailerQueue = names.Queue{Topic: names.BatchTopic, ID: batchlog.TrailerQueue}
	doneQueue    = names.Queue{Topic: names.TimerDoneTopic}
	journalQueue = names.Queue{Topic: names.JobsTopic}
)

// each visits the intact records of a queue from a physical offset on, until visit returns false.
func (s *search) each(q names.Queue, from int64, visit func(at int64, r *commitlog.Record) bool) error {
	at, err := Seek(s.log, q, from)
	for _, end := s.log.Bounds(q.Topic, q.ID); at < end && err == nil; at++ {
		var r *commitlog.Record
		if r, err = state.Intact(s.log, q.Topic, q.ID, at); r != nil && !visit(at, r) {
			break
		}
		err = cmp.Or(err, s.ctx.Err())
	}
	return err
}

// eachIn visits the intact records that a batch has in a queue.
func (s *search) eachIn(b brokenBatch, q names.Queue, visit func(*commitlog.Record)) error {
	return s.each(q, b.from, func(_ int64, r *commitlog.Record) bool {
		timeFits := b.storeTime == 0 || r.StoreTimestamp == b.storeTime
		inside := r.PhysicalOffset < b.to && timeFits
		if inside {
			visit(r)
		}
		return inside
	})
}

// window returns two physical offsets that enclose the lost records, and any lost records next to them.
func (s *search) window() (from, to int64, err error) {
	first, end := s.log.Bounds(s.Topic, s.ID)
	to = math.MaxInt64
	unread := 0
	for at := min(s.From, end) - 1; at >= first && from == 0 && err == nil; at-- {
		var r *commitlog.Record
		if r, err = state.Intact(s.log, s.Topic, s.ID, at); r != nil {
			from = r.PhysicalOffset + int64(r.Size)
		} else {
			unread++
		}
	}
	for at := max(s.To, first); at < end && to == math.MaxInt64 && err == nil; at++ {
		var r *commitlog.Record
		if r, err = state.Intact(s.log, s.Topic, s.ID, at); r != nil {
			to = r.PhysicalOffset
		} else {
			unread++
		}
	}
	u, missing := s.log.Unit(s.Topic, s.ID, s.From)
	loneChecksumError := unread == 0 && errors.Is(s.Err, commitlog.ErrCRC)
	unitFits := missing == nil && from <= u.PhysicalOffset && u.PhysicalOffset < to
	if loneChecksumError && unitFits {
		return u.PhysicalOffset, u.PhysicalOffset + 1, err
	}
	return from, to, err
}

// brokenBatches returns the batches that may have held the lost records.
func (s *search) brokenBatches() (all []brokenBatch, _ error) {
	from, to, err := s.window()
	if err != nil {
		return nil, err
	}
	at, err := Seek(s.log, headQueue, from)
	first, end := s.log.Bounds(headQueue.Topic, headQueue.ID)
	for at = max(first, at-1); at > first && err == nil; at-- { // the batch may have begun before the window
		var r *commitlog.Record
		if r, err = state.Intact(s.log, headQueue.Topic, headQueue.ID, at); r != nil {
			break
		}
	}
	for last := int64(0); at < end && err == nil; at++ { // last is where the previous batch ends
		head, failure := state.Intact(s.log, headQueue.Topic, headQueue.ID, at)
		err = cmp.Or(failure, s.ctx.Err())
		if head == nil {
			if len(all) == 0 || all[len(all)-1].to != math.MaxInt64 {
				all = append(all, brokenBatch{from: last, to: math.MaxInt64})
			}
			continue
		}
		span, _ := batchlog.Begin(head)
		if n := len(all) - 1; n >= 0 {
			all[n].to = min(all[n].to, head.PhysicalOffset)
			if all[n].to <= from || s.isOnlyGap(all[n]) {
				all = all[:n]
			}
		}
		if head.PhysicalOffset >= to {
			break
		}
		b, broken, failure := s.follow(&span)
		last, err = span.End, cmp.Or(err, failure)
		if broken {
			all = append(all, b)
		}
	}
	return all, err
}

// isOnlyGap reports whether a missing head has left no trace in the log. A cut has then taken its whole batch.
func (s *search) isOnlyGap(b brokenBatch) bool {
	if s.Err != nil || b.storeTime != 0 || b.from == 0 {
		return false
	}
	next := b.from
	for r, err := range s.log.Records(next) {
		if next >= b.to || err != nil || s.ctx.Err() != nil {
			break
		}
		if mayBeTrace := r.PhysicalOffset != next || derive.StandsForLoss(r) || batchlog.IsHead(r); mayBeTrace {
			break
		}
		next += int64(r.Size)
	}
	return next == b.to
}

// follow reads a batch. It also counts as broken if it has the lost record, whose unit must then be damaged.
func (s *search) follow(span *batchlog.Span) (b brokenBatch, broken bool, _ error) {
	b = brokenBatch{from: span.Start, to: math.MaxInt64, storeTime: span.StoreTime}
	if span.State != batchlog.Unfinished {
		return b, false, nil
	}
	for r, err := range s.log.Records(span.End) {
		if errors.Is(err, mappedfile.ErrCorrupt) {
			return b, true, nil
		}
		if err != nil || !span.Add(r) {
			return b, err == nil, err
		}
		if s.Err != nil && string(r.Topic) == s.Topic && r.QueueID == s.ID && r.QueueOffset == s.From {
			return b, true, nil
		}
		if _, isRevive := revivePlace(r); !isRevive {
			b.foreign = true
		}
		b.marked = b.marked || string(r.Topic) == names.JobsTopic
		if span.State == batchlog.Whole {
			break
		}
	}
	return b, false, nil
}
