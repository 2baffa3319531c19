package messaging

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"errors"
	"fmt"
	"io"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/config"
)

func TestSettingsHoldWhatEveryClientNeeds(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		ask := func(u user, settings *pb.Settings) *pb.Settings {
			stream, first := u.announce(settings)
			require.NoError(t, errors.Join(stream.Send(first), stream.CloseSend()))
			require.Equal(t, first.String(), must(stream.Recv()).String())
			wantCode(t, pb.Code_OK, first.Status)
			require.NotNil(t, first.GetSettings().Metric)
			return first.GetSettings()
		}
		got := ask(b.user("p", "", headerLanguage, "COBOL"), publishing("NORMAL"))
		require.EqualValues(t, 4<<20, got.GetPublishing().MaxBodySize)
		require.EqualValues(t, 3, got.BackoffPolicy.MaxAttempts)

		u := b.user("a", "New")
		got = ask(u, u.subscription("NORMAL", "*"))
		require.EqualValues(t, 17, got.BackoffPolicy.MaxAttempts)
		require.Len(t, got.BackoffPolicy.GetCustomizedBackoff().Next, 18)
		require.EqualValues(t, 32, got.GetSubscription().GetReceiveBatchSize())
		require.Equal(t, new(false), got.GetSubscription().Fifo)

		g := config.NewGroup("New")
		g.ConsumeMessageOrderly, g.RetryMaxTimes = true, 4
		require.NoError(t, g.RetryPolicy.UnmarshalJSON([]byte(`{"type":"EXPONENTIAL","exponentialRetryPolicy":{"initial":70}}`)))
		require.NoError(t, b.core.Groups.Save(t.Context(), b.admin(), []*config.Group{g}))
		b.restart()
		got = ask(u, u.subscription("NORMAL", "*"))
		require.True(t, got.GetSubscription().GetFifo())
		require.Equal(t, (&pb.RetryPolicy{MaxAttempts: 5, Strategy: exponential(70, 7200_000, 2)}).String(), got.BackoffPolicy.String())
	})
}

func TestAConsumerLearnsAtOnceThatItsRetriesAreUnlimited(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u, g := b.user("a", "Once"), config.NewGroup("Once")
		stream, _ := u.announce(u.subscription("NORMAL", "*"))
		g.RetryMaxTimes = -1
		require.NoError(t, b.core.Groups.Save(t.Context(), b.admin(), []*config.Group{g}))
		require.EqualValues(t, math.MaxInt32, must(stream.Recv()).GetSettings().GetBackoffPolicy().GetMaxAttempts())
	})
}

func TestBadSettingsAndUnsupportedCallsAreRefusedByName(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		lite := u.subscription("NORMAL", "*")
		lite.ClientType = pb.ClientType_LITE_PUSH_CONSUMER.Enum()
		for want, settings := range map[pb.Code]*pb.Settings{
			40015: {}, 40002: publishing("a b"), 40010: u.subscription("NORMAL", "||"), 40003: b.user("a", "").subscription("NORMAL", "*"), 50100: lite,
		} {
			stream, answer := u.announce(settings)
			wantCode(t, want, answer.Status)
			_, err := stream.Recv()
			require.Equal(t, codes.InvalidArgument, status.Code(err))
		}
		wantCode(t, pb.Code_CLIENT_ID_REQUIRED, b.user("", "G").heartbeat())
		_, err := b.rpc.GetOffset(u.ctx, &pb.GetOffsetRequest{})
		require.ErrorContains(t, err, "Unimplemented desc = pull consumers")
		_, err = b.rpc.SyncLiteSubscription(u.ctx, &pb.SyncLiteSubscriptionRequest{})
		require.ErrorContains(t, err, "Unimplemented desc = lite topics")
	})
}

func TestTheStreamOfANodeClientEndsWithoutAnError(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		stream, answer := b.user("a", "", headerLanguage, languageNode).announce(publishing("a b"))
		wantCode(t, pb.Code_ILLEGAL_TOPIC, answer.Status)
		_, err := stream.Recv()
		require.ErrorIs(t, err, io.EOF)
	})
}

