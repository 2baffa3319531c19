package grpcfront_test

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/broker/grpcfront"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/rocketstoretest"
)

func start(t *testing.T, o broker.Options, topics ...string) *rocketstoretest.Cluster {
	o.GRPC = grpcfront.New()
	return rocketstoretest.StartWith(t, &rocketstoretest.Options{Broker: o, Topics: topics})
}

func smallStore() rocketstore.Options {
	return rocketstore.Options{SegmentSize: 1 << 20, QueueSegmentSize: 20 << 10, IndexSlots: 100, IndexEntries: 400}
}

// rules writes access rules with one free address, and returns their path.
func rules(t *testing.T, free string) string {
	path := filepath.Join(t.TempDir(), "plain_acl.yml")
	require.NoError(t, os.WriteFile(path, []byte(`globalWhiteRemoteAddresses: [`+free+`]
accounts:
- {accessKey: the-sender, secretKey: the-secret, defaultTopicPerm: DENY, defaultGroupPerm: DENY, topicPerms: [T=PUB]}
- {accessKey: the-reader, secretKey: the-secret, defaultTopicPerm: DENY, defaultGroupPerm: DENY, topicPerms: [T=SUB], groupPerms: [G=SUB]}
`), 0o600))
	return path
}

type client struct {
	pb.MessagingServiceClient
	t   *testing.T
	key string
}

func dial(t *testing.T, addr string, more ...grpc.DialOption) client {
	conn, err := grpc.NewClient(addr, append([]grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy()}, more...)...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return client{MessagingServiceClient: pb.NewMessagingServiceClient(conn), t: t}
}

func (c client) as(key string) client {
	c.key = key
	return c
}

func (c client) ctx() context.Context {
	mac := hmac.New(sha1.New, []byte("the-secret"))
	mac.Write([]byte("today"))
	return metadata.AppendToOutgoingContext(c.t.Context(), "x-mq-client-id", "test", "x-mq-date-time", "today",
		"authorization", fmt.Sprintf("MQv2-HMAC-SHA1 Credential=%s, Signature=%x", c.key, mac.Sum(nil)))
}

func (c client) ping() error {
	_, err := c.QueryRoute(c.ctx(), &pb.QueryRouteRequest{})
	return err
}

func (c client) query(topic string, used ...string) *pb.QueryRouteResponse {
	req := &pb.QueryRouteRequest{Topic: &pb.Resource{Name: topic}, Endpoints: &pb.Endpoints{}}
	for _, addr := range used {
		host, digits, _ := net.SplitHostPort(addr)
		port, _ := strconv.Atoi(digits)
		req.Endpoints.Addresses = append(req.Endpoints.Addresses, &pb.Address{Host: host, Port: int32(port)})
	}
	resp, err := c.QueryRoute(c.ctx(), req)
	require.NoError(c.t, err)
	return resp
}

// route returns the name, scheme and addresses of each broker, or the code of the refusal.
func (c client) route(topic string, used ...string) string {
	resp := c.query(topic, used...)
	if resp.Status.Code != pb.Code_OK {
		return resp.Status.Code.String()
	}
	var brokers []string
	for _, q := range resp.MessageQueues {
		words := []string{q.Broker.Name, q.Broker.Endpoints.Scheme.String()}
		for _, a := range q.Broker.Endpoints.Addresses {
			words = append(words, net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))))
		}
		brokers = append(brokers, strings.Join(words, " "))
	}
	return strings.Join(slices.Compact(brokers), ", ")
}

// assignment returns the status code and the ids of the queues.
func (c client) assignment(topic, group string) string {
	resp, err := c.QueryAssignment(c.ctx(), &pb.QueryAssignmentRequest{Topic: &pb.Resource{Name: topic}, Group: &pb.Resource{Name: group}})
	require.NoError(c.t, err)
	var ids []int32
	for _, a := range resp.Assignments {
		ids = append(ids, a.MessageQueue.Id)
	}
	return fmt.Sprint(resp.Status.Code, ids)
}

// sendDelayed sends to the topic T, and returns the recall handle, or "" after a failure.
func (c client) sendDelayed() string {
	resp, err := c.SendMessage(c.ctx(), &pb.SendMessageRequest{Messages: []*pb.Message{{
		Topic: &pb.Resource{Name: "T"}, Body: []byte("x"), SystemProperties: &pb.SystemProperties{
			MessageId: rand.Text(), MessageType: pb.MessageType_DELAY, DeliveryTimestamp: timestamppb.New(time.Now().Add(time.Hour)),
		},
	}}})
	if resp.GetStatus().GetCode() != pb.Code_OK {
		c.t.Log(resp, err)
		return ""
	}
	return resp.Entries[0].RecallHandle
}

func (c client) recall(handle string) pb.Code {
	resp, err := c.RecallMessage(c.ctx(), &pb.RecallMessageRequest{Topic: &pb.Resource{Name: "T"}, RecallHandle: handle})
	require.NoError(c.t, err)
	return resp.Status.Code
}
