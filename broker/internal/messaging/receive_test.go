package messaging

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/message"
)

func TestAClientWithoutSettingsGoesOnAfterARestart(t *testing.T) {
	inEachDialect(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		u.announce(u.subscription("NORMAL", "*"))
		u.send(newMessage("NORMAL", "1"))
		got := u.receive("NORMAL", "1", autoRenew)
		b.restart()
		u.receive("NORMAL", "", autoRenew)
		wantCode(t, pb.Code_OK, u.ack(got...).Status)
		wantCode(t, pb.Code_OK, u.heartbeat())
		u.send(newMessage("NORMAL", "2"))
		u.receive("NORMAL", "2", autoRenew)
	})
}

func TestQueueIDsOfClientsAreIgnored(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u, queues := b.user("a", "G"), map[int32]bool{}
		for range 8 {
			u.send(newMessage("NORMAL", "x"))
		}
		for _, m := range u.receive("NORMAL", "x x x x x x x x") {
			queues[m.SystemProperties.QueueId] = true
		}
		require.Len(t, queues, 8)
	})
}

func TestLimitsOfAReceive(t *testing.T) {
	type request = pb.ReceiveMessageRequest
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		try := func(want pb.Code, change func(*request)) []*pb.Message {
			t.Helper()
			result, got := u.tryReceive("NORMAL", change)
			wantCode(t, want, result)
			return got
		}
		u.send(slices.Repeat([]*pb.Message{newMessage("NORMAL", "1")}, 33)...)
		try(40011, func(r *request) { r.InvisibleDuration = durationpb.New(9999 * time.Millisecond) })
		try(40011, func(r *request) { r.InvisibleDuration = durationpb.New(12*time.Hour + time.Millisecond) })
		try(40000, func(r *request) { r.BatchSize = 0 })
		try(40003, func(r *request) { r.Group = nil })
		try(40002, func(r *request) { r.MessageQueue = nil })
		try(40402, func(r *request) { r.MessageQueue.Topic.Name = "Missing" })
		try(40010, func(r *request) { r.FilterExpression = &pb.FilterExpression{Expression: "||"} })
		try(40010, func(r *request) {
			r.FilterExpression = &pb.FilterExpression{Type: pb.FilterType_SQL, Expression: "a >"}
		})
		require.Len(t, try(20000, func(r *request) { r.BatchSize = 100000 }), 32)
		m := try(20000, func(r *request) { r.InvisibleDuration = durationpb.New(12 * time.Hour) })[0]
		wantCode(t, 40011, u.change(m, -time.Millisecond))
		wantCode(t, 40011, u.change(m, 12*time.Hour+time.Millisecond))
		wantCode(t, 20000, u.change(m, 12*time.Hour))
	})
}

func TestAPollEndsBeforeItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const s = time.Second
		require.Equal(t, 20*s, must(pollingTime(t.Context(), nil, 4*s)))
		for _, tt := range []struct {
			wish       *durationpb.Duration
			left, want time.Duration
		}{{nil, 14 * s, 12 * s}, {durationpb.New(0), 9 * s, 5 * s}, {durationpb.New(30 * s), 33 * s, 20 * s}, {durationpb.New(9 * s), 5 * s, 5*s - answerTime}, {nil, 5*s - 1, 0}} {
			ctx, cancel := context.WithTimeout(t.Context(), tt.left)
			got, err := pollingTime(ctx, tt.wish, 4*s)
			cancel()
			require.Equal(t, tt.want, got)
			require.Equal(t, tt.want == 0, codesOf(err).status == pb.Code_ILLEGAL_POLLING_TIME)
		}
	})
}

