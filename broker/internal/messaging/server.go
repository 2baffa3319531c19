package messaging

import (
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/wire/budget"
)

// Limits of the transport.
const (
	maxRequest = 8 << 20  // bytes; refused by the length that precedes the request
	maxOther   = 2 << 20  // bytes of any request but a send; filters may have half of that
	maxHeaders = 16 << 10 // bytes
	maxStreams = 2048     // of one connection; a FIFO consumer has a long poll for each queue
	// Static windows save the pings with which gRPC would estimate the bandwidth. A stream's window grows to its
	// request once that is read.
	streamWindow, connWindow = 64 << 10, 4 << 20
	// workers keep their grown stacks between calls. If all are busy, a call gets a new goroutine.
	workers = 128
)

// ServerOptions returns what a server of a [Service] needs.
func ServerOptions() []grpc.ServerOption {
	links := linker{insecure.NewCredentials(), &budget.Pool{Limit: budget.StrangerBytes}, new(atomic.Int64)}
	return []grpc.ServerOption{
		grpc.Creds(links), grpc.ReadBufferSize(0), grpc.InTapHandle(beginExchange),
		grpc.MaxRecvMsgSize(maxRequest), grpc.MaxHeaderListSize(maxHeaders), grpc.MaxConcurrentStreams(maxStreams),
		grpc.StaticStreamWindowSize(streamWindow), grpc.StaticConnWindowSize(connWindow),
		grpc.NumStreamWorkers(workers), grpc.WaitForHandlers(true), grpc.ForceServerCodecV2(newCodec()),
		// Clients ping even while no call runs. By default gRPC would disconnect them for that.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: 2 * time.Minute, Time: 2 * time.Minute, Timeout: time.Minute}),
	}
}

// Register adds the service to a server that has [ServerOptions].
func (s *Service) Register(server *grpc.Server) {
	d := pb.MessagingService_ServiceDesc
	d.Methods, d.Streams = slices.Clone(d.Methods), slices.Clone(d.Streams)
	for i := range d.Methods {
		d.Methods[i].Handler = s.guardMethod(d.Methods[i])
	}
	for i := range d.Streams {
		d.Streams[i].Handler = s.guardStream(d.Streams[i])
	}
	server.RegisterService(&d, s)
}
