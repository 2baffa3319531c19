package consumer

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/message"
)

// entry is a cached message. It is done once it has been consumed, sent back or abandoned.
type entry struct {
	m        *message.Received
	done     bool
	started  bool
	kept     bool          // its listener has called SendBack, and no broker has taken it
	failures int32         // number of failed send-backs
	begun    time.Duration // when its listener was called, if started; see Consumer.now
}

// queueState caches one assigned queue's messages between the pulls and the listener. Its methods may be called from many
// goroutines. Java: ProcessQueue.
type queueState struct {
	queue Queue
	sub   atomic.Pointer[client.Subscription]

	ctx    context.Context // ends when the queue is released or the consumer stops
	cancel context.CancelFunc
	work   sync.WaitGroup // the pull loop, and an orderly consumer's listener and save loops
	pulled chan struct{}  // holds a token for the save loop after a pull with messages

	// at is the offset to commit, or -1 if there is none. Only a reset lowers it.
	at atomic.Int64
	// minOffset and maxOffset are the queue's bounds from the last pull response.
	minOffset, maxOffset atomic.Int64
	// from is the broker id that the last response suggested for pulls.
	from atomic.Int64
	// lockedAt is when the broker last confirmed the lock of an orderly listener, Unix nanoseconds; 0: not locked.
	lockedAt atomic.Int64
	// badPulls counts the consecutive responses that ended at a damaged record. Only the pull loop uses it.
	badPulls int
	// isNew is true from a start without a stored offset until a broker serves a pull. Only the pull loop uses it.
	isNew bool
	// size follows the responses. Only the pull loop uses it.
	size pullSize
	// reported is when a failed pull was last reported. Only the pull loop uses it.
	reported time.Time
	// checkedBy is the address of the broker that has accepted the SQL92 filter in checked. Only the pull loop uses them.
	checked, checkedBy string
	// inRing is true while the queue waits for a turn. The lock of turns guards it.
	inRing bool

	mu      sync.Mutex
	next    int64              // the offset of the next pull
	epoch   int64              // incremented by each reset
	abort   context.CancelFunc // cancels the current pull; may be nil
	paused  bool               // no pulls
	entries []entry            // in queue order; entries before head are done
	front   int
	base    int64            // sequence number of entries[0]
	count   int              // messages that are not done
	bytes   int64            // their total body size
	last    int64            // highest queue offset added so far
	aside   map[int64]*entry // messages waiting for a retry, by number; included in count and bytes
	unread  int64            // last negative number assigned by keepAside
	// unclaimed holds the messages that wait for a worker, oldest first. An orderly consumer has none.
	unclaimed []run
	// room rings when pulls may continue, and arrived when a message is added.
	room, arrived wait.Bell
	// drained rings when count has fallen to half.
	drained wait.Bell
	half    int
}

func newQueueState(ctx context.Context, q Queue, s *client.Subscription, offset int64, stored bool) *queueState {
	p := &queueState{queue: q, isNew: !stored, next: offset, last: offset - 1, pulled: make(chan struct{}, 1)}
	p.sub.Store(s)
	p.ctx, p.cancel = context.WithCancel(ctx)
	p.at.Store(offset)
	return p
}

// dropped reports whether the queue was released.
func (p *queueState) dropped() bool { return p.ctx.Err() != nil }

// beginPull returns the context, offset and epoch of the next pull. A reset or a pause cancels the context.
func (p *queueState) beginPull(timeout time.Duration) (ctx context.Context, end context.CancelFunc, offset, epoch int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ctx, p.abort = context.WithTimeout(p.ctx, timeout)
	return ctx, p.abort, p.next, p.epoch
}

// addPulled caches a pull's messages, skips duplicates and sets the next pull offset. It returns the added messages and
// the number of the first. It adds nothing and returns false after a reset, pause or release.
func (p *queueState) addPulled(epoch, next int64, list []*message.Received) (number int64, added []*message.Received, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if epoch != p.epoch || p.paused || p.dropped() {
		return 0, nil, false
	}
	p.next = next
	for len(list) > 0 && list[0].QueueOffset <= p.last {
		list = list[1:]
	}
	number = p.base + int64(len(p.entries))
	for _, m := range list {
		p.entries = append(p.entries, entry{m: m})
		p.count++
		p.bytes += int64(len(m.Body))
		p.last = m.QueueOffset
	}
	if len(list) > 0 {
		p.arrived.Ring()
		wait.Signal(p.pulled)
	}
	if p.count == 0 {
		p.commit(next) // the skipped messages were filtered out
	}
	return number, list, true
}

// reset drops the cache and continues at offset. The results of running listeners are ignored.
func (p *queueState) reset(offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resetLocked(offset)
}

// resetIn resets the queue unless another reset has ended the epoch.
func (p *queueState) resetIn(epoch, offset int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if epoch == p.epoch {
		p.resetLocked(offset)
		return true
	}
	return false
}

func (p *queueState) resetLocked(offset int64) {
	p.epoch++
	p.base += int64(len(p.entries))
	clear(p.entries)
	clear(p.aside)
	p.unclaimed = nil
	p.entries, p.front, p.count, p.bytes = p.entries[:0], 0, 0, 0
	p.next, p.last = offset, offset-1
	p.at.Store(offset)
	if p.abort != nil {
		p.abort()
	}
	p.room.Ring()
	p.drained.Ring()
}

