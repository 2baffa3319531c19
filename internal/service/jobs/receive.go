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
	// The request reads the topic's queues with ids from FirstQueue up to, but without, EndQueue. EndQueue 0 means all.
	// Retries go to any request. In an ordered group they belong to the queue of their original.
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
	// fewQueues is the number of queues up to which a group may visit all of them for one request.
	fewQueues = 128
)

// Receive waits for at least one job. The result uses the memory of room, which may be nil.
func (q *Queue) Receive(ctx context.Context, req *Request, room []Delivery) ([]Delivery, error) {
	for foundNothing := false; ; {
		g, err := q.current(ctx)
		if err != nil {
			return nil, err
		}
		thorough := foundNothing || g.wantsAllPuts(req)
		if thorough {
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
		r, woken := round{group: g, Request: *req, got: room[:0], thorough: thorough}, q.alarm(req)
		r.Max = granted
		g.lockSoon()
		if !g.recentlyActive.Load() { // it may have had no tick for long
			g.forgetDeletedLimit()
		}
		err = r.search(ctx, q)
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
		case !thorough:
			foundNothing = true
		case len(failed) == 0:
			return nil, nil
		}
	}
}

// wantsAllPuts reports whether a request should see each put that has returned, and not only those in the group's news. That
// fills its answer, but costs a look at each queue.
func (g *group) wantsAllPuts(req *Request) bool {
	if req.Priority.Factor > 0 {
		return true
	}
	wantsMore := req.Max > 1 || req.NoWait
	return wantsMore && !g.manyQueues.Load()
}

// round is one search for jobs.
type round struct {
	*group
	Request
	now          int64
	got          []Delivery
	counted      []*job // their attempts must be stored first
	taker        *taker // of its jobs, or nil
	run          run
	thorough     bool // it does not rely on the news
	stays        bool // the next round must begin with the present queue
	bytes, skips int
	again        bool  // the next round may find something without a wait
	failure      error // of a queue that cannot be read now
}

