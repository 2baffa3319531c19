package grpcfront_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/broker/grpcfront"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/wire/convention"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/rocketstoretest"
)

// startBroker starts a broker without the defaults of rocketstoretest.
func startBroker(t *testing.T, nameServers ...string) *broker.Broker {
	o := &broker.Options{Name: "plain", Port: -1, GRPC: grpcfront.New(), GRPCPort: -1, Store: smallStore(), NameServers: nameServers}
	o.Store.FS = memfs.New()
	b, err := broker.Start(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = b.Shutdown(t.Context()) })
	return b
}

func TestRouteNamesTheAddressThatTheClientUsed(t *testing.T) {
	mq := start(t, broker.Options{})
	c := dial(t, mq.GRPCAddr())
	for used, want := range map[string]string{
		"mq.example:18081":              "broker-a DOMAIN_NAME mq.example:18081",
		"192.0.2.1:1":                   "broker-a IPv4 192.0.2.1:1",
		"[::1]:2":                       "broker-a IPv6 [::1]:2",
		"":                              "broker-a IPv4 " + mq.GRPCAddr(),
		"192.0.2.1:1 192.0.2.2:1":       "broker-a IPv4 " + mq.GRPCAddr(),
		"mq.example:70000":              "ILLEGAL_ACCESS_POINT",
		strings.Repeat("x", 256) + ":1": "ILLEGAL_ACCESS_POINT",
	} {
		require.Equal(t, want, c.route("T", strings.Fields(used)...))
	}
	fixed := dial(t, start(t, broker.Options{GRPCEndpoint: "public.example:443"}).GRPCAddr())
	require.Equal(t, "broker-a DOMAIN_NAME public.example:443", fixed.route("T", "192.0.2.1:1"))
}

func TestClusterOfATestHasTopicsForEveryType(t *testing.T) {
	c := dial(t, start(t, broker.Options{}, "T").GRPCAddr())
	require.Equal(t, "OK [-1]", c.assignment("ByConsumer", "G"))
	for _, topic := range []string{"T", "New", "ByConsumer"} {
		require.Len(t, c.query(topic).MessageQueues[3].AcceptMessageTypes, 4)
	}
	require.Equal(t, pb.Code_OK, c.recall(c.sendDelayed()))
	require.Equal(t, "ILLEGAL_TOPIC", c.route("../T"))
	require.Equal(t, "ILLEGAL_CONSUMER_GROUP []", c.assignment("T", ""))
	require.Equal(t, "TOPIC_NOT_FOUND", dial(t, start(t, broker.Options{NoAutoTopics: true}).GRPCAddr()).route("T"))
}

func TestRouteFollowsTheSettingsOfTopicAndGroup(t *testing.T) {
	b := startBroker(t)
	c := dial(t, b.GRPCAddr())
	require.Equal(t, "TOPIC_NOT_FOUND", c.route("T"))
	admin, err := remoting.NewClient(nil)
	require.NoError(t, err)
	defer admin.Close()
	ask := func(req *remoting.Command) {
		resp, err := admin.Call(t.Context(), b.Addr(), req)
		require.NoError(t, err)
		require.Zero(t, resp.Code, resp.Remark)
	}
	save := func(perm int64) {
		ask(remoting.NewRequest(remoting.CreateTopic, remoting.String("topic", "T"), remoting.Int("readQueueNums", 2),
			remoting.Int("writeQueueNums", 1), remoting.Int("perm", perm), remoting.String("attributes", "+message.type=FIFO")))
	}
	save(6)
	queues := c.query("T").MessageQueues
	require.Equal(t, pb.Permission_READ_WRITE, queues[0].Permission)
	require.Equal(t, pb.Permission_READ, queues[1].Permission)
	require.Equal(t, []pb.MessageType{pb.MessageType_FIFO}, queues[0].AcceptMessageTypes)
	group := remoting.NewRequest(remoting.CreateSubscriptionGroup)
	group.Body = []byte(`{"groupName":"G","consumeMessageOrderly":true}`)
	ask(group)
	require.Equal(t, "OK [0 1]", c.assignment("T", "G"))
	save(2)
	require.Equal(t, "FORBIDDEN []", c.assignment("T", "G"))
}

func TestRoutesObeyTheAccessRules(t *testing.T) {
	c := dial(t, start(t, broker.Options{ACL: true, ACLFile: rules(t, "")}).GRPCAddr())
	require.Equal(t, "UNAUTHORIZED", c.route("T"))
	for _, key := range []string{"the-sender", "the-reader"} {
		require.Contains(t, c.as(key).route("T"), "broker-a")
		require.Equal(t, "UNAUTHORIZED", c.as(key).route("Other"))
		require.Equal(t, "UNAUTHORIZED []", c.as(key).assignment("T", "Other"))
	}
	require.Equal(t, "OK [-1]", c.as("the-reader").assignment("T", "G"))
}

func TestRouteCoversAllBrokersWithGRPC(t *testing.T) {
	longtest.Only(t)
	a := start(t, broker.Options{}, "T")
	b := start(t, broker.Options{Name: "broker-b", NameServers: a.NameServers()}, "T", "OnB")
	rocketstoretest.StartWith(t, &rocketstoretest.Options{Topics: []string{"T", "OnC"}, Broker: broker.Options{Name: "broker-c", NameServers: a.NameServers()}})
	c, onB := dial(t, a.GRPCAddr()), "broker-b IPv4 "+b.GRPCAddr()
	require.Equal(t, "broker-a IPv4 192.0.2.1:1, "+onB, c.route("T", "192.0.2.1:1"))
	require.Equal(t, "OK [-1 -1]", c.assignment("T", "G"))
	require.Equal(t, onB, c.route("OnB"))
	require.Contains(t, c.query("OnC").Status.Message, "start broker-c with --grpc")

	other := dial(t, startBroker(t, a.NameServerAddr()).GRPCAddr())
	require.Equal(t, onB, other.route("OnB"))
	require.NoError(t, a.Close(t.Context()))
	require.Equal(t, onB, other.route("OnB"), "without a name server")
	require.Equal(t, "INTERNAL_SERVER_ERROR", other.route("T"))
}

func TestRecallReachesItsBrokerWithOnlyTheClientsRights(t *testing.T) {
	longtest.Only(t)
	a := start(t, broker.Options{})
	b := start(t, broker.Options{Name: "broker-b", NameServers: a.NameServers(), ACL: true, ACLFile: rules(t, "127.0.0.1")}, "T")
	c, handle := dial(t, a.GRPCAddr()), dial(t, b.GRPCAddr()).sendDelayed()
	require.Equal(t, pb.Code_UNAUTHORIZED, c.recall(handle))
	require.Equal(t, pb.Code_UNAUTHORIZED, c.as("the-reader").recall(handle))
	_, before := b.Store().Bounds()
	require.Equal(t, pb.Code_OK, c.as("the-sender").recall(handle))
	_, after := b.Store().Bounds()
	require.Greater(t, after, before)
	require.Equal(t, pb.Code_BAD_REQUEST, c.recall(convention.RecallHandle{Topic: "T", Broker: "gone", Key: "k"}.String()))
}

func TestRoutesCreateTopicsOnlyUpToTheLimit(t *testing.T) {
	var limited broker.Options
	_, err := limited.SetProperties("maxTopics=1")
	require.NoError(t, err)
	c := dial(t, start(t, limited).GRPCAddr())
	require.Contains(t, c.route("T"), "broker-a")
	for _, topic := range []string{"U", "%RETRY%U", "%DLQ%U"} {
		require.Contains(t, c.query(topic).Status.Message, "raise maxTopics")
	}
}
