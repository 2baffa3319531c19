package messaging

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// maxTopics limits the topics of one client.
const maxTopics = clients.MaxGroups

// role is what a client has announced. A stored role is replaced, never changed.
type role struct {
	topics        []string      // of a producer, sorted; they are its producer groups
	group         string        // of a consumer
	timeout       time.Duration // of its requests; 0: unknown
	push          bool
	subscriptions map[string]*clients.Subscription // nil until its settings arrive
}

func (r *role) addTopics(topics ...string) {
	all := slices.Concat(r.topics, topics)
	slices.Sort(all)
	r.topics = slices.Compact(all)
}

// size estimates the role's bytes, here and in the core.
func (r *role) size() int {
	const each, code = 512, 16
	n := each * len(r.topics)
	for _, s := range r.subscriptions {
		n += each + len(s.Expression) + code*len(s.Filter)
	}
	return n
}

// heartbeat describes a client to the core, as the proxy would.
func (r *role) heartbeat(c *client) *core.Heartbeat {
	h := &core.Heartbeat{ClientID: c.key.id, Language: c.language, Version: remoting.Version500, Pops: true, Producers: r.topics}
	if r.group != "" {
		kind := "CONSUME_ACTIVELY"
		if r.push {
			kind = "CONSUME_PASSIVELY"
		}
		h.Consumers = []*clients.Consumer{{
			Group: r.group, Kind: kind, Model: "CLUSTERING", From: "CONSUME_FROM_LAST_OFFSET",
			Subscriptions: r.subscriptions, Unchanged: r.subscriptions == nil,
		}}
	}
	return h
}

// Heartbeat keeps a client alive and in its groups. It needs no earlier settings.
func (s *Service) Heartbeat(ctx context.Context, req *pb.HeartbeatRequest) (*pb.HeartbeatResponse, error) {
	x := &call{group: req.Group.GetName(), invalid: checkClient(req.ClientType, req.Group.GetName())}
	_, result := s.join(ctx, x, func(r *role) {
		if req.ClientType != pb.ClientType_PRODUCER && x.group != "" && x.group != r.group {
			r.group, r.push, r.subscriptions = x.group, req.ClientType == pb.ClientType_PUSH_CONSUMER, nil
		}
	})
	return &pb.HeartbeatResponse{Status: result}, nil
}

// checkClient refuses unsupported kinds of clients, and invalid groups. Some clients leave the kind out of their heartbeats.
func checkClient(kind pb.ClientType, group string) error {
	switch kind {
	case pb.ClientType_PRODUCER:
		return nil
	case pb.ClientType_CLIENT_TYPE_UNSPECIFIED:
		if group == "" {
			return nil
		}
		return checkGroup(group)
	case pb.ClientType_PUSH_CONSUMER, pb.ClientType_SIMPLE_CONSUMER:
		return checkGroup(group)
	case pb.ClientType_PULL_CONSUMER:
		return errPull
	case pb.ClientType_LITE_PUSH_CONSUMER, pb.ClientType_LITE_SIMPLE_CONSUMER:
		return errLite
	}
	return refuse(pb.Code_UNRECOGNIZED_CLIENT_TYPE, "unknown client type %d: want a producer, a push consumer or a simple consumer", kind)
}

// join serves a call that changes or renews its client's role. The role stays as it was if the call is refused.
func (s *Service) join(ctx context.Context, x *call, change func(*role)) (c *client, result *pb.Status) {
	x.code = remoting.Heartbeat
	result = s.serve(ctx, x, func() (err error) {
		if c, err = s.clientOf(ctx, x); err != nil {
			return err
		}
		if err := s.identifyAs(ctx, x, c); err != nil {
			return err
		}
		c.joinMu.Lock()
		defer c.joinMu.Unlock()
		before := c.role.Load()
		next := *before
		change(&next)
		x.invalid = cmp.Or(x.invalid, checkTopicCount(len(next.topics)))
		if err := s.core.Members.Join(ctx, &x.who, next.heartbeat(c)); err != nil {
			return err
		}
		if err := s.roster.grow(c, next.size()-before.size()); err != nil || c.alive.Err() != nil {
			s.core.Disconnected(c)
			return err
		}
		c.role.Store(&next)
		return nil
	})
	return c, result
}

func checkTopicCount(n int) error {
	if n > maxTopics {
		return refuse(pb.Code_PAYLOAD_TOO_LARGE, "a client with %d topics, at most %d are allowed", n, maxTopics)
	}
	return nil
}

// NotifyClientTermination takes a client out of its groups, ends its long polls and stops renewing its receipts.
func (s *Service) NotifyClientTermination(ctx context.Context, req *pb.NotifyClientTerminationRequest) (*pb.NotifyClientTerminationResponse, error) {
	x := &call{code: remoting.UnregisterClient, group: req.Group.GetName()}
	x.invalid = checkClient(pb.ClientType_CLIENT_TYPE_UNSPECIFIED, x.group)
	return &pb.NotifyClientTerminationResponse{Status: s.serve(ctx, x, func() error {
		if err := s.core.Members.Leave(ctx, &x.who, "", x.group); err != nil {
			return err
		}
		s.departures.add(keyOf(x))
		if c := s.roster.find(keyOf(x)); c != nil {
			c.leave(errTerminated)
		}
		return nil
	})}, nil
}
