package statetx

import "sync"

// claims keeps two concurrent ends of one transaction from both succeeding. A claim lasts until the end is dispatched.
type claims struct {
	mu       sync.Mutex
	released sync.Cond      // on mu: an end has been appended, or has failed
	taken    map[int64]bool // by prepared offset: whether the end is appended
	ended    []claimed      // ended[first:] are the claims whose end is appended, roughly in log order
	first    int
}

type claimed struct{ preparedOffset, end int64 }

// acquire claims a transaction, or returns false if another end of it is appended. It waits for an end in progress, which may
// still fail. It also drops claims whose end is dispatched.
func (c *claims) acquire(preparedOffset, dispatched int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for appended, taken := c.taken[preparedOffset]; taken; appended, taken = c.taken[preparedOffset] {
		if appended {
			return false
		}
		c.released.Wait()
	}
	for ; c.first < len(c.ended) && c.ended[c.first].end <= dispatched; c.first++ {
		delete(c.taken, c.ended[c.first].preparedOffset)
	}
	if c.first > len(c.ended)/2 {
		c.ended = append(c.ended[:0], c.ended[c.first:]...)
		c.first = 0
	}
	c.taken[preparedOffset] = false
	return true
}

// releaseAt keeps a claim until dispatch reaches end. If nothing was written, end is 0 and the claim is dropped at once.
func (c *claims) releaseAt(preparedOffset, end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.released.Broadcast()
	if end == 0 {
		delete(c.taken, preparedOffset)
		return
	}
	c.taken[preparedOffset] = true
	c.ended = append(c.ended, claimed{preparedOffset, end})
}

// reset drops all claims.
func (c *claims) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.taken, c.ended, c.first = make(map[int64]bool), nil, 0
	c.released.Broadcast()
}
