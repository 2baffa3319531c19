// Package rates counts a broker's traffic, in total and by topic and group. Counting allocates nothing.
package rates

import (
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/wire/latency"
)

// Key identifies a flow: the messages sent to a topic, pulled by a group, or sent back by a group.
type Key struct {
	Topic, Group string // group is "" for producers
	Back         bool
}

// Traffic holds all counters of a broker.
type Traffic struct {
	Sent, Pulled                           Meter // messages and the bytes of their records
	Found, Missed                          Meter // reads of a queue for a pull, counted as messages
	SentBodies, SendsRefused, Busy, Denied atomic.Int64
	Puts                                   latency.Counter
	PutClasses                             Classes
	LongestPut, LongestGet                 Longest

	seconds, day int // of the last tick: since startup, and in the year

	mu    sync.RWMutex
	flows map[Key]*Flow // those that have had a message
}

// New returns counters that start now.
func New() *Traffic {
	return &Traffic{Sent: newMeter(), Pulled: newMeter(), Found: newMeter(), Missed: newMeter(), flows: map[Key]*Flow{}}
}

// Tick takes the samples. One goroutine calls it every second.
func (t *Traffic) Tick() {
	now := time.Now()
	midnight := t.day != 0 && t.day != now.YearDay()
	t.seconds, t.day = t.seconds+1, now.YearDay()
	for _, m := range []Meter{t.Sent, t.Pulled, t.Found, t.Missed} {
		m.sample(now, t.seconds, midnight)
	}
	if t.seconds%60 == 0 {
		t.PutClasses.endMinute()
	}
	if t.seconds%shapes[Minute].every == 0 {
		t.mu.RLock()
		defer t.mu.RUnlock()
		for _, f := range t.flows {
			f.sample(now, t.seconds, false)
		}
	}
}

// Find returns a flow, or nil if it has had no message.
func (t *Traffic) Find(key Key) *Flow {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.flows[key]
}

// of returns a flow, creating it on first use.
func (t *Traffic) of(key Key) *Flow {
	f := t.Find(key)
	if f != nil {
		return f
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if f = t.flows[key]; f == nil {
		f = newFlow()
		t.flows[Key{strings.Clone(key.Topic), strings.Clone(key.Group), key.Back}] = f // do not retain the request
	}
	return f
}

// Forget drops the flows of a deleted topic or group.
func (t *Traffic) Forget(of func(Key) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.flows, func(key Key, _ *Flow) bool { return of(key) })
}

// CountSent counts stored messages, the bytes of their bodies and the bytes of their records.
func (t *Traffic) CountSent(topic string, n int64, bodies int, records int64) {
	t.SentBodies.Add(int64(bodies))
	t.Sent.Add(n, records)
	t.of(Key{Topic: topic}).Add(n, records)
}

// CountPut counts the duration of a successful send.
func (t *Traffic) CountPut(took time.Duration) {
	t.Puts.Add(took)
	t.PutClasses.add(took)
	t.LongestPut.add(took)
}

// CountRead counts a read of a queue.
func (t *Traffic) CountRead(found bool, took time.Duration) {
	if found {
		t.Found.Add(1, 0)
	} else {
		t.Missed.Add(1, 0)
	}
	t.LongestGet.add(took)
}

// CountPulled counts delivered messages and the bytes of their records.
func (t *Traffic) CountPulled(topic, group string, n, records int) {
	t.Pulled.Add(int64(n), int64(records))
	t.of(Key{Topic: topic, Group: group}).Add(int64(n), int64(records))
}

// CountRetry counts a message that a group has sent back.
func (t *Traffic) CountRetry(topic, group string) { t.of(Key{topic, group, true}).Add(1, 0) }

// SetPullOffset records where a group will pull next, if it has pulled from the topic before.
func (t *Traffic) SetPullOffset(topic, group string, queue int32, offset int64) {
	if f := t.Find(Key{Topic: topic, Group: group}); f != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.pulled[queue] = offset
	}
}

// PullOffset returns the offset after the last message that a group pulled from a queue, or 0.
func (t *Traffic) PullOffset(topic, group string, queue int32) int64 {
	f := t.Find(Key{Topic: topic, Group: group})
	if f == nil {
		return 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.pulled[queue]
}

// PerSecond returns a group's pull rate on a topic over the last minute. For group "", it returns the send rate.
func (t *Traffic) PerSecond(topic, group string) float64 {
	f := t.Find(Key{Topic: topic, Group: group})
	if f == nil {
		return 0
	}
	s := f.Last(Minute)
	return s.PerSecond(s.Messages)
}
