package remoting

import (
	"maps"
	"sync"
	"sync/atomic"
)

const (
	// maxUnsupportedCodes limits the unsupported codes that have a count, and so a metric label, of their own.
	maxUnsupportedCodes = 64
	// otherCodes stands for the unsupported codes beyond that limit.
	otherCodes = -1
)

// CodeCounter counts requests by code in bounded memory. The zero value works, and many goroutines may use it.
type CodeCounter struct {
	small [4096]atomic.Int64 // served codes in this range need no lock

	mu          sync.Mutex
	rest        map[int32]int64
	unsupported int // keys of rest that are not served
}

// Add counts one request. Served codes and the first 64 unsupported codes count separately, all others under -1.
func (c *CodeCounter) Add(code int32, served bool) {
	if served && code >= 0 && int(code) < len(c.small) {
		c.small[code].Add(1)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rest == nil {
		c.rest = map[int32]int64{}
	}
	if !served && c.rest[code] == 0 {
		if c.unsupported < maxUnsupportedCodes {
			c.unsupported++
		} else {
			code = otherCodes
		}
	}
	c.rest[code]++
}

// Load returns the counts above zero.
func (c *CodeCounter) Load() map[int32]int64 {
	counts := map[int32]int64{}
	for code := range c.small {
		if n := c.small[code].Load(); n > 0 {
			counts[int32(code)] = n
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.Copy(counts, c.rest)
	return counts
}
