package messaging

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

func TestEveryTypeComesBackAsItWasSent(t *testing.T) {
	longtest.Only(t)
	inEachDialect(t, func(t *testing.T, b *testBroker) {
		b.restart() // every dialect must keep the types of topics
		u := b.user("a", "G")
		for _, kind := range []string{"NORMAL", "FIFO", "DELAY", "TRANSACTION"} {
			for _, topic := range []string{kind, "MIXED"} {
				m := newMessage(kind, "id")
				m.UserProperties = map[string]string{"größe": "😀", "empty": "", "||": " ", "INNER_NUM": "5", propertyGroup: "mine"}
				p := m.SystemProperties
				p.Tag, p.Keys, p.TraceContext, p.BornHost, p.BornTimestamp = new("tag"), []string{"k1", "k2"}, new("trace"), "host", timestamppb.New(time.UnixMilli(1234))
				m.Topic.Name = topic
				sent := u.send(m)[0]
				switch kind {
				case "DELAY":
					u.receive(topic, "")
				case "TRANSACTION":
					u.receive(topic, "")
					wantCode(t, pb.Code_OK, u.end(topic, sent.TransactionId, pb.TransactionResolution_COMMIT))
				}
				for attempt := range int32(2) {
					got := u.receive(topic, "id")[0]
					q := got.SystemProperties
					p.BodyEncoding, p.DeliveryAttempt, p.StoreHost, p.InvisibleDuration = pb.Encoding_IDENTITY, new(attempt+1), "127.0.0.1:10911", durationpb.New(minInvisible)
					p.BodyDigest, p.StoreTimestamp, p.ReceiptHandle, p.QueueId, p.QueueOffset = q.BodyDigest, q.StoreTimestamp, q.ReceiptHandle, q.QueueId, q.QueueOffset
					require.Equal(t, m.String(), got.String())
					wantCode(t, pb.Code_OK, u.change(got, time.Duration(attempt)*time.Hour))
				}
			}
		}
	})
}

