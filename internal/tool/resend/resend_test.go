package resend_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/internal/tool/resend"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/rocketstoretest"
	"github.com/rocketstore/rocketstore/workqueue"
)

// run runs a request from a cursor, which it updates.
func run(t *testing.T, dir string, req resend.Request, c *resend.Cursor, send func(context.Context, *message.Message) error) (resend.Totals, error) {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	if send != nil {
		req.Send = func(ctx context.Context, _ *pending.Item, m *message.Message) error { return send(ctx, m) }
	}
	req.Save = func(saved resend.Cursor) error { *c = saved; return nil }
	req.Report = func(finding.Finding) {}
	return resend.Run(t.Context(), d, req, *c)
}

func newStore(t *testing.T) (s *rocketstore.Store, dir string, put func(context.Context, *message.Message) error) {
	t.Helper()
	dir = golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 1 << 16, QueueSegmentSize: 20000, IndexSlots: 100, IndexEntries: 4000})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close(context.Background())) })
	return s, dir, func(ctx context.Context, m *message.Message) error {
		_, err := s.Put(ctx, m)
		return err
	}
}

func TestAConsumerReceivesRealDeadLettersAsNewMessages(t *testing.T) {
	const topic, group = "GoldenRetry", "GoldenRetryGroup"
	ctx, dir := t.Context(), golden.Unpack(t, "rocketmq-5.3.3/clean")
	cluster := rocketstoretest.Start(t, topic)
	require.NoError(t, cluster.CreateTopic(ctx, "%RETRY%"+group, 1))
	b := connect(t, cluster, group)
	send := func(toGroup, key string) error {
		_, err := run(t, dir, resend.Request{DeadOf: []string{group}, Filter: find.Filter{Key: key}, ToGroup: toGroup, Brokers: b}, &resend.Cursor{}, nil)
		return err
	}
	require.NoError(t, send("", "retry2"))
	require.NoError(t, send(group, "retry3"))
	for _, err := range cluster.Store().Messages(topic, 0, 0) {
		require.FailNow(t, "other groups must get nothing", err)
	}
	require.Zero(t, b.Unchecked)
	require.ErrorContains(t, send("Typo", ""), "group Typo has neither an offset")

	got := make(chan string, 8)
	c, err := consumer.Start(ctx, &consumer.Options{
		Group: group, NameServers: cluster.NameServers(), Topics: map[string]string{topic: "*"}, From: consumer.FromFirst, Orderly: true,
		Listener: func(_ context.Context, b *consumer.Batch) error {
			m := b.Messages[0]
			got <- fmt.Sprint(m.Topic, m.Keys(), m.ReconsumeTimes, m.Property("DELAY")+m.Property("REAL_TOPIC")+m.Property("MAX_RECONSUME_TIMES"))
			return nil
		},
	})
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"GoldenRetry[retry2] 0", "GoldenRetry[retry3] 0"}, []string{<-got, <-got})
	require.ErrorContains(t, send(group, ""), "put the message into %DLQ%", "the orderly consumer holds locks")
	require.NoError(t, c.Close(ctx))
}

func TestAWorkerReceivesItsDeadLetterAgainUnlessItKeepsAnOrder(t *testing.T) {
	for _, o := range []workqueue.Options{{}, {Ordered: true}, {OrderByKey: true}} {
		o.Invisible = time.Hour
		resendToWorker(t, &o)
	}
}

func resendToWorker(t *testing.T, o *workqueue.Options) {
	t.Helper()
	s, dir, put := newStore(t)
	ctx := t.Context()
	require.NoError(t, put(ctx, &message.Message{Topic: "T", Body: []byte("job")}))
	for range 2 {
		q, err := workqueue.Open(s, "T", "g", o)
		require.NoError(t, err)
		jobs, err := q.Receive(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, []any{"T", "job", 1}, []any{jobs[0].Message.Topic, string(jobs[0].Message.Body), jobs[0].Attempt})
		require.NoError(t, errors.Join(jobs[0].Reject(ctx), q.Close(ctx), s.Checkpoint(ctx)))
		totals, err := run(t, dir, resend.Request{DeadOf: []string{"g"}}, &resend.Cursor{}, put)
		if o.Ordered {
			require.ErrorContains(t, err, "group redrive")
			break
		}
		require.NoError(t, err)
		require.Positive(t, totals.Sent)
	}
	q, _ := s.Queue("T", 0)
	require.EqualValues(t, 1, q.Max, "other groups get nothing")
}

func TestAResentJobHasANewIDAndNoName(t *testing.T) {
	s, dir, _ := newStore(t)
	ctx := t.Context()
	q, err := workqueue.Open(s, "T", "g", nil)
	require.NoError(t, err)
	_, err = q.Put(ctx, &message.Message{Properties: message.PropertyTimerDelayMillis + "\x011"}, &workqueue.PutOptions{Name: "n"})
	require.NoError(t, err)
	jobs, err := q.Receive(ctx, 1)
	require.NoError(t, err)
	require.NoError(t, errors.Join(jobs[0].Reject(ctx), q.Close(ctx), s.Checkpoint(ctx)))
	totals, err := run(t, dir, resend.Request{DeadOf: []string{"g"}}, &resend.Cursor{}, func(_ context.Context, m *message.Message) error {
		require.NotRegexp(t, "_SYS_JOB_|_SYS_ORIGINAL", m.Properties)
		return nil
	})
	require.NoError(t, err)
	require.EqualValues(t, 1, totals.Sent)
}

