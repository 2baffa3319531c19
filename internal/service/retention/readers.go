package retention

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/service"
)

// LongestWait is how long one segment waits for a reader.
const LongestWait = 10 * time.Minute

// Readers is the holder of those who read the log from outside, such as live copies. They keep a segment that is dead or aged,
// but not against a limit on size or on a full disk.
type Readers struct {
	service.NeedsNothing
	// Expected is true once the store has had a reader, or waits for one.
	Expected atomic.Bool

	all sync.Map // of *Reader
}

// Reader is one of [Readers].
type Reader struct {
	// Next is the physical offset from which it still needs the log.
	Next atomic.Int64

	name  string
	held  int64 // end of the segment that has waited for it since then; only a run uses the two
	since time.Time
}

// Add adds a reader, until leave is called. name describes it to people.
func (rs *Readers) Add(name string, next int64) (r *Reader, leave func()) {
	r = &Reader{name: name}
	r.Next.Store(next)
	rs.Expected.Store(true)
	rs.all.Store(r, nil)
	return r, func() { rs.all.Delete(r) }
}

// Keeps returns the name of a reader that has yet to pass the segment.
func (rs *Readers) Keeps(d service.Deletion) error {
	if d.Urgency > service.Aged || d.Tight {
		return nil
	}
	for key := range rs.all.Range {
		r := key.(*Reader)
		if r.Next.Load() >= d.Before {
			continue
		}
		if r.Next.Load() >= r.held { // it has fetched the segment that last waited for it
			r.held, r.since = d.Before, time.Now()
		}
		if time.Since(r.since) < LongestWait {
			return service.Wait(r.name)
		}
	}
	return nil
}
