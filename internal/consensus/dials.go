package consensus

import (
	"errors"
	"net"
	"sync"
	"time"
)

// refusalLasts is the pause before raft may call a peer again that has refused this member's credentials, or is too old.
const refusalLasts = time.Second

var errStillDialing = errors.New("the member has not yet answered the earlier attempts to connect")

// dials limits raft's new connections. Raft calls every peer in each round of an election, and does not wait for its
// earlier calls. On a busy machine, their handshakes would pile up and keep any election from ending.
type dials struct {
	mu     sync.Mutex
	byAddr map[string]*peerDials
}

type peerDials struct {
	unfinished int
	refusal    error
	refusedAt  time.Time
}

func newDials() *dials { return &dials{byAddr: map[string]*peerDials{}} }

// dial calls open, unless there has just been a refusal, or enough connections to it are being made.
func (d *dials) dial(addr string, open func() (net.Conn, error)) (net.Conn, error) {
	peer, err := d.begin(addr)
	if err != nil {
		return nil, err
	}
	conn, err := open()
	d.mu.Lock()
	defer d.mu.Unlock()
	peer.unfinished--
	if errors.Is(err, ErrCredentials) || errors.Is(err, errOldRelease) {
		peer.refusal, peer.refusedAt = err, time.Now()
	}
	return conn, err
}

func (d *dials) begin(addr string) (*peerDials, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	peer := d.byAddr[addr]
	if peer == nil {
		peer = &peerDials{}
		d.byAddr[addr] = peer
	}
	if peer.refusal != nil && time.Since(peer.refusedAt) < refusalLasts {
		return nil, peer.refusal
	}
	if peer.unfinished >= maxIdleConns { // raft would not keep more
		return nil, errStillDialing
	}
	peer.unfinished++
	return peer, nil
}
