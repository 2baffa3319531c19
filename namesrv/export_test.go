package namesrv

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Inconsistencies says what contradicts what in the tables of s.
func (s *Server) Inconsistencies() (wrong []string) {
	t := s.tables
	t.mu.RLock()
	defer t.mu.RUnlock()
	report := func(format string, args ...any) { wrong = append(wrong, fmt.Sprintf(format, args...)) }
	for topic, queues := range t.topics {
		if len(queues) == 0 {
			report("topic %s has no broker", topic)
		}
		for name, q := range queues {
			if t.brokers[name] == nil || q.BrokerName != name {
				report("topic %s is listed for %s, which is unknown", topic, name)
			}
		}
	}
	for name, d := range t.brokers {
		if len(d.Addrs) == 0 || d.BrokerName != name {
			report("broker %s has no address", name)
		}
		for id, addr := range d.Addrs {
			if b := t.live[addr]; b == nil || b.name != name || b.id != id {
				report("broker %s id %d at %s has no live entry", name, id, addr)
			}
		}
	}
	for addr, b := range t.live {
		if d := t.brokers[b.name]; b.addr != addr || d == nil || d.Addrs[b.id] != addr {
			report("live entry of %s has no broker", addr)
		}
	}
	slices.Sort(wrong)
	return wrong
}

// LiveAddrs returns the addresses of the live table, sorted.
func (s *Server) LiveAddrs() []string {
	s.tables.mu.RLock()
	defer s.tables.mu.RUnlock()
	return slices.Sorted(maps.Keys(s.tables.live))
}

// With applies the text of some settings, and panics if one is refused or unknown.
func (o *Options) With(text string) *Options {
	unknown, err := o.SetProperties(text)
	if err != nil || len(unknown) > 0 {
		panic(fmt.Sprint(text, unknown, err))
	}
	return o
}

// OptionsWithClock returns options with another clock for the tables.
func OptionsWithClock(now func() time.Time) *Options { return &Options{now: now} }

// OptionsWithMaxInflated returns options with another limit for decompressed registrations.
func OptionsWithMaxInflated(n int64) *Options { return &Options{maxInflated: n} }
