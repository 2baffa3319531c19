package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

const (
	batchSize = 32
	pollTime  = 5 * time.Second // the shortest that the proxy allows
	invisible = time.Minute
	window    = 4 << 20 // bytes of HTTP/2 flow control
)

// client is a producer or a simple consumer with a connection of its own.
type client struct {
	rpc     pb.MessagingServiceClient
	headers metadata.MD
	kind    pb.ClientType
	topic   *pb.Resource
	group   *pb.Resource // nil for a producer
	queue   *pb.MessageQueue
	filter  *pb.FilterExpression
}

// connect starts a client that lives until ctx ends. A consumer gets a new group.
func connect(ctx context.Context, o options, kind pb.ClientType, tag string) (*client, error) {
	addr, err := net.ResolveTCPAddr("tcp4", o.addr)
	if err != nil {
		return nil, err
	}
	conn, err := grpc.NewClient("passthrough:///"+addr.String(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDisableRetry(), grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	id := "grpcload-" + rand.Text()
	c := &client{
		rpc: pb.NewMessagingServiceClient(conn), kind: kind, topic: &pb.Resource{Name: o.topic},
		headers: metadata.Pairs("x-mq-client-id", id, "x-mq-language", "GO", "x-mq-client-version", "5.1.4"),
		filter:  &pb.FilterExpression{Type: pb.FilterType_TAG, Expression: tag},
	}
	if kind != pb.ClientType_PRODUCER {
		c.group = &pb.Resource{Name: id}
	}
	ctx = c.identify(ctx)
	endpoints := &pb.Endpoints{Scheme: pb.AddressScheme_IPv4, Addresses: []*pb.Address{{Host: addr.IP.String(), Port: int32(addr.Port)}}}
	route, err := c.rpc.QueryRoute(ctx, &pb.QueryRouteRequest{Topic: c.topic, Endpoints: endpoints})
	if err := failure("query the route", route.GetStatus(), err); err != nil {
		return nil, err
	}
	if len(route.MessageQueues) == 0 {
		return nil, fmt.Errorf("topic %s has no queues", o.topic)
	}
	c.queue = route.MessageQueues[0]
	c.queue.Id = -1 // all queues of the broker
	go c.sendHeartbeats(ctx)
	return c, c.exchangeSettings(ctx)
}

// identify returns the context that the other methods need.
func (c *client) identify(ctx context.Context) context.Context {
	return metadata.NewOutgoingContext(ctx, c.headers)
}

func (c *client) exchangeSettings(ctx context.Context) error {
	settings := &pb.Settings{ClientType: &c.kind, RequestTimeout: durationpb.New(3 * time.Second)}
	if c.group == nil {
		settings.PubSub = &pb.Settings_Publishing{Publishing: &pb.Publishing{Topics: []*pb.Resource{c.topic}}}
	} else {
		settings.PubSub = &pb.Settings_Subscription{Subscription: &pb.Subscription{
			Group: c.group, Subscriptions: []*pb.SubscriptionEntry{{Topic: c.topic, Expression: c.filter}},
		}}
	}
	stream, err := c.rpc.Telemetry(ctx)
	if err != nil {
		return err
	}
	if err := stream.Send(&pb.TelemetryCommand{Command: &pb.TelemetryCommand_Settings{Settings: settings}}); err != nil {
		return err
	}
	answer, err := stream.Recv()
	return failure("exchange settings", answer.GetStatus(), err)
}

func (c *client) sendHeartbeats(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(10 * time.Second):
			_, _ = c.rpc.Heartbeat(ctx, &pb.HeartbeatRequest{Group: c.group, ClientType: c.kind}) // the load notices a dead server
		}
	}
}

func (c *client) send(ctx context.Context, id string, body []byte) error {
	resp, err := c.rpc.SendMessage(ctx, &pb.SendMessageRequest{Messages: []*pb.Message{{
		Topic: c.topic, Body: body,
		SystemProperties: &pb.SystemProperties{
			MessageId: id, Tag: &c.filter.Expression, MessageType: pb.MessageType_NORMAL, BodyEncoding: pb.Encoding_IDENTITY,
			BornTimestamp: timestamppb.Now(), BornHost: "grpcload",
		},
	}}})
	return failure("send", resp.GetStatus(), err)
}

func (c *client) receive(ctx context.Context) ([]*pb.Message, error) {
	stream, err := c.rpc.ReceiveMessage(ctx, &pb.ReceiveMessageRequest{
		Group: c.group, MessageQueue: c.queue, FilterExpression: c.filter, BatchSize: batchSize,
		InvisibleDuration: durationpb.New(invisible), LongPollingTimeout: durationpb.New(pollTime),
	})
	if err != nil {
		return nil, failure("receive", nil, err)
	}
	messages := make([]*pb.Message, 0, batchSize)
	for {
		resp, err := stream.Recv()
		switch status := resp.GetStatus(); {
		case errors.Is(err, io.EOF):
			return messages, nil
		case err != nil, status != nil && status.Code != pb.Code_OK && status.Code != pb.Code_MESSAGE_NOT_FOUND:
			return nil, failure("receive", status, err)
		case resp.GetMessage() != nil:
			messages = append(messages, resp.GetMessage())
		}
	}
}

func (c *client) acknowledge(ctx context.Context, messages []*pb.Message) error {
	req := &pb.AckMessageRequest{Group: c.group, Topic: c.topic, Entries: make([]*pb.AckMessageEntry, len(messages))}
	for i, m := range messages {
		req.Entries[i] = &pb.AckMessageEntry{MessageId: m.SystemProperties.GetMessageId(), ReceiptHandle: m.SystemProperties.GetReceiptHandle()}
	}
	resp, err := c.rpc.AckMessage(ctx, req)
	return failure("acknowledge", resp.GetStatus(), err)
}

func failure(what string, status *pb.Status, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if status.GetCode() != pb.Code_OK {
		return fmt.Errorf("%s: %v: %s", what, status.GetCode(), status.GetMessage())
	}
	return nil
}
