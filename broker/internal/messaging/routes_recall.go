package messaging

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/convention"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// headerPassedOn marks a recall that comes through another broker, and holds its digest. It only takes rights away.
const headerPassedOn = "x-rocketstore-passed-on"

const (
	passOnTime  = 5 * time.Second
	maxPassedOn = 256 // recalls at once; each has a connection of its own
)

// recallAtOwner recalls a message at the broker that has it, and returns its id. Clients send each recall to the endpoints
// that they were configured with.
func (s *Service) recallAtOwner(ctx context.Context, x *call, req *pb.RecallMessageRequest) (id string, err error) {
	p := &exchangeOf(ctx).proof
	if p.isNarrowed() && p.passedOn != digestOf(req) {
		return "", refusal.Denied.Errorf("the signature belongs to another recall")
	}
	h, err := convention.ParseRecallHandle(req.GetRecallHandle())
	if err != nil || h.Broker == s.core.Settings().Name || s.opts.Sites == nil || p.passedOn != "" {
		return s.core.Sends.Recall(ctx, &x.who, x.topic, req.GetRecallHandle())
	}
	if err := s.core.Sends.MayRecall(ctx, &x.who, x.topic); err != nil {
		return "", err
	}
	if !s.cluster.recalls.Take(x.who.Owner(), 1, maxPassedOn, share.Recalls) {
		return "", refusal.Busy.Errorf("%d recalls are on their way to other brokers: try again", maxPassedOn)
	}
	defer s.cluster.recalls.Give(x.who.Owner(), 1)
	sites, err := s.opts.Sites(ctx, x.topic)
	if err != nil {
		return "", refusal.Unavailable.Errorf("recall failed, cannot find the broker %.127q: %v", h.Broker, err)
	}
	i := slices.IndexFunc(sites, func(site meta.Site) bool { return site.Broker == h.Broker && len(site.Endpoints) > 0 })
	if i < 0 {
		return "", refusal.IllegalOperation.Errorf("recall failed, the handle names the broker %.127q, which does not serve %s by gRPC", h.Broker, x.topic)
	}
	resp, err := s.passRecall(ctx, sites[i].Endpoints[0], req)
	if err != nil {
		return "", refusal.Unavailable.Errorf("recall failed at the broker %s: %v", h.Broker, err)
	}
	if status := resp.GetStatus(); status.GetCode() != pb.Code_OK {
		return "", &statusError{outcome{status.GetCode(), remoting.SystemError}, "broker " + h.Broker + ": " + status.GetMessage()}
	}
	return resp.GetMessageId(), nil
}

// digestOf identifies a recall.
func digestOf(req *pb.RecallMessageRequest) string {
	topic := req.GetTopic().GetName()
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s%s", len(topic), topic, req.GetRecallHandle()))
	return hex.EncodeToString(sum[:])
}

// passRecall repeats a request at another broker. Anyone can register as that broker, so it never gets the client's signature.
func (s *Service) passRecall(ctx context.Context, to meta.Endpoint, req *pb.RecallMessageRequest) (*pb.RecallMessageResponse, error) {
	transport := insecure.NewCredentials()
	if config := s.opts.ClientTLS; config != nil {
		transport = credentials.NewTLS(config)
	} else if to.TLS {
		transport = credentials.NewTLS(&tls.Config{InsecureSkipVerify: true}) // no trusted certificates are configured
	}
	conn, err := grpc.NewClient("passthrough:///"+net.JoinHostPort(to.Host, strconv.Itoa(int(to.Port))),
		grpc.WithTransportCredentials(transport), grpc.WithNoProxy())
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	p, digest := &exchangeOf(ctx).proof, digestOf(req)
	headers := metadata.Pairs(headerPassedOn, digest, headerClientID, p.clientID, headerDate, p.date, headerAuthorization, p.narrowedTo(digest))
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(ctx, headers), passOnTime)
	defer cancel()
	return pb.NewMessagingServiceClient(conn).RecallMessage(ctx, req)
}
