//go:build interop

package interop_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	goconsumer "github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/namesrv"
)

// taken is a message received by an orderly member. Its body holds its queue and sequence number.
type taken struct {
	at            int64 // ms
	member        string
	queue, number int
}

func parseTaken(t *testing.T, at int64, member, body string) taken {
	t.Helper()
	queue, number, ok := strings.Cut(body, "-")
	require.True(t, ok, body)
	q, err := strconv.Atoi(queue)
	require.NoError(t, err)
	n, err := strconv.Atoi(number)
	require.NoError(t, err)
	return taken{at, member, q, n}
}

// order is what one member has taken so far.
type order struct {
	member string
	mu     sync.Mutex
	list   []taken
}

func (o *order) add(t *testing.T, body string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.list = append(o.list, parseTaken(t, time.Now().UnixMilli(), o.member, body))
}

func (o *order) all() []taken {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.list)
}

// goOrderly starts an orderly member with the Go client.
func goOrderly(t *testing.T, namesrvs, group, topic string) *order {
	t.Helper()
	rlog.SetLogLevel("fatal")
	c, err := rocketmq.NewPushConsumer(goconsumer.WithNameServer(primitive.NamesrvAddr{namesrvs}), goconsumer.WithGroupName(group),
		goconsumer.WithInstance("go"), goconsumer.WithConsumeFromWhere(goconsumer.ConsumeFromFirstOffset), goconsumer.WithConsumerOrder(true))
	require.NoError(t, err)
	o := &order{member: "go"}
	require.NoError(t, c.Subscribe(topic, goconsumer.MessageSelector{}, func(_ context.Context, messages ...*primitive.MessageExt) (goconsumer.ConsumeResult, error) {
		for _, m := range messages {
			o.add(t, string(m.Body))
		}
		return goconsumer.ConsumeSuccess, nil
	}))
	require.NoError(t, c.Start())
	t.Cleanup(func() { require.NoError(t, c.Shutdown()) })
	return o
}

// Our consumer, the Java client and the Go client consume in order while the broker restarts. No member may receive a
// message after another member received a newer one from that queue.
func TestAnOrderedGroupKeepsItsOrderWhenTheBrokerRestarts(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	const topic, group, queues, restarts, each = "TopicOrderRestart", "CGOR", 4, 2, 1000
	ns := startOurs(t, namesrv.Options{})
	b := startOurBroker(t, broker.Options{Name: "broker-ours", Port: 10911, NameServers: []string{ns.addr}, Dir: t.TempDir()})
	j := wireLines()[1].startJava(t, t.TempDir(), true, "rocketstore.interop.SystemDriver")
	eventually(t, patience, j, "registration", func() bool { return len(ns.brokers(t, "TBW102")) == 1 })
	made := ask(t, 10*time.Second, b.broker.Addr(), remoting.NewRequest(remoting.CreateTopic, remoting.String("topic", topic),
		remoting.Int("readQueueNums", queues), remoting.Int("writeQueueNums", queues), remoting.Int("perm", 6)))
	require.Equal(t, remoting.Success, made.Code, made.Remark)

	ours := &order{member: "ours"}
	o := ourConsumer(ns.addr, group, topic, nil)
	o.Orderly, o.Listener = true, func(_ context.Context, b *consumer.Batch) error {
		for _, m := range b.Messages {
			ours.add(t, string(m.Body))
		}
		return nil
	}
	startOurConsumer(t, o)
	j.do(t, "push", "java", ns.addr, group, topic, "orderly", "-1")
	goes := goOrderly(t, ns.addr, group, topic)
	all := func() (list []taken) {
		for _, d := range deliveries(t, j, "java") {
			list = append(list, parseTaken(t, d.at, "java", d.body))
		}
		return slices.Concat(list, ours.all(), goes.all())
	}

	number := 0
	for round := range restarts + 1 {
		if round > 0 {
			b.stop(t)
			b.start(t)
		}
		for range each {
			for q := range queues {
				m := &message.Message{Topic: topic, QueueID: int32(q), Body: fmt.Appendf(nil, "%d-%d", q, number)}
				_, err := b.broker.Store().Put(t.Context(), m)
				require.NoError(t, err)
			}
			number++
			time.Sleep(10 * time.Millisecond)
		}
	}
	distinct := func() int {
		seen := map[[2]int]bool{}
		for _, m := range all() {
			seen[[2]int{m.queue, m.number}] = true
		}
		return len(seen)
	}
	eventually(t, patience, j, "all messages", func() bool { return distinct() == number*queues })
	requireOneAtATime(t, all())
}

// requireOneAtATime checks that no member got a message of a queue after another member had a newer one.
func requireOneAtATime(t *testing.T, list []taken) {
	t.Helper()
	slices.SortStableFunc(list, func(a, b taken) int { return cmp.Compare(a.at, b.at) })
	newest, members := map[int]taken{}, map[string]int{}
	for _, m := range list {
		members[m.member]++
		last, ok := newest[m.queue]
		if ok && m.member != last.member && m.at > last.at {
			require.Greater(t, m.number, last.number, "%+v after %+v", m, last)
		}
		if !ok || m.number > last.number {
			newest[m.queue] = m
		}
	}
	require.Len(t, members, 3, "each member takes part")
	t.Log(members)
}
