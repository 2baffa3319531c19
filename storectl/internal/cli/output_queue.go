package cli

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// queueLimit is the number of waiting bytes from which a Queue drops lines.
	queueLimit = 1 << 20
	// drainTime is how long Drain waits for the reader.
	drainTime = time.Second
)

// outputQueue is a writer that never blocks and never fails. It drops and counts the lines that the reader does not take.
// Each write should consist of whole lines. It is safe for concurrent use.
type outputQueue struct {
	// To receives the lines.
	To io.Writer
	// After, if set, is drained before each write to To. That keeps two streams with one reader in order.
	After *outputQueue
	// Resumed, if set, receives the number of newly dropped lines once To works again. It may write to the Queue.
	Resumed func(dropped int64)

	dropped  atomic.Int64
	reported int64 // used by deliver only

	mu      sync.Mutex
	waiting [][]byte
	size    int           // bytes in waiting
	drained chan struct{} // closed when deliver ends; nil while it does not run
}

// Write implements io.Writer.
func (q *outputQueue) Write(b []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.size >= queueLimit {
		q.drop(b)
		return len(b), nil
	}
	q.waiting, q.size = append(q.waiting, bytes.Clone(b)), q.size+len(b)
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.deliver()
	}
	return len(b), nil
}

// Dropped returns the number of lost lines.
func (q *outputQueue) Dropped() int64 { return q.dropped.Load() }

// Drain waits until all lines are written or dropped, but for one second at most.
func (q *outputQueue) Drain() {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained != nil {
		select {
		case <-drained:
		case <-time.After(drainTime):
		}
	}
}

func (q *outputQueue) drop(b []byte) { q.dropped.Add(int64(bytes.Count(b, []byte{'\n'}))) }

// deliver writes until nothing waits. It goes on after an error, because a named pipe may get a new reader.
func (q *outputQueue) deliver() {
	works := false
	for batch := q.nextBatch(); batch != nil; batch = q.nextBatch() {
		if q.After != nil {
			q.After.Drain()
		}
		for _, b := range batch {
			n, err := q.To.Write(b)
			q.drop(b[n:])
			works = err == nil
		}
		if lost := q.Dropped(); works && lost > q.reported && q.Resumed != nil {
			q.makeRoom()
			q.Resumed(lost - q.reported)
			q.reported = lost
		}
	}
}

// makeRoom lets a full queue accept the report of its losses. The next batch takes everything that waits.
func (q *outputQueue) makeRoom() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.size = min(q.size, queueLimit/2)
}

// nextBatch removes all waiting writes. If there are none, deliver must end.
func (q *outputQueue) nextBatch() (batch [][]byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch, q.waiting, q.size = q.waiting, nil, 0
	if batch == nil {
		close(q.drained)
		q.drained = nil
	}
	return batch
}
