package messaging

import (
	"context"
	"net"
	"net/netip"
	"sync"

	"github.com/rocketstore/rocketstore/broker/internal/core"
)

// holders knows on which connections push consumers have received their messages.
type holders struct {
	mu     sync.Mutex
	byConn map[netip.AddrPort]map[*client]holder
}

// holder ends with its client or its connection.
type holder struct {
	context.Context
	end context.CancelCauseFunc
}

// of returns the holder of the messages that a client receives on a connection.
func (all *holders) of(conn netip.AddrPort, c *client) context.Context {
	all.mu.Lock()
	defer all.mu.Unlock()
	h, ok := all.byConn[conn][c]
	if !ok {
		h.Context, h.end = context.WithCancelCause(c.alive)
		if all.byConn[conn] == nil {
			all.byConn[conn] = map[*client]holder{}
		}
		all.byConn[conn][c] = h
		context.AfterFunc(h.Context, func() { all.remove(conn, c) })
	}
	return h.Context
}

func (all *holders) remove(conn netip.AddrPort, c *client) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.byConn[conn], c)
	if len(all.byConn[conn]) == 0 {
		delete(all.byConn, conn)
	}
}

// Disconnected ends the renewal of the messages that went out on a connection. An answer may have been lost with it, and
// nobody would ever acknowledge its messages.
func (s *Service) Disconnected(peer net.Addr) {
	conn := (&origin{peer}).RemoteAddrPort()
	s.holders.mu.Lock()
	defer s.holders.mu.Unlock()
	for _, h := range s.holders.byConn[conn] {
		h.end(core.ErrInDoubt)
	}
}
