package messaging

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"runtime/debug"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
)

// The headers of a call.
const (
	headerClientID      = "x-mq-client-id"
	headerLanguage      = "x-mq-language"
	headerVersion       = "x-mq-client-version"
	headerDate          = "x-mq-date-time"
	headerAuthorization = "authorization"
)

// maxClientID limits a client's id, in bytes.
const maxClientID = 1 << 10

// call is one request while it is served. It implements [core.Request].
type call struct {
	// The handler sets these for the hook. The code is that of the remoting request with the same effect.
	code         int32
	topic, group string
	body         []byte
	// invalid says what is wrong with the request. The core's operation returns it once the caller is admitted.
	invalid error

	who       core.Caller
	from      origin
	clientID  string
	signature signature
}

// Err returns what is wrong with the request.
func (x *call) Err() error { return x.invalid }

// Describe returns the request as hooks see it.
func (x *call) Describe() core.Description {
	fields := map[string]string{"topic": x.topic, "consumerGroup": x.group, "clientID": x.clientID, "AccessKey": x.signature.accessKey}
	return core.Description{Code: x.code, Topic: x.topic, Group: x.group, Body: x.body, Field: func(name string) string { return fields[name] }}
}

// serve identifies the caller and runs handle, which must pass x.who to an operation of the core. It returns statusOK, or the
// status for the error. After an error, the response must hold nothing that handle has produced.
func (s *Service) serve(ctx context.Context, x *call, handle func() error) (status *pb.Status) {
	defer func() {
		if v := recover(); v != nil {
			s.log.Error("handler panic", "code", x.code, "panic", v, "stack", string(debug.Stack()))
			status = statusOf(errors.New("internal error: see the broker's log"))
		}
	}()
	err := s.identify(ctx, x)
	if err == nil {
		err = s.core.Serve(ctx, &x.who, handle)
	}
	x.who.Answered(codesOf(err).hook)
	status = statusOf(err)
	if err != nil {
		s.warn(x, "gRPC call refused", status)
	}
	return status
}

// identify sets the caller of a call that has passed [Service.screen], under the access rules of this moment.
func (s *Service) identify(ctx context.Context, x *call) error {
	p := &exchangeOf(ctx).proof
	x.from, x.clientID, x.signature = originOf(ctx), p.clientID, p.signature
	if p.refused != nil {
		return p.refused
	}
	return s.identifyAs(ctx, x, &x.from)
}

func checkClientID(id string) error {
	switch n := len(id); {
	case n == 0:
		return refuse(pb.Code_CLIENT_ID_REQUIRED, "client id cannot be empty: set the header %s", headerClientID)
	case n > maxClientID:
		return refuse(pb.Code_REQUEST_HEADER_FIELDS_TOO_LARGE, "client id of %d bytes, at most %d are allowed", n, maxClientID)
	}
	return nil
}

// identifyAs sets x.who to a caller with the given session.
func (s *Service) identifyAs(ctx context.Context, x *call, session clients.Session) (err error) {
	x.who, err = s.callerOf(&exchangeOf(ctx).proof, session)
	x.who.Request = x
	return err
}

func (s *Service) callerOf(p *proof, session clients.Session) (core.Caller, error) {
	verify := func(secretKey string, known bool) error { return p.verify(secretKey, known, &s.opts.Limits) }
	if p.passedOn != "" {
		return s.core.IdentifyPassedOn(session, p.accessKey, verify)
	}
	return s.core.Identify(session, p.accessKey, verify)
}

func header(ctx context.Context, name string) string {
	if values := metadata.ValueFromIncomingContext(ctx, name); len(values) > 0 {
		return values[0]
	}
	return ""
}

// origin is the [clients.Session] of a call that joins no group: an address, and no way to reach the client.
type origin struct{ addr net.Addr }

func originOf(ctx context.Context) origin {
	if p, ok := peer.FromContext(ctx); ok {
		return origin{p.Addr}
	}
	return origin{}
}

func (o *origin) RemoteAddr() string {
	if o.addr == nil {
		return ""
	}
	return o.addr.String()
}

func (o *origin) RemoteAddrPort() netip.AddrPort {
	tcp, _ := o.addr.(*net.TCPAddr)
	a := tcp.AddrPort() // the zero value for nil
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port())
}

func (*origin) Done() <-chan struct{}                                  { return nil }
func (*origin) Close()                                                 {}
func (*origin) GroupChanged(context.Context, string) error             { return nil }
func (*origin) CheckTransaction(context.Context, *clients.Check) error { return errors.ErrUnsupported }
