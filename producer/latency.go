package producer

import (
	"slices"
	"sync"
	"time"
)

// penalty returns how long to avoid a broker after a response that took latency, by the table of RocketMQ 4.9.
func penalty(latency time.Duration) (avoid time.Duration) {
	for _, step := range [...]struct{ from, avoid time.Duration }{
		{550 * time.Millisecond, 30 * time.Second},
		{time.Second, 60 * time.Second},
		{2 * time.Second, 120 * time.Second},
		{3 * time.Second, 180 * time.Second},
		{15 * time.Second, 600 * time.Second},
	} {
		if latency >= step.from {
			avoid = step.avoid
		}
	}
	return avoid
}

// errorLatency is the latency recorded for an unanswered try.
const errorLatency = 30 * time.Second

// latencies holds each broker's last latency and the end of its penalty.
type latencies struct {
	mu      sync.Mutex
	brokers map[string]fault
}

type fault struct {
	latency time.Duration
	until   time.Time
}

// observe records a broker's latency. A short penalty does not replace a longer one.
func (l *latencies) observe(broker string, latency time.Duration) {
	until := time.Now().Add(penalty(latency))
	l.mu.Lock()
	defer l.mu.Unlock()
	if before := l.brokers[broker]; before.until.After(until) {
		until = before.until
	}
	l.brokers[broker] = fault{latency, until}
}

// available reports whether a broker's penalty has ended.
func (l *latencies) available(broker string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.brokers[broker].until.After(time.Now())
}

// best returns the untried broker whose penalty ends first. Ties go to the faster broker.
func (l *latencies) best(queues []Queue, tried []string) (broker string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range queues {
		f, g := l.brokers[q.BrokerName], l.brokers[broker]
		if slices.Contains(tried, q.BrokerName) {
			continue
		}
		winsTie := f.until.Equal(g.until) && f.latency < g.latency
		if broker == "" || f.until.Before(g.until) || winsTie {
			broker = q.BrokerName
		}
	}
	return broker
}
