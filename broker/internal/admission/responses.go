package admission

import (
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// Conn is a connection whose responses count toward the limit.
type Conn interface {
	// Hold adds to the bytes that are reserved for the connection, and returns their sum.
	Hold(bytes int64) int64
	// Waiting returns the bytes in its buffer.
	Waiting() int64
}

// Responses limits the memory of responses that clients have not read yet.
type Responses struct {
	Limit    int64
	Buffered func() int64 // the bytes in the buffers of all connections

	Making share.Ledger // bytes of responses being built
	stuck  atomic.Int64 // bytes of responses that wait for room in a buffer
}

const (
	// A connection without a backlog may reserve 1/connShare of the limit, or one response of any size, despite slow
	// readers.
	connShare = 16
	// normalBacklog is the backlog, in bytes, that is normal for a healthy reader: data it has received but that is not yet
	// counted as written.
	normalBacklog = 256 << 10
)

// Reserve reserves bytes for a response, in addition to those it already has. It returns false if responses would use
// too much memory. Unread responses count only against connections with a backlog, so a slow reader cannot starve the
// others.
func (r *Responses) Reserve(o share.Owner, c Conn, bytes, already int64) bool {
	if !r.Making.Take(o, bytes, r.Limit, share.TransferBytes) {
		return false
	}
	here := c.Hold(bytes)
	onlyResponse := here == bytes+already
	withinShare := onlyResponse || here <= r.Limit/connShare
	reads := c.Waiting() <= normalBacklog && withinShare
	if reads || r.Making.Used()+r.stuck.Load()+r.Buffered() <= r.Limit {
		return true
	}
	r.Release(o, c, bytes)
	return false
}

// Release reverses Reserve.
func (r *Responses) Release(o share.Owner, c Conn, bytes int64) {
	r.Making.Give(o, bytes)
	c.Hold(-bytes)
}

// Send calls write, which may wait for room in the connection's buffer, and then releases the reserved bytes.
func (r *Responses) Send(o share.Owner, c Conn, reserved int64, write func() error) error {
	r.stuck.Add(reserved)
	r.Making.Give(o, reserved)
	defer func() {
		r.stuck.Add(-reserved)
		c.Hold(-reserved)
	}()
	return write()
}
