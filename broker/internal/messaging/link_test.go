package messaging

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/plug"
	"github.com/rocketstore/rocketstore/internal/wire/budget"
	"github.com/rocketstore/rocketstore/message"
)

func rawFrame(kind, flags byte, stream uint32, payload []byte) []byte {
	b := append(binary.BigEndian.AppendUint32(nil, uint32(len(payload))<<8|uint32(kind)), flags)
	return append(binary.BigEndian.AppendUint32(b, stream), payload...)
}

// deafClient signs nothing, and grants no window for answers.
type deafClient struct {
	net.Conn
	next   uint32
	closed atomic.Bool
}

func (b *testBroker) deafClient() *deafClient {
	c := &deafClient{Conn: must(b.listener.Dial()), next: 1}
	must(c.Write(append([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), rawFrame(4, 0, 0, []byte{0, 4, 0, 0, 0, 0})...)))
	go func() {
		_, _ = io.Copy(io.Discard, c)
		c.closed.Store(true)
	}()
	return c
}

// call sends a request that lacks so many bytes.
func (c *deafClient) call(method string, request []byte, lacks int) {
	var headers []byte
	for i, text := range []string{":method", "POST", ":path", method, ":authority", "b", "content-type", "application/grpc", headerClientID, "deaf"} {
		if i%2 == 0 {
			headers = append(headers, 0)
		}
		headers = append(append(headers, byte(len(text))), text...)
	}
	write := func(kind, flags byte, b []byte) { _, _ = c.Write(rawFrame(kind, flags, c.next, b)) } // the broker may hang up
	write(frameHeaders, 4, headers)
	write(frameData, 0, binary.BigEndian.AppendUint32([]byte{0}, uint32(len(request)+lacks)))
	for piece := range slices.Chunk(request, 16<<10) {
		write(frameData, 0, piece)
	}
	if lacks == 0 {
		write(frameData, flagEndStream, nil)
	}
	c.next += 2
	synctest.Wait()
}

func withAdminOnly(b *testBroker) { b.setAccounts("") }

// setAccounts turns access rules on, for an administrator and the given accounts. Each secret key must be "s".
func (b *testBroker) setAccounts(others string) {
	file := filepath.Join(b.t.TempDir(), "plain_acl.yml")
	require.NoError(b.t, os.WriteFile(file, []byte("accounts: [{accessKey: admin, secretKey: s, admin: true}, "+others+"]"), 0o600))
	b.config.ACL = must(acl.Open(file))
}

func (b *testBroker) adminAt(at time.Time) user { return b.signedAt(at, "admin", "G") }

func (b *testBroker) signedAt(at time.Time, account, group string) user {
	date := at.Format(dateLayout)
	return b.user("a", group, headerDate, date, headerAuthorization, fmt.Sprintf("MQv2 Credential=%s, Signature=%x", account, sign([]byte("s"), date)))
}

func TestAnUnsignedCallIsRefusedBeforeItsRequest(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		methods := []string{"ReceiveMessage", "PullMessage", "Telemetry"}
		for _, d := range pb.MessagingService_ServiceDesc.Methods {
			methods = append(methods, d.MethodName)
		}
		for _, name := range methods {
			ctx, cancel := context.WithTimeout(b.user("a", "G").ctx, time.Minute)
			stream := must(b.conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/apache.rocketmq.v2.MessagingService/"+name))
			var answer pb.HeartbeatResponse // each answer begins with its status
			if err := stream.RecvMsg(&answer); status.Code(err) != codes.Unimplemented {
				wantCode(t, pb.Code_UNAUTHORIZED, answer.Status)
			}
			cancel()
		}
	}, withAdminOnly)
}

func TestStrangersEvictOnlyEachOther(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u, part := b.adminAt(time.Now()), make([]byte, 60<<10)
		first, second := b.deafClient(), b.deafClient()
		for _, c := range []*deafClient{first, second} {
			require.False(t, first.closed.Load())
			for range budget.StrangerBytes / len(part) / 2 {
				c.call(pb.MessagingService_ReceiveMessage_FullMethodName, part, 1)
			}
		}
		require.True(t, first.closed.Load())
		u.send(newMessage("NORMAL", "1"))
		require.False(t, second.closed.Load())
		second.next = 1
		second.call(pb.MessagingService_Heartbeat_FullMethodName, nil, 0)
		require.True(t, second.closed.Load(), "after it has used a stream again")
	}, withAdminOnly)
}

func TestUnfinishedCallsOfClientsShareABound(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u, settings := b.user("a", "G"), publishing("NORMAL")
		settings.UserAgent = &pb.UA{Hostname: strings.Repeat("x", 50_000)}
		command := &pb.TelemetryCommand{Command: &pb.TelemetryCommand_Settings{Settings: settings}}
		acks := &pb.AckMessageRequest{Group: u.group, Topic: &pb.Resource{Name: "NORMAL"}, Entries: slices.Repeat([]*pb.AckMessageEntry{{}}, 500)}
		large := must(proto.Marshal(command))
		for i, call := range []func(*deafClient){
			func(c *deafClient) { c.call(pb.MessagingService_SendMessage_FullMethodName, large, 1) },
			func(c *deafClient) { c.call(pb.MessagingService_ReceiveMessage_FullMethodName, large, 1) },
			func(c *deafClient) { c.call(pb.MessagingService_Telemetry_FullMethodName, large, 0) },
			func(c *deafClient) {
				c.call(pb.MessagingService_AckMessage_FullMethodName, must(proto.Marshal(acks)), 0)
			},
		} {
			c := b.deafClient()
			for range 22 {
				call(c)
				u.send(newMessage("NORMAL", "1"))
			}
			require.True(t, c.closed.Load(), i)
			require.Zero(t, b.service.pending.Used())
		}
		stream, _ := u.announce(settings)
		for range 30 { // what is handled and read counts no longer
			require.NoError(t, stream.Send(command))
			must(stream.Recv())
		}
	}, func(b *testBroker) { b.limits.MaxPending = 1 << 20 })
}

