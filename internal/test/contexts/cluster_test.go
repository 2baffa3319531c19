package contexts_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/mqtest"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/producer"
)

const nameServer, brokerAddr = "names:9876", "10.0.0.1:10911"

// queue is the only queue of a cluster's topic T.
var queue = producer.Queue{Topic: "T", BrokerName: "a"}

// cluster is a name server and a broker on a network in memory. Its topic T begins with the messages a, b and c.
type cluster struct {
	t      *testing.T
	net    *mqtest.Net
	opts   broker.Options
	broker *broker.Broker
}

// inCluster is the subject of a row that needs a cluster. The clock is simulated.
func inCluster(prepare func(*cluster) trial) subject {
	return func(t *testing.T, check func(*testing.T, trial)) {
		synctest.Test(t, func(t *testing.T) {
			tr := prepare(startCluster(t))
			synctest.Wait()
			check(t, tr)
		})
	}
}

func startCluster(t *testing.T) *cluster {
	c := &cluster{t: t, net: mqtest.New(t)}
	names, err := namesrv.New(nil)
	c.must(err)
	c.serve(nameServer, names)
	c.opts = broker.Options{
		Name: queue.BrokerName, AdvertisedIP: "10.0.0.1", Port: 10911, NameServers: []string{nameServer}, Memory: 1 << 30,
		Dial: c.net.Dial, Store: smallStore(), Logger: silent,
	}
	c.opts.Store.FS, c.opts.Store.Dialect = memfs.New(), "4.9"
	c.startBroker()
	c.createTopic("T")
	for _, body := range []string{"a", "b", "c"} {
		c.put("T", body)
	}
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	require.NoError(c.t, err)
}

type server interface {
	Serve(context.Context, net.Listener) error
	Shutdown(context.Context) error
}

func (c *cluster) serve(addr string, s server) {
	l := c.net.Listen(addr)
	go func() { _ = s.Serve(context.Background(), l) }()         // a failure shows in the rows
	c.t.Cleanup(func() { _ = s.Shutdown(context.Background()) }) // it may repeat the error of a row
	synctest.Wait()
}

func (c *cluster) startBroker() {
	b, err := broker.New(c.t.Context(), &c.opts)
	c.must(err)
	c.broker = b
	c.serve(brokerAddr, b)
}

// createTopic makes a topic with one queue.
func (c *cluster) createTopic(topic string) {
	admin, err := remoting.NewClient(&remoting.ClientOptions{Dial: c.opts.Dial})
	c.must(err)
	defer admin.Close()
	resp, err := admin.Call(c.t.Context(), brokerAddr, remoting.NewRequest(remoting.CreateTopic, remoting.String("topic", topic),
		remoting.Int("readQueueNums", 1), remoting.Int("writeQueueNums", 1), remoting.Int("perm", 6)))
	c.must(err)
	require.Equal(c.t, remoting.Success, resp.Code, resp.Remark)
	synctest.Wait()
}

func (c *cluster) put(topic, body string) {
	_, err := c.broker.Store().Put(c.t.Context(), newMessage(topic, body))
	c.must(err)
	synctest.Wait()
}

// settle lets the clients finish what they have begun.
func settle() {
	time.Sleep(time.Second)
	synctest.Wait()
}

func (c *cluster) bodies(topic string) string {
	synctest.Wait()
	return bodies(c.t, c.broker.Store(), topic)
}

// has returns the effect that a topic has exactly these messages.
func (c *cluster) has(topic, want string) func() bool {
	return func() bool { return c.bodies(topic) == want }
}

// hasText returns the effect that a message of a topic contains a text.
func (c *cluster) hasText(topic, text string) func() bool {
	return func() bool { return strings.Contains(c.bodies(topic), text) }
}

func (c *cluster) clientOptions() producer.ClientOptions {
	return producer.ClientOptions{NameServers: []string{nameServer}, Dial: c.net.Dial}
}