// empty reports whether the cache is empty or the epoch has ended. Otherwise it returns a channel to wait on.
func (p *queueState) empty(epoch int64) (<-chan struct{}, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count == 0 || epoch != p.epoch {
		return nil, true
	}
	return p.room.Listen(), false
}

// pause stops or resumes pulling.
func (p *queueState) pause(paused bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.paused = paused
	if paused && p.abort != nil {
		p.abort()
	}
	p.room.Ring()
}

// markStarted records that the listener starts on messages. It returns false if any is already done or was dropped by a
// reset.
func (p *queueState) markStarted(r run, now time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.markStartedLocked(r, now)
}

func (p *queueState) markStartedLocked(r run, now time.Duration) bool {
	for i := range r.messages {
		e := p.entry(r.number + int64(i))
		if e == nil {
			return false
		}
		e.started, e.kept, e.begun = true, false, now
	}
	return true
}

// entry returns the entry with the given number, or nil if the message is done or was dropped by a reset. The caller holds mu.
func (p *queueState) entry(number int64) *entry {
	i := number - p.base
	if i >= int64(p.front) && i < int64(len(p.entries)) && !p.entries[i].done {
		return &p.entries[i]
	}
	return p.aside[number]
}

// markConsumed finishes n messages, starting at number, and advances the commit offset. It leaves out the kept ones. It returns
// how many it has finished.
func (p *queueState) markConsumed(number int64, n int) (done int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range int64(n) {
		if e := p.entry(number + i); e != nil && !e.kept {
			p.finish(number+i, e)
			done++
		}
	}
	if done > 0 {
		p.dropDone()
	}
	return done
}

// markDone finishes a message that was sent back or abandoned, and advances the commit offset.
func (p *queueState) markDone(number int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e := p.entry(number); e != nil {
		p.finish(number, e)
		p.dropDone()
	}
}

// finish takes an entry out of the counts. The caller holds mu.
func (p *queueState) finish(number int64, e *entry) {
	e.done = true
	delete(p.aside, number)
	p.count--
	p.bytes -= int64(len(e.m.Body))
}

// dropDone removes the done entries at the head, advances the commit offset and wakes the pull loop. The caller holds mu.
func (p *queueState) dropDone() {
	for p.front < len(p.entries) && p.entries[p.front].done {
		p.entries[p.front] = entry{}
		p.front++
	}
	p.advance()
	p.room.Ring()
	if p.count <= p.half {
		p.drained.Ring()
	}
}

// advance raises the commit offset to the oldest unfinished message and compacts entries. The caller holds mu.
func (p *queueState) advance() {
	offset := p.last + 1
	if p.front < len(p.entries) {
		offset = p.entries[p.front].m.QueueOffset
	}
	if len(p.aside) > 0 { // even an empty loop over a map is slow
		for _, e := range p.aside {
			offset = min(offset, e.m.QueueOffset)
		}
	}
	p.commit(offset)
	if p.front > len(p.entries)/2 {
		n := copy(p.entries, p.entries[p.front:])
		clear(p.entries[n:])
		p.entries = p.entries[:n]
		p.base += int64(p.front)
		p.front = 0
	}
}

// commit raises the commit offset. It never lowers it. The caller holds mu.
func (p *queueState) commit(offset int64) {
	if offset > p.at.Load() {
		p.at.Store(offset)
	}
}

// limits bounds one queue's cache.
type limits struct {
	count int
	bytes int64
	span  int64 // range of queue offsets; 0 means unlimited
}

// leastShare is how many bytes a queue may prefetch, however many others there are. It is one large pull.
const leastShare = 1 << 20

// full reports whether pulls must wait, and if so returns a channel to wait on. A queue whose messages wait for a worker shares
// l.bytes with the member's other queues. Otherwise a slow listener would let each of them fill up.
func (p *queueState) full(l limits, queues int) (<-chan struct{}, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.unclaimed) > 0 {
		share := max(l.bytes/int64(max(queues, 1)), leastShare)
		l.bytes = min(l.bytes, share)
	}
	holdsTooMuch := p.count > l.count || p.bytes > l.bytes
	tooFarAhead := func() bool { return l.span > 0 && p.span() > l.span }
	if p.paused || holdsTooMuch || tooFarAhead() {
		return p.room.Listen(), true
	}
	return nil, false
}

// span returns the offset range of the cached messages. The caller holds mu.
func (p *queueState) span() int64 {
	if p.front == len(p.entries) {
		return 0
	}
	return p.last - p.entries[p.front].m.QueueOffset
}

// peek returns up to n consecutive unfinished messages from the head, and the number of the first. If there are none, it
// returns a channel to wait on.
func (p *queueState) peek(n int) (number int64, list []*message.Received, arrived <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := p.front; i < len(p.entries) && len(list) < n && !p.entries[i].done; i++ {
		list = append(list, p.entries[i].m)
	}
	if len(list) == 0 {
		return 0, nil, p.arrived.Listen()
	}
	return p.base + int64(p.front), list, nil
}

// overdue returns a message whose listener started before the given time. It checks only the head and the messages set
// aside.
func (p *queueState) overdue(before time.Duration) (number int64, m *message.Received) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for number, e := range p.aside {
		if number >= 0 && e.begun < before {
			return number, e.m
		}
	}
	if p.front == len(p.entries) {
		return 0, nil
	}
	if e := &p.entries[p.front]; e.started && e.begun < before {
		return p.base + int64(p.front), e.m
	}
	return 0, nil
}

// isDone reports whether a message is done or was dropped by a reset.
func (p *queueState) isDone(number int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.entry(number) == nil
}
