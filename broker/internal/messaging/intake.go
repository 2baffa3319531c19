package messaging

import (
	"context"
	"math"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
)

// maxArriving limits the sends of one connection that are read at once. It has one turn of its own, and shares the others.
const maxArriving = 8

var errClosing = refusal.Busy.Errorf("the broker closes this connection, because a limit is reached: see its log")

// screen checks a call's headers before its request is read. If it returns false, the handler gets an empty request, and
// refuses it in the form that its clients expect.
func (s *Service) screen(e *exchange, method string) bool {
	p, from := &e.proof, originOf(e)
	if method != "RecallMessage" {
		p.passedOn = ""
	}
	var who core.Caller
	if p.refused = checkClientID(p.clientID); p.refused == nil {
		who, p.refused = s.callerOf(p, &from)
	}
	if p.refused == nil && p.passedOn == "" {
		e.link.signIn(&s.pending, who.Owner())
	}
	if p.refused == nil && e.link.evicted.Load() {
		p.refused = errClosing
	}
	return p.refused == nil
}

// guardMethod returns a handler that screens a call, and counts its request and its answer.
func (s *Service) guardMethod(d grpc.MethodDesc) grpc.MethodHandler {
	return func(service any, ctx context.Context, read func(any) error, i grpc.UnaryServerInterceptor) (any, error) {
		e := exchangeOf(ctx)
		answer, err := d.Handler(service, ctx, func(request any) (err error) {
			if !s.screen(e, d.MethodName) {
				return nil
			}
			if _, sends := request.(*pb.SendMessageRequest); sends {
				err = s.readInTurn(e, read, request)
			} else {
				err = read(request)
			}
			if err == nil {
				e.handOver(math.MaxInt, callSize)
			}
			return err
		}, i)
		if err == nil {
			e.queue(callSize/2 + proto.Size(answer.(proto.Message)))
		}
		return answer, explainUnsupported(d.MethodName, err)
	}
}

// readInTurn reads a send. Clients interleave the bytes of their calls, so a burst of large sends would otherwise be in memory
// all at once. A request that waits holds only its stream's window.
func (s *Service) readInTurn(e *exchange, read func(any) error, request any) error {
	turn := e.link.turn
	select {
	case turn <- struct{}{}:
	default:
		select {
		case turn <- struct{}{}:
		case s.turns <- struct{}{}:
			turn = s.turns
		case <-e.Done():
			return status.FromContextError(e.Err()).Err()
		}
	}
	defer func() { <-turn }()
	return read(request)
}

// guardStream is guardMethod for a stream.
func (s *Service) guardStream(d grpc.StreamDesc) grpc.StreamHandler {
	return func(service any, stream grpc.ServerStream) error {
		e := exchangeOf(stream.Context())
		defer e.queue(callSize / 2)
		s.screen(e, d.StreamName)
		if d.ClientStreams {
			return d.Handler(service, &telemetryStream{ServerStream: stream, call: e})
		}
		return explainUnsupported(d.StreamName, d.Handler(service, receiveStream{stream, e}))
	}
}

// receiveStream has one request, which stays counted during the wait. Its answer counts as [unread].
type receiveStream struct {
	grpc.ServerStream
	call *exchange
}

func (r receiveStream) RecvMsg(request any) error {
	if r.call.proof.refused != nil {
		return nil
	}
	err := r.ServerStream.RecvMsg(request)
	if err == nil {
		r.call.handOver(0, callSize)
	}
	return err
}

// telemetryStream counts each command until it is handled or written.
type telemetryStream struct {
	grpc.ServerStream
	call  *exchange
	sizes [2]int // of the last two commands; the handler is done with one when it has taken the next
}

// messagePrefix is the number of bytes that gRPC puts before each message.
const messagePrefix = 5

func (t *telemetryStream) RecvMsg(command any) error {
	t.call.handOver(t.sizes[0], 0)
	err := t.ServerStream.RecvMsg(command)
	t.sizes = [2]int{t.sizes[1], messagePrefix + proto.Size(command.(proto.Message))}
	return err
}

func (t *telemetryStream) SendMsg(command any) error {
	t.call.queue(messagePrefix + proto.Size(command.(proto.Message)))
	return t.ServerStream.SendMsg(command)
}