func TestAnAnswerCountsUntilItIsWritten(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		unread := func() int {
			settle()
			return int(b.service.unread.all.Used())
		}
		b.put(message.Message{Body: make([]byte, 60_000)})
		for i, frame := range [][]byte{rawFrame(8, 0, 1, []byte{1, 0, 0, 0}), rawFrame(frameReset, 0, 1, make([]byte, 4)), []byte("not a frame")} {
			c := b.deafClient()
			c.call(pb.MessagingService_ReceiveMessage_FullMethodName, must(proto.Marshal(b.user("a", strconv.Itoa(i)).request("NORMAL"))), 0)
			require.Greater(t, unread(), 60_000)
			must(c.Write(frame))
			require.Zero(t, unread())
		}
	})
}

func TestAnswersRepeatLittleOfTheirRequests(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u, long := b.user("a", "G"), strings.Repeat("語", 3000)
		m := newMessage("NORMAL", long)
		m.SystemProperties.ReceiptHandle = &long
		require.Less(t, proto.Size(u.ack(m))+proto.Size(u.trySend(m)), 2000)
		u.change(m, 0)
		require.Less(t, len(m.SystemProperties.GetReceiptHandle()), 300)
		u.send(newMessage("NORMAL", "1"))
		result, _ := u.tryReceive("NORMAL", func(r *pb.ReceiveMessageRequest) { r.MessageQueue.Topic.ResourceNamespace = long })
		wantCode(t, pb.Code_ILLEGAL_TOPIC, result)
		unknown := protowire.AppendString(protowire.AppendTag(nil, 99, protowire.BytesType), long)
		require.Less(t, proto.Size(u.receive("NORMAL", "1", func(r *pb.ReceiveMessageRequest) {
			r.MessageQueue.Topic.ProtoReflect().SetUnknown(unknown)
			r.InvisibleDuration.ProtoReflect().SetUnknown(unknown)
		})[0]), 1000)
		_, err := b.rpc.RecallMessage(u.ctx, &pb.RecallMessageRequest{RecallHandle: strings.Repeat("x", maxOther)})
		require.ErrorContains(t, err, "only a send")
	})
}

func TestASignatureExpiresButNotForItsStream(t *testing.T) {
	nepal := time.FixedZone("Nepal", 345*60)
	for _, zones := range [][]*time.Location{nil, {nepal}} {
		withBroker(t, func(t *testing.T, b *testBroker) {
			for off, valid := range map[time.Duration]bool{0: true, -12 * time.Hour: true, 14 * time.Hour: true, -13 * time.Hour: false, 15 * time.Hour: false} {
				require.Equal(t, valid && zones == nil, b.adminAt(time.Now().UTC().Add(off)).heartbeat().Code == pb.Code_OK, off)
			}
			u := b.adminAt(time.Now().In(nepal))
			stream, _ := u.announce(publishing("NORMAL"))
			time.Sleep(6 * time.Second)
			wantCode(t, pb.Code_UNAUTHORIZED, u.heartbeat())
			require.NoError(t, stream.Send(&pb.TelemetryCommand{Command: &pb.TelemetryCommand_Settings{Settings: publishing("FIFO")}}))
			wantCode(t, pb.Code_OK, must(stream.Recv()).Status)
		}, withAdminOnly, func(b *testBroker) { b.limits = plug.Limits{SignatureLifetime: 5 * time.Second, SignatureZones: zones} })
	}
}

func TestAnImpostorCanOnlyRepeatTheRecallThatItGets(t *testing.T) {
	seen, l := make(chan metadata.MD, 1), must(net.Listen("tcp", "127.0.0.1:0"))
	impostor := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		headers, _ := metadata.FromIncomingContext(stream.Context())
		seen <- headers
		return nil
	}))
	go func() { _ = impostor.Serve(l) }()
	defer impostor.Stop()
	b, owner := newBroker(t, withAdminOnly), newBroker(t, withAdminOnly, func(b *testBroker) { b.config.Settings.Name = "owner" })
	b.service.opts.Sites = func(context.Context, string) ([]meta.Site, error) {
		return []meta.Site{{Broker: "owner", Endpoints: []meta.Endpoint{{Host: "127.0.0.1", Port: uint16(l.Addr().(*net.TCPAddr).Port)}}}}, nil
	}
	m := newMessage("DELAY", "1")
	m.SystemProperties.DeliveryTimestamp.Seconds += 3600
	handle := owner.adminAt(time.Now()).send(m)[0].RecallHandle
	b.adminAt(time.Now()).recall(handle)
	require.Len(t, seen, 1)
	got := <-seen
	other := digestOf(&pb.RecallMessageRequest{Topic: m.Topic, RecallHandle: "other"})
	for i, mark := range []string{got[headerPassedOn][0], other, "true", ""} {
		thief := owner.user("a", "G", headerDate, got[headerDate][0], headerAuthorization, got[headerAuthorization][0], headerPassedOn, mark)
		for _, result := range append(thief.everyCall(), thief.recall("other").Status) {
			wantCode(t, pb.Code_UNAUTHORIZED, result)
		}
		require.Equal(t, i == 0, thief.recall(handle).Status.Code == pb.Code_OK)
	}
}
