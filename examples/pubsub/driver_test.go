package pubsub_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"gocloud.dev/gcerrors"
	cdk "gocloud.dev/pubsub"
	"gocloud.dev/pubsub/driver"
	"gocloud.dev/pubsub/drivertest"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/examples/pubsub"
)

// open uses dialect 5.3, in which a work queue can have a long topic and a long group at once.
func open(t *testing.T, dir string) *rocketstore.Store {
	store, err := rocketstore.Open(dir, &rocketstore.Options{Dialect: "5.3", SegmentSize: 1 << 20, QueueSegmentSize: 20_000, NoIndex: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close(context.Background())) })
	return store
}

type harness struct {
	t             *testing.T
	store         *rocketstore.Store
	subscriptions int
}

func (h *harness) CreateTopic(ctx context.Context, name string) (driver.Topic, func(), error) {
	topic := pubsub.Topic{Store: h.store, Name: name}
	return topic, func() { require.NoError(h.t, topic.Delete(context.Background())) }, topic.Create(ctx)
}

func (h *harness) MakeNonexistentTopic(context.Context) (driver.Topic, error) {
	return pubsub.Topic{Store: h.store, Name: "none"}, nil
}

func (h *harness) CreateSubscription(_ context.Context, topic driver.Topic, name string) (driver.Subscription, func(), error) {
	h.subscriptions++
	s, err := topic.(pubsub.Topic).Subscribe(fmt.Sprint(name, "#", h.subscriptions))
	return s, func() {}, err
}

func (h *harness) MakeNonexistentSubscription(ctx context.Context) (driver.Subscription, func(), error) {
	return h.CreateSubscription(ctx, pubsub.Topic{Store: h.store, Name: "none"}, "none")
}

func (*harness) Close()                              {}
func (*harness) MaxBatchSizes() (int, int)           { return 0, 0 }
func (*harness) SupportsMultipleSubscriptions() bool { return true }

func TestConformance(t *testing.T) {
	drivertest.RunConformanceTests(t, func(_ context.Context, t *testing.T) (drivertest.Harness, error) {
		return &harness{t: t, store: open(t, t.TempDir())}, nil
	}, nil)
}

func TestTopicsAcksAndDeletionsOutliveTheStore(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	topic := pubsub.Topic{Store: open(t, dir), Name: "orders.created/eu"}
	send := func(body string) error {
		sender := cdk.NewTopic(topic, nil)
		defer func() { require.NoError(t, sender.Shutdown(ctx)) }()
		return sender.Send(ctx, &cdk.Message{Body: []byte(body)})
	}
	receiveAfterRestart := func() string {
		require.NoError(t, topic.Store.Close(ctx))
		topic.Store = open(t, dir)
		s, err := topic.Subscribe("billing.eu")
		require.NoError(t, err)
		var got []*driver.Message
		for len(got) == 0 {
			got, err = s.ReceiveBatch(ctx, 1)
			require.NoError(t, err)
		}
		require.NoError(t, s.SendAcks(ctx, []driver.AckID{got[0].AckID}))
		return string(got[0].Body)
	}
	require.NoError(t, topic.Create(ctx))
	for _, body := range []string{"first", "second", "deleted"} {
		require.NoError(t, send(body))
	}
	require.Equal(t, "first", receiveAfterRestart())
	require.Equal(t, "second", receiveAfterRestart())
	require.NoError(t, topic.Delete(ctx))
	require.Equal(t, gcerrors.NotFound, gcerrors.Code(send("refused")))
	require.NoError(t, topic.Create(ctx))
	require.NoError(t, send("new"))
	require.Equal(t, "new", receiveAfterRestart())
}

func TestSendBatchSyncsOnce(t *testing.T) {
	topic := pubsub.Topic{Store: open(t, t.TempDir()), Name: "orders"}
	require.NoError(t, topic.Create(t.Context()))
	before := topic.Store.Stats().Syncs
	require.NoError(t, topic.SendBatch(t.Context(), slices.Repeat([]*driver.Message{{Body: []byte("tea")}}, 1000)))
	require.EqualValues(t, 1, topic.Store.Stats().Syncs-before)
}

// A driver that needs more lines shows work that the library should do.
func TestDriverIsShort(t *testing.T) {
	text, err := os.ReadFile("driver.go")
	require.NoError(t, err)
	require.LessOrEqual(t, bytes.Count(text, []byte("\n")), 130)
}
