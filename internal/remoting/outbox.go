package remoting

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// outbox holds the frames that a connection has yet to write. Senders encode frames into it and wait if it is full. One
// writer takes all of them at once, so that the frames of many senders are sent in one write.
type outbox struct {
	limit int           // senders wait above this number of bytes; one frame may exceed it
	wake  chan struct{} // has one token if there is something for the writer

	mu     sync.Mutex
	buf    []byte    // not yet taken by the writer
	spare  []byte    // the next buf, returned by the writer
	queued int64     // bytes put since the start
	room   wait.Bell // rings when buf is taken
	taken  bool      // the writer is writing; it checks buf again afterwards
	lent   bool      // another goroutine is writing: after grab or claim
	ending bool      // no more puts; the writer ends when buf is empty
	err    error     // set by close: the reason why nothing is sent any more

	// written counts the bytes that the network accepted. Only the writer adds to it.
	written atomic.Int64
	// total is the number of waiting bytes of all connections of one server or client. Above most, each connection has a
	// smaller limit.
	total *atomic.Int64
	most  int64
}

// keepBuffer is the size of the largest buffer that a connection keeps. Batches mostly exceed it, and so reuse largeBuffers.
const keepBuffer = 16 << 10

// largeBuffers holds the *[]byte that are too large for a connection to keep.
var largeBuffers sync.Pool

// eagerLimits is how many times the limit may wait to be written before an eager sender has to wait.
const eagerLimits = 32

// crowdedLimit is the limit of one connection, in bytes, if all connections together have too much waiting. A peer that
// reads does not reach it.
const crowdedLimit = 64 << 10

func newOutbox(limit int, total *atomic.Int64, most int64) *outbox {
	return &outbox{limit: limit, wake: make(chan struct{}, 1), total: total, most: most}
}

// put encodes c after the frames in the buffer and returns its end position, in bytes since the start. If wake is false,
// the writer is not woken, because the caller will call grab. An eager sender waits only if much more than the limit is
// waiting.
func (o *outbox) put(ctx context.Context, c *Command, wake, eager bool) (end int64, err error) {
	for {
		room, end, err := o.tryPut(c, wake, eager)
		if room == nil {
			return end, err
		}
		select {
		case <-room:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// tryPut returns a channel to wait on if there is no room.
func (o *outbox) tryPut(c *Command, wake, eager bool) (room <-chan struct{}, end int64, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err != nil {
		return nil, 0, o.err
	}
	if o.ending {
		return nil, 0, errDraining
	}
	limit := o.limit
	if eager {
		limit *= eagerLimits
	}
	crowded := len(o.buf) >= crowdedLimit && o.total.Load() > o.most
	if len(o.buf) >= limit || crowded {
		wait.Signal(o.wake) // the writer may not know about the bytes in the buffer
		return o.room.Listen(), 0, nil
	}
	o.grow(len(c.Body)+usualHeader, limit)
	before := len(o.buf)
	if o.buf, err = AppendFrame(o.buf, c); err != nil {
		return nil, 0, err
	}
	o.queued += int64(len(o.buf) - before)
	o.total.Add(int64(len(o.buf) - before))
	if wake {
		wait.Signal(o.wake)
	}
	return nil, o.queued, nil
}

// usualHeader is a size in bytes that few headers exceed.
const usualHeader = 1 << 10

// grow makes room for n more bytes, if they need a large buffer. It prefers one that was used before. A new one has twice the size
// up to the sender's limit, because smaller steps would copy the waiting frames again for each further one. The caller holds mu.
func (o *outbox) grow(n, limit int) {
	need := len(o.buf) + n
	if need <= max(cap(o.buf), keepBuffer) {
		return
	}
	large, ok := largeBuffers.Get().(*[]byte)
	if !ok || cap(*large) < need {
		large = new(make([]byte, 0, need+min(need, limit)))
	}
	small := o.buf
	o.buf = append((*large)[:0], small...)
	if o.spare == nil && cap(small) <= keepBuffer {
		o.spare = small[:0]
	}
}

// drain returns all waiting bytes to the writer. done reports that there will be no more.
func (o *outbox) drain() (b []byte, done bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err != nil {
		return nil, true
	}
	if len(o.buf) == 0 || o.lent { // the buffer stays
		return nil, o.ending && !o.lent
	}
	o.taken = true
	return o.cut(), false
}

// cut removes and returns all waiting bytes. The caller holds mu.
func (o *outbox) cut() []byte {
	b := o.buf
	o.buf, o.spare = o.spare[:0], nil
	o.room.Ring()
	return b
}

// grab returns all waiting bytes to the reading goroutine, which writes them instead of the writer. It returns nil if
// another goroutine is writing.
func (o *outbox) grab() []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.taken || o.lent || o.err != nil || len(o.buf) == 0 {
		return nil
	}
	o.lent = true
	return o.cut()
}

// release returns a buffer that came from grab.
func (o *outbox) release(b []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.keep(b)
	o.endLoan()
}

// claim lets the caller write a frame of the given size itself. It returns false if earlier bytes are not written yet.
func (o *outbox) claim(size int) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	unwritten := o.taken || o.lent || len(o.buf) > 0
	closing := o.ending || o.err != nil
	if unwritten || closing {
		return false
	}
	o.lent = true
	o.queued += int64(size)
	o.total.Add(int64(size))
	return true
}

// unclaim ends a claim. The writer continues with the rest of the frame.
func (o *outbox) unclaim(rest []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(rest) > 0 && o.err == nil {
		o.buf = append(rest, o.buf...)
	}
	o.endLoan()
}

// endLoan gives the connection back to the writer. The caller holds mu.
func (o *outbox) endLoan() {
	o.lent = false
	if len(o.buf) > 0 || o.ending || o.err != nil {
		wait.Signal(o.wake)
	}
}

// give returns a buffer that came from drain.
func (o *outbox) give(b []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.taken = false
	o.keep(b)
}

// keep keeps a buffer for reuse. The caller holds mu.
func (o *outbox) keep(b []byte) {
	if cap(b) <= keepBuffer {
		o.spare = b[:0]
		return
	}
	largeBuffers.Put(&b)
}

// finish lets the writer end after it has written all waiting bytes.
func (o *outbox) finish() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ending = true
	o.room.Ring()
	wait.Signal(o.wake)
}

// close drops all waiting bytes. Later puts return err.
func (o *outbox) close(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err == nil {
		o.err = err
	}
	o.buf, o.spare = nil, nil
	o.room.Ring()
	wait.Signal(o.wake)
}

// took counts bytes that the network accepted.
func (o *outbox) took(bytes int) {
	o.written.Add(int64(bytes))
	o.total.Add(-int64(bytes))
}

// forget subtracts from total the bytes that will never be written. It is called after close and after the writer has
// ended.
func (o *outbox) forget() { o.total.Add(-o.waiting()) }

// waiting returns how many bytes were put and not yet accepted by the network.
func (o *outbox) waiting() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.queued - o.written.Load()
}