func TestLimitsOfAMessage(t *testing.T) {
	type system = pb.SystemProperties
	x := func(n int) string { return strings.Repeat("x", n) }
	many := func(n int) map[string]string {
		all := map[string]string{}
		for i := range n {
			all[strconv.Itoa(i)] = "v"
		}
		return all
	}
	withBroker(t, func(t *testing.T, b *testBroker) {
		b.saveTopic("ReadOnly", config.PermRead, nil)
		b.saveTopic("Untyped", 6, nil)
		in := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(time.Now().Add(d)) }
		const prepared = pb.MessageType_TRANSACTION
		for i, tt := range []struct {
			want  pb.Code
			topic string
			body  int // bytes beyond the first
			user  map[string]string
			p     *system
		}{
			{want: 20000, p: &system{DeliveryTimestamp: in(24 * time.Hour)}},
			{want: 40012, p: &system{DeliveryTimestamp: in(24*time.Hour + time.Millisecond)}},
			{want: 40012, p: &system{DeliveryTimestamp: &timestamppb.Timestamp{Seconds: math.MaxInt64}}},
			{want: 20000, p: &system{DeliveryTimestamp: &timestamppb.Timestamp{Seconds: -5}}},
			{want: 41302, body: -1},
			{want: 41301, body: 4 << 20},
			{want: 20000, body: 4<<20 - 1, user: map[string]string{"k": x(8191)}, p: &system{Tag: new(x(4096)), Keys: []string{x(4096)}}},
			{want: 43101, user: map[string]string{"k": x(8192)}, p: &system{Tag: new(x(4096)), Keys: []string{x(4096)}}},
			{want: 20000, user: many(128)},
			{want: 43101, user: many(129)},
			{want: 43101, p: &system{TraceContext: new(x(40000))}},
			{want: 40007, user: map[string]string{"UNIQ_KEY": "v"}},
			{want: 40007, user: map[string]string{"\x00": "v"}},
			{want: 40007, user: map[string]string{"k": "\u0085"}},
			{want: 40004, p: &system{Tag: new("a|b")}},
			{want: 40004, p: &system{Tag: new(" ")}},
			{want: 40005, p: &system{Keys: []string{"\x00"}}},
			{want: 20000, p: &system{MessageGroup: new(x(63))}},
			{want: 40006, p: &system{MessageGroup: new(x(64))}},
			{want: 40009, p: &system{MessageId: " "}},
			{want: 40000, p: &system{BornHost: "h\x02DELAY\x013"}},
			{want: 20000, p: &system{MessageType: prepared, OrphanedTransactionRecoveryDuration: durationpb.New(time.Hour)}},
			{want: 40000, p: &system{MessageType: prepared, OrphanedTransactionRecoveryDuration: durationpb.New(time.Hour + time.Second)}},
			{want: 40014, p: &system{MessageType: prepared, MessageGroup: new("g")}},
			{want: 40016, p: &system{BodyEncoding: pb.Encoding_GZIP}},
			{want: 50100, p: &system{LiteTopic: new("l")}},
			{want: 40014, p: &system{Priority: new(int32(0))}},
			{want: 40014, p: &system{Priority: new(int32(1)), MessageGroup: new("g")}},
			{want: 40000, p: &system{Priority: new(int32(-1))}},
			{want: 40000, p: &system{MessageType: pb.MessageType_PRIORITY}},
			{want: 40014, topic: "FIFO"},
			{want: 20000, topic: "Untyped"},
			{want: 40014, topic: "Untyped", p: &system{MessageGroup: new("g")}},
			{want: 40300, topic: "ReadOnly"},
			{want: 40402, topic: x(127)},
			{want: 40002, topic: x(128)},
			{want: 40002, topic: "a b"},
			{want: 40002, topic: names.HalfTopic},
		} {
			p := cmp.Or(tt.p, new(system))
			p.MessageId = cmp.Or(p.MessageId, "id")
			m := &pb.Message{Topic: &pb.Resource{Name: cmp.Or(tt.topic, "MIXED")}, Body: make([]byte, 1+tt.body), UserProperties: tt.user, SystemProperties: p}
			got := b.user("a", "G").trySend(m).Status
			require.Equal(t, tt.want, got.Code, "row %d: %s", i, got.Message)
		}
	}, largeSegments)
}

func TestTheLargestMessagePassesTimersTransactionsAndRetries(t *testing.T) {
	longtest.Only(t)
	for _, name := range []string{"3.1", "4.9"} {
		withBroker(t, func(t *testing.T, b *testBroker) {
			u := b.user("a", "G")
			for _, topic := range []string{"DELAY", "TRANSACTION"} {
				m := newMessage(topic, "1")
				m.Body, m.SystemProperties.Tag = make([]byte, b.service.maxBody()), new(strings.Repeat("t", maxUserBytes))
				u.end(topic, u.send(m)[0].TransactionId, pb.TransactionResolution_COMMIT)
				time.Sleep(5 * time.Second)
				u.change(u.receive(topic, "1")[0], 0)
				wantCode(t, pb.Code_OK, u.forward(u.receive(topic, "1")[0]))
			}
		}, largeSegments, func(b *testBroker) { b.options.Dialect = name })
	}
}

