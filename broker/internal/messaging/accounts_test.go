package messaging

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
)

func TestSubIsEnoughToStartAConsumer(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		u := b.signedAt(time.Now(), "app", "Once")
		_, answer := u.announce(u.subscription("NORMAL", "*"))
		wantCode(t, pb.Code_OK, answer.Status)
		require.EqualValues(t, 2, answer.GetSettings().BackoffPolicy.MaxAttempts, "it gets the settings of its group")
		u = b.signedAt(time.Now(), "app", "G")
		_, answer = u.announce(u.subscription("NORMAL", "*"))
		require.Contains(t, answer.Status.Message, "not permitted")
	}, func(b *testBroker) {
		b.setAccounts(`{accessKey: app, secretKey: s, policies: [{resource: "Topic:NORMAL", actions: [Sub], decision: Allow},
  {resource: "Group:Once", actions: [Sub], decision: Allow}]}`)
	})
}

// Both accounts may send to the topic, and both use one client id.
func TestChecksGoToTheAccountOfTheSender(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		const topic = "TRANSACTION"
		for _, account := range []string{"first", "second"} {
			u := b.signedAt(time.Now(), account, "G")
			stream, _ := u.announce(publishing(topic))
			for range 8 {
				u.send(newMessage(topic, account))
				check := must(stream.Recv()).GetRecoverOrphanedTransactionCommand()
				require.NotContains(t, check.Message.UserProperties, core.PropertySenderAccount)
				wantCode(t, pb.Code_OK, u.end(topic, check.TransactionId, pb.TransactionResolution_ROLLBACK))
			}
		}
	}, func(b *testBroker) {
		b.options.Checks = rocketstore.Checks{Every: 2 * time.Second, MinAge: time.Second}
		b.setAccounts(`{accessKey: first, secretKey: s, defaultTopicPerm: PUB}, {accessKey: second, secretKey: s, defaultTopicPerm: PUB}`)
	})
}
