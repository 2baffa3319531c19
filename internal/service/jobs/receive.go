package jobs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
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
	// Thorough looks at all queues, however many they are. It also waits for due retries, and while retention keeps messages back.
	Thorough bool
	// Holder, if set, has the invisible time renewed until it ends, for up to three hours.
	Holder context.Context
	// Handler, if set, gets the job. Max must be 1.
	Handler *Handler
	// Resumable gives each attempt a time of its own, for Delivery.Ticket.
	Resumable bool
	// Durable records the jobs, and waits for the disk under any sync policy.
	Durable bool
	// InRuns lets an ordered group hand out several jobs of a key; see runs.go.
	InRuns bool
	// Picky must be set if other waiting requests may read other queues. Every change then wakes this one.
	Picky bool
}

func (r *Request) reads(gq *board.Queue) bool {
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
	// MostWhenCrowded is the number of open jobs at which a group stops reading in a store that is far past its limit.
	// With fewer, some jobs that keep failing would hold up those that could make room.
	MostWhenCrowded = 32
)

// Receive waits for at least one job. The result uses the memory of room, which may be nil.
func (q *Queue) Receive(ctx context.Context, req *Request, room []Delivery) ([]Delivery, error) {
	for foundNothing, awaitedCopies := false, false; ; {
		g, err := q.Current(ctx)
		if err != nil {
			return nil, err
		}
		thorough := foundNothing || g.wantsAllPuts(req)
		if thorough {
			_ = g.Store.WaitTopics(ctx, q.read) // what is in the queues stays readable
		}
		crowded := g.Store.Room().AwaitCeiling(ctx)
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
			q.sleep(ctx, g, nil, changed, time.After(delay))
			continue
		}
		r, woken := round{Group: g, Request: *req, got: room[:0], thorough: thorough, crowded: crowded}, q.alarm(req)
		r.Max = granted
		g.lockSoon()
		if !g.recentlyActive.Load() { // it may have had no tick for long
			g.forgetDeletedLimit()
		}
		err = r.search(ctx, q)
		r.copies = g.copiedTo
		g.keepActive()
		g.reading.RLock()
		g.mu.Unlock()
		failed := r.readMessages()
		g.reading.RUnlock()
		for _, l := range failed {
			l.Undo() // the next round reads the message again, and reports the failure
		}
		if len(r.got) > 0 {
			err = r.awaitSync(ctx)
		}
		g.Throttle.Return(g.Name, granted-len(r.got))
		if len(r.got) > 0 {
			q.wake() // there may be more
			return r.got, nil
		}
		if mayEnd := req.NoWait || !errors.Is(err, commitlog.ErrSyncTimeout); err != nil && mayEnd {
			q.wake()
			return nil, err
		}
		switch {
		case r.again:
		case !req.NoWait && crowded: // no event tells that there is room again
			q.sleep(ctx, g, woken, changed, time.After(tickEvery))
		case !req.NoWait:
			q.follows.Do(q.followPuts)
			q.sleep(ctx, g, woken, changed, nil)
		case r.fenced && req.Thorough:
			time.Sleep(time.Millisecond)
		case !thorough:
			foundNothing = true
		case req.Thorough && !awaitedCopies && r.copies > g.Store.Reader().Dispatched():
			awaitedCopies = true
			_ = g.Store.WaitReadable(ctx) // if dispatch is stalled, the retries come later
		case len(failed) == 0:
			return nil, nil
		}
	}
}

// WaitWritten waits until the group's queues have each put that has returned, also one in the write buffer.
func (q *Queue) WaitWritten(ctx context.Context) error {
	store := q.Service.Store
	_, end := store.Reader().Bounds()
	return cmp.Or(store.Reader().Unstage(end), store.WaitTopics(ctx, q.read))
}

// WaitPuts is WaitWritten that includes the timers. A full disk may keep the newest puts out of their queues.
func (q *Queue) WaitPuts(ctx context.Context) error {
	store := q.Service.Store
	_, end := store.Reader().Bounds()
	if err := cmp.Or(store.Reader().Unstage(end), store.WaitPuts(ctx)); !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return nil
}

