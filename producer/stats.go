package producer

import (
	"context"
	"errors"
	"runtime/metrics"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/latency"
	"github.com/rocketstore/rocketstore/network"
)

// Stats holds a producer's counters since New.
type Stats struct {
	// Begun counts sends by [Mode]. Sent counts stored sends and Failed the rest; Errors splits Failed by kind. Refused
	// counts asynchronous sends rejected at the in-flight limit, which appear in no other counter.
	Begun        [3]int64
	Sent, Failed int64
	Errors       map[string]int64
	Refused      int64
	// NotStored counts those of Sent that ended with [ErrUnconfirmed]. Tries counts all requests.
	NotStored, Tries int64
	// Messages counts sent messages, including each message of a batch. Bytes counts their bodies as sent.
	Messages, Bytes int64
	// InFlight is the number of unfinished sends.
	InFlight int64
	// Checks counts transaction checks.
	Checks int64
	// TraceDiscarded counts trace records that were dropped.
	TraceDiscarded int64
	// Connects counts the client instance's connection attempts.
	Connects int64
	// Latency holds the durations of acknowledged sends.
	Latency network.Latencies
}

// The kinds by which errors are counted.
const (
	kindConnect = iota
	kindSend
	kindTimeout
	kindFlow
	kindBroker
	kindRoute
	kindOther
	kinds
)

func kindNames() [kinds]string {
	return [...]string{"connect", "send", "timeout", "too many requests", "broker", "route", "other"}
}

// stats holds the lock-free counters behind Stats.
type stats struct {
	begun                                                    [3]atomic.Int64
	errors                                                   [kinds]atomic.Int64
	sent, failed, refused, notStored, tries, messages, bytes atomic.Int64
	checks                                                   atomic.Int64
	latency                                                  latency.Counter
}

func (s *stats) countStart(mode Mode) { s.begun[mode].Add(1) }

func (s *stats) countEnd(x *send, took time.Duration, err error) {
	s.tries.Add(int64(x.tries))
	if err != nil {
		s.failed.Add(1)
		s.errors[kindOf(err)].Add(1)
		return
	}
	s.sent.Add(1)
	s.bytes.Add(int64(len(x.prepared.body)))
	n := int64(1)
	if x.prepared.batch {
		n += int64(strings.Count(x.prepared.id, ","))
	}
	s.messages.Add(n)
	if x.mode != Oneway {
		s.latency.Add(took)
	}
}

// kindOf classifies an error for Stats.Errors.
func kindOf(err error) int {
	switch {
	case errors.Is(err, ErrTooManyRequests):
		return kindFlow
	case errors.Is(err, ErrTimeout):
		return kindTimeout
	case errors.Is(err, ErrConnect) || errors.Is(err, client.ErrNoBroker):
		return kindConnect
	case errors.Is(err, remoting.ErrNotSent) || errors.Is(err, remoting.ErrClosed):
		return kindSend
	case errors.Is(err, ErrNoRoute) || errors.Is(err, ErrNoNameServer):
		return kindRoute
	}
	if _, ok := errors.AsType[*network.BrokerError](err); ok {
		return kindBroker
	}
	return kindOther
}

// Stats returns the current counters.
func (p *Producer) Stats() Stats {
	s := Stats{
		Sent: p.stats.sent.Load(), Failed: p.stats.failed.Load(), Refused: p.stats.refused.Load(), NotStored: p.stats.notStored.Load(),
		Tries: p.stats.tries.Load(), Messages: p.stats.messages.Load(), Bytes: p.stats.bytes.Load(), InFlight: p.sends.Load(),
		Checks: p.stats.checks.Load(), Connects: p.client.Connects(), Errors: map[string]int64{},
	}
	for i := range p.stats.begun {
		s.Begun[i] = p.stats.begun[i].Load()
	}
	for i, name := range kindNames() {
		s.Errors[name] = p.stats.errors[i].Load()
	}
	s.Latency = p.stats.latency.Load()
	if d, ok := p.tracer.(*dispatcher); ok {
		s.TraceDiscarded = d.discarded.Load()
	}
	return s
}

// Probe measures the round-trip time to a broker's master with a heartbeat.
func (p *Producer) Probe(ctx context.Context, brokerName string) (time.Duration, error) {
	addr, err := p.client.Master(brokerName)
	if err != nil {
		return 0, err
	}
	req := p.client.HeartbeatRequest()
	began := time.Now()
	_, err = p.client.Do(ctx, addr, req)
	return time.Since(began), err
}

// GCPause returns a quantile, such as 0.99, of this process's garbage collection pauses. It helps to distinguish a slow
// broker from a paused process.
func GCPause(share float64) time.Duration {
	sample := []metrics.Sample{{Name: "/sched/pauses/total/gc:seconds"}}
	metrics.Read(sample)
	if sample[0].Value.Kind() != metrics.KindFloat64Histogram {
		return 0
	}
	h := sample[0].Value.Float64Histogram()
	var all, seen uint64
	for _, n := range h.Counts {
		all += n
	}
	for i, n := range h.Counts {
		seen += n
		if seen > 0 && float64(seen) >= share*float64(all) {
			return time.Duration(h.Buckets[i+1] * float64(time.Second))
		}
	}
	return 0
}
