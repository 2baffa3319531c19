package core

import (
	"runtime"
	"sync"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// Limits on the bytes of parsed filters. Waiting requests keep their filters alive after the cache has dropped them.
const (
	maxCachedSelectors = 32 << 20
	maxLiveSelectors   = 256 << 20
)

// selectorCache holds parsed SQL92 filters, because each request repeats its expression. The zero value is empty.
type selectorCache struct {
	mu     sync.RWMutex
	parsed map[string]*filter.Selector
	cached int           // bytes in parsed
	live   *share.Ledger // bytes that are not collected yet; a pointer, so that the cleanups do not keep the cache alive
}

var errNoSQL = refusal.Invalid.Errorf("The broker does not support consumer to filter message by SQL92; set enablePropertyFilter=true")

// selector returns the parsed form of an SQL92 filter. It warns of an ignored rest when the filter enters the cache.
func (c *state) selector(by share.Owner, expression string) (*filter.Selector, error) {
	if c.settings().NoPropertyFilter {
		return nil, errNoSQL
	}
	if s := c.selectors.find(expression); s != nil {
		return s, nil
	}
	parsed, err := filter.ParseSelector(expression)
	if err != nil {
		return nil, refusal.BadFilter.Errorf("%v", err)
	}
	s, err := c.selectors.add(by, parsed)
	if warning := parsed.Warning(); s == parsed && warning != "" {
		c.log.Warn("a part of a filter has no effect", "reason", warning)
	}
	return s, err
}

func (c *selectorCache) find(expression string) *filter.Selector {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.parsed[expression]
}

// add returns s, or the equal filter that another request has added first. It drops random filters to make room.
func (c *selectorCache) add(by share.Owner, s *filter.Selector) (*filter.Selector, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.parsed == nil {
		c.parsed, c.live = map[string]*filter.Selector{}, new(share.Ledger)
	}
	if first := c.parsed[s.String()]; first != nil {
		return first, nil
	}
	size := int64(s.Size())
	if !c.live.Take(by, size, maxLiveSelectors, share.ClientBytes) {
		return nil, refusal.Busy.Errorf("[OVERLOAD]the SQL92 filters in use take more than %d MiB; try again later", maxLiveSelectors>>20)
	}
	runtime.AddCleanup(s, func(live *share.Ledger) { live.Give(by, size) }, c.live)
	c.cached += s.Size()
	for expression, old := range c.parsed {
		if c.cached <= maxCachedSelectors {
			break
		}
		c.cached -= old.Size()
		delete(c.parsed, expression)
	}
	c.parsed[s.String()] = s
	return s, nil
}
