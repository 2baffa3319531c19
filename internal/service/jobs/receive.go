package jobs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Request asks for jobs.
type Request struct {
	Max       int
	Invisible time.Duration
	// Code and Match select new messages, by tags code and by content. The group passes over the others. Nil selects all.
	Code  func(tagsCode int64) bool
	Match func(*message.Message) bool
	// Admit is called before each search, and after each change of settings. It may change the request, and its error ends it.
	// It may be nil.
	Admit func() error
	// Check may refuse a retry, or any message that Match would see. The message and those after it then wait for another
	// request. Check receives what package origin needs. It may be nil.
	Check func(topic string, p message.Properties) error
	// AttemptID makes a request of an ordered group repeatable: the same id gets the same jobs while they are in flight.
	AttemptID string
	// Runs lets an ordered group hand out several jobs of a queue together. The queue then waits for all of them.
	Runs bool
	// The request reads the topic's queues with ids from FirstQueue up to, but without, EndQueue. EndQueue 0 means all.
	// Retries go to any request.
	FirstQueue, EndQueue int32
	// Priority sets the order of the queues.
	Priority Priority
	// MaxBytes ends the search after the record that reaches it. Default: 64 MiB.
	MaxBytes int
	// NoWait returns no jobs if there are none now.
	NoWait bool
	// Holder, if set, has the invisible time renewed until it ends, for up to three hours.
	Holder context.Context
	// Picky must be set if other waiting requests may read other queues. Every change then wakes this one.
	Picky bool
}

func (r *Request) reads(gq *groupQueue) bool {
	if gq.From != pops.FromTopic || r.EndQueue == 0 {
		return true
	}
	return r.FirstQueue <= gq.ID && gq.ID < r.EndQueue
}

func (r *Request) check(s *Stored) error {
	if r.Check == nil {
		return nil
	}
	return r.Check(s.topic, s.Message.Properties)
}

const (
	// window is how many queue offsets one MarkLimit covers. After a crash, the attempts of these jobs are recorded.
	window = 512
	// maxSkips limits the messages that one round passes over, because it holds the group's lock.
	maxSkips = 4096
	// maxRoundBytes is the default of Request.MaxBytes.
	maxRoundBytes = 64 << 20
)

// Receive waits for at least one job. The result uses the memory of room, which may be nil.
func (q *Queue) Receive(ctx context.Context, req *Request, room []Delivery) ([]Delivery, error) {
	for {
		g, err := q.current(ctx)
		if err != nil {
			return nil, err
		}
		if req.Max > 1 || req.NoWait || req.Priority.Factor > 0 {
			_ = g.store.WaitTopics(ctx, q.read) // what is in the queues stays readable
		}
		changed := g.Throttle.Changed()
		if req.Admit != nil {
			if err := req.Admit(); err != nil {
				q.wake() // this request may have taken the signal for a new message
				return nil, err
			}
		}
		granted, delay, err := g.Throttle.Take(g.Name, req.Max)
		if granted == 0 {
			if err != nil || req.NoWait {
				q.wake()
				return nil, err
			}
			q.holdBack(ctx, g, delay, changed)
			continue
		}
		r, woken := round{group: g, Request: *req, got: room[:0]}, q.alarm(req)
		r.Max = granted
		g.lockSoon()
		if !g.recentlyActive.Load() { // it may have had no tick for long
			g.forgetDeletedLimit()
		}
		err = r.run(ctx, q)
		g.keepActive()
		g.reading.RLock()
		g.mu.Unlock()
		failed := r.readMessages()
		g.reading.RUnlock()
		for _, l := range failed {
			l.Undo() // the next round reads the message again, and reports the failure
		}
		g.Throttle.Return(g.Name, granted-len(r.got))
		if len(r.got) > 0 {
			q.wake() // there may be more
			return r.got, nil
		}
		if err != nil {
			q.wake()
			return nil, err
		}
		switch {
		case r.again:
		case !req.NoWait:
			q.sleep(ctx, g, woken, changed)
		case len(failed) == 0:
			return nil, nil
		}
	}
}

// round is one search for jobs.
type round struct {
	*group
	Request
	now          int64
	got          []Delivery
	counted      []*job   // their attempts must be stored first
	renewal      *renewal // of the Holder
	bytes, skips int
	again        bool  // the next round may find something without a wait
	failure      error // of a queue that cannot be read now
}

func (r *round) run(ctx context.Context, q *Queue) error {
	for r.pauses > 0 {
		if err := r.await(ctx); err != nil {
			return err
		}
	}
	r.again = r.queue != q || r.term.Err() != nil || ctx.Err() != nil
	if r.again {
		return nil
	}
	if err := r.damage; err != nil {
		r.damage = nil
		return err
	}
	r.now = r.store.Now()
	if r.hasDue(r.now) {
		r.again = true
		_ = r.expire(ctx, r.now) // after a failure the jobs come again in place
		return nil
	}
	if r.AttemptID != "" && r.ordered() {
		r.repeat()
		if len(r.got) > 0 {
			return nil
		}
	}
	if r.lot < r.Priority.Factor && !r.ordered() {
		r.collectByPriority()
	} else {
		r.collect()
		if !r.full() && r.discover() {
			r.collect()
		}
	}
	if len(r.got) > 0 {
		r.lot = nextLot(r.lot)
		r.announce(ctx)
	}
	r.again = r.again || r.full()
	return r.failure
}

