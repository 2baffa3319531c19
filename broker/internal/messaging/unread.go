package messaging

import (
	"net/netip"
	"sync"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// The limits, in bytes, of the answers that clients have not read yet: all, and those of one connection.
const maxUnread, maxUnreadOfConn = 256 << 20, 32 << 20

var errUnread = refusal.Busy.Errorf("too many answers are unread: read the results of earlier receives first")

// unread counts the bytes of the answers that are being written.
type unread struct {
	mu     sync.Mutex
	all    share.Ledger
	byConn map[netip.AddrPort]int
}

// reserve counts an answer if there is room. A connection's only answer has twice the room, so slow readers cannot block it.
func (u *unread) reserve(o share.Owner, conn netip.AddrPort, bytes int) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	here, limit := u.byConn[conn], int64(maxUnread)
	if here > 0 {
		limit /= 2
	}
	if here >= maxUnreadOfConn || !u.all.Take(o, int64(bytes), limit, share.TransferBytes) {
		return false
	}
	if u.byConn == nil {
		u.byConn = map[netip.AddrPort]int{}
	}
	u.byConn[conn] += bytes
	return true
}

// release reverses reserve.
func (u *unread) release(o share.Owner, conn netip.AddrPort, bytes int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.all.Give(o, int64(bytes))
	u.byConn[conn] -= bytes
	if u.byConn[conn] == 0 {
		delete(u.byConn, conn)
	}
}