func TestAResumedRunSendsEachMessageOnceAndNotItsOwnOutput(t *testing.T) {
	s, dir, put := newStore(t)
	var want, got []string
	for i := range 700 {
		want = append(want, strconv.Itoa(i))
		require.NoError(t, put(t.Context(), &message.Message{Topic: "T", Body: []byte(want[i])}))
	}
	require.NoError(t, s.Sync())
	var c resend.Cursor
	req := resend.Request{Filter: find.Filter{Topic: "T", Since: 1}}
	for calls := 0; !c.Complete; req.Filter.Since = math.MaxInt64 { // the first call's time counts
		_, err := run(t, dir, req, &c, func(ctx context.Context, m *message.Message) error {
			calls++
			if calls%300 == 1 {
				return io.ErrClosedPipe
			}
			got = append(got, string(m.Body))
			return put(ctx, m)
		})
		require.True(t, c.Complete || errors.Is(err, io.ErrClosedPipe), err)
	}
	require.Equal(t, want, got)
	_, err := run(t, dir, req, &resend.Cursor{Last: c.Last, LastStored: 5}, put)
	require.ErrorContains(t, err, "use the same store")
}

func TestASelectionSendsOnlyPlainMessages(t *testing.T) {
	collect := func(dir string, req resend.Request) (all []string) {
		for c := (resend.Cursor{}); !c.Complete; {
			_, err := run(t, dir, req, &c, func(_ context.Context, m *message.Message) error {
				require.NotRegexp(t, "DELAY|TRAN_MSG|INNER_NUM", string(m.Properties))
				all = append(all, fmt.Sprint(m.Topic, m.Keys()))
				return nil
			})
			require.NoError(t, err)
		}
		return all
	}
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	for key, want := range map[string][]string{
		"retry2": {"GoldenRetry[retry2]"}, "tx0": {"GoldenTx[tx0]"}, "tx1": nil, "delay0": {"GoldenDelay[delay0]"}, "delay5": nil,
	} {
		require.Equal(t, want, collect(dir, resend.Request{Filter: find.Filter{Key: key}}))
	}
	require.Equal(t, []string{"%RETRY%GoldenRetryGroup[retry2]", "%RETRY%GoldenRetryGroup[retry3]"},
		collect(dir, resend.Request{Filter: find.Filter{Topic: "%DLQ%GoldenRetryGroup"}}))

	dir = golden.Unpack(t, "rocketmq-5.3.3/batchcq")
	whole := collect(dir, resend.Request{})
	require.Greater(t, len(whole), len(golden.Load(t, "rocketmq-5.3.3/batchcq").Records()))
	require.Equal(t, whole, collect(dir, resend.Request{Limit: 2}), "a run resumes inside a batch")
}

// connect also creates a group.
func connect(t *testing.T, cluster *rocketstoretest.Cluster, group string) *resend.Brokers {
	t.Helper()
	ctx := t.Context()
	p, err := producer.New(&producer.Options{Group: "P", NameServers: cluster.NameServers(), SendTimeout: time.Minute})
	require.NoError(t, err)
	require.NoError(t, p.Start(ctx))
	t.Cleanup(func() { require.NoError(t, p.Shutdown(context.Background())) })
	create := remoting.NewRequest(remoting.CreateSubscriptionGroup)
	create.Body = []byte(`{"groupName":"` + group + `"}`)
	_, err = (*client.Client)(p.Client()).Do(ctx, cluster.BrokerAddr(), create)
	require.NoError(t, err)
	return &resend.Brokers{Producer: p, Select: producer.ByKey, Timeout: time.Minute, Pace: context.Context.Err}
}

// The walk is ahead of the brokers, also in the archives.
func TestARunThatStopsAmongCollectedMessagesResumesAtTheFirstUnsentOne(t *testing.T) {
	dir, cluster := golden.Unpack(t, golden.Tiered), rocketstoretest.Start(t, "Out")
	req := resend.Request{Filter: find.Filter{Topic: "AmberOrders"}, ToTopic: "Out"}
	var want, got []string
	var whole resend.Cursor
	_, err := run(t, dir, req, &whole, func(_ context.Context, m *message.Message) error {
		want = append(want, string(m.Body))
		return nil
	})
	require.NoError(t, err)
	require.NotEmpty(t, whole.Archived)

	req.Brokers = connect(t, cluster, "g")
	req.Brokers.Select = func(queues []producer.Queue, _ *message.Message, _ any) (producer.Queue, error) {
		return queues[0], nil
	}
	started := 0
	req.Brokers.Pace = func(context.Context) error {
		started++
		if started%(len(want)/8) == 0 {
			return io.ErrClosedPipe
		}
		return nil
	}
	for c := (resend.Cursor{}); !c.Complete; {
		_, err := run(t, dir, req, &c, nil)
		require.True(t, c.Complete || errors.Is(err, io.ErrClosedPipe), err)
	}
	for r, err := range cluster.Store().Messages("Out", 0, 0) {
		require.NoError(t, err)
		body, err := read.PlainBody(&r)
		require.NoError(t, err)
		got = append(got, string(body))
	}
	require.ElementsMatch(t, want, got)
}

func TestABrokerTakesTheFirstRetryOfAGroup(t *testing.T) {
	dir, cluster := golden.UnpackNewest(t, "default"), rocketstoretest.Start(t, "Jobs", "Orders")
	for group, topic := range map[string]string{"workers": "Jobs", "billing": "Orders"} {
		b := connect(t, cluster, group)
		totals, err := run(t, dir, resend.Request{Filter: find.Filter{Topic: topic}, ToGroup: group, Limit: 3, Brokers: b}, &resend.Cursor{}, nil)
		require.NoError(t, err)
		require.Equal(t, []any{int64(3), int64(0), group == "billing"}, []any{totals.Sent, b.Unchecked, totals.Guessed == group})
	}
}