func TestABatchGetsAnEntryForEachMessage(t *testing.T) {
	inEachDialect(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		for _, topic := range []string{"NORMAL", "FIFO", "DELAY", "TRANSACTION"} {
			entries := u.send(newMessage(topic, "0"), newMessage(topic, "1"), newMessage(topic, "2"))
			require.Len(t, entries, 3)
			for i, e := range entries {
				require.Equal(t, fmt.Sprint(i, " ", i), fmt.Sprint(e.MessageId, " ", e.Offset))
			}
		}
		wantCode(t, pb.Code_MESSAGE_CORRUPTED, u.trySend().Status)
		wantCode(t, pb.Code_MESSAGE_CORRUPTED, u.trySend(newMessage("NORMAL", "3"), newMessage("FIFO", "4")).Status)
		wantCode(t, pb.Code_MESSAGE_BODY_EMPTY, u.trySend(newMessage("NORMAL", "3"), newMessage("NORMAL", "")).Status)
		u.receive("NORMAL", "0 1 2")
		u.receive("FIFO", "0 1 2")

		wrong := newMessage("FIFO", "4")
		wrong.Topic.Name = "NORMAL"
		resp := u.trySend(newMessage("NORMAL", "3"), wrong, newMessage("NORMAL", "5"))
		wantCode(t, pb.Code_MULTIPLE_RESULTS, resp.Status)
		wantCode(t, pb.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, resp.Entries[2].Status)
		u.receive("NORMAL", "3")
	})
}

func TestLargeRequestsAreRefused(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		_, err := b.rpc.SendMessage(u.ctx, &pb.SendMessageRequest{Messages: []*pb.Message{{Body: make([]byte, maxRequest)}}})
		require.Equal(t, codes.ResourceExhausted, status.Code(err))
		_, err = b.rpc.SendMessage(u.ctx, &pb.SendMessageRequest{Messages: []*pb.Message{{SystemProperties: &pb.SystemProperties{Keys: make([]string, maxFields)}}}})
		require.ErrorContains(t, err, "more than 65536 fields")
		batch := slices.Repeat([]*pb.Message{newMessage("NORMAL", "1")}, maxBatch+1)
		wantCode(t, pb.Code_PAYLOAD_TOO_LARGE, u.trySend(batch...).Status)
		u.send(batch[1:]...)
	})
}

func TestABurstOfSendsIsReadInTurns(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		slow, cancel := context.WithCancel(u.ctx)
		for range maxArriving {
			must(b.conn.NewStream(slow, &grpc.StreamDesc{ClientStreams: true}, pb.MessagingService_SendMessage_FullMethodName))
		}
		settle()
		go u.trySend(newMessage("NORMAL", "1"))
		wantCode(t, pb.Code_OK, u.heartbeat())
		u.receive("NORMAL", "")
		cancel()
		settle()
		u.receive("NORMAL", "1")
	})
}

func TestASendWithoutItsSlaveIsStoredAndReported(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		wantCode(t, pb.Code_HA_NOT_AVAILABLE, u.trySend(newMessage("NORMAL", "1")).Entries[0].Status)
		u.receive("NORMAL", "1")
	}, func(b *testBroker) { b.config.Settings.SyncMaster = true })
}

func TestARecalledMessageNeverArrives(t *testing.T) {
	inEachDialect(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		handle := u.send(newMessage("DELAY", "1"), newMessage("DELAY", "2"))[0].RecallHandle
		require.Equal(t, "1", u.recall(handle).MessageId)
		wantCode(t, pb.Code_OK, u.recall(handle).Status)
		wantCode(t, pb.Code_BAD_REQUEST, u.recall("?").Status)
		time.Sleep(10 * time.Second)
		u.receive("DELAY", "2")
	})
}

func TestATransactionIDSurvivesARestartAndEndsNoOther(t *testing.T) {
	inEachDialect(t, func(t *testing.T, b *testBroker) {
		const topic, commit = "TRANSACTION", pb.TransactionResolution_COMMIT
		u := b.user("a", "G")
		u.receive(topic, "")
		sent := u.send(newMessage(topic, "1"), newMessage(topic, "2"))
		b.restart()
		for _, id := range []string{"", "1", "7.0.1", "999999999999.0.1", sent[0].TransactionId + "x", strings.Replace(sent[0].TransactionId, ".0.", ".1.", 1)} {
			wantCode(t, pb.Code_INVALID_TRANSACTION_ID, u.end(topic, id, commit))
		}
		wantCode(t, pb.Code_INVALID_TRANSACTION_ID, u.end("MIXED", sent[0].TransactionId, commit))
		wantCode(t, pb.Code_OK, u.end(topic, sent[0].TransactionId, pb.TransactionResolution_ROLLBACK))
		for _, how := range []pb.TransactionResolution{0, commit, commit} {
			wantCode(t, pb.Code_OK, u.end(topic, sent[1].TransactionId, how))
		}
		settle()
		u.receive(topic, "2")
	})
}

