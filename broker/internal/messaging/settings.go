package messaging

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/text/filter"
)

const (
	// maxNodeMessage is the largest gRPC message that the Node client reads, in bytes. Its body must leave room for properties.
	maxNodeMessage = 4 << 20
	maxNodeBody    = maxNodeMessage - 64<<10
	// maxExpressions limits the bytes of the filters in one request.
	maxExpressions = 1 << 20
	// The limits of a receive, which consumers are told to use.
	maxReceive = core.MaxPop
	maxPolling = 20 * time.Second
)

// applySettings registers a client, and adds the broker's part to its settings.
func (s *Service) applySettings(ctx context.Context, settings *pb.Settings) (*client, *pb.Status) {
	settings.Metric = &pb.Metric{} // older Python clients ignore settings without it
	if settings.GetSubscription() != nil {
		return s.applyConsumer(ctx, settings)
	}
	p := settings.GetPublishing()
	x := &call{invalid: checkTopicCount(len(p.GetTopics()))}
	if p == nil {
		x.invalid = refuse(pb.Code_UNRECOGNIZED_CLIENT_TYPE, "the settings need either publishing or subscription")
	}
	var topics []string
	for _, t := range p.GetTopics() {
		if x.invalid == nil {
			topics, x.invalid = append(topics, t.Name), checkTopic(t.Name)
		}
	}
	c, result := s.join(ctx, x, func(r *role) { r.addTopics(topics...) })
	if result != statusOK {
		return nil, result
	}
	p.MaxBodySize, p.ValidateMessageType = int32(s.maxBody()), true
	if c.isNode() || s.roster.nodeReads(c.role.Load().topics) {
		p.MaxBodySize = min(p.MaxBodySize, maxNodeBody)
	}
	settings.BackoffPolicy = &pb.RetryPolicy{MaxAttempts: 3, Strategy: exponential(10, 1000, 2)}
	return c, result
}

func (s *Service) applyConsumer(ctx context.Context, settings *pb.Settings) (*client, *pb.Status) {
	sub, kind := settings.GetSubscription(), settings.GetClientType()
	group := sub.Group.GetName()
	subscriptions, err := readSubscriptions(sub.Subscriptions)
	c, result := s.join(ctx, &call{group: group, invalid: cmp.Or(checkClient(kind, group), checkGroup(group), err)}, func(r *role) {
		r.group, r.push, r.subscriptions = group, kind == pb.ClientType_PUSH_CONSUMER, subscriptions
		r.timeout = max(settings.RequestTimeout.AsDuration(), 0)
	})
	if result != statusOK {
		return nil, result
	}
	sub.ReceiveBatchSize, sub.LongPollingTimeout = new(int32(maxReceive)), durationpb.New(maxPolling)
	apply := func(g *config.Group) {
		sub.Fifo, settings.BackoffPolicy = new(g.ConsumeMessageOrderly), retryPolicyOf(g)
	}
	apply(config.NewGroup(group)) // as with the proxy, the client of an unknown group starts, and its receives are refused
	s.core.PeekGroup(group, apply)
	return c, result
}

// renewSettings returns a consumer's settings with its group's present retry policy, or nil if it has that already.
// A push consumer counts attempts itself, and would ask again only after minutes.
func (s *Service) renewSettings(sent *pb.Settings) (renewed *pb.Settings) {
	s.core.PeekGroup(sent.GetSubscription().GetGroup().GetName(), func(g *config.Group) {
		if policy := retryPolicyOf(g); !proto.Equal(policy, sent.BackoffPolicy) {
			renewed = proto.CloneOf(sent)
			renewed.BackoffPolicy = policy
		}
	})
	return renewed
}

