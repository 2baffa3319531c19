//go:build interop

package interop_test

import (
	"crypto/rand"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// grpcClient is a driver and the fields that go with each command. It stands for a producer or consumer once it has a name.
type grpcClient struct {
	driver *grpcDriver
	fields fields
}

func (c grpcClient) with(more ...fields) grpcClient {
	return grpcClient{c.driver, c.fields.with(more...)}
}

// on chooses a topic, and a group for it. The field groups may hold a prefix for the group.
func (c grpcClient) on(topic string) grpcClient {
	return c.with(fields{"topic": topic, "group": c.fields["groups"] + "G-" + topic, "tag": "wanted"})
}

func (c grpcClient) try(op string, more ...fields) error {
	return c.driver.call(c.fields.with(more...).with(fields{"op": op}))
}

func (c grpcClient) do(t *testing.T, op string, more ...fields) {
	t.Helper()
	require.NoError(t, c.try(op, more...), "%s %v", op, more)
}

// start starts a client of the kind "producer", "simple" or "push". The end of the test closes it.
func (c grpcClient) start(t *testing.T, kind string, more ...fields) grpcClient {
	t.Helper()
	c = c.with(more...).with(fields{"name": rand.Text(), "kind": kind})
	c.do(t, kind)
	t.Cleanup(func() { c.do(t, "close") })
	return c
}

// join starts a simple consumer and receives once, because a new group may begin at the end of the topic.
func (c grpcClient) join(t *testing.T, more ...fields) grpcClient {
	t.Helper()
	c = c.start(t, "simple", more...)
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		// The real proxy fails if this request overtakes the settings of the Python client.
		if err := c.try("receive"); err == nil || !strings.Contains(err.Error(), `"settings" is null`) || time.Since(began) > patience {
			require.NoError(t, err)
			return c
		}
	}
}

func (c grpcClient) send(t *testing.T, bodies ...string) {
	t.Helper()
	for _, body := range bodies {
		c.do(t, "send", fields{"body": body})
	}
}

// seen checks the messages that the client has got, and returns them as BODY/ATTEMPT.
func (c grpcClient) seen(t *testing.T) (list []string) {
	t.Helper()
	for _, m := range c.driver.deliveries(c.fields["name"]) {
		require.Equal(t, grpcDelivery{m.body, m.attempt, c.fields["tag"], "k-" + m.body, m.body}, m)
		list = append(list, m.body+"/"+m.attempt)
	}
	return list
}

// await returns what the client has seen, as soon as that is count messages or more.
func (c grpcClient) await(t *testing.T, count int) []string {
	t.Helper()
	for began := time.Now(); len(c.seen(t)) < count; time.Sleep(50 * time.Millisecond) {
		require.Less(t, time.Since(began), patience, "want %d messages, have %v", count, c.seen(t))
		if c.fields["kind"] == "simple" {
			c.do(t, "receive")
		}
	}
	return c.seen(t)
}

type grpcCase struct {
	name, topicType string
	run             func(*testing.T, grpcClient)
}

func fiveCases() []grpcCase {
	return []grpcCase{
		{"normal", "NORMAL", normalCase},
		{"fifo", "FIFO", fifoCase},
		{"delay", "DELAY", delayCase},
		{"transaction", "TRANSACTION", transactionCase},
		{"push", "NORMAL", pushCase},
	}
}

// createCaseTopics creates the topics for [runFiveCases] through a broker's remoting port.
func createCaseTopics(t *testing.T, addr, prefix string) {
	t.Helper()
	for _, each := range fiveCases() {
		createTypedTopic(t, addr, prefix+"-"+each.name, each.topicType)
	}
}

func createTypedTopic(t *testing.T, addr, topic, topicType string) {
	t.Helper()
	resp := ask(t, patience, addr, remoting.NewRequest(remoting.CreateTopic, remoting.String("topic", topic),
		remoting.String("defaultTopic", "TBW102"), remoting.Int("readQueueNums", 8), remoting.Int("writeQueueNums", 8),
		remoting.Int("perm", 6), remoting.String("topicFilterType", "SINGLE_TAG"), remoting.String("order", "false"),
		remoting.String("attributes", "+message.type="+topicType)))
	require.Equal(t, remoting.Success, resp.Code, resp.Remark)
}

// runFiveCases runs the cases side by side. They mostly wait, so -parallel does not limit them.
func runFiveCases(t *testing.T, c grpcClient, prefix string) {
	var all sync.WaitGroup
	for _, each := range fiveCases() {
		all.Go(func() { t.Run(each.name, func(t *testing.T) { each.run(t, c.on(prefix+"-"+each.name)) }) })
	}
	all.Wait()
}

func normalCase(t *testing.T, c grpcClient) {
	consumer, producer := c.join(t), c.start(t, "producer")
	producer.with(fields{"tag": "unwanted"}).send(t, "other")
	producer.send(t, "a", "b", "c", "d", "消息")
	require.ElementsMatch(t, []string{"a/1", "b/1", "c/1", "d/1", "消息/1"}, consumer.await(t, 5))
}

func fifoCase(t *testing.T, c grpcClient) {
	consumer := c.join(t)
	c.start(t, "producer", fields{"order": "one"}).send(t, "a", "b", "c", "d", "e")
	require.Equal(t, []string{"a/1", "b/1", "c/1", "d/1", "e/1"}, consumer.await(t, 5))
}

func delayCase(t *testing.T, c grpcClient) {
	consumer, producer := c.join(t), c.start(t, "producer")
	due := time.Now().Unix() + 8
	producer.with(fields{"due": strconv.FormatInt(due, 10)}).send(t, "late")
	require.Equal(t, []string{"late/1"}, consumer.await(t, 1))
	require.GreaterOrEqual(t, time.Now().Unix(), due)
}

func transactionCase(t *testing.T, c grpcClient) {
	consumer, producer := c.join(t), c.start(t, "producer")
	for _, end := range []string{"commit", "rollback", "open"} {
		producer.with(fields{"transaction": end}).send(t, end)
	}
	require.ElementsMatch(t, []string{"commit/1", "open/1"}, consumer.await(t, 2))
	require.Contains(t, producer.seen(t), "open/0")
}

func pushCase(t *testing.T, c grpcClient) {
	c.join(t)
	consumer := c.start(t, "push", fields{"failures": "1"})
	c.start(t, "producer").send(t, "again")
	require.Equal(t, []string{"again/1", "again/2"}, consumer.await(t, 2))
}
