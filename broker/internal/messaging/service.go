package messaging

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/broker/internal/plug"
	"github.com/rocketstore/rocketstore/internal/wire/budget"
)

// Options configure a [Service].
type Options struct {
	// Core must be open.
	Core *core.Core
	// Logger receives failures and refusals. Default: discard.
	Logger *slog.Logger
	// Routing is needed for routes, assignments and the recalls of other brokers.
	Routing plug.Routing
	// Limits apply to the calls of clients.
	Limits plug.Limits
}

// Service serves one core. Its methods may be called from many goroutines.
type Service struct {
	pb.UnimplementedMessagingServiceServer

	opts Options
	core *core.Core
	log  *slog.Logger

	cluster clusterMemory

	roster     roster
	departures departures
	holders    holders
	unpackers  unpackers
	unread     unread
	pending    budget.Pool   // the bytes of the calls on connections that have signed in
	turns      chan struct{} // see readInTurn
	warned     throttle

	running context.Context // ends with Drain
	drain   context.CancelFunc
}

// New returns a service. The end of ctx has the effect of [Service.Drain].
func New(ctx context.Context, o *Options) *Service {
	s := &Service{opts: *o, core: o.Core, log: cmp.Or(o.Logger, slog.New(slog.DiscardHandler))}
	s.running, s.drain = context.WithCancel(ctx)
	s.pending.Limit, s.pending.EvictLargest = cmp.Or(o.Limits.MaxPending, plug.DefaultMaxPending), true
	s.turns = make(chan struct{}, maxArriving-1)
	s.holders.byConn = map[netip.AddrPort]map[*client]holder{}
	s.unpackers = make(unpackers, maxUnpacking)
	context.AfterFunc(s.running, s.roster.stop)
	return s
}

// Drain ends long polls and telemetry streams, also later ones, so that the server can stop gracefully. It does not wait.
func (s *Service) Drain() { s.drain() }
