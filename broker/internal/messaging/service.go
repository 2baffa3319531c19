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

// Service serves one core. Its methods may be called from many goroutines.
type Service struct {
	pb.UnimplementedMessagingServiceServer

	opts plug.Broker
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

// New returns a service for a broker whose core is open. The end of ctx has the effect of [Service.Drain].
func New(ctx context.Context, b *plug.Broker, log *slog.Logger) *Service {
	s := &Service{opts: *b, core: b.Core, log: log}
	s.running, s.drain = context.WithCancel(ctx)
	s.pending.Limit, s.pending.EvictLargest = cmp.Or(b.Limits.MaxPending, plug.DefaultMaxPending), true
	s.turns = make(chan struct{}, maxArriving-1)
	s.holders.byConn = map[netip.AddrPort]map[*client]holder{}
	s.roster.clients = map[clientKey]*client{}
	s.unpackers = make(unpackers, maxUnpacking)
	context.AfterFunc(s.running, s.roster.stop)
	return s
}

// Drain ends long polls and telemetry streams, also later ones, so that the server can stop gracefully. It does not wait.
func (s *Service) Drain() { s.drain() }
