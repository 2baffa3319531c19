package broker

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// meter measures message rates. It keeps one sample per second for ten minutes.
type meter struct {
	mu       sync.Mutex
	readings meterReadings
	day      int // day of the year of the last sample
}

// meterReadings holds the samples of stored and pulled messages, and of the reads that found or missed messages.
type meterReadings struct{ put, got, found, missed, reads tally }

// tally holds the samples of one counter, oldest first.
type tally struct {
	totals           []int64 // one per second
	yesterday, today int64   // totals at the last two midnights
	now              int64
}

// meterSpan is the number of samples in ten minutes.
const meterSpan = 601

// sample records the current totals.
func (m *meter) sample(now time.Time, c *counters) {
	put, got, found, missed := c.sent.Load(), c.pulled.Load(), c.found.Load(), c.missed.Load()
	m.mu.Lock()
	defer m.mu.Unlock()
	if day := now.YearDay(); day != m.day {
		if m.day != 0 {
			m.readings.put.midnight(put)
			m.readings.got.midnight(got)
		}
		m.day = day
	}
	m.readings.put.add(put)
	m.readings.got.add(got)
	m.readings.found.add(found)
	m.readings.missed.add(missed)
	m.readings.reads.add(found + missed)
}

// read returns copies of the samples.
func (m *meter) read() meterReadings {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := &m.readings
	return meterReadings{r.put.clone(), r.got.clone(), r.found.clone(), r.missed.clone(), r.reads.clone()}
}

func (t *tally) add(total int64) {
	if t.now = total; len(t.totals) == meterSpan {
		t.totals = append(t.totals[:0], t.totals[1:]...)
	}
	t.totals = append(t.totals, total)
}

func (t *tally) midnight(total int64) { t.yesterday, t.today = t.today, total }

func (t *tally) clone() tally {
	c := *t
	c.totals = append([]int64(nil), t.totals...)
	return c
}

// rates formats the rates per second over the last 10, 60 and 600 seconds, as the tools expect.
func (t *tally) rates() string {
	return fmt.Sprintf("%.2f %.2f %.2f", t.rate(10), t.rate(60), t.rate(600))
}

// rate returns the average over the given seconds, or since the start if that is shorter.
func (t *tally) rate(seconds int) float64 {
	last := len(t.totals) - 1
	seconds = min(seconds, last)
	if seconds <= 0 {
		return 0
	}
	return float64(t.totals[last]-t.totals[last-seconds]) / float64(seconds)
}

// longest keeps the maximum of durations.
type longest struct{ millis atomic.Int64 }

func (l *longest) add(took time.Duration) {
	for old := l.millis.Load(); took.Milliseconds() > old && !l.millis.CompareAndSwap(old, took.Milliseconds()); {
		old = l.millis.Load()
	}
}

// putClasses counts sends per minute in RocketMQ's classes of duration.
type putClasses struct{ current, lastMinute [13]atomic.Int64 }

func (p *putClasses) add(took time.Duration) {
	starts := [...]int64{1, 10, 50, 100, 200, 500, 1000, 2000, 3000, 4000, 5000, 10_000} // ms, from the second class on
	i, _ := slices.BinarySearch(starts[:], took.Milliseconds()+1)
	p.current[i].Add(1)
}

func (p *putClasses) endMinute() {
	for i := range p.current {
		p.lastMinute[i].Store(p.current[i].Swap(0))
	}
}

func (p *putClasses) String() string {
	var text []byte
	for i, name := range strings.Fields("<=0ms 0~10ms 10~50ms 50~100ms 100~200ms 200~500ms 500ms~1s 1~2s 2~3s 3~4s 4~5s 5~10s 10s~") {
		text = fmt.Appendf(text, "[%s]:%d ", name, p.lastMinute[i].Load())
	}
	return string(text)
}
