package rates

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// Longest keeps the maximum of durations.
type Longest struct{ millis atomic.Int64 }

func (l *Longest) add(took time.Duration) {
	for old := l.millis.Load(); took.Milliseconds() > old && !l.millis.CompareAndSwap(old, took.Milliseconds()); {
		old = l.millis.Load()
	}
}

// Millis returns the maximum in milliseconds.
func (l *Longest) Millis() int64 { return l.millis.Load() }

// Classes counts sends per minute in RocketMQ's classes of duration.
type Classes struct{ current, lastMinute [13]atomic.Int64 }

func (p *Classes) add(took time.Duration) {
	starts := [...]int64{1, 10, 50, 100, 200, 500, 1000, 2000, 3000, 4000, 5000, 10_000} // ms, from the second class on
	i, _ := slices.BinarySearch(starts[:], took.Milliseconds()+1)
	p.current[i].Add(1)
}

func (p *Classes) endMinute() {
	for i := range p.current {
		p.lastMinute[i].Store(p.current[i].Swap(0))
	}
}

func (p *Classes) String() string {
	var text []byte
	for i, name := range strings.Fields("<=0ms 0~10ms 10~50ms 50~100ms 100~200ms 200~500ms 500ms~1s 1~2s 2~3s 3~4s 4~5s 5~10s 10s~") {
		text = fmt.Appendf(text, "[%s]:%d ", name, p.lastMinute[i].Load())
	}
	return string(text)
}
