package removals

import (
	"maps"
	"sync"

	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// unapplied holds the trims that are in the log, and that dispatch may not have applied yet. With it, the next trim can be tested
// before their sync has ended.
type unapplied struct {
	mu    sync.Mutex
	trims map[names.Queue]storedTrim
}

type storedTrim struct {
	before int64 // queue offset
	end    int64 // physical offset after its batch
}

func (u *unapplied) add(trims []catalog.Entry, end int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.trims == nil {
		u.trims = map[names.Queue]storedTrim{}
	}
	for _, e := range trims {
		u.trims[names.Queue{Topic: e.Name, ID: e.QueueID}] = storedTrim{e.Before, end}
	}
}

// floor returns the queue offset before which such a trim removes the messages in the queue of another trim, or 0.
func (u *unapplied) floor(trim catalog.Entry) int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.trims[names.Queue{Topic: trim.Name, ID: trim.QueueID}].before
}

// end returns the physical offset after the last trim, or 0.
func (u *unapplied) end() (end int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, t := range u.trims {
		end = max(end, t.end)
	}
	return end
}

// forget drops the trims before a physical offset.
func (u *unapplied) forget(upTo int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.trims, func(_ names.Queue, t storedTrim) bool { return t.end <= upTo })
}