// readMessages reads the messages that the round has only reserved, and returns the leases of the unreadable ones. That is most of
// a round's work, so it runs without the lock.
func (r *round) readMessages() (failed []Lease) {
	for i := 0; i < len(r.got); {
		if n := r.readBulk(r.got[i:]); n > 0 {
			i += n
		} else if d := &r.got[i]; d.unread == nil || r.readUnit(d.source, d.unread, d.offset, &d.unit, &d.Stored) == nil {
			i++
		} else {
			failed = append(failed, d.Lease)
			r.got = slices.Delete(r.got, i, i+1)
		}
	}
	return failed
}

// next returns the empty place after the round's deliveries. It counts once deliver is called.
func (r *round) next() *Delivery {
	n := len(r.got)
	r.got = append(r.got, Delivery{})[:n]
	return &r.got[:n+1][n]
}

func (r *round) full() bool {
	return len(r.got) >= r.Max || r.bytes >= cmp.Or(r.MaxBytes, maxRoundBytes) || r.skips >= maxSkips || r.damage != nil
}

// collect reads the group's queues in turn. An ordered group first finishes its retry copies, which are older than the rest.
func (r *round) collect() {
	retriesFirst := r.ordered() && r.hasRetries()
	for n := len(r.groupQueues); n > 0 && !r.full(); n-- {
		gq := r.groupQueues[r.cursor]
		r.cursor++
		if r.cursor == len(r.groupQueues) {
			r.cursor = 0
		}
		waitsForRetries := retriesFirst && gq.From == pops.FromTopic
		if waitsForRetries || !r.reads(gq) {
			continue
		}
		if r.Runs && r.ordered() {
			if begun := r.beginRun(gq); !begun {
				continue
			}
		}
		r.takeFrom(gq)
	}
	if retriesFirst && !r.again {
		r.again = !r.hasRetries() // the queues of the topic need not wait any longer
	}
}

func (r *round) takeFrom(gq *groupQueue) {
	r.takeReady(gq)
	stuck := r.failure != nil && len(gq.ready) > 0
	if gq.watched && !stuck { // an unreadable queue must not fill the memory
		r.takeNew(gq)
	}
}

// takeReady hands out the jobs that come again in place.
func (r *round) takeReady(gq *groupQueue) {
	for i := 0; i < len(gq.ready) && !r.full(); {
		j := gq.ready[i]
		ready := !j.finished && j.index < 0 && j.gq == gq
		if ready {
			ready = !r.takeAgain(j)
		}
		switch {
		case ready && r.Runs && r.staysInPlace(j): // no later job of the run may overtake it
			return
		case ready:
			i++
		case i == 0:
			gq.ready = gq.ready[1:]
		default:
			gq.ready = slices.Delete(gq.ready, i, i+1)
		}
	}
}

// takeAgain reports whether a ready job has left that state.
func (r *round) takeAgain(j *job) bool {
	aheadOfItsTurn := r.staysInPlace(j) && j.offset >= j.gq.next
	if j.busy || aheadOfItsTurn {
		return false
	}
	if j.alone && len(r.got) > 0 { // the next round starts with it, or it would starve and hold the group's offset back
		r.Max, r.cursor = len(r.got), slices.Index(r.groupQueues, j.gq)
		return false
	}
	d := r.next()
	err := r.readJob(j, &d.Stored)
	if err == nil {
		err = r.check(&d.Stored)
	}
	switch {
	case r.isLostCopy(j.gq, j.offset, err):
		r.replaceSoon(j)
	case reader.IsGone(err) && len(j.points) > 0:
		r.schedule(j, r.now+retryPause) // its check point needs an acknowledgement
	case reader.IsGone(err):
		r.reportLoss(j.gq, j.offset, err)
		r.remove(j)
	case err != nil:
		r.failure = err
		return false
	default:
		r.handOut(j, d, true)
	}
	return true
}

// takeNew hands out the messages from gq.next on.
func (r *round) takeNew(gq *groupQueue) {
	q := r.store.Reader().Queue(gq.topic, gq.ID)
	first, end := r.store.Visible(q)
	if gq.next < first {
		if err := r.store.Reader().RepairMin(q); err != nil {
			r.failure = err
			return
		}
		first, end = r.store.Visible(q)
		r.again = r.again || gq.next < first // an ordered job before first may be ready
	}
	lostAt := int64(-2) // one search covers a run of lost copies
	for gq.next = max(gq.next, first); gq.next < end && !r.full() && !r.blocked(gq); gq.next++ {
		if gq.done[gq.next] || gq.jobs[gq.next] != nil {
			r.again = true // an ordered job may be ready
			continue
		}
		switch err := r.takeNext(gq, q); {
		case err == nil:
		case errors.Is(err, errFenced):
			return
		case r.isLostCopy(gq, gq.next, err):
			if lostAt != gq.next-1 {
				r.replaceSoon(r.lostJob(gq, gq.next))
			}
			lostAt = gq.next
		case errors.Is(err, mappedfile.ErrCorrupt):
			r.reportLoss(gq, gq.next, err)
		case reader.IsGone(err):
			r.skips++
		default:
			r.failure = err
			return
		}
	}
}

