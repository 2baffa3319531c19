// Package remote is the front of a broker for RocketMQ's remoting protocol. It decodes a request, calls one operation of the
// core and encodes the result. It has no rules of its own, and never gets the store. The table in routes.go lists all requests.
// Package core says how to add one.
package remote

import (
	"context"
	"log/slog"
	"maps"
	"sync"

	"github.com/rocketstore/rocketstore/broker/internal/admission"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/broker/internal/register"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// Host answers the questions of tools that the core cannot answer.
type Host interface {
	Identity() register.Identity
	// Properties returns the settings as a text, for a tool of 5.x or an older one.
	Properties(forV5 bool) string
	// Followers returns the slaves and live copies on the HA port.
	Followers() []Follower
	// Disks returns the use of the queues' disk, or nil, and of the disk of each log directory that can be measured.
	Disks() (queues *mappedfile.Usage, logs map[string]mappedfile.Usage)
	// TimerCheckpoint returns the checkpoint that the store keeps for RocketMQ's timer, or zeros.
	TimerCheckpoint() (timerlog.Checkpoint, error)
}

// Options configure a [Front].
type Options struct {
	Core *core.Core
	Host Host
	// Server holds the settings of the network, with MaxFrame and Logger set. The front adds the callbacks.
	Server remoting.ServerOptions
	// MaxUnread limits the bytes of responses that clients have not read.
	MaxUnread int64
	// QuickSends says that no option can make a send block.
	QuickSends bool
	// Bursts serves the requests of one read together, and allows spread batches.
	// No hook may be set, and the sends at once must not be limited by workers.
	Bursts bool
}

// Front serves a core on the listeners that are passed to its Server.
type Front struct {
	Server             *remoting.Server
	Responses          admission.Responses
	Requests, Refusals remoting.CodeCounter
	// Forwarder may be set on a follower without QuickSends, before it serves.
	Forwarder *Forwarder

	core       *core.Core
	host       Host
	log        *slog.Logger
	routes     map[int32]routing
	maxFrame   int
	quickSends bool
	calls      sync.Pool // *call
	bursts     sync.Pool // *burst
	bodies     sync.Pool // *[]byte for the records of a pull or pop

	running context.Context // ends when the broker stops
	tasks   sync.WaitGroup  // waiting pulls and pops, and requests to clients
}

// New returns a front whose own goroutines run until ctx ends.
func New(ctx context.Context, o *Options) (f *Front, err error) {
	f = &Front{core: o.Core, host: o.Host, log: o.Server.Logger, routes: routes, maxFrame: o.Server.MaxFrame, quickSends: o.QuickSends, running: ctx}
	f.calls.New = func() any { return new(call) }
	f.bodies.New = func() any { return new([]byte) }
	server := o.Server
	server.Handler, server.Place, server.Order, server.Screen = f.handle, f.placeOf, orderOf, f.screen
	server.OnOpen = func(c *remoting.Conn) { f.screen(c, &remoting.Command{}) } // the peer may need no signature
	if o.Bursts {
		f.bursts.New = func() any { return &burst{work: f.core.NewBurst()} }
		server.Bursts = remoting.Bursts{Joins: f.joinsBurst, Handle: f.handleBurst}
	} else { // a hook that guards sends may know only RocketMQ's codes
		f.routes = maps.Clone(routes)
		delete(f.routes, remoting.SendSpreadBatch)
	}
	server.OnClose = func(c *remoting.Conn) { f.core.Disconnected(session{c}) }
	// The broker limits its work itself. The network layer would respond with an error, which an offset query must never get.
	server.MaxInFlight, server.MaxInFlightPerConn = 1<<30, 256
	if f.Server, err = remoting.NewServer(&server); err != nil {
		return nil, err
	}
	f.Responses.Limit, f.Responses.Buffered = o.MaxUnread, f.Server.Waiting
	return f, nil
}

// Wait waits for the front's own goroutines. Call it after the server's shutdown and the end of the context.
func (f *Front) Wait() { f.tasks.Wait() }

// maxQuickSend is the largest body, in bytes, that a connection's reading goroutine stores itself.
const maxQuickSend = 4 << 20

// placeOf chooses the goroutine for a request.
func (f *Front) placeOf(req *remoting.Command) remoting.Place {
	place := f.routes[req.Code].place
	if place == remoting.Quick && (!f.quickSends || len(req.Body) > maxQuickSend) {
		return remoting.Apart
	}
	return place
}

func (f *Front) handle(ctx context.Context, c *remoting.Conn, req *remoting.Command) *remoting.Command {
	r, known := f.routes[req.Code]
	f.Requests.Add(req.Code, known)
	x := f.calls.Get().(*call)
	x.Front, x.conn, x.req, x.header = f, c, req, *req.Fields.Reader()
	defer func() {
		if r.place == remoting.Quick && f.Forwarder == nil { // such a handler keeps no body
			c.Recycle(req)
		}
		*x = call{}
		f.calls.Put(x)
	}()
	if !known {
		return x.count(unsupported(req))
	}
	if r.silent {
		defer x.closeAfterPanic()
	}
	x.editsRules = r.editsRules
	resp, err := x.serve(ctx, r.handle)
	if f.Forwarder != nil && refusal.KindOf(err) == refusal.Follower && x.goesToLeader(r) {
		if resp = f.Forwarder.forward(f.running, c.RemoteAddr(), req); resp != nil {
			err = nil
		}
	}
	if err != nil {
		return x.refuse(r, err)
	}
	x.answered(resp)
	if resp != nil && len(resp.Body) > largeAnswer && !req.IsOneway() && req.Code != remoting.SendSpreadBatch { // stored messages must not be refused
		return x.sendLarge(ctx, resp)
	}
	if r.refuses(resp) {
		x.count(resp)
	}
	return resp
}
