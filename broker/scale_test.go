package broker_test

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/namesrv"
)

// crowd is a broker in memory and its name server. Topic N has eight queues, with offsets of group N and group "all".
type crowd struct {
	tb      testing.TB
	broker  *broker.Broker
	client  *remoting.Client
	namesrv string
	topics  []string
}

func newCrowd(tb testing.TB, queues int) *crowd {
	tb.Helper()
	ns, err := namesrv.New(nil)
	require.NoError(tb, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(tb, err)
	served := make(chan error, 1)
	go func() { served <- ns.Serve(context.Background(), l) }()
	c := &crowd{tb: tb, namesrv: l.Addr().String()}
	o := small("4.9")
	o.Port, o.NameServers = -1, []string{c.namesrv}
	o.MustSet("flushConsumerOffsetInterval", time.Hour.Milliseconds())
	c.broker, err = broker.Start(tb.Context(), &o)
	require.NoError(tb, err)
	c.client, err = remoting.NewClient(nil)
	require.NoError(tb, err)
	tb.Cleanup(func() {
		c.client.Close()
		require.NoError(tb, c.broker.Shutdown(context.Background()))
		require.NoError(tb, ns.Shutdown(context.Background()))
		require.NoError(tb, <-served)
	})
	var list []string
	for i := range queues / 8 {
		name := fmt.Sprintf("topic-%05d", i)
		c.topics = append(c.topics, name)
		list = append(list, fmt.Sprintf(`{"topicName":%q,"readQueueNums":8,"writeQueueNums":8,"perm":6}`, name))
		c.commit(name, fmt.Sprintf("group-%05d", i))
		c.commit(name, "all")
	}
	req := remoting.NewRequest(remoting.CreateTopicList)
	req.Body = fmt.Appendf(nil, `{"topicConfigList":[%s]}`, strings.Join(list, ","))
	c.call(c.broker.Addr(), req)
	require.NoError(tb, c.broker.Store().SaveConsumerOffsets())
	return c
}

func (c *crowd) commit(topic, group string) {
	for id := range int32(8) {
		c.broker.Store().SetConsumerOffset(topic, group, id, 0)
	}
}

func (c *crowd) call(addr string, req *remoting.Command) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	resp, err := c.client.Call(ctx, addr, req)
	require.NoError(c.tb, err)
	require.Equal(c.tb, remoting.Success, resp.Code, resp.Remark)
}

func (c *crowd) ask(code int32, pairs ...string) { c.call(c.broker.Addr(), with(code, pairs...)) }

// askAboutOne makes the requests that a tool repeats for each topic and each group.
func (c *crowd) askAboutOne() {
	const topic, group = "topic-00007", "group-00007"
	c.ask(remoting.GetTopicStats, "topic", topic)
	c.ask(remoting.QueryTopicConsumeByWho, "topic", topic)
	c.ask(remoting.QueryCorrectionOffset, "topic", topic, "compareGroup", group)
	c.ask(remoting.QueryTopicsByConsumer, "group", group)
	c.ask(remoting.GetConsumeStats, "consumerGroup", group)
	c.ask(remoting.CloneGroupOffset, "srcGroup", group, "destGroup", "all")
}

// updateTopics updates n topics at the same time. The broker saves and registers them before it responds.
func (c *crowd) updateTopics(n int) {
	var wg sync.WaitGroup
	for _, name := range c.topics[:n] {
		wg.Go(func() {
			c.call(c.broker.Addr(), remoting.NewRequest(remoting.CreateTopic, topicFields(name, 8, 8, 6)...))
		})
	}
	wg.Wait()
}

func TestRequestsAboutOneTopicOrGroupDoNotReadTheOthers(t *testing.T) {
	allocated := func(queues int) uint64 {
		c, least := newCrowd(t, queues), ^uint64(0)
		for range 10 { // background work can only add
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			c.askAboutOne()
			runtime.ReadMemStats(&after)
			least = min(least, after.TotalAlloc-before.TotalAlloc)
		}
		return least
	}
	require.Less(t, allocated(8000), 3*allocated(80))
}

// The cases named "one" should take constant time, and the others time in proportion to the queues.
func BenchmarkManyQueues(b *testing.B) {
	for _, queues := range []int{800, 8000, 80_000} {
		b.Run(fmt.Sprint("queues=", queues), func(b *testing.B) {
			c, offset := newCrowd(b, queues), int64(0)
			run := func(name string, f func()) {
				b.Run("op="+name, func(b *testing.B) {
					c.tb = b
					f()
					b.ReportAllocs()
					for b.Loop() {
						f()
					}
				})
			}
			run("one-commit", func() {
				c.ask(remoting.UpdateConsumerOffset, "topic", c.topics[0], "consumerGroup", "all", "queueId", "0", "commitOffset", "0")
			})
			run("one-topic-and-group", c.askAboutOne)
			run("all-offsets", func() { c.ask(remoting.GetAllConsumerOffset) })
			run("all-topics", func() { c.ask(remoting.GetAllTopicConfig) })
			run("progress-in-all", func() { c.ask(remoting.GetConsumeStats, "consumerGroup", "all") })
			run("save-offsets", func() {
				offset++
				c.broker.Store().SetConsumerOffset(c.topics[0], "all", 0, offset)
				require.NoError(c.tb, c.broker.Store().SaveConsumerOffsets())
			})
			run("clone-and-delete-group", func() {
				c.ask(remoting.CloneGroupOffset, "srcGroup", "all", "destGroup", "new")
				c.ask(remoting.DeleteSubscriptionGroup, "groupName", "new", "cleanOffset", "true")
			})
			run("update-topic", func() { c.updateTopics(1) })
			run("update-32-topics", func() { c.updateTopics(32) })
			run("one-route", func() { c.call(c.namesrv, with(remoting.GetRouteByTopic, "topic", c.topics[0])) })
			run("topic-list", func() { c.call(c.namesrv, with(remoting.GetAllTopics)) })
		})
	}
}
