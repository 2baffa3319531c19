//go:build interop

package interop_test

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/namesrv"
)

func TestTheRealProxyWorksInFrontOfOurBroker(t *testing.T) {
	for name, batchAcks := range map[string]bool{"batch_acks": true, "single_acks": false} {
		t.Run(name, func(t *testing.T) {
			if inNamespace(t) {
				behindProxy(t, batchAcks)
			}
		})
	}
}

// behindProxy runs the Java gRPC client through the proxy. The slow run adds what waits for an invisible time.
func behindProxy(t *testing.T, quick bool) {
	ns := startOurs(t, namesrv.Options{})
	o := broker.Options{NameServers: []string{ns.addr}, Dir: t.TempDir()}
	o.Store.Checks.Every = time.Second
	// The proxy's own consumer skips a heartbeat while another is under way. Its pulls then name a subscription that it has
	// not announced yet.
	var refusedOtherwise atomic.Int32
	o.Hooks.After = func(_ context.Context, r *broker.Request, code int32, _ time.Duration) {
		const held = -1
		expected := []int32{held, remoting.Success, remoting.PullNotFound, remoting.PullRetryImmediately, remoting.SubscriptionNotLatest}
		if r.Code == remoting.PullMessage && !slices.Contains(expected, code) {
			refusedOtherwise.Store(code)
		}
	}
	b := startOurBroker(t, o)
	cases := append(fiveCases(), grpcCase{"dead", "NORMAL", deadLetterCase(b, nil)}, grpcCase{"deadfifo", "FIFO", deadLetterCase(b, fields{"order": "one"})})
	if !quick {
		cases = append(cases, grpcCase{"abandon", "NORMAL", abandonCase(nil, nil)}, grpcCase{"abandonfifo", "FIFO", abandonCase(nil, fields{"order": "one"})})
	}
	for _, each := range append(slices.Clone(cases), grpcCase{"restart", "NORMAL", nil}) {
		createTypedTopic(t, defaultRemoting, each.name, each.topicType)
		req := remoting.NewRequest(remoting.CreateSubscriptionGroup)
		req.Body = fmt.Appendf(nil, `{"groupName":"G-%s","consumeMessageOrderly":%t,"retryMaxTimes":1,`+
			`"groupRetryPolicy":{"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[1000]}}}`, each.name, each.topicType == "FIFO")
		require.Equal(t, remoting.Success, ask(t, patience, defaultRemoting, req).Code)
	}
	c := grpcClient{startGRPCDriver(t, "java"), fields{"endpoints": defaultGRPC}}
	startProxy(t, ns.addr, quick)
	var all sync.WaitGroup
	for _, each := range cases {
		all.Go(func() { t.Run(each.name, func(t *testing.T) { each.run(t, c.on(each.name)) }) })
	}
	all.Wait()
	stats := b.broker.Stats()
	require.Equal(t, quick, stats.Requests[remoting.BatchAckMessage] > 0)
	delete(stats.Refusals, remoting.EndTransaction) // a slow producer answers two checks
	delete(stats.Refusals, remoting.PullMessage)
	require.Empty(t, stats.Refusals)
	require.Zero(t, refusedOtherwise.Load(), "the response code of a pull")
	require.Eventually(t, func() bool { return b.broker.Store().Stats().Jobs == 0 }, patience, 50*time.Millisecond)
	if !quick {
		abandonCase(b, nil)(t, c.on("restart"))
	}
}

// startProxy starts rocketmq-proxy 5.3.3 in cluster mode, with short waits.
func startProxy(t *testing.T, nameServer string, batchAcks bool) {
	home := t.TempDir()
	file := filepath.Join(home, "rmq-proxy.json")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `{"rocketMQClusterName":"DefaultCluster","proxyMode":"cluster","namesrvAddr":%q,`+
		`"localServeAddr":"127.0.0.1","enableBatchAck":%t,"transactionHeartbeatPeriodSecond":1,`+
		`"grpcClientConsumerMinLongPollingTimeoutMillis":1000,"grpcClientConsumerMaxLongPollingTimeoutMillis":1000}`, nameServer, batchAcks), 0o600))
	p := wireLine{module: "proxy53"}.startJava(t, home, false, "org.apache.rocketmq.proxy.ProxyStartup", "-pc", file)
	p.logOnFailure(t, "the proxy")
	p.awaitListening(t, defaultGRPC)
}

// deadLetterCase fails both attempts that the group allows.
func deadLetterCase(b *ourBroker, sending fields) func(*testing.T, grpcClient) {
	return func(t *testing.T, c grpcClient) {
		c.start(t, "producer", sending).send(t, "bad")
		consumer := c.start(t, "push", fields{"failures": "9"})
		require.Eventually(t, func() bool {
			for r, err := range b.broker.Store().Messages("%DLQ%"+c.fields["group"], 0, 0) {
				return err == nil && string(r.Body) == "bad"
			}
			return false
		}, patience, 50*time.Millisecond)
		require.Equal(t, []string{"bad/1", "bad/2"}, consumer.await(t, 2))
	}
}