func readSubscriptions(entries []*pb.SubscriptionEntry) (map[string]*clients.Subscription, error) {
	all, size := map[string]*clients.Subscription{}, 0
	for _, e := range entries {
		text, sql, err := readFilter(e.Expression)
		size += len(text)
		if size > maxExpressions {
			err = refusal.BadFilter.Errorf("the filters have more than %d bytes", maxExpressions)
		}
		if err := cmp.Or(checkTopicCount(len(entries)), checkTopic(e.Topic.GetName()), err); err != nil {
			return nil, err
		}
		sub := &clients.Subscription{Version: time.Now().UnixMilli(), Expression: text, SQL: sql}
		if !sql {
			sub.Filter = filter.ParseTags(text)
		}
		all[e.Topic.Name] = sub
	}
	return all, nil
}

// readFilter returns a filter's text. A filter without a type is one of tags. The core parses SQL when it is used.
func readFilter(f *pb.FilterExpression) (text string, sql bool, err error) {
	switch text, sql = f.GetExpression(), f.GetType() == pb.FilterType_SQL; {
	case f.GetType() < 0 || f.GetType() > pb.FilterType_SQL:
		err = refusal.BadFilter.Errorf("unknown filter type %d: want TAG or SQL", f.GetType())
	case len(text) > maxExpressions:
		err = refusal.BadFilter.Errorf("filter of %d bytes, at most %d are allowed", len(text), maxExpressions)
	case sql && text == "":
		err = refusal.BadFilter.Errorf("an SQL filter cannot be empty: use the tag filter * for all messages")
	case !sql && text != "" && 2*strings.Count(text, "||") == len(text):
		err = refusal.BadFilter.Errorf("the filter %.80q names no tag: want * or tags separated by ||", text)
	}
	return cmp.Or(text, "*"), sql, err
}

// retryPolicyOf returns a group's attempts and pauses, with RocketMQ's defaults for what the group leaves out.
func retryPolicyOf(g *config.Group) *pb.RetryPolicy {
	var stored struct {
		Type                   string
		CustomizedRetryPolicy  struct{ Next []int64 }
		ExponentialRetryPolicy struct{ Initial, Max, Multiplier int64 }
	}
	const second, minute, hour = 1000, 60_000, 3600_000
	e := &stored.ExponentialRetryPolicy
	e.Initial, e.Max, e.Multiplier = 5*second, 2*hour, 2
	_ = json.Unmarshal(g.RetryPolicy.AppendJSON(nil), &stored) // a value of the wrong type keeps its default
	policy := &pb.RetryPolicy{MaxAttempts: core.MaxAttempts(g.RetryMaxTimes)}
	if stored.Type == "EXPONENTIAL" {
		policy.Strategy = exponential(e.Initial, e.Max, e.Multiplier)
		return policy
	}
	next := stored.CustomizedRetryPolicy.Next
	if len(next) == 0 {
		next = []int64{
			second, 5 * second, 10 * second, 30 * second, minute, 2 * minute, 3 * minute, 4 * minute, 5 * minute, 6 * minute,
			7 * minute, 8 * minute, 9 * minute, 10 * minute, 20 * minute, 30 * minute, hour, 2 * hour,
		}
	}
	pauses := new(pb.CustomizedBackoff)
	for _, ms := range next {
		pauses.Next = append(pauses.Next, pauseOf(ms))
	}
	policy.Strategy = &pb.RetryPolicy_CustomizedBackoff{CustomizedBackoff: pauses}
	return policy
}

func exponential(firstMillis, mostMillis, factor int64) *pb.RetryPolicy_ExponentialBackoff {
	return &pb.RetryPolicy_ExponentialBackoff{
		ExponentialBackoff: &pb.ExponentialBackoff{Initial: pauseOf(firstMillis), Max: pauseOf(mostMillis), Multiplier: float32(factor)},
	}
}

// maxInvisible is the longest time for which one call may hide a message.
const maxInvisible = 12 * time.Hour

// pauseOf cuts a pause to a valid invisible time. A push consumer would repeat a refused one for ever.
func pauseOf(ms int64) *durationpb.Duration {
	return durationpb.New(time.Duration(min(max(ms, 0), maxInvisible.Milliseconds())) * time.Millisecond)
}
