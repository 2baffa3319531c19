package compactor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

const (
	// fairShare says how much garbage is worth a round: a quarter of what the round must write again.
	fairShare = 4
	// hurryEvery is the least time between two hurried rounds of a queue that has less garbage than that.
	hurryEvery = time.Minute
	// recordCost is what a record takes outside its log file: a unit, and an entry in the index of keys.
	recordCost = compactlog.UnitSize + 24
)

// pace decides when a queue may have its next round for garbage. Only [Service.collect] uses it.
type pace struct {
	hurried  bool
	last     time.Time     // end of the last round
	failures time.Duration // the pause after it, if it has failed
}

// Hurry asks for a round of each queue that may have garbage, and returns at once. It may be called often: a queue with little
// garbage has at most one such round a minute.
func (s *Service) Hurry() {
	s.hurried.Store(true)
	s.lookForGarbage()
}

func (s *Service) lookForGarbage() { wait.Signal(s.grown) }

// copiesFrom estimates the copies from a queue offset on.
func copiesFrom(files []compactlog.File, at int64) (records, bytes int64) {
	for _, f := range files {
		n := min(int64(f.Records), max(0, f.End-at))
		records, bytes = records+n, bytes+n*f.Bytes/int64(f.Records)
	}
	return records, bytes
}

// estimate is what a round of a queue may free, and what it probably keeps, in bytes.
type estimate struct {
	*queue
	garbage, live int64
}

// estimate reads no file. It assumes that each new record replaces an old one of its own size, or of the average size if that is more.
func (q *queue) estimate() estimate {
	files, floor := q.log.Files(), q.floor()
	size := func(at int64) (records, bytes int64) {
		records, bytes = copiesFrom(files, at)
		return records, bytes + records*recordCost
	}
	_, all := size(0)
	records, served := size(floor)
	newRecords, newBytes := size(max(floor, q.log.Covered()))
	live, replaced := served-newBytes, int64(0)
	if old := records - newRecords; old > 0 {
		replaced = min(old, newRecords) * (live / old)
	}
	return estimate{q, all - served + max(newBytes, replaced), live}
}

func (e estimate) worthARound() bool { return fairShare*e.garbage >= e.live }

// HasGarbage reports whether some queue has more garbage than the limit, and enough to be worth a round.
func (s *Service) HasGarbage() bool {
	return slices.ContainsFunc(s.compacted(), func(q *queue) bool {
		e := q.estimate()
		return e.garbage > s.maxGarbage.Load() && e.worthARound()
	})
}

// collectGarbage runs the rounds that garbage or [Service.Hurry] calls for, until ctx ends. It sleeps while the files stay the same.
func (s *Service) collectGarbage(ctx context.Context) {
	for {
		var again <-chan time.Time
		if s.collect(ctx) {
			again = time.After(tickEvery)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.grown:
		case <-again:
		}
	}
}

// collect runs the rounds that are due, the one with the most garbage first. It reports whether one has to wait.
func (s *Service) collect(ctx context.Context) (waits bool) {
	hurried := s.hurried.Swap(false)
	if hurried {
		_ = s.copyNew(ctx) // its own loop reports a failure
	}
	var queues []estimate
	var total int64 // without the queues that are not worth a round, or the others would get one for each message
	for _, q := range s.compacted() {
		e := q.estimate()
		asked := hurried || q.pace.hurried
		q.pace.hurried = asked && e.garbage > 0
		if e.worthARound() {
			total += e.garbage
		}
		queues = append(queues, e)
	}
	slices.SortStableFunc(queues, func(a, b estimate) int { return cmp.Compare(b.garbage, a.garbage) })
	exceeded := s.maxGarbage.Load() > 0 && total > s.maxGarbage.Load()
	for _, e := range queues {
		overLimit := exceeded && e.worthARound() && total > s.maxGarbage.Load()/2 // the rounds go on down to half the limit
		due := e.pace.hurried || overLimit
		pause := e.pace.failures
		if !e.worthARound() {
			pause = max(pause, hurryEvery)
		} else {
			total -= e.garbage
			if !exceeded {
				pause = max(pause, tickEvery)
			}
		}
		if due && time.Since(e.pace.last) < pause {
			waits = true
		} else if due && ctx.Err() == nil {
			worked := e.collectNow(ctx)
			waits = waits || !worked
		}
	}
	return waits
}

// collectNow runs a round over all copies, and reports whether it has worked. A failure may be costly, so each doubles the pause.
func (q *queue) collectNow(ctx context.Context) bool {
	err := q.rewriting.Do(ctx, func() error {
		if !q.Has(q.name.Topic) { // it was deleted meanwhile
			return nil
		}
		removeErr := q.wrap(q.remove(ctx, q.floor(), true))
		roundErr := q.roundsToEnd(ctx, (*queue).youngFrom, q) // it does not depend on the removal, and may make room for it
		return cmp.Or(removeErr, roundErr)
	})
	if err == nil {
		q.pace = pace{last: time.Now()}
		return true
	}
	if q.pace.failures == 0 && q.stopped(ctx) == nil {
		q.opts.Logger.Error("compaction failed", "err", err)
	}
	q.pace.last, q.pace.failures = time.Now(), min(max(2*q.pace.failures, 2*tickEvery), 5*hurryEvery)
	return false
}

// SetGarbage changes Options.Garbage.
func (s *Service) SetGarbage(bytes int64) { s.maxGarbage.Store(bytes) }