// abandonCase leaves a message unacknowledged. It restarts the broker meanwhile, unless that is nil.
func abandonCase(restarted *ourBroker, sending fields) func(*testing.T, grpcClient) {
	return func(t *testing.T, c grpcClient) {
		c.start(t, "producer", sending).send(t, "left")
		consumer := c.start(t, "simple")
		consumer.with(fields{"abandon": "yes"}).await(t, 1)
		if restarted != nil {
			restarted.stop(t)
			restarted.start(t)
		}
		require.Equal(t, []string{"left/1", "left/2"}, consumer.await(t, 2))
	}
}

func TestTheJavaConsumerPopsFromOurBroker(t *testing.T) {
	for _, l := range with55(wireLines()[2]) {
		t.Run(l.version, func(t *testing.T) {
			if !inNamespace(t) {
				return
			}
			ns := startOurs(t, namesrv.Options{})
			b := startOurBroker(t, broker.Options{Name: "broker-a", NameServers: []string{ns.addr}, Dir: t.TempDir()}).broker
			createTypedTopic(t, defaultRemoting, "Orders", "NORMAL")
			client := l.startJava(t, t.TempDir(), true, toolDriver, ns.addr)
			tool := &mqadmin{t, client, ns.addr}
			tool.shows("success", "setConsumeMode -b", defaultRemoting, "-t Orders -g Readers -m POP")
			client.do(t, "send Orders 4")
			popOne(t, "Orders", "Readers", time.Millisecond) // the consumer gets this one as a retry copy
			client.do(t, "join a Readers Orders broker")
			eventually(t, patience, client, "four acknowledgements", func() bool {
				return b.Stats().Requests[remoting.AckMessage] >= 4 && b.Store().Stats().Jobs == 0
			})
			require.Equal(t, []string{"body0", "body1", "body2", "body3"}, client.do(t, "seen a"))
		})
	}
}

// popOne pops a message, and returns the fields that acknowledge it.
func popOne(t *testing.T, topic, group string, invisible time.Duration) remoting.Fields {
	names := remoting.Fields{remoting.String("topic", topic), remoting.String("consumerGroup", group)}
	resp := ask(t, patience, defaultRemoting, remoting.NewRequest(remoting.PopMessage, append(names, remoting.Int("queueId", -1), remoting.Int("initMode", 0),
		remoting.Int("maxMsgNums", 1), remoting.Int("invisibleTime", invisible.Milliseconds()), remoting.Int("pollTime", 20000))...))
	require.Equal(t, remoting.Success, resp.Code, resp.Remark)
	r, err := commitlog.Decode(resp.Body)
	require.NoError(t, err)
	handle := fmt.Sprintf("0 %s %d 0 0 broker-a %d %d", resp.Fields.Get("popTime"), invisible.Milliseconds(), r.QueueID, r.QueueOffset)
	return append(names, remoting.Int("queueId", int64(r.QueueID)), remoting.Int("offset", r.QueueOffset),
		remoting.String("extraInfo", cmp.Or(r.Message().Property("POP_CK"), handle)))
}

// The real broker learns the request mode from our file too.
func TestARealPopConsumerGetsWhatOurBrokerLeft(t *testing.T) {
	for _, name := range []string{"clean_4.9", "kill_4.9", "clean_5.3", "kill_5.3"} {
		inShifts(t, wireLines()[2], name, func(t *testing.T, s *shifts) {
			end, dialect, _ := strings.Cut(name, "_")
			s.settings["dialect"] = dialect
			s.beginOurs()
			createTypedTopic(t, defaultRemoting, "Jobs", "NORMAL")
			setMode := func() (file string) {
				_, err := s.request(pairMaster, remoting.SetMessageRequestMode, "", []byte(`{"topic":"Jobs","consumerGroup":"kitchen","mode":"POP"}`))
				require.NoError(t, err)
				text, err := os.ReadFile(filepath.Join(s.masterDir, "config/messageRequestMode.json"))
				require.NoError(t, err)
				return string(text)
			}
			ours, open := setMode(), s.leavePops()
			s.end(end == "kill")
			s.beginReal(nil)
			s.requirePopped(open, end == "kill")
			require.Equal(t, setMode(), ours)
		})
	}
}

// leavePops brings messages into every state, and returns the bodies of those that are not acknowledged.
func (s *shifts) leavePops() (open []string) {
	send := func(body string) {
		_, err := s.request(pairMaster, remoting.SendMessageV2, "a=PG b=Jobs c=TBW102 d=1 e=0 f=0 g=1 h=0", []byte(body))
		require.NoError(s.t, err)
	}
	for _, steps := range []string{"pop", "pop-ack", "pop-later", "pop-now-pop", "pop-now-pop-ack", "pop-now-pop-later", "pop-now"} {
		send(steps)
		var receipt remoting.Fields
		for step := range strings.SplitSeq(steps, "-") {
			req := remoting.NewRequest(remoting.ChangeInvisibleTime, receipt...)
			switch step {
			case "pop":
				receipt = popOne(s.t, "Jobs", "kitchen", invisible)
				continue
			case "ack":
				req.Code = remoting.AckMessage
			case "now":
				req.Fields.Set("invisibleTime", "0")
			case "later":
				req.Fields.Set("invisibleTime", "25000")
			}
			resp := ask(s.t, patience, pairMaster, req)
			require.Equal(s.t, remoting.Success, resp.Code, resp.Remark)
		}
		if !strings.HasSuffix(steps, "ack") {
			open = append(open, steps)
		}
	}
	send("unreceived")
	return append(open, "unreceived")
}
