package messaging

import (
	"slices"
	"sync"
	"time"
)

// shutdownTime is how long a client that shuts down has for ending its stream. The Java client may open a new stream meanwhile,
// and then waits until the broker ends it.
const shutdownTime = 10 * time.Second

// departures holds the latest clients that have shut down, because their last stream may arrive after their notice.
type departures struct {
	mu     sync.Mutex
	latest [256]departure
	next   int
}

type departure struct {
	key clientKey
	at  time.Time
}

func (d *departures) add(key clientKey) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.latest[d.next] = departure{key, time.Now()}
	d.next = (d.next + 1) % len(d.latest)
}

// has reports whether a client has shut down within shutdownTime.
func (d *departures) has(key clientKey) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.latest[:], func(e departure) bool { return e.key == key && time.Since(e.at) < shutdownTime })
}
