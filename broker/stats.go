package broker

import (
	"time"

	"github.com/rocketstore/rocketstore/network"
)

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
	Puts    network.Latencies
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

// Stats returns the current counters.
func (b *Broker) Stats() Stats {
	n, c, t := b.front.Server.Stats(), b.core.Census(), b.core.Traffic()
	pulled := t.Pulled.Totals()
	s := Stats{
		Topics: c.Topics, Groups: c.Groups, ProducerGroups: c.ProducerGroups, ConsumerGroups: c.ConsumerGroups,
		Connections: n.Connections, Accepted: n.Accepted, Refused: n.Refused, FrameErrors: n.FrameErrors, BytesWaiting: n.BytesWaiting,
		Sent: t.Sent.Totals().Messages, SentBytes: t.SentBodies.Load(), SendsRefused: t.SendsRefused.Load(), Sends: c.Sends,
		Puts: t.Puts.Load(), PutTime: t.Puts.Sum(),
		Pulled: pulled.Messages, PulledBytes: pulled.Bytes, Held: c.Waiting, Busy: t.Busy.Load(), Denied: t.Denied.Load(),
		NameServers: len(b.opts.NameServers), Registered: b.registrar.Registered(),
	}
	s.LogStart, s.LogEnd = b.store.Bounds()
	for _, f := range (host{b}).Followers() {
		s.Followers++
		s.FollowerLag = max(s.FollowerLag, s.LogEnd-max(f.From, f.Acknowledged))
	}
	s.Requests, s.Refusals = b.front.Requests.Load(), b.front.Refusals.Load()
	return s
}
