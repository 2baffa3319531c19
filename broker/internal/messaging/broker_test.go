package messaging

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/admission"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/plug"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// testBroker is a core on a store in memory, behind a gRPC server without a socket. Its topics are named after their types.
// Its groups Orderly and Once have one retry.
type testBroker struct {
	t        testing.TB
	config   core.Config
	options  rocketstore.Options
	store    *rocketstore.Store
	core     *core.Core
	service  *Service
	conn     *grpc.ClientConn
	rpc      pb.MessagingServiceClient
	limits   plug.Limits
	listener *bufconn.Listener
	stop     func()
}

type lonelyHost struct{ core.Host }

func (lonelyHost) TopicsChanged() {}

// withBroker runs f in a synctest bubble, so minutes pass at once.
func withBroker(t *testing.T, f func(*testing.T, *testBroker), changes ...func(*testBroker)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, newBroker(t, changes...)) })
}

func inEachDialect(t *testing.T, f func(*testing.T, *testBroker)) {
	for _, name := range []string{"3.1", "4.9", "5.3"} {
		t.Run(name, func(t *testing.T) { withBroker(t, f, func(b *testBroker) { b.options.Dialect = name }) })
	}
}

func largeSegments(b *testBroker) { b.options.SegmentSize = 16 << 20 }

func newBroker(t testing.TB, changes ...func(*testBroker)) *testBroker {
	b := &testBroker{t: t, config: core.Config{
		Host: lonelyHost{}, Admission: admission.NewSends(0), Logger: slog.New(slog.DiscardHandler),
		Address: message.HostFrom(netip.MustParseAddrPort("127.0.0.1:10911")),
		Settings: &core.Settings{
			Cluster: "cluster", Name: "broker", Region: "region", TraceTopicName: names.TraceTopic, Permission: 6, DefaultTopicQueues: 1,
			MaxHeld: 1000, MaxSends: 1000, Stalled: time.Minute, MaxTimerDelay: 72 * time.Hour, MaxGRPCDelay: 24 * time.Hour, Memory: 8 << 30, MemoryRatio: 40,
		},
	}, options: rocketstore.Options{
		FS: memfs.New(), Sparse: true, SegmentSize: 1 << 20, QueueSegmentSize: 6000, IndexSlots: 100, IndexEntries: 4000,
		StateSegmentSize: 2400, RedoSegmentSize: 2000,
	}}
	for _, change := range changes {
		change(b)
	}
	b.start()
	t.Cleanup(func() { b.stop() })
	for _, kind := range []string{"NORMAL", "FIFO", "DELAY", "TRANSACTION", "MIXED"} {
		b.saveTopic(kind, 6, map[string]string{"+message.type": kind})
	}
	orderly, once := config.NewGroup("Orderly"), config.NewGroup("Once")
	orderly.ConsumeMessageOrderly, orderly.RetryMaxTimes, once.RetryMaxTimes = true, 1, 1
	require.NoError(t, b.core.Groups.Save(t.Context(), b.admin(), []*config.Group{orderly, once}))
	return b
}

func (b *testBroker) saveTopic(name string, perm int32, attributes map[string]string) {
	spec := meta.TopicSpec{Name: name, ReadQueueNums: 8, WriteQueueNums: 8, Perm: perm, FilterType: "SINGLE_TAG", Attributes: attributes}
	require.NoError(b.t, b.core.Topics.Save(b.t.Context(), b.admin(), []meta.TopicSpec{spec}))
}

func (b *testBroker) start() {
	ctx, cancel := context.WithCancel(context.Background())
	o := b.options
	b.core = core.New(ctx, &b.config)
	b.core.Wire(&o)
	b.store = must(rocketstore.Open("", &o))
	require.NoError(b.t, b.core.Open(ctx, core.Storage{Store: b.store}))
	b.service = New(ctx, &plug.Broker{Core: b.core, Limits: b.limits}, slog.New(slog.DiscardHandler))
	server, l := grpc.NewServer(ServerOptions()...), bufconn.Listen(256<<10)
	b.listener = l
	b.service.Register(server)
	go func() { _ = server.Serve(l) }()
	conn := must(grpc.NewClient("passthrough:///memory", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(1<<20), grpc.WithStaticConnWindowSize(4<<20), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(32<<20)),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) })))
	b.conn, b.rpc = conn, pb.NewMessagingServiceClient(conn)
	b.stop = func() {
		b.service.Drain()
		server.Stop()
		cancel()
		require.NoError(b.t, errors.Join(conn.Close(), b.core.Close(), b.store.Close(context.Background())))
	}
}

