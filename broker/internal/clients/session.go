// Package clients knows which producers and consumers are connected, and tells consumers when their group changes.
package clients

import (
	"context"
	"net/netip"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// Session is a client's connection, in any protocol. Sessions are compared with ==.
//
// The methods that send do not wait for an answer. They wait for room in the session's buffer until ctx ends, and
// send even with a canceled context if there is room.
type Session interface {
	// RemoteAddr returns the client's host:port.
	RemoteAddr() string
	// RemoteAddrPort returns the same without allocating, or the zero value for a client without an IP address.
	RemoteAddrPort() netip.AddrPort
	// Done is closed when the session has ended.
	Done() <-chan struct{}
	// Close ends the session.
	Close()
	// GroupChanged tells a consumer that the members or topics of its group have changed.
	GroupChanged(ctx context.Context, group string) error
	// CheckTransaction asks a producer for the outcome of a transaction.
	CheckTransaction(ctx context.Context, check *Check) error
}

// Check is the question about an open transaction.
type Check struct {
	rocketstore.CheckRequest
	Broker string // the broker's name, which only a broker of 5.x reports
}

// Member is one client of a group, on one connection.
type Member struct {
	Session  Session
	Owner    share.Owner // whose share its subscriptions use
	ID       string
	Language string    // as RocketMQ names it: JAVA, CPP, GO
	Version  int32     // RocketMQ's ordinal of the client's release
	Seen     time.Time // the last heartbeat
	Pops     bool      // it can only pop, so it keeps no offsets
	// AccessKey signed the heartbeat, "" if it was not signed.
	AccessKey string
}

// Subscription is a consumer group's filter for one topic.
type Subscription struct {
	Version    int64 // ms in Java, ns in the Go client
	Expression string
	Filter     filter.TagCodes
	SQL        bool
	Err        error // refuses the pulls of a subscription whose type is unknown
}

// Consumer is one consumer group of a heartbeat.
type Consumer struct {
	Group, Kind, Model, From string
	Subscriptions            map[string]*Subscription
	Unchanged                bool // 5.x: the subscriptions are not repeated
}

// size estimates the bytes that the broker keeps for d.
func (d *Consumer) size() int64 {
	const group, each, code = 512, 256, 16
	n := group + len(d.Group) + len(d.Kind) + len(d.Model) + len(d.From)
	for topic, s := range d.Subscriptions {
		n += each + len(topic) + len(s.Expression) + code*len(s.Filter)
	}
	return int64(n)
}
