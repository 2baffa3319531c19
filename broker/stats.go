package broker

import (
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// Latencies is a histogram. Bucket i counts durations from 2^(i-1) up to 2^i microseconds.
type Latencies = remoting.Latencies

// Stats is a snapshot of a broker's counters.
type Stats struct {
	// Topics and Groups count configured entries. ProducerGroups and ConsumerGroups count connected groups.
	Topics, Groups, ProducerGroups, ConsumerGroups int
	// Connections counts open connections. Accepted and Refused are totals; FrameErrors counts connections closed for
	// invalid frames.
	Connections                    int
	Accepted, Refused, FrameErrors int64
	// BytesWaiting counts the response bytes that clients have not read yet.
	BytesWaiting int64
	// Requests counts requests by code, and Refusals those that were refused. After 64 different unsupported codes,
	// further ones count under -1.
	Requests, Refusals map[int32]int64
	// Sent counts stored messages, SentBytes their body bytes, SendsRefused failed sends, and Sends the sends in
	// progress.
	Sent, SentBytes, SendsRefused, Sends int64
	// Puts holds the durations of successful sends inside the broker, including the wait for the disk. PutTime is their
	// sum.
	Puts    Latencies
	PutTime time.Duration
	// Pulled counts delivered messages, PulledBytes their record bytes, and Held the waiting pulls.
	Pulled, PulledBytes, Held int64
	// Busy counts requests refused because of overload.
	Busy int64
	// Denied counts requests that the access rules refused.
	Denied int64
	// NameServers counts the configured name servers, and Registered those that know the broker.
	NameServers, Registered int
	// Followers counts the connected slaves and live copies. FollowerLag is the most bytes that one has not confirmed.
	Followers   int
	FollowerLag int64
	// LogStart and LogEnd are the physical offsets of the commit log's ends.
	LogStart, LogEnd int64
}

// counters holds the live values of Stats.
type counters struct {
	sent, sentBytes, sendsRefused, pulled, pulledBytes, busy, denied atomic.Int64

	found, missed          atomic.Int64 // reads of a queue for a pull
	longestPut, longestGet longest
	putClasses             putClasses

	puts               remoting.LatencyCounter
	requests, refusals remoting.CodeCounter
}

func (f *counters) countRead(found bool, took time.Duration) {
	if found {
		f.found.Add(1)
	} else {
		f.missed.Add(1)
	}
	f.longestGet.add(took)
}

// Stats returns the current counters.
func (b *Broker) Stats() Stats {
	n := b.net.Stats()
	s := Stats{
		Topics: b.topics.count(), Groups: b.groups.count(), Connections: n.Connections, Accepted: n.Accepted, Refused: n.Refused,
		FrameErrors: n.FrameErrors, BytesWaiting: n.BytesWaiting,
		Sent: b.counters.sent.Load(), SentBytes: b.counters.sentBytes.Load(), SendsRefused: b.counters.sendsRefused.Load(), Sends: b.sends.Load(),
		Pulled: b.counters.pulled.Load(), PulledBytes: b.counters.pulledBytes.Load(), Held: b.held.count.Load(), Busy: b.counters.busy.Load(), Denied: b.counters.denied.Load(),
		Puts: b.counters.puts.Load(), PutTime: b.counters.puts.Sum(),
		NameServers: len(b.registrar.servers), Registered: b.registrar.registered(),
	}
	s.ProducerGroups, s.ConsumerGroups = b.clients.counts()
	s.LogStart, s.LogEnd = b.store.Bounds()
	for _, f := range b.Followers() {
		s.Followers++
		s.FollowerLag = max(s.FollowerLag, s.LogEnd-max(f.From, f.Acknowledged))
	}
	s.Requests, s.Refusals = b.counters.requests.Load(), b.counters.refusals.Load()
	return s
}