// wantsAllPuts reports whether a request should see each put that has returned, and not only those in the group's news. That
// fills its answer, but costs a look at each queue.
func (g *Group) wantsAllPuts(req *Request) bool {
	if req.Priority.Factor > 0 || req.Thorough {
		return true
	}
	wantsMore := req.Max > 1 || req.NoWait
	return wantsMore && !g.manyQueues.Load()
}

// round is one search for jobs.
type round struct {
	*Group
	Request
	now             int64
	got             []Delivery
	counted         []*board.Job // their attempts must be stored first
	taker           *board.Taker // of its jobs, or nil
	run             run
	thorough        bool // it does not rely on the news
	crowded         bool // the open jobs fill the store
	stays           bool // the next round must begin with the present queue
	yields, yielded bool // see collectInTurns
	fenced          bool // it has stopped at the fence
	bytes, skips    int
	again           bool  // the next round may find something without a wait
	failure         error // of a queue that cannot be read now
	follows         int64 // physical offset after the ends of the earlier jobs of its keys
	copies          int64 // physical offset after the group's last retry copies, or 0
	announced       int64 // physical offset after the records that count its attempts
	unacked         error // why the log lacks the end of an earlier job of their keys, or a durable request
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
	r.now = r.Store.Now()
	if r.FirstDue(r.now) != nil {
		r.again = true
		_ = r.expire(ctx, r.now) // after a failure the jobs come again in place
		return nil
	}
	if r.AttemptID != "" && r.Order == board.InRuns {
		r.repeat()
		if len(r.got) > 0 {
			return nil
		}
	}
	r.readNews()
	if r.thorough {
		r.findUnread()
	}
	if linedUp := r.Order == board.Unordered || r.lineUp(ctx); linedUp {
		r.collectInTurns()
	}
	if len(r.got) > 0 {
		r.lot = nextLot(r.lot)
		if !r.Durable { // else the records of the jobs take those along
			r.unacked = r.commitEarlierAcks(ctx)
		}
		if r.Order != board.Unordered { // any edit may have ended an earlier job
			r.follows = r.written
		}
		if r.unacked == nil { // else the jobs go back, and use no attempt
			r.announce(ctx)
		}
	}
	r.again = r.again || r.full()
	return r.failure
}

// awaitSync waits for the records on which the round's jobs rest. If the end of an earlier job of their keys may be lost, or a durable
// request is not, it takes the jobs back. Any other failure only loses the count of their attempts. The caller does not hold mu.
func (r *round) awaitSync(ctx context.Context) error {
	if r.Durable && r.unacked == nil {
		r.unacked = r.AwaitDisk(ctx)
	}
	if err := r.awaitRecords(ctx, r.follows, r.unacked); err != nil {
		for i := range r.got {
			r.got[i].Undo()
		}
		clear(r.got)
		r.got, r.again = r.got[:0], true
		return err
	}
	return r.awaitRecords(ctx, r.announced, nil)
}

