package messaging

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// The estimated memory of all clients, and of one without topics, in bytes.
const maxRoster, clientSize = 128 << 20, 4 << 10

var (
	errCrowded    = refusal.Busy.Errorf("too many gRPC clients or subscriptions: close the clients that are not needed")
	errStopping   = refusal.Unavailable.Errorf("the broker is shutting down")
	errSilent     = errors.New("the client has sent no heartbeats")
	errTerminated = errors.New("the client has shut down")
)

// clientKey identifies a client. Anyone can claim an id, so the key also holds what the access rules depend on.
type clientKey struct {
	id, accessKey string
	addr          netip.Addr
}

func keyOf(x *call) clientKey {
	return clientKey{x.clientID, x.signature.accessKey, x.from.RemoteAddrPort().Addr()}
}

// client is one producer or consumer, across its connections. It implements [clients.Session].
// Lock order: joinMu before the roster's lock.
type client struct {
	service  *Service
	key      clientKey
	owner    share.Owner
	language string
	// alive ends when the client says goodbye or falls silent. The broker renews its receipts until then. A broker's stop does
	// not end it, because the client may still acknowledge after the restart.
	alive context.Context
	end   context.CancelCauseFunc

	from    atomic.Pointer[origin] // its latest connection
	streams openStreams
	role    atomic.Pointer[role] // never nil; stored under joinMu
	joinMu  sync.Mutex

	// Guarded by the roster's lock.
	expiry *time.Timer
	size   int
}

func (c *client) RemoteAddr() string             { return c.from.Load().RemoteAddr() }
func (c *client) RemoteAddrPort() netip.AddrPort { return c.from.Load().RemoteAddrPort() }
func (c *client) Done() <-chan struct{}          { return c.alive.Done() }
func (c *client) Close()                         { c.leave(errSilent) }

// GroupChanged does nothing, because gRPC consumers do not divide the queues among themselves.
func (*client) GroupChanged(context.Context, string) error { return nil }

func (c *client) leave(why error) {
	c.service.roster.remove(c)
	c.end(why)
	c.service.core.Disconnected(c)
}

// languageNode is what the Node client calls its language.
const languageNode = "HTTP"

func (c *client) isNode() bool { return c.language == languageNode }

// languageOf returns a name that RocketMQ's tools know for the language in a header.
func languageOf(text string) string {
	switch text {
	case "JAVA", "CPP", "DOTNET", "PYTHON", "GO", "PHP", "RUBY", "RUST", languageNode:
		return text
	case "GOLANG":
		return "GO"
	case "NODE_JS", "NODEJS":
		return languageNode
	}
	return "OTHER"
}

// roster holds the clients that are alive.
type roster struct {
	mu      sync.Mutex
	clients map[clientKey]*client
	sizes   share.Ledger
}

// clientOf returns the client of an identified call, which it adds if necessary. The call counts as a sign of life.
func (s *Service) clientOf(ctx context.Context, x *call) (*client, error) {
	r, key, timeout := &s.roster, keyOf(x), cmp.Or(s.core.Settings().ClientTimeout, 2*time.Minute)
	r.mu.Lock()
	defer r.mu.Unlock()
	c, owner := r.clients[key], x.who.Owner()
	switch size := clientSize + len(key.id) + len(key.accessKey); {
	case s.running.Err() != nil:
		return nil, errStopping
	case c != nil:
		c.expiry.Reset(timeout)
	case !r.take(owner, size):
		return nil, errCrowded
	default:
		key.accessKey = strings.Clone(key.accessKey) // do not retain the header
		c = &client{service: s, key: key, owner: owner, language: languageOf(header(ctx, headerLanguage)), size: size}
		c.alive, c.end = context.WithCancelCause(context.Background())
		c.role.Store(new(role))
		c.expiry = time.AfterFunc(timeout, c.Close)
		r.clients[key] = c
	}
	c.from.Store(new(x.from))
	return c, nil
}

func (r *roster) take(o share.Owner, bytes int) bool {
	return r.sizes.Take(o, int64(bytes), maxRoster, share.ClientBytes)
}

// find returns a client, or nil.
func (r *roster) find(key clientKey) *client {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.clients[key]
}

// grow adds bytes to a client's size. The number may be negative.
func (r *roster) grow(c *client, bytes int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.clients[c.key] != c {
		return nil
	}
	if !r.take(c.owner, bytes) {
		return errCrowded
	}
	c.size += bytes
	return nil
}

func (r *roster) remove(c *client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.clients[c.key] == c {
		delete(r.clients, c.key)
		r.sizes.Give(c.owner, int64(c.size))
		c.expiry.Stop()
	}
}

// stop stops the timers, and leaves the clients alive.
func (r *roster) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.clients {
		c.expiry.Stop()
	}
}

// nodeReads reports whether a Node client subscribes to one of the topics, which are sorted.
func (r *roster) nodeReads(topics []string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.clients {
		if !c.isNode() {
			continue
		}
		for topic := range c.role.Load().subscriptions {
			if _, found := slices.BinarySearch(topics, topic); found {
				return true
			}
		}
	}
	return false
}