func (b *testBroker) restart() {
	b.stop()
	b.start()
}

func (b *testBroker) admin() *core.Caller {
	who := must(b.core.Identify(new(origin), "admin", func(string, bool) error { return nil }))
	who.Request = new(call)
	return &who
}

// put stores a message in queue 0 of NORMAL, as a remoting producer might have sent it.
func (b *testBroker) put(m message.Message) {
	m.Topic = "NORMAL"
	must(b.store.Put(b.t.Context(), &m))
	settle()
}

// settle lets the store dispatch.
func settle() { time.Sleep(50 * time.Millisecond) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func wantCode(t testing.TB, want pb.Code, got *pb.Status) {
	t.Helper()
	require.Equal(t, want.String(), got.GetCode().String(), got.GetMessage())
}

// user is a client of a testBroker. It goes on across restarts.
type user struct {
	*testBroker
	ctx   context.Context
	group *pb.Resource
}

func (b *testBroker) user(id, group string, headers ...string) user {
	return user{b, metadata.AppendToOutgoingContext(b.t.Context(), append(headers, headerClientID, id)...), &pb.Resource{Name: group}}
}

// newMessage returns a message of the type that its topic is named after. Its id is also its body.
func newMessage(topic, id string) *pb.Message {
	p := &pb.SystemProperties{MessageId: id, MessageType: pb.MessageType(pb.MessageType_value[topic])}
	switch topic {
	case "FIFO":
		p.MessageGroup = new("order-1")
	case "DELAY":
		p.DeliveryTimestamp = timestamppb.New(time.Now().Add(8 * time.Second))
	}
	return &pb.Message{Topic: &pb.Resource{Name: topic}, Body: []byte(id), SystemProperties: p}
}

func (u user) trySend(messages ...*pb.Message) *pb.SendMessageResponse {
	return must(u.rpc.SendMessage(u.ctx, &pb.SendMessageRequest{Messages: messages}))
}

func (u user) send(messages ...*pb.Message) []*pb.SendResultEntry {
	u.t.Helper()
	resp := u.trySend(messages...)
	wantCode(u.t, pb.Code_OK, resp.Status)
	settle()
	return resp.Entries
}

// request returns a simple consumer's request, which waits 5 s and hides for 10 s.
func (u user) request(topic string) *pb.ReceiveMessageRequest {
	return &pb.ReceiveMessageRequest{
		Group: u.group, MessageQueue: &pb.MessageQueue{Topic: &pb.Resource{Name: topic}}, BatchSize: 32,
		InvisibleDuration: durationpb.New(minInvisible), LongPollingTimeout: durationpb.New(0),
	}
}

func autoRenew(r *pb.ReceiveMessageRequest) { r.AutoRenew, r.InvisibleDuration = true, nil }

func (u user) tryReceive(topic string, changes ...func(*pb.ReceiveMessageRequest)) (result *pb.Status, got []*pb.Message) {
	req := u.request(topic)
	for _, change := range changes {
		change(req)
	}
	stream := must(u.rpc.ReceiveMessage(u.ctx, req))
	result = must(stream.Recv()).GetStatus()
	for next := must(stream.Recv()); next.GetDeliveryTimestamp() == nil; next = must(stream.Recv()) {
		got = append(got, next.GetMessage())
	}
	_, err := stream.Recv()
	require.ErrorIs(u.t, err, io.EOF)
	return result, got
}

// receive expects the messages with the given ids, which are separated by spaces.
func (u user) receive(topic, ids string, changes ...func(*pb.ReceiveMessageRequest)) []*pb.Message {
	u.t.Helper()
	result, got := u.tryReceive(topic, changes...)
	var found []string
	for _, m := range got {
		found = append(found, m.SystemProperties.MessageId)
		require.Equal(u.t, fmt.Sprintf("MD5 %X", md5.Sum(m.Body)), fmt.Sprint(m.SystemProperties.BodyDigest.Type, " ", m.SystemProperties.BodyDigest.Checksum))
	}
	require.Equal(u.t, ids, strings.Join(found, " "), result)
	wantCode(u.t, map[bool]pb.Code{true: pb.Code_MESSAGE_NOT_FOUND, false: pb.Code_OK}[ids == ""], result)
	return got
}

func (u user) ack(messages ...*pb.Message) *pb.AckMessageResponse {
	req := &pb.AckMessageRequest{Group: u.group, Topic: messages[0].Topic}
	for _, m := range messages {
		req.Entries = append(req.Entries, &pb.AckMessageEntry{MessageId: m.SystemProperties.MessageId, ReceiptHandle: m.SystemProperties.GetReceiptHandle()})
	}
	return must(u.rpc.AckMessage(u.ctx, req))
}

// change also gives the message its new handle.
func (u user) change(m *pb.Message, d time.Duration) *pb.Status {
	resp := must(u.rpc.ChangeInvisibleDuration(u.ctx, &pb.ChangeInvisibleDurationRequest{
		Group: u.group, Topic: m.Topic, ReceiptHandle: m.SystemProperties.GetReceiptHandle(), InvisibleDuration: durationpb.New(d),
	}))
	m.SystemProperties.ReceiptHandle = &resp.ReceiptHandle
	return resp.Status
}

func (u user) forward(m *pb.Message) *pb.Status {
	return must(u.rpc.ForwardMessageToDeadLetterQueue(u.ctx, &pb.ForwardMessageToDeadLetterQueueRequest{
		Group: u.group, Topic: m.Topic, ReceiptHandle: m.SystemProperties.GetReceiptHandle(),
	})).Status
}

func (u user) end(topic, id string, how pb.TransactionResolution) *pb.Status {
	return must(u.rpc.EndTransaction(u.ctx, &pb.EndTransactionRequest{Topic: &pb.Resource{Name: topic}, TransactionId: id, Resolution: how})).Status
}

func (u user) recall(handle string) *pb.RecallMessageResponse {
	return must(u.rpc.RecallMessage(u.ctx, &pb.RecallMessageRequest{Topic: &pb.Resource{Name: "DELAY"}, RecallHandle: handle}))
}

func (u user) heartbeat() *pb.Status {
	return must(u.rpc.Heartbeat(u.ctx, &pb.HeartbeatRequest{Group: u.group, ClientType: pb.ClientType_PUSH_CONSUMER})).Status
}

func (u user) terminate() *pb.Status {
	return must(u.rpc.NotifyClientTermination(u.ctx, &pb.NotifyClientTerminationRequest{Group: u.group})).Status
}

// announce opens a telemetry stream, and returns it with the answer to the settings.
func (u user) announce(settings *pb.Settings) (pb.MessagingService_TelemetryClient, *pb.TelemetryCommand) {
	stream := must(u.rpc.Telemetry(u.ctx))
	_ = stream.Send(&pb.TelemetryCommand{Command: &pb.TelemetryCommand_Settings{Settings: settings}}) // it may be refused already
	return stream, must(stream.Recv())
}

func publishing(topic string) *pb.Settings {
	return &pb.Settings{PubSub: &pb.Settings_Publishing{Publishing: &pb.Publishing{Topics: []*pb.Resource{{Name: topic}}}}}
}

func (u user) subscription(topic, tags string) *pb.Settings {
	return &pb.Settings{ClientType: pb.ClientType_PUSH_CONSUMER.Enum(), PubSub: &pb.Settings_Subscription{Subscription: &pb.Subscription{
		Group: u.group, Subscriptions: []*pb.SubscriptionEntry{{Topic: &pb.Resource{Name: topic}, Expression: &pb.FilterExpression{Expression: tags}}},
	}}}
}
