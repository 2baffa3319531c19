package broker

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// flowKey identifies a flow: the messages sent to a topic, pulled by a group, or sent back by a group.
type flowKey struct {
	topic, group string // group is "" for producers
	back         bool
}

// flow counts messages, and remembers the counts of the last minute, hour and day.
type flow struct {
	messages, bytes, calls atomic.Int64

	// Samples, oldest first; guarded by flows.mu.
	minute, hour, day []flowSample

	pullMu      sync.Mutex
	pullOffsets map[int32]int64 // by queue: where the last pull ended
}

type flowSample struct {
	at                     time.Time
	messages, bytes, calls int64
}

func newFlow(now time.Time) *flow {
	f, zero := &flow{pullOffsets: map[int32]int64{}}, flowSample{at: now}
	f.minute, f.hour, f.day = append(f.minute, zero), append(f.hour, zero), append(f.day, zero)
	return f
}

func (f *flow) add(messages, bytes int64) {
	f.messages.Add(messages)
	f.bytes.Add(bytes)
	f.calls.Add(1)
}

func (f *flow) setPullOffset(queue int32, offset int64) {
	f.pullMu.Lock()
	defer f.pullMu.Unlock()
	f.pullOffsets[queue] = offset
}

func (f *flow) now(at time.Time) flowSample {
	return flowSample{at, f.messages.Load(), f.bytes.Load(), f.calls.Load()}
}

// As in RocketMQ, the minute window has a sample every ten seconds, the hour every ten minutes and the day every
// hour. A window has one more sample than intervals.
const (
	flowInterval  = 10 * time.Second
	minuteSamples = 7
	hourEvery     = 60 // samples
	hourSamples   = 7
	dayEvery      = 360
	daySamples    = 25
)

// flows holds every flow that has had a message since startup.
type flows struct {
	mu      sync.RWMutex
	byKey   map[flowKey]*flow
	samples int
	whole   *flow // of all producers
	pulled  *flow // of all consumers
}

func newFlows() *flows {
	now := time.Now()
	return &flows{byKey: map[flowKey]*flow{}, whole: newFlow(now), pulled: newFlow(now)}
}

// of returns a flow, creating it on first use.
func (s *flows) of(key flowKey) *flow {
	s.mu.RLock()
	f := s.byKey[key]
	s.mu.RUnlock()
	if f != nil {
		return f
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if f = s.byKey[key]; f == nil {
		f = newFlow(time.Now())
		key.topic, key.group = strings.Clone(key.topic), strings.Clone(key.group) // do not retain the request
		s.byKey[key] = f
	}
	return f
}

// forget drops the flows of a deleted topic or group.
func (s *flows) forget(of func(key flowKey) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.byKey {
		if of(key) {
			delete(s.byKey, key)
		}
	}
}

// sample records the current counts.
func (s *flows) sample(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.samples++
	note := func(f *flow) {
		sample := f.now(now)
		f.minute = slide(f.minute, sample, minuteSamples)
		if s.samples%hourEvery == 0 {
			f.hour = slide(f.hour, sample, hourSamples)
		}
		if s.samples%dayEvery == 0 {
			f.day = slide(f.day, sample, daySamples)
		}
	}
	note(s.whole)
	note(s.pulled)
	for _, f := range s.byKey {
		note(f)
	}
}

func slide(list []flowSample, next flowSample, most int) []flowSample {
	if len(list) == most {
		list = append(list[:0], list[1:]...)
	}
	return append(list, next)
}

// windows returns the oldest sample of each window and the current counts.
func (s *flows) windows(f *flow, now time.Time) (minute, hour, day, last flowSample) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return f.minute[0], f.hour[0], f.day[0], f.now(now)
}

// ofGroup returns the flow of a group's pulls, or nil.
func (s *flows) ofGroup(topic, group string) *flow {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.byKey[flowKey{topic: topic, group: group}]
}

// pullOffset returns the offset after the last message that a group pulled from a queue, or 0.
func (s *flows) pullOffset(group string, q queueName) int64 {
	f := s.ofGroup(q.topic, group)
	if f == nil {
		return 0
	}
	f.pullMu.Lock()
	defer f.pullMu.Unlock()
	return f.pullOffsets[q.id]
}

// perSecond returns a group's pull rate on a topic over the last minute. For group "", it returns the send rate.
func (s *flows) perSecond(topic, group string) float64 {
	f := s.ofGroup(topic, group)
	if f == nil {
		return 0
	}
	first, _, _, last := s.windows(f, time.Now())
	return rate(last.messages-first.messages, first.at, last.at)
}

// rate returns n per second, or 0 for an empty interval.
func rate(n int64, from, to time.Time) float64 {
	if took := to.Sub(from).Seconds(); took > 0 {
		return float64(n) / took
	}
	return 0
}
