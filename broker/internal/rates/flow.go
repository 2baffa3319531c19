package rates

import (
	"sync"
	"sync/atomic"
	"time"
)

// Counts are the totals of a flow, or what it gained in some time.
type Counts struct{ Messages, Bytes, Calls int64 }

// Span is what a flow gained in some time.
type Span struct {
	Counts
	Took time.Duration
}

// PerSecond divides one of the counts by the time. It returns 0 for no time.
func (s Span) PerSecond(n int64) float64 {
	if s.Took <= 0 {
		return 0
	}
	return float64(n) / s.Took.Seconds()
}

// Window is a period over which a flow remembers its counts.
type Window int

// The windows. Only the flows of the whole broker have the last one.
const (
	Minute Window = iota
	Hour
	Day
	bySecond
)

// shapes gives each window's seconds between two samples, and its number of such steps. They are RocketMQ's.
var shapes = [...]struct{ every, steps int }{Minute: {10, 6}, Hour: {600, 6}, Day: {3600, 24}, bySecond: {1, 600}}

type sample struct {
	at time.Time
	Counts
}

// Flow counts messages, and remembers earlier counts.
type Flow struct {
	messages, bytes, calls atomic.Int64

	mu               sync.Mutex
	windows          [][]sample      // by Window, oldest first
	yesterday, today int64           // the messages at the last two midnights
	pulled           map[int32]int64 // by queue: where the last pull ended
}

func newFlow() *Flow {
	zero := sample{at: time.Now()}
	return &Flow{windows: [][]sample{{zero}, {zero}, {zero}}, pulled: map[int32]int64{}}
}

// Add counts one call.
func (f *Flow) Add(messages, bytes int64) {
	f.messages.Add(messages)
	f.bytes.Add(bytes)
	f.calls.Add(1)
}

// Totals returns the counts since startup.
func (f *Flow) Totals() Counts { return Counts{f.messages.Load(), f.bytes.Load(), f.calls.Load()} }

// sample adds the totals to the windows that are due at a second since startup.
func (f *Flow) sample(now time.Time, second int, midnight bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := sample{now, f.Totals()}
	for w, samples := range f.windows {
		if second%shapes[w].every == 0 {
			f.windows[w] = append(samples[max(len(samples)-shapes[w].steps, 0):], s)
		}
	}
	if midnight {
		f.yesterday, f.today = f.today, s.Messages
	}
}

// Last returns what the flow has gained since the oldest sample of a window.
func (f *Flow) Last(w Window) Span {
	f.mu.Lock()
	defer f.mu.Unlock()
	first, now := f.windows[w][0], f.Totals()
	return Span{Counts{now.Messages - first.Messages, now.Bytes - first.Bytes, now.Calls - first.Calls}, time.Since(first.at)}
}

// Meter is a flow of the whole broker. It also keeps a sample for each second of the last ten minutes.
type Meter struct{ *Flow }

func newMeter() Meter {
	f := newFlow()
	f.windows = append(f.windows, nil)
	return Meter{f}
}

// Rate returns the messages per second over the given seconds, or since the start if that is shorter.
func (m Meter) Rate(seconds int) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	samples := m.windows[bySecond]
	last := len(samples) - 1
	if seconds = min(seconds, last); seconds <= 0 {
		return 0
	}
	return float64(samples[last].Messages-samples[last-seconds].Messages) / float64(seconds)
}

// Days returns the total of messages at the last two midnights and at the last sample.
func (m Meter) Days() (yesterday, today, now int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if samples := m.windows[bySecond]; len(samples) > 0 {
		now = samples[len(samples)-1].Messages
	}
	return m.yesterday, m.today, now
}