func TestTheFilterOfTheRequestApplies(t *testing.T) {
	withBroker(t, func(_ *testing.T, b *testBroker) {
		m := newMessage("NORMAL", "2")
		m.SystemProperties.Tag, m.UserProperties = new("paid"), map[string]string{"price": "7"}
		b.user("p", "").send(newMessage("NORMAL", "1"), m)
		for group, f := range map[string]*pb.FilterExpression{"A": {Expression: "sent || paid"}, "B": {Type: pb.FilterType_SQL, Expression: "price > 5"}} {
			u := b.user(group, group)
			u.announce(u.subscription("NORMAL", "other"))
			u.receive("NORMAL", "2", func(r *pb.ReceiveMessageRequest) { r.FilterExpression = f })
		}
	})
}

func TestInvalidReceiptsAreRefusedButMayBeForwarded(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		const invalid = pb.Code_INVALID_RECEIPT_HANDLE
		u, unreadable := b.user("a", "G"), newMessage("NORMAL", "0")
		u.send(newMessage("NORMAL", "1"), newMessage("NORMAL", "2"))
		got := u.receive("NORMAL", "1 2")
		wantCode(t, invalid, b.user("a", "Other").ack(got[0]).Status)
		replaced := proto.CloneOf(got[1])
		wantCode(t, pb.Code_OK, u.change(got[1], time.Second))
		resp := u.ack(unreadable, got[0], replaced)
		wantCode(t, pb.Code_MULTIPLE_RESULTS, resp.Status)
		for i, want := range []pb.Code{invalid, pb.Code_OK, invalid} {
			wantCode(t, want, resp.Entries[i].Status)
		}
		time.Sleep(2 * time.Second)
		require.Contains(t, u.ack(got[1]).Status.Message, "INVALID_RECEIPT_HANDLE")
		for _, m := range append(got, unreadable) {
			wantCode(t, invalid, u.change(m, time.Second))
			wantCode(t, pb.Code_OK, u.forward(m))
		}
		u.receive("NORMAL", "2")
	})
}

func TestARetryWakesAPollAndTheLastBecomesADeadLetter(t *testing.T) {
	inEachDialect(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "Once")
		u.send(newMessage("NORMAL", "1"))
		for range 2 {
			wantCode(t, pb.Code_OK, u.change(u.receive("NORMAL", "1", autoRenew)[0], time.Second))
		}
		u.receive("NORMAL", "")
		b.core.TendPops(context.Background())
		reader := b.user("b", "G")
		dead := reader.receive("%DLQ%Once", "1")[0]
		require.Equal(t, (&pb.DeadLetterQueue{Topic: "NORMAL", MessageId: "1"}).String(), dead.SystemProperties.DeadLetterQueue.String())
		wantCode(t, pb.Code_OK, reader.ack(dead).Status)
	})
}

func TestOnlyAnOrderlyGroupKeepsTheOrderAndRepeatsALostAnswer(t *testing.T) {
	attempt := func(id string) func(*pb.ReceiveMessageRequest) {
		return func(r *pb.ReceiveMessageRequest) { r.AttemptId, r.BatchSize, r.AutoRenew = &id, 1, true }
	}
	inEachDialect(t, func(t *testing.T, b *testBroker) {
		b.restart() // every dialect must keep the group's setting
		u, plain := b.user("a", "Orderly"), b.user("b", "G")
		u.send(newMessage("FIFO", "1"), newMessage("FIFO", "2"))
		plain.receive("FIFO", "1", attempt("x"))
		plain.receive("FIFO", "2", attempt("y"))

		u.receive("FIFO", "1", attempt("x"))
		u.receive("FIFO", "", attempt("y"))
		again := u.receive("FIFO", "1", attempt("x"))[0]
		require.EqualValues(t, 1, again.SystemProperties.GetDeliveryAttempt())
		wantCode(t, pb.Code_OK, u.forward(again))
		wantCode(t, pb.Code_OK, u.forward(again))
		u.receive("FIFO", "2", attempt("y"))
		plain.receive("%DLQ%Orderly", "1")
	})
}

