package messaging

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// allQueues is the queue id of an assignment that covers a whole broker.
const allQueues = -1

// QueryRoute lists a topic's queues on all brokers that serve gRPC.
func (s *Service) QueryRoute(ctx context.Context, req *pb.QueryRouteRequest) (*pb.QueryRouteResponse, error) {
	x := &call{code: remoting.GetRouteByTopic, topic: req.GetTopic().GetName(), invalid: checkRouteRequest(req.GetTopic(), req.GetEndpoints())}
	var queues []*pb.MessageQueue
	status := s.serve(ctx, x, func() error {
		parts, _, err := s.locate(ctx, x, req.GetTopic(), req.GetEndpoints())
		for _, p := range parts {
			for id := range max(p.readable, p.writable, 1) {
				queues = append(queues, p.queue(id))
			}
		}
		return err
	})
	return &pb.QueryRouteResponse{Status: status, MessageQueues: queues}, nil
}

// QueryAssignment tells a push consumer where to poll: at each broker, or for an ordered group at each queue.
func (s *Service) QueryAssignment(ctx context.Context, req *pb.QueryAssignmentRequest) (*pb.QueryAssignmentResponse, error) {
	x := &call{code: remoting.QueryAssignment, topic: req.GetTopic().GetName(), group: req.GetGroup().GetName()}
	x.invalid = cmp.Or(checkRouteRequest(req.GetTopic(), req.GetEndpoints()), checkGroup(x.group))
	var assignments []*pb.Assignment
	status := s.serve(ctx, x, func() error {
		parts, ordered, err := s.locate(ctx, x, req.GetTopic(), req.GetEndpoints())
		for _, p := range parts {
			if ordered {
				for id := range p.readable {
					assignments = append(assignments, &pb.Assignment{MessageQueue: p.queue(id)})
				}
			} else if p.readable > 0 {
				assignments = append(assignments, &pb.Assignment{MessageQueue: p.queue(allQueues)})
			}
		}
		if err == nil && len(assignments) == 0 {
			return refusal.Forbidden.Errorf("topic %s has no readable queue", x.topic)
		}
		return err
	})
	return &pb.QueryAssignmentResponse{Status: status, Assignments: assignments}, nil
}

func checkRouteRequest(topic *pb.Resource, used *pb.Endpoints) error {
	return cmp.Or(checkResource(topic), checkEndpoints(used))
}

// routePart is one broker's part of a route.
type routePart struct {
	topic              *pb.Resource
	broker             *pb.Broker
	types              []pb.MessageType
	readable, writable int32 // queues, from id 0
}

func (p *routePart) queue(id int32) *pb.MessageQueue {
	permission := pb.Permission_NONE
	switch read, write := max(id, 0) < p.readable, max(id, 0) < p.writable; {
	case read && write:
		permission = pb.Permission_READ_WRITE
	case read:
		permission = pb.Permission_READ
	case write:
		permission = pb.Permission_WRITE
	}
	return &pb.MessageQueue{Topic: p.topic, Id: id, Permission: permission, Broker: p.broker, AcceptMessageTypes: p.types}
}

// locate admits the caller, and returns the parts of a route and whether x.group consumes in order.
func (s *Service) locate(ctx context.Context, x *call, topic *pb.Resource, used *pb.Endpoints) (parts []routePart, ordered bool, err error) {
	sites, here, err := s.sitesOf(ctx, x)
	if err != nil {
		return nil, false, err
	}
	topic = bareResource(topic)
	var closed []string
	for _, site := range sites {
		p := routePart{topic: topic, broker: &pb.Broker{Name: site.Broker}, types: s.typesElsewhere(ctx, here.Type)}
		switch {
		case site.Broker == s.core.Settings().Name:
			p.broker.Endpoints, p.types = s.ownEndpoints(ctx, used), s.typesOf(here.Type)
		case len(site.Endpoints) > 0:
			p.broker.Endpoints = published(site.Endpoints, used)
		default:
			closed = append(closed, site.Broker)
			s.warnClosed(site.Broker, x.topic)
			continue
		}
		if site.Perm&config.PermRead != 0 {
			p.readable = site.ReadQueues
		}
		if site.Perm&config.PermWrite != 0 {
			p.writable = site.WriteQueues
		}
		parts = append(parts, p)
	}
	if len(parts) == 0 {
		err = refusal.NoTopic.Errorf("topic %s is only on brokers without a reachable gRPC port: start %s with --grpc", x.topic, strings.Join(closed, ", "))
	}
	return parts, here.Ordered, err
}

// sitesOf admits the caller, and returns the brokers of x.topic. They are sorted by name, because producers choose the broker
// of a message group by its position. For this broker, its own table outranks the name servers.
func (s *Service) sitesOf(ctx context.Context, x *call) ([]meta.Site, core.Location, error) {
	others := sync.OnceValues(func() ([]meta.Site, error) {
		all, err := s.opts.Sites(ctx, x.topic)
		return slices.DeleteFunc(slices.Clone(all), func(site meta.Site) bool { return site.Broker == s.core.Settings().Name }), err
	})
	r := &core.LocateRequest{Topic: x.topic, Group: x.group}
	if s.opts.AutoTopics {
		r.Create = func() bool {
			sites, err := others()
			return len(sites) == 0 && err == nil
		}
	}
	here, err := s.core.Topics.Locate(ctx, &x.who, r)
	if err != nil {
		return nil, here, err
	}
	sites, err := others()
	s.trackOthers(sites)
	switch {
	case here.Site != nil:
		sites = append(sites, *here.Site)
	case err != nil:
		return nil, here, refusal.Unavailable.Errorf("topic %s is not on this broker, and no name server answers: %v", x.topic, err)
	case len(sites) == 0:
		return nil, here, refusal.NoTopic.Errorf("No topic route info in name server for the topic: %s; create it with mqadmin updateTopic", x.topic)
	}
	slices.SortFunc(sites, func(a, b meta.Site) int { return cmp.Compare(a.Broker, b.Broker) })
	return sites, here, nil
}

// typesOf returns the message types that a topic with the given attribute takes.
func (s *Service) typesOf(attribute string) []pb.MessageType {
	if t := pb.MessageType_value[attribute]; t != 0 {
		return []pb.MessageType{pb.MessageType(t)}
	}
	if attribute == "" && !s.opts.AutoTopics {
		return []pb.MessageType{pb.MessageType_NORMAL}
	}
	return []pb.MessageType{pb.MessageType_NORMAL, pb.MessageType_FIFO, pb.MessageType_DELAY, pb.MessageType_TRANSACTION}
}

// typesElsewhere returns the types for a topic on another broker, which checks each send. Name servers do not know a topic's type.
// Older clients fail at a route that names PRIORITY.
func (s *Service) typesElsewhere(ctx context.Context, here string) []pb.MessageType {
	types := s.typesOf("MIXED")
	clientKnowsPriority := func() bool { return header(ctx, headerLanguage) == "JAVA" && header(ctx, headerVersion) >= "5.2" }
	if here == typePriority || clientKnowsPriority() {
		types = append(types, pb.MessageType_PRIORITY)
	}
	if here == typeLite {
		types = append(types, pb.MessageType_LITE)
	}
	return types
}

// warnClosed logs once for each broker that routes leave it out.
func (s *Service) warnClosed(broker, topic string) {
	if _, logged := s.cluster.closed.LoadOrStore(broker, true); !logged {
		s.log.Warn("gRPC clients get no messages from a broker without a reachable gRPC port", "broker", broker, "topic", topic)
	}
}
