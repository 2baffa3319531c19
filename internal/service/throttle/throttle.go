// Package throttle holds consumers back while their group is paused or over its rate, and wakes them after a change of settings.
//
// Cursors, work queues, pulls and pops all wait in the same way:
//
//  1. Call [Throttle.Changed].
//  2. Check the settings, and [Throttle.Take] as many messages as are wanted.
//  3. Read, and [Throttle.Return] what was not there.
//  4. Without a message, wait for one or for the channel of step 1, and begin again.
//
// Rates follow real time, because the store's clock may jump.
package throttle

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/lazy"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Throttle serves all groups of a store. It is safe for concurrent use.
type Throttle struct {
	limits  lazy.Value[map[string]*limit] // only of the groups that have rules
	changes wait.Bell
}

// limit is the token bucket of a group.
type limit struct {
	Rules
	mu     sync.Mutex
	tokens float64
	filled time.Time
}

const (
	// burst is for how long an idle group saves up its rate.
	burst = 100 * time.Millisecond
	// longestDelay ends a wait for a token early, because another consumer may return one.
	longestDelay = 250 * time.Millisecond
	// jitter keeps one consumer from always waking first.
	jitter = 10 * time.Millisecond
	// Paused is the delay of a paused group. A change ends it early.
	Paused = time.Hour
)

// New returns a throttle. load returns the rules of the groups that have any.
func New(load func() (map[string]Rules, error)) *Throttle {
	t := new(Throttle)
	var last map[string]*limit
	t.limits.Load = func() (map[string]*limit, error) {
		all, err := load()
		if err != nil {
			return nil, err
		}
		limits := map[string]*limit{}
		for name, r := range all {
			if limits[name] = last[name]; limits[name] == nil || limits[name].Rules != r {
				limits[name] = &limit{Rules: r, tokens: 1, filled: time.Now()}
			}
		}
		last = limits
		return limits, nil
	}
	return t
}

// Changed returns a channel that the next change of any setting closes.
func (t *Throttle) Changed() <-chan struct{} { return t.changes.Listen() }

// Announce makes all waiting consumers check their settings again.
func (t *Throttle) Announce() { t.changes.Ring() }

// Reload is Announce for a change that may concern the rules.
func (t *Throttle) Reload() {
	t.limits.Outdate()
	t.Announce()
}

// Rules returns the rules of a group.
func (t *Throttle) Rules(group string) (Rules, error) {
	limits, err := t.limits.Get()
	if l := limits[group]; l != nil {
		return l.Rules, nil
	}
	return Rules{}, err
}

// Take returns how many of n messages a group may get now. If that is none, it also returns the delay before the next try.
func (t *Throttle) Take(group string, n int) (granted int, delay time.Duration, _ error) {
	limits, err := t.limits.Get()
	l := limits[group]
	switch {
	case err != nil:
		return 0, 0, err
	case l == nil:
		return n, 0, nil
	case l.Paused:
		return 0, Paused, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.tokens, l.filled = min(l.tokens+l.Rate*now.Sub(l.filled).Seconds(), 1+l.Rate*burst.Seconds()), now
	if l.tokens < 1 {
		return 0, time.Duration(min((1-l.tokens)/l.Rate, longestDelay.Seconds())*float64(time.Second)) + 1 + rand.N(jitter), nil
	}
	if l.tokens < float64(n) {
		n = int(l.tokens)
	}
	l.tokens -= float64(n)
	return n, 0, nil
}

// Return gives back what a consumer has taken and not received.
func (t *Throttle) Return(group string, n int) {
	if n == 0 {
		return
	}
	limits, _ := t.limits.Get() // the next Take reports it
	if l := limits[group]; l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.tokens += float64(n)
	}
}