func TestReceiptsAreRenewedWhileTheirClientLives(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		first, second, third := b.user("a", "G"), b.user("b", "G"), b.user("c", "G")
		first.send(newMessage("NORMAL", "1"), newMessage("NORMAL", "2"))
		got := first.receive("NORMAL", "1 2", autoRenew)
		for range 20 {
			second.receive("NORMAL", "")
			wantCode(t, pb.Code_OK, first.heartbeat())
		}
		wantCode(t, pb.Code_OK, first.ack(got[0]).Status)
		time.Sleep(20 * time.Second)
		second.receive("NORMAL", "2", autoRenew)
		wantCode(t, pb.Code_OK, second.terminate())
		third.receive("NORMAL", "2")
	}, func(b *testBroker) { b.config.Settings.ClientTimeout = 20 * time.Second })
}

func TestTheMessagesOfALostConnectionComeAgainAtTheirTime(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		u.send(newMessage("NORMAL", "1"), newMessage("NORMAL", "2"))
		got := u.receive("NORMAL", "1 2", autoRenew)
		b.service.Disconnected(nil) // a connection in memory has no address
		time.Sleep(renewedInvisible / 2)
		wantCode(t, pb.Code_OK, u.ack(got[0]).Status)
		time.Sleep(renewedInvisible / 2)
		u.receive("NORMAL", "2", autoRenew)
	})
}

func TestAnOrderlyPushConsumerInGoGetsOneMessageAtATime(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "Orderly", headerLanguage, "GO")
		u.send(newMessage("FIFO", "1"), newMessage("FIFO", "2"))
		u.ack(u.receive("FIFO", "1", autoRenew)...)
		u.receive("FIFO", "2", autoRenew)
	})
}

func TestAPollEndsWithItsClientOrTheService(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		commands, _ := u.announce(publishing("NORMAL"))
		for topic, end := range []func(){func() { u.terminate() }, b.service.Drain} {
			name := []string{"NORMAL", "FIFO"}[topic]
			poll := must(b.rpc.ReceiveMessage(u.ctx, u.request(name)))
			settle()
			end()
			settle()
			u.send(newMessage(name, "1"))
			wantCode(t, pb.Code_MESSAGE_NOT_FOUND, must(poll.Recv()).GetStatus())
		}
		_, err := commands.Recv()
		require.Equal(t, codes.Unavailable, status.Code(err))
	})
}

func TestAnAnswerThatCannotBeSentCostsNoAttempt(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		b.put(message.Message{Body: make([]byte, 2<<20), Properties: "UNIQ_KEY\x011"})
		ctx, cancel := context.WithCancel(u.ctx)
		must(b.rpc.ReceiveMessage(ctx, u.request("NORMAL")))
		settle()
		cancel()
		settle()
		require.True(t, b.service.unread.reserve(share.Owner{}, netip.AddrPort{}, maxUnreadOfConn))
		result, _ := u.tryReceive("NORMAL")
		wantCode(t, pb.Code_TOO_MANY_REQUESTS, result)
		b.service.unread.release(share.Owner{}, netip.AddrPort{}, maxUnreadOfConn)
		require.Empty(t, b.service.unread.byConn)
		require.EqualValues(t, 1, u.receive("NORMAL", "1")[0].SystemProperties.GetDeliveryAttempt())
	}, largeSegments)
}

func TestTheHighestPriorityIsReceivedFirst(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		b.saveTopic("Urgent", 6, map[string]string{"+message.type": typePriority})
		u := b.user("a", "G")
		wantCode(t, pb.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, u.trySend(newMessage("Urgent", "x")).Status)
		var batch []*pb.Message
		for _, level := range []int32{1, 99, 0, 3} {
			m := newMessage("Urgent", "x")
			m.SystemProperties.Priority, batch = &level, append(batch, m)
		}
		u.send(batch...)
		for _, level := range []int32{99, 3, 1, 0} {
			m := u.receive("Urgent", "x", func(r *pb.ReceiveMessageRequest) { r.BatchSize = 1 })[0]
			require.Equal(t, &level, m.SystemProperties.Priority)
			require.Equal(t, pb.MessageType_PRIORITY, m.SystemProperties.MessageType)
			require.Empty(t, m.UserProperties)
		}
	})
}
