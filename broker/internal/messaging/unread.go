package messaging

import (
	"net/netip"
	"sync"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
)

// The limits, in bytes, of the answers that clients have not read yet: all, and those of one connection.
const maxUnread, maxUnreadOfConn = 256 << 20, 32 << 20

var errUnread = refusal.Busy.Errorf("too many answers are unread: read the results of earlier receives first")

// unread counts the bytes of the answers that are being written.
type unread struct {
	mu     sync.Mutex
	total  int
	byConn map[netip.AddrPort]int
}

// reserve counts an answer if there is room. A connection's only answer has twice the room, so slow readers cannot block it.
func (u *unread) reserve(conn netip.AddrPort, bytes int) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	here := u.byConn[conn]
	crowded := here > 0 && u.total >= maxUnread/2
	if here >= maxUnreadOfConn || crowded || u.total >= maxUnread {
		return false
	}
	if u.byConn == nil {
		u.byConn = map[netip.AddrPort]int{}
	}
	u.total += bytes
	u.byConn[conn] += bytes
	return true
}

// release reverses reserve.
func (u *unread) release(conn netip.AddrPort, bytes int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.total -= bytes
	u.byConn[conn] -= bytes
	if u.byConn[conn] == 0 {
		delete(u.byConn, conn)
	}
}