func (r *round) search(ctx context.Context, q *Queue) error {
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
	if r.firstDue(r.now) != nil {
		r.again = true
		_ = r.expire(ctx, r.now) // after a failure the jobs come again in place
		return nil
	}
	if r.AttemptID != "" && r.order == InRuns {
		r.repeat()
		if len(r.got) > 0 {
			return nil
		}
	}
	r.readNews()
	if r.thorough {
		r.findUnread()
	}
	switch {
	case r.order != Unordered && !r.lineUp(ctx):
	case r.order == Unordered && r.lot < r.Priority.Factor:
		r.collectByPriority()
	default:
		r.collect()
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

// collect reads the active queues in turn.
func (r *round) collect() {
	for n := r.activeQueues.len(); n > 0 && !r.full(); n-- {
		if gq := r.activeQueues.first(); gq.active && r.reads(gq) {
			r.takeFrom(gq)
		}
		if !r.stays {
			r.rotate()
		}
	}
}

// takeFrom hands out the jobs of a queue. The queue stays active unless it has none left that could start.
func (r *round) takeFrom(gq *groupQueue) {
	if !gq.IsRead() { // only check points lead to its messages
		r.takeReady(gq)
		gq.active = gq.firstReady() != nil
		return
	}
	if len(gq.overtakers) > 0 {
		r.reviveOvertakers(gq)
	}
	r.takeReady(gq)
	if unreadable := r.failure != nil && gq.firstReady() != nil; unreadable { // it must not fill the memory
		return
	}
	if leftToLineUp := r.order != Unordered && gq.From != pops.FromTopic; leftToLineUp {
		gq.active = gq.firstReady() != nil || !r.hasCaughtUp(gq)
		return
	}
	gq.active = !r.takeNew(gq) || gq.firstReady() != nil
}

// takeReady hands out the waiting jobs that have no key. One that cannot start now lets the others pass.
func (r *round) takeReady(gq *groupQueue) {
	for n := gq.ready.len(); n > 0 && !r.full(); n-- {
		j := gq.firstReady()
		if j == nil {
			return
		}
		if taken := r.takeAgain(j); !taken && !r.stays {
			gq.ready.push(gq.ready.pop())
		}
	}
}

// takeAgain reports whether a waiting job has left that state.
func (r *round) takeAgain(j *job) bool {
	if j.claimed {
		return false
	}
	if j.comesAlone() && len(r.got) > 0 { // the next round starts with it, or it would starve and hold the group's offset back
		r.Max, r.stays = len(r.got), true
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
	case reader.IsGone(err) && j.hasPoint():
		j.condition = missing
		r.endSoon(j)
	case reader.IsGone(err):
		r.reportLoss(j.gq, j.offset, err)
		r.remove(j)
	case err != nil:
		r.failure = err
		return false
	case r.passesOver(j, &d.Message):
		j.condition = removed
		r.endSoon(j)
	default:
		r.handOut(j, d, !j.inLine() || r.mayHaveRun(j))
	}
	return true
}

// passesOver applies the request's filter to a message that retention has recorded behind a blocked job.
func (r *round) passesOver(j *job, m *message.Message) bool {
	isNew := j.inLine() && !j.gq.HasRetries()
	return isNew && r.order == ByQueue && r.Match != nil && !r.Match(m)
}

// mayHaveRun is isSuspect for a job that has waited for its first attempt.
func (g *group) mayHaveRun(j *job) bool {
	if j.hasPoint() {
		return g.unclean && j.physical < g.started.Load()
	}
	return j.hasMark() || g.isSuspect(j.gq, j.offset, j.physical)
}

// takeNew hands out the jobs of a queue's keys, and the messages from gq.next on. It reports whether it has left nothing that could
// start. The queue is then activated again by its growth, or by the end of a job.
func (r *round) takeNew(gq *groupQueue) (drained bool) {
	q := r.store.Reader().Queue(gq.topic, gq.ID)
	first, end := r.store.Visible(q)
	if gq.next < first {
		if err := r.store.Reader().RepairMin(q); err != nil {
			r.failure = err
			return false
		}
		first, end = r.store.Visible(q)
	}
	r.touch(gq)
	hasLines := r.order != Unordered && gq.From == pops.FromTopic
	lostAt := int64(-2) // one search covers a run of lost copies
	for gq.next = max(gq.next, first); !r.full(); gq.next++ {
		switch {
		case hasLines && !r.takeLines(gq, end):
			return false
		case gq.next >= end:
			drained = r.hasCaughtUp(gq)
			r.again = r.again || !drained // the queue has grown before the group has asked for news of it
			return drained
		case gq.done[gq.next] || gq.jobs[gq.next] != nil:
			continue
		case !r.mayRead(gq):
			return r.order != ByKey // a crowded group has no event for the room that it gains
		}
		switch err := r.takeNext(gq, q); {
		case err == nil:
		case errors.Is(err, errFenced):
			return false
		case r.isLostCopy(gq, gq.next, err):
			if lostAt != gq.next-1 {
				r.replaceSoon(r.addLostJob(gq, gq.next))
			}
			lostAt = gq.next
		case errors.Is(err, mappedfile.ErrCorrupt):
			r.reportLoss(gq, gq.next, err)
		case reader.IsGone(err):
			r.skips++
		default:
			r.failure = err
			return false
		}
	}
	return false
}

// replaceSoon makes a job due whose retry copy is lost. The group's offset waits at it until it has a new copy.
func (r *round) replaceSoon(j *job) {
	j.condition = lost
	r.endSoon(j)
}

// endSoon leaves a job to the next round, which writes what ends it.
func (r *round) endSoon(j *job) {
	r.skips++
	r.again = true
	r.schedule(j, due, r.now)
}

var errFenced = errors.New("retention may be deleting the message")

// takeNext hands out the message at gq.next, or lets it wait in its line, or passes over it.
func (r *round) takeNext(gq *groupQueue, q *consumequeue.Queue) error {
	isCopy := gq.From != pops.FromTopic
	u, err := unitAt(q, gq.next)
	switch {
	case err != nil:
		return err
	case u.Valid() && r.stopsAtFence(u.PhysicalOffset):
		return errFenced
	case !isCopy && r.Code != nil && u.Valid() && !r.Code(u.TagsCode):
		r.skips++
		return nil
	}
	d := r.next()
	d.unit = u
	count := r.isSuspect(gq, gq.next, u.PhysicalOffset)
	needsContentNow := isCopy || r.Match != nil || count || r.order == InRuns || r.order == ByKey
	if !needsContentNow && u.Valid() {
		d.unread = q
	} else if err := r.readUnit(gq.From, q, gq.next, &d.unit, &d.Stored); err != nil {
		return err
	}
	linesUp := isCopy && r.order != Unordered // lineUp reads it, and takeAgain checks it
	if d.unread == nil && !linesUp {
		if err := r.check(&d.Stored); err != nil {
			return err
		}
	}
	if !isCopy && r.Match != nil && !r.Match(&d.Message) {
		r.skips++
		return nil
	}
	j := r.add(gq, gq.next)
	j.learn(&d.unit, &d.Message)
	if mayStart := r.joinNew(j, d); mayStart && !linesUp {
		r.handOut(j, d, count)
		return nil
	}
	j.since, j.deadline = r.now, r.now
	r.wait(j)
	r.skips++
	return nil
}

// joinNew gives a fresh job its line, and reports whether the order lets it start.
func (r *round) joinNew(j *job, d *Delivery) bool {
	var l *line
	place := j.rank()
	switch {
	case r.order == Unordered:
	case d.unread != nil:
		l = r.lines.lineOf(j.gq, 0)
	default:
		l, place = r.lineFor(&d.Stored), d.rank
	}
	if l != nil {
		r.join(j, l, place)
	}
	return l.admits(place, r.runIn(l, j.gq))
}

// isSuspect reports whether a dead process may have worked on the message at a queue offset and a physical offset.
func (g *group) isSuspect(gq *groupQueue, at, physical int64) bool {
	switch {
	case !g.unclean:
		return false
	case gq.From != pops.FromTopic:
		return true
	}
	return at < gq.suspect && physical < g.started.Load()
}

// handOut starts the next attempt of a job, or makes an exhausted job due.
func (r *round) handOut(j *job, d *Delivery, count bool) {
	alone := j.comesAlone()
	j.since, j.issued, j.taker = r.now, r.now, nil
	if r.needsDeadLetter(j) {
		r.endSoon(j)
		return
	}
	if count {
		r.counted = append(r.counted, j)
	}
	if alone {
		r.Max = 1 // if it kills the process again, no other job of this call gets the blame
	}
	r.start(j, r.now+millis(r.Invisible))
	r.extendRun(j)
	r.deliver(j, d)
}

func (r *round) deliver(j *job, d *Delivery) {
	d.Attempt, d.Lease = j.attempt(), Lease{r.queue, r.group, j, j.offset, j.lease, j.gq.ID}
	d.source, d.since, d.deadline = j.gq.From, j.since, j.deadline
	d.unit.PhysicalOffset, d.unit.Size = j.physical, j.size
	isRemote := r.Holder != nil || r.AttemptID != ""
	if isRemote && r.taker == nil {
		r.taker = &taker{r.AttemptID, r.Holder, millis(r.Invisible)}
	}
	j.taker = r.taker
	if j.isRenewed() {
		r.keepRenewed(j)
	}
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