// awaitRecords waits until the log is durable up to a physical offset, unless writing has failed. It reports either failure.
func (r *round) awaitRecords(ctx context.Context, end int64, err error) error {
	if err == nil && end > 0 {
		err = r.Store.AwaitSync(ctx, end)
	}
	if err != nil && ctx.Err() == nil {
		r.Complain(err)
	}
	return err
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

// handOut starts the next attempt of a job, or makes an exhausted job due.
func (r *round) handOut(j *board.Job, d *Delivery, count bool) {
	if r.followsReplaced(j, d) {
		return
	}
	alone := j.ComesAlone()
	r.tookReturned = r.tookReturned || j.IsReturned()
	j.Since = r.timeOfAttempt(j)
	j.Issued, j.Taker = j.Since, nil
	if r.NeedsDeadLetter(j) {
		r.endSoon(j)
		return
	}
	if len(r.died) > 0 {
		delete(r.died, r.placeOf(j))
	}
	if count || r.Durable {
		r.counted = append(r.counted, j)
	}
	if alone {
		r.Max = 1 // if it kills the process again, no other job of this call gets the blame
	}
	r.Start(j, r.now+millis(r.Invisible))
	r.extendRun(j)
	r.deliver(j, d)
}

func (r *round) deliver(j *board.Job, d *Delivery) {
	d.Attempt, d.Lease = j.Attempt(), r.leaseOn(r.queue, j)
	d.source, d.since, d.deadline = j.Queue.From, j.Since, j.Deadline
	d.unit.PhysicalOffset, d.unit.Size = j.Physical, j.Size
	d.LastError = cmp.Or(j.LastError, d.LastError)
	j.Taker = r.takerOfJobs()
	if r.Holder != nil {
		r.KeepRenewed(j)
	}
	r.got = r.got[:len(r.got)+1]
	r.bytes += int(j.Size)
}

// takerOfJobs returns the taker of the round's jobs, or nil.
func (r *round) takerOfJobs() *board.Taker {
	isRemote := r.Holder != nil || r.AttemptID != ""
	switch {
	case r.Handler != nil:
		return (*board.Taker)(r.Handler)
	case isRemote && r.taker == nil:
		r.taker = &board.Taker{AttemptID: r.AttemptID, Holder: r.Holder, Invisible: millis(r.Invisible)}
	}
	return r.taker
}

// announce stores what lets the next process count the attempts of the round's jobs. A failure only loses that count, so the
// jobs are handed out anyway, even on a full disk, unless the request is durable.
func (r *round) announce(ctx context.Context) {
	g := r.Group
	if g.heldSince == 0 && g.queue != nil && g.queue.remembers() {
		g.heldSince = r.now
	}
	var limits []pops.Mark
	for i := range r.got {
		if gq := r.got[i].job.Queue; gq.Next > gq.Limit || g.announcedAt < 0 {
			gq.Limit = gq.Next + window
			g.announcedAt = g.Store.Reader().Dispatched()
			limits = append(limits, pops.Mark{Kind: pops.MarkLimit, Queue: gq.QueueKey, Offset: gq.Limit, Since: g.heldSince})
		}
	}
	if len(limits)+len(r.counted) == 0 {
		return
	}
	e := g.NewEdit()
	e.Marks = limits
	if len(limits) > 0 {
		g.pauses++ // other receivers rely on the limits
		defer g.resume()
		e.Then(func() { g.announcedAt = e.draft.End() - 1 })
	}
	for _, j := range r.counted {
		if r.Durable {
			e.Record(j, j.Until(j.Deadline))
		} else {
			e.countAttempt(j)
		}
	}
	err := e.Commit(ctx)
	switch {
	case r.Durable:
		r.unacked = err
	case cmp.Or(ctx.Err(), g.term.Err()) == nil:
		g.Complain(err)
	}
	r.announced = g.written
}

// millis rounds up, so that no job comes early.
func millis(d time.Duration) int64 { return (d + time.Millisecond - 1).Milliseconds() }

// followPuts ends the rests of dispatch that would delay a job, until the queue closes. It runs when the first receiver waits, so
// a queue that is only used for puts does not slow them.
func (q *Queue) followPuts() { context.AfterFunc(q.open, q.Service.Store.Follow()) }

// wake lets a receiver look for jobs. The queue may be nil.
func (q *Queue) wake() {
	if q != nil {
		signal(q.woken)
		q.wokenAll.Ring()
	}
}

// alarm returns the channel that wakes a request if its next round finds nothing.
func (q *Queue) alarm(r *Request) <-chan struct{} {
	if r.Picky && !r.NoWait {
		return q.wokenAll.Listen()
	}
	return q.woken
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Sleep waits for an event or a time, while the queue has its group.
func (q *Queue) Sleep(ctx context.Context, g *Group, event <-chan struct{}, d time.Duration) {
	q.sleep(ctx, g, event, nil, time.After(d))
}

// sleep lets a receiver wait. A group that is paused or over its rate has a delay instead of woken.
func (q *Queue) sleep(ctx context.Context, g *Group, woken, changed <-chan struct{}, delay <-chan time.Time) {
	select {
	case <-delay:
	case <-woken:
	case <-changed:
	case <-ctx.Done():
	case <-q.open.Done():
	case <-g.term.Done():
	}
}
