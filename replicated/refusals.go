package replicated

import (
	"errors"
	"net"
	"sync"
	"time"
)

// refusalLasts is the pause before raft may call a peer again that has refused this member's credentials.
const refusalLasts = time.Second

// refusals remembers the peers that have just refused this member's credentials. Raft calls every peer in each round of an
// election, and does not wait for its earlier calls. On a busy machine, those handshakes would keep any election from ending.
type refusals struct {
	mu     sync.Mutex
	byAddr map[string]refusal
}

type refusal struct {
	err error
	at  time.Time
}

// dial calls open, or repeats the peer's recent refusal.
func (r *refusals) dial(addr string, open func() (net.Conn, error)) (net.Conn, error) {
	r.mu.Lock()
	last, known := r.byAddr[addr]
	r.mu.Unlock()
	if known && time.Since(last.at) < refusalLasts {
		return nil, last.err
	}
	conn, err := open()
	if errors.Is(err, ErrCredentials) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.byAddr[addr] = refusal{err, time.Now()}
	}
	return conn, err
}

func newRefusals() *refusals { return &refusals{byAddr: map[string]refusal{}} }
