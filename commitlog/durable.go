package commitlog

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// wholeAppends tracks how far complete appends are durable. [Log.Flushed] cannot tell, because a sync may end inside an
// append that spans segments or write buffers.
type wholeAppends struct {
	// cutting is held while the end of the log moves back. Syncs and their waiters hold it for reading, but never wait for it.
	cutting sync.RWMutex
	// durable is the end of a durable append. It rises under mu, and falls under cutting.
	durable atomic.Int64

	mu       sync.Mutex
	spanning bool  // an append of several segments is under way, and may be taken back
	spanFrom int64 // where it began
}

// WaitDurable blocks until the append that wrote the byte at offset is durable, with all earlier ones. It starts a sync
// under every policy, and shares it with other waiters. Only ctx limits the wait. The error matches
// mappedfile.ErrOutOfRange if no finished append has reached the offset.
func (l *Log) WaitDurable(ctx context.Context, offset int64) error {
	if 0 <= offset && offset < l.whole.durable.Load() {
		return nil
	}
	if !l.whole.cutting.TryRLock() {
		if 0 <= offset && offset < l.whole.durable.Load() { // a sync came just before the cut
			return nil
		}
		return fmt.Errorf("%w: the log is being truncated", mappedfile.ErrOutOfRange)
	}
	defer l.whole.cutting.RUnlock()
	end := l.wholeEnd()
	if offset < 0 || offset >= end {
		return fmt.Errorf("%w: the log ends at %d", mappedfile.ErrOutOfRange, end)
	}
	if l.trackDurable(end) {
		return nil
	}
	err := l.shared.Wait(ctx, end, NoTimeout)
	covered := l.trackDurable(end)
	if covered || offset < l.whole.durable.Load() { // another sync may have covered it
		return nil
	}
	return err
}

// wholeEnd returns the end of the last finished append. It avoids appendMu, which a hung write may hold.
func (l *Log) wholeEnd() int64 {
	l.whole.mu.Lock()
	defer l.whole.mu.Unlock()
	if l.whole.spanning {
		return l.whole.spanFrom
	}
	return l.queue.Written()
}

// setSpanning marks the start or the end of an append of several segments. The caller holds appendMu.
func (l *Log) setSpanning(on bool) {
	l.whole.mu.Lock()
	defer l.whole.mu.Unlock()
	l.whole.spanning, l.whole.spanFrom = on, l.queue.Written()
}

// trackDurable reports whether a result of wholeEnd is durable, and remembers it if so. The caller holds cutting for reading.
func (l *Log) trackDurable(end int64) bool {
	if l.queue.Flushed() < end {
		return false
	}
	l.whole.mu.Lock()
	defer l.whole.mu.Unlock()
	l.whole.durable.Store(max(end, l.whole.durable.Load()))
	return true
}

// syncQueue syncs the segments and records which appends the sync has covered.
func (l *Log) syncQueue(leastPages int) error {
	if l.whole.cutting.TryRLock() {
		defer l.whole.cutting.RUnlock()
		defer l.trackDurable(l.wholeEnd())
	}
	return l.queue.Sync(leastPages)
}

// moveEnd calls move, which makes end the durable end of the log. New records at the old offsets need their own sync.
func (l *Log) moveEnd(end, lastTime int64, move func(end int64) error) error {
	l.whole.cutting.Lock()
	defer l.whole.cutting.Unlock()
	l.shared.waitIdle()
	l.writes.waitIdle()
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.lastTime = lastTime
	l.awaited.reset()
	l.shared.durable.Store(0)
	l.writes.durable.Store(0)
	l.whole.durable.Store(min(end, l.whole.durable.Load()))
	if err := move(end); err != nil {
		return err
	}
	l.whole.durable.Store(end)
	return nil
}