func TestToolsSeeClientsUntilTheyFallSilent(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u, view := b.user("a", "G", headerLanguage, "PYTHON"), must(b.core.Admin.View(t.Context(), b.admin(), core.Subject{}))
		stream, _ := u.announce(u.subscription("NORMAL", "paid"))
		b.user("b", "G").heartbeat()
		b.user("p", "").announce(publishing("NORMAL"))
		group, members := view.Consumers("G")
		require.Len(t, members, 2)
		require.Equal(t, "a PYTHON paid", members[0].ID+" "+members[0].Language+" "+group.Subscriptions["NORMAL"].Expression)
		require.Len(t, view.Producers("NORMAL"), 1)
		_, err := stream.Recv()
		require.ErrorContains(t, err, "no heartbeats")
		settle()
		require.Zero(t, b.core.Census().ConsumerGroups+b.core.Census().ProducerGroups)
		require.Nil(t, b.service.roster.find(clientKey{id: "a"}))
		require.Zero(t, b.service.roster.sizes.Used())
	}, func(b *testBroker) { b.config.Settings.ClientTimeout = time.Second })
}

// everyCall returns the status of each call that a consumer or producer makes.
func (u user) everyCall() []*pb.Status {
	m := newMessage("NORMAL", "1")
	sent := u.trySend(m)
	_, answer := u.announce(u.subscription("NORMAL", "*"))
	received, _ := u.tryReceive("NORMAL")
	return []*pb.Status{
		sent.Status, answer.Status, received, u.heartbeat(), u.ack(m).Status, u.change(m, 0), u.forward(m), u.end("NORMAL", "0.0.1", 0),
		u.recall("").Status, u.terminate(),
	}
}

func TestSignaturesRulesAndTheHookApplyToEveryCall(t *testing.T) {
	var veto atomic.Bool
	var unanswered atomic.Int32
	hook := func(context.Context, string, core.Description) (func(int32), error) {
		if veto.Load() {
			return nil, errors.New("not today")
		}
		unanswered.Add(1)
		return func(int32) { unanswered.Add(-1) }, nil
	}
	withBroker(t, func(t *testing.T, b *testBroker) {
		signed := func(key, secret, format string) user {
			const date = "19990101T000000Z"
			mac := hmac.New(sha1.New, []byte(secret))
			mac.Write([]byte(date))
			return b.user("a", "G", headerDate, date,
				headerAuthorization, fmt.Sprintf("MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature="+format, key, mac.Sum(nil)))
		}
		unanswered.Store(0)
		for _, u := range []user{b.user("a", "G"), signed("user", "wrong", "%x"), signed("stranger", "", "%x"), signed("nobody", "s", "%x")} {
			for _, result := range u.everyCall() {
				wantCode(t, pb.Code_UNAUTHORIZED, result)
			}
		}
		for _, u := range []user{signed("user", "s", "%X"), signed("user//Rocketmq", "s", "%x")} {
			for _, result := range u.everyCall() {
				require.Contains(t, []pb.Code{pb.Code_OK, pb.Code_INVALID_RECEIPT_HANDLE, pb.Code_BAD_REQUEST}, result.Code, result)
			}
		}
		require.Zero(t, unanswered.Load())

		u, impostor := signed("user", "s", "%x"), signed("nobody", "s", "%x")
		u.heartbeat()
		impostor.group = nil
		wantCode(t, pb.Code_OK, impostor.terminate())
		require.Equal(t, 1, b.core.Census().ConsumerGroups)

		veto.Store(true)
		for _, result := range u.everyCall() {
			wantCode(t, pb.Code_FORBIDDEN, result)
		}
	}, func(b *testBroker) {
		b.setAccounts("{accessKey: nobody, secretKey: s}, {accessKey: user, secretKey: s, defaultTopicPerm: PUB|SUB, defaultGroupPerm: SUB}")
		b.config.Hook = hook
	})
}

func TestEveryRefusalHasACode(t *testing.T) {
	for kind, o := range outcomes {
		require.NotZero(t, o.status, "kind %d", kind)
	}
}

func TestAStreamThatAClientLeavesOpenEndsAfterItsShutdown(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		var cancel context.CancelFunc
		u.ctx, cancel = context.WithTimeout(u.ctx, time.Minute)
		defer cancel()
		stream, _ := u.announce(publishing("DELAY"))
		wantCode(t, pb.Code_OK, u.terminate())
		_, err := stream.Recv()
		require.ErrorContains(t, err, errTerminated.Error())
	})
}

func TestAStreamThatFollowsAShutdownEndsUnlessItComesMuchLater(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.user("a", "G")
		var cancel context.CancelFunc
		u.ctx, cancel = context.WithTimeout(u.ctx, time.Minute)
		defer cancel()
		wantCode(t, pb.Code_OK, u.terminate())
		stream, _ := u.announce(publishing("DELAY"))
		_, err := stream.Recv()
		require.ErrorContains(t, err, errTerminated.Error())

		stream, _ = u.announce(publishing("DELAY"))
		_, err = stream.Recv()
		require.NotContains(t, err.Error(), errTerminated.Error())
	})
}