// replaceSoon makes a job due whose retry copy is lost. The group's offset waits at it until it has a new copy.
func (r *round) replaceSoon(j *job) {
	j.lost = true
	r.skips++
	r.again = true
	r.schedule(j, r.now)
}

var errFenced = errors.New("retention may be deleting the message")

func (r *round) takeNext(gq *groupQueue, q *consumequeue.Queue) error {
	fresh := gq.From == pops.FromTopic
	u, err := unitAt(q, gq.next)
	switch {
	case err != nil:
		return err
	case u.Valid() && r.stopsAtFence(u.PhysicalOffset):
		return errFenced
	case fresh && r.Code != nil && u.Valid() && !r.Code(u.TagsCode):
		r.skips++
		return nil
	}
	d := r.next()
	d.unit = u
	count := r.isSuspect(gq, u.PhysicalOffset)
	needsContentNow := !fresh || r.Match != nil || count || r.Runs
	if !needsContentNow && u.Valid() {
		d.unread = q
	} else if err := r.readUnit(gq.From, q, gq.next, &d.unit, &d.Stored); err != nil {
		return err
	} else if err := r.check(&d.Stored); err != nil {
		return err
	}
	if fresh && r.Match != nil && !r.Match(&d.Message) {
		r.skips++
		return nil
	}
	j := r.newJob(gq, gq.next)
	j.learn(&d.unit, &d.Message)
	r.handOut(j, d, count)
	return nil
}

// isSuspect reports whether a dead process may have worked on the next message of a queue, which lies at a physical offset.
func (g *group) isSuspect(gq *groupQueue, physical int64) bool {
	switch {
	case !g.unclean:
		return false
	case gq.From != pops.FromTopic:
		return true
	}
	return gq.next < gq.suspect && physical < g.started.Load()
}

// handOut starts the next attempt of a job, or makes an exhausted job due.
func (r *round) handOut(j *job, d *Delivery, count bool) {
	j.since, j.issued, j.renewal = r.now, r.now, nil
	if r.needsDeadLetter(j) {
		r.schedule(j, r.now)
		r.skips++
		r.again = true
		return
	}
	if count {
		r.counted = append(r.counted, j)
	}
	if j.alone {
		r.Max = 1 // if it kills the process again, no other job of this call gets the blame
	}
	j.tries++
	j.attemptID = r.AttemptID
	j.recorded, j.slow, j.alone, j.adopted, j.refused, j.failed = false, false, false, false, false, false
	r.schedule(j, r.now+millis(r.Invisible))
	r.deliver(j, d)
}

func (r *round) deliver(j *job, d *Delivery) {
	d.Attempt, d.Lease = j.attempt(), Lease{r.queue, r.group, j, j.offset, j.lease, j.gq.ID}
	d.source, d.since, d.deadline = j.gq.From, j.since, j.deadline
	d.unit.PhysicalOffset, d.unit.Size = j.physical, j.size
	if r.Holder != nil && r.renewal == nil {
		r.renewal = &renewal{r.Holder, millis(r.Invisible)}
	}
	j.renewal = r.renewal
	r.got = r.got[:len(r.got)+1]
	r.bytes += int(j.size)
}

// announce stores what lets the next process count the attempts of the round's jobs. A failure only loses that count, so the
// jobs are handed out anyway, even on a full disk.
func (r *round) announce(ctx context.Context) {
	g := r.group
	var limits []pops.Mark
	for i := range r.got {
		if gq := r.got[i].job.gq; gq.next > gq.limit || g.announcedAt < 0 {
			gq.limit = gq.next + window
			g.announcedAt = g.store.Reader().Dispatched()
			limits = append(limits, pops.Mark{Kind: pops.MarkLimit, Queue: gq.QueueKey, Offset: gq.limit})
		}
	}
	if len(limits)+len(r.counted) == 0 {
		return
	}
	e := g.newEdit()
	e.marks = limits
	if len(limits) > 0 {
		g.pauses++ // other receivers rely on the limits
		defer g.resume()
	}
	for _, j := range r.counted {
		e.countAttempt(j)
	}
	if err := e.commit(ctx); err != nil && cmp.Or(ctx.Err(), g.term.Err()) == nil {
		g.complain(err)
	}
}

// millis rounds up, so that no job comes early.
func millis(d time.Duration) int64 { return (d + time.Millisecond - 1).Milliseconds() }