func TestChecksGoToTheSenderFirstAndThenToProducersOfTheTopic(t *testing.T) {
	for _, name := range []string{"3.1", "4.9", "5.3"} {
		withBroker(t, func(t *testing.T, b *testBroker) {
			const topic = "TRANSACTION"
			sender, other := b.user("z", ""), b.user("b", "G")
			b.user("a", "").announce(publishing("NORMAL"))
			others, _ := other.announce(publishing(topic))
			senders, _ := sender.announce(publishing("NORMAL")) // it names the topic only by its send
			for i := range 20 {
				sender.send(newMessage(topic, strconv.Itoa(i)))
			}
			for i := range 20 {
				check := must(senders.Recv()).GetRecoverOrphanedTransactionCommand()
				require.Equal(t, strconv.Itoa(i), string(check.Message.Body))
				if i > 0 {
					wantCode(t, pb.Code_OK, sender.end(topic, check.TransactionId, pb.TransactionResolution_ROLLBACK))
				}
			}
			require.NoError(t, senders.CloseSend())
			check := must(others.Recv()).GetRecoverOrphanedTransactionCommand()
			wantCode(t, pb.Code_OK, other.end(check.Message.Topic.Name, check.TransactionId, pb.TransactionResolution_COMMIT))
			other.receive(topic, "0")
		}, func(b *testBroker) {
			b.options.Dialect, b.options.Checks = name, rocketstore.Checks{Every: 5 * time.Second, MinAge: time.Second}
		})
	}
}

// The Python client may replace a stream before the broker has read its settings. It then sends none for five minutes.
func TestChecksUseTheOpenStreamThatBeganLast(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		const topic = "TRANSACTION"
		u := b.user("a", "")
		older := must(u.rpc.Telemetry(u.ctx))
		newer := must(u.rpc.Telemetry(u.ctx))
		settle()
		require.NoError(t, older.Send(&pb.TelemetryCommand{Command: &pb.TelemetryCommand_Settings{Settings: publishing(topic)}}))
		require.NotNil(t, must(older.Recv()).GetSettings())
		u.send(newMessage(topic, "open"))
		for _, stream := range []pb.MessagingService_TelemetryClient{newer, older} {
			check := must(stream.Recv()).GetRecoverOrphanedTransactionCommand()
			require.Equal(t, "open", string(check.Message.Body))
			require.NoError(t, stream.CloseSend())
		}
	}, func(b *testBroker) {
		b.options.Checks = rocketstore.Checks{Every: 5 * time.Second, MinAge: time.Second}
	})
}

func TestSendsReachLiteTopicsAndLightQueues(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		b.saveTopic("Chat", 6, map[string]string{"+message.type": typeLite})
		u, lite, light := b.user("a", "G"), newMessage("Chat", "x"), newMessage("NORMAL", "x")
		lite.SystemProperties.LiteTopic, light.UserProperties = new("a$b"), map[string]string{message.PropertyMultiDispatch: "%LMQ%all"}
		wantCode(t, pb.Code_ILLEGAL_LITE_TOPIC, u.trySend(lite).Status)
		lite.SystemProperties.LiteTopic = new("room")
		u.send(lite)
		u.send(light)
		require.Equal(t, "room", u.receive("Chat", "x")[0].SystemProperties.GetLiteTopic())
		for _, queue := range []string{"%LMQ%$Chat$room", "%LMQ%all"} {
			_, err := b.store.Message(t.Context(), queue, 0, 0)
			require.NoError(t, err)
		}
	}, func(b *testBroker) { b.config.Settings.Light.Sends = true })
}
