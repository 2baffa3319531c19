package commitlog

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"
)

// awaited lists the parts of the log that are held until their sync. A power cut may still take such a record, and its
// writer has not accepted that, so consumers must not see it yet.
type awaited struct {
	mu    sync.Mutex
	spans []span // ascending; adjacent records share one
}

type span struct{ from, to int64 }

// begin is called under appendMu before a held append, so that its bytes are never readable without a span.
func (a *awaited) begin(at, flushed int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.spans = slices.Delete(a.spans, 0, a.firstAfter(flushed))
	if n := len(a.spans); n > 0 && a.spans[n-1].to == at {
		a.spans[n-1].to = math.MaxInt64
		return
	}
	a.spans = append(a.spans, span{at, math.MaxInt64})
}

// end is called with the end of the log after that append, even if it has failed.
func (a *awaited) end(at int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	last := len(a.spans) - 1
	a.spans[last].to = at
	if a.spans[last].from >= at {
		a.spans = a.spans[:last]
	}
}

// firstAfter returns the index of the first span that ends after an offset. The caller holds mu.
func (a *awaited) firstAfter(offset int64) int {
	i := 0
	for i < len(a.spans) && a.spans[i].to <= offset {
		i++
	}
	return i
}

func (a *awaited) reset() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.spans = a.spans[:0]
}

// awaiting runs an append whose records are held until their sync. The caller holds appendMu.
func (l *Log) awaiting(write func() error) error {
	from := l.queue.Written()
	l.awaited.begin(from, l.queue.Flushed())
	err := write()
	to := l.queue.Written()
	l.awaited.end(to)
	if err != nil && to > from { // nobody waits for what is left, such as the blank that ends a segment
		l.StartSync()
	}
	return err
}

// Held returns the offset of the first record that was appended with wait or hold, and that no sync has covered yet, or
// math.MaxInt64. Consumers should not see records from there on. If later appends had neither, behind is the offset
// after the last of them; otherwise it is 0.
func (l *Log) Held() (from, behind int64) {
	if l.opts.Sync != SyncGroup {
		return math.MaxInt64, 0
	}
	a := &l.awaited
	a.mu.Lock()
	defer a.mu.Unlock()
	flushed := l.queue.Flushed()
	spans := a.spans[a.firstAfter(flushed):]
	if len(spans) == 0 {
		return math.MaxInt64, 0
	}
	switch last, end := spans[len(spans)-1], l.queue.Written(); {
	case last.to < end:
		behind = end
	case len(spans) > 1:
		behind = last.from
	}
	return max(spans[0].from, flushed), behind
}

// StartSync starts the sync that releases the held records, and does not wait for it. Waiting appends share it.
func (l *Log) StartSync() {
	if l.opts.Sync == SyncGroup {
		l.shared.request()
	}
}

// WaitReleased blocks until no record before upTo is [Log.Held]. Unlike with [Log.Wait], upTo may lie past the end of the log,
// and the caller chooses how long the wait lingers after the end of ctx.
func (l *Log) WaitReleased(ctx context.Context, upTo int64, linger time.Duration) error {
	if held, _ := l.Held(); upTo <= held {
		return nil
	}
	if !l.whole.cutting.TryRLock() { // a cut leaves only durable records
		return nil
	}
	defer l.whole.cutting.RUnlock()
	return l.awaitSync(ctx, min(upTo, l.wholeEnd()), linger)
}

// syncPages syncs the queue and then signals the records that the sync has released.
func (l *Log) syncPages(leastPages int) error {
	if l.opts.Sync == SyncGroup {
		defer l.signalGrown()
	}
	return l.syncQueue(leastPages)
}
