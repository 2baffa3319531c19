package broker_test

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

// setFields sets fields of the form NAME=VALUE.
func setFields(req *remoting.Command, fields ...string) *remoting.Command {
	for _, f := range fields {
		name, value, _ := strings.Cut(f, "=")
		req.Fields.Set(name, value)
	}
	return req
}

// popRequest returns a request of POP for group CG and topic T, unless the fields say otherwise.
func popRequest(code int32, fields ...string) *remoting.Command {
	const defaults = "consumerGroup=CG topic=T queueId=-1 maxMsgNums=32 invisibleTime=10000 pollTime=0 initMode=0"
	return setFields(remoting.NewRequest(code), append(strings.Fields(defaults), fields...)...)
}

func decodeRecords(tb testing.TB, resp *remoting.Command) (list []commitlog.Record) {
	for b := resp.Body; len(b) > 0; {
		r, err := commitlog.Decode(b)
		require.NoError(tb, err)
		list, b = append(list, r), b[r.Size:]
	}
	return list
}

// popped is a message, and the fields of the last response about it.
type popped struct {
	commitlog.Record
	fields remoting.Fields
}

// receipt returns the fields that name the message, as the Java client builds them.
func (m popped) receipt() []string {
	handle := cmp.Or(m.Message().Property("POP_CK"), fmt.Sprintf("0 %s %s %s %d broker-a %d %d", m.fields.Get("popTime"),
		m.fields.Get("invisibleTime"), m.fields.Get("reviveQid"), strings.Count(string(m.Topic), "%RETRY%"), m.QueueID, m.QueueOffset))
	return []string{"extraInfo=" + handle, fmt.Sprint("queueId=", m.QueueID), fmt.Sprint("offset=", m.QueueOffset)}
}

func (p *peer) pop(fields ...string) (list []popped) {
	p.w.t.Helper()
	time.Sleep(20 * time.Millisecond) // for the dispatcher
	resp := p.send(popRequest(remoting.PopMessage, fields...))
	require.Contains(p.w.t, []int32{remoting.Success, remoting.PollingTimeout}, resp.Code, resp.Remark)
	for _, r := range decodeRecords(p.w.t, resp) {
		list = append(list, popped{r, resp.Fields})
	}
	return list
}

func (p *peer) ack(m popped) {
	p.w.t.Helper()
	p.body(remoting.AckMessage, popRequest(remoting.AckMessage, m.receipt()...).Fields...)
}

// popDeaf sends pops on a connection that reads nothing, and returns the function that closes it.
func (w *world) popDeaf(count int, fields ...string) (hangUp func()) {
	nc, err := w.pipe.Dial(w.t.Context(), "broker")
	require.NoError(w.t, err)
	frame, err := remoting.AppendFrame(nil, popRequest(remoting.PopMessage, fields...))
	require.NoError(w.t, err)
	for range count {
		_, err = nc.Write(frame)
		require.NoError(w.t, err)
		synctest.Wait()
	}
	return func() {
		require.NoError(w.t, nc.Close())
		synctest.Wait()
	}
}

func TestWaitingPopsBlockNothingAndEndWithTheirConnection(t *testing.T) {
	const waiters = 300 // more than a connection runs at once
	o := small("4.9")
	o.Tuning().MaxHeld = waiters
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.body(remoting.CreateTopic, topicFields("T", 1, 1, 6)...)
		hangUp := w.popDeaf(waiters, "pollTime=60000")
		full := p.send(popRequest(remoting.PopMessage, "pollTime=1000"))
		require.Equal(t, remoting.PollingFull, full.Code)
		require.NotEmpty(t, full.Fields.Get("popTime"))
		hangUp()
		time.AfterFunc(time.Second, func() { p.puts("T", "a") })
		require.Len(t, p.pop("pollTime=5000"), 1)
		defer w.popDeaf(1, "pollTime=300000", "exp=other")()
		began := time.Now()
		w.stop()
		require.Less(t, time.Since(began), time.Minute, "by the bubble's clock")
	})
}

func TestAClientThatDoesNotReadPopsOnlyWhatFitsTheBudget(t *testing.T) {
	longtest.Only(t)
	o := small("4.9")
	o.MaxPullBytes = 2 << 20
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.body(remoting.CreateTopic, topicFields("T", 1, 1, 6)...)
		defer w.popDeaf(40, "pollTime=60000", "maxMsgNums=1")()
		for range 40 {
			p.puts("T", strings.Repeat("x", 256<<10))
		}
		for range 28 {
			list := p.pop("maxMsgNums=1")
			require.Len(t, list, 1)
			require.Zero(t, list[0].ReconsumeTimes)
		}
	})
}

func TestAPopKeepsWithinTheFrameLimit(t *testing.T) {
	o := small("4.9")
	o.MustSet("com.rocketmq.remoting.frameMaxLength", 64<<10)
	inWorld(t, o, func(t *testing.T, w *world) {
		p, body := w.peer(), strings.Repeat("x", 40<<10)
		p.puts("T", body, body)
		require.Len(t, p.pop(), 1)
		require.Len(t, p.pop(), 1)
	})
}

func TestOnlyTheNewestHandleAcknowledgesAlsoAfterARestart(t *testing.T) {
	for _, order := range []string{"order=false", "order=true"} {
		inWorld(t, small("4.9"), func(t *testing.T, w *world) {
			p := w.peer()
			p.puts("T", "a")
			m := p.pop(order)[0]
			time.Sleep(time.Second)
			change := popRequest(remoting.ChangeInvisibleTime, m.receipt()...)
			changed := popped{m.Record, p.send(change).Fields}
			if order == "order=false" {
				require.Equal(t, remoting.NoMessage, p.send(change).Code)
				p.ack(m)
				require.EqualValues(t, 1, w.broker.Store().Stats().Jobs)
			}
			w.stop()
			w.start()
			p = w.peer()
			p.ack(changed)
			require.Empty(t, p.pop(order, "pollTime=20000"))
		})
	}
}

func TestASettingMakesNewGroupsSkipAYoungQueue(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a", "b", "c")
		require.Len(t, p.pop("initMode=1"), 3)
		p.admin(remoting.Success, remoting.UpdateBrokerConfig, "initPopOffsetByCheckMsgInMem=false")
		require.Len(t, p.pop("initMode=1", "consumerGroup=Later"), 1)
	})
}

func TestOddPropertiesDoNotSpoilAHandle(t *testing.T) {
	all := []message.Properties{"POP_CK\x010 1 1 0 0 old 0 0\x02"}
	for size := 32600; size < 32720; size += 4 { // some copies have no room for a handle
		all = append(all, message.Properties("a\x01"+strings.Repeat("x", size)))
	}
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p, topics := w.peer(), map[string]bool{}
		for _, properties := range all {
			require.Equal(t, remoting.Success, p.put(outgoing{topic: "T", body: "a", properties: properties}).Code)
			require.Empty(t, p.pop("invisibleTime=100")[0].Message().Property("POP_CK"))
			again := p.pop("pollTime=5000", "invisibleTime=10000000000")[0]
			require.EqualValues(t, 1, again.ReconsumeTimes)
			topics[string(again.Topic)] = true
			p.ack(again)
			synctest.Wait() // for the writer of the copy
			require.Zero(t, w.broker.Store().Stats().Jobs)
		}
		require.Equal(t, map[string]bool{"T": true, "%RETRY%CG_T": true}, topics)
	})
}

func TestBadPopRequestsAreRefused(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a", "b")
		m := p.pop("maxMsgNums=1")[0]
		pop := func(fields ...string) *remoting.Command { return popRequest(remoting.PopMessage, fields...) }
		ack := func(field string) *remoting.Command {
			return popRequest(remoting.AckMessage, append(m.receipt(), field)...)
		}
		batch := func(acks string) *remoting.Command {
			return &remoting.Command{Code: remoting.BatchAckMessage, Body: []byte(`{"acks":[` + acks + `]}`)}
		}
		for _, tt := range []struct {
			req    *remoting.Command
			code   int32
			remark string
		}{
			{pop("maxMsgNums=33"), remoting.InvalidParameter, "32"},
			{pop("queueId=4"), remoting.InvalidParameter, "queueId"},
			{pop("topic=U"), remoting.TopicNotExist, "U"},
			{pop("topic=%RETRY%CG"), remoting.NoPermission, "normal topic"},
			{pop("consumerGroup=a b"), remoting.SubscriptionGroupNotExist, "a b"},
			{pop("expType=SQL92", "exp=a >"), remoting.SubscriptionParseFailed, ""},
			{pop("invisibleTime=9223372036854775807"), remoting.SystemError, "invisible time"},
			{pop("pollTime=soon"), remoting.SystemError, "pollTime"},
			{pop("bornTime=1"), remoting.PollingTimeout, "clocks"},
			{ack("extraInfo=0 1 2 3 0 b 0"), remoting.SystemError, "POP_CK"},
			{ack("offset=9"), remoting.NoMessage, ""},
			{ack("queueId=-1"), remoting.NoMessage, ""},
			{ack("topic=U"), remoting.TopicNotExist, "U"},
			{batch(""), remoting.NoMessage, "no acks"},
			{batch(`{"b":"?"}`), remoting.SystemError, "base64"},
			{batch(`{"b":"` + strings.Repeat("////", 200) + `"}`), remoting.SystemError, "at most 4096"},
			{popRequest(remoting.PeekMessage), remoting.RequestCodeNotSupported, "PEEK_MESSAGE"},
			{popRequest(remoting.Notification), remoting.RequestCodeNotSupported, "NOTIFICATION"},
			{popRequest(remoting.PollingInfo), remoting.RequestCodeNotSupported, "POLLING_INFO"},
		} {
			resp := p.send(tt.req)
			require.Equal(t, tt.code, resp.Code, "%v: %s", tt.req.Fields, resp.Remark)
			require.Contains(t, resp.Remark, tt.remark)
		}
		require.Len(t, p.pop(), 1)
	})
}

// batchEntry acknowledges 32 offsets of queue 0, or those that bits names.
func batchEntry(topic string, start int64, bits string, of remoting.Fields) string {
	return fmt.Sprintf(`{"consumerGroup":"CG","topic":%q,"retry":"0","startOffset":%d,"queueId":0,"popTime":%s,"invisibleTime":%s,"bitSet":%q}`,
		topic, start, of.Get("popTime"), of.Get("invisibleTime"), cmp.Or(bits, "/////w=="))
}

func TestABatchAcknowledgesWhatItMay(t *testing.T) {
	var answered atomic.Int32
	o := small("4.9")
	o.Hooks.Before = func(_ context.Context, r *broker.Request) error {
		if r.Code == remoting.BatchAckMessage && r.Topic == "U" {
			return os.ErrPermission
		}
		return nil
	}
	o.Hooks.After = func(_ context.Context, r *broker.Request, code int32, _ time.Duration) {
		if r.Code == remoting.BatchAckMessage && code == remoting.Success {
			answered.Add(1)
		}
	}
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		var acks []string
		for _, topic := range []string{"T", "U", "V"} {
			p.puts(topic, "a", "b", "c")
			acks = append(acks, batchEntry(topic, 0, "BQ==", p.pop("topic=" + topic)[0].fields))
		}
		p.admin(remoting.NoPermission, remoting.BatchAckMessage, `{"acks":[`+strings.Join(acks, ",")+`]}`)
		require.EqualValues(t, 2, answered.Load())
		time.Sleep(15 * time.Second)
		for topic, want := range map[string][]string{"T": {"b"}, "U": {"a", "b", "c"}, "V": {"b"}} {
			require.ElementsMatch(t, want, bodies(t, p.send(popRequest(remoting.PopMessage, "topic="+topic))))
		}
	})
}

func TestARetryCopyIsSentBackWithTheRightToItsTopic(t *testing.T) {
	o, file := guarded(t)
	account := "- accessKey: %s\n  secretKey: 12345678\n  topicPerms:\n  - %s=PUB|SUB\n  groupPerms:\n  - %s=SUB\n"
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "accounts:\n"+account+account, "worker", "b_c", "a", "neighbour", "c", "a_b"), 0o600))
	inWorld(t, o, func(t *testing.T, w *world) {
		worker, neighbour := signing(w.peer(), "worker"), signing(w.peer(), "neighbour")
		require.Equal(t, remoting.Success, worker(outgoing{topic: "b_c", body: "x"}.request(remoting.SendMessageV2)).Code)
		pop := func() *remoting.Command {
			return popRequest(remoting.PopMessage, "consumerGroup=a", "topic=b_c", "invisibleTime=1000", "pollTime=5000")
		}
		require.Contains(t, neighbour(pop()).Remark, "not permitted")
		worker(pop())
		resp := worker(pop())
		m := popped{decodeRecords(t, resp)[0], resp.Fields}
		back := func(group string) *remoting.Command {
			return popRequest(remoting.ConsumerSendMessageBack, "group="+group, "delayLevel=-1", "originTopic=%RETRY%a_b_c", fmt.Sprint("offset=", m.PhysicalOffset))
		}
		require.Contains(t, neighbour(back("a_b")).Remark, "not permitted")
		require.Equal(t, remoting.Success, worker(back("a")).Code)
		require.Equal(t, remoting.Success, worker(popRequest(remoting.AckMessage, append(m.receipt(), "consumerGroup=a", "topic=%RETRY%a_b_c")...)).Code)
		synctest.Wait() // for the writer of the copy
		require.Zero(t, w.broker.Store().Stats().Jobs)
	})
}

func TestToolsSeeAConnectionWhileItPops(t *testing.T) {
	o := small("4.9")
	o.Tuning().ClientTimeout = 5 * time.Second
	inWorld(t, o, func(t *testing.T, w *world) {
		p, group := w.peer(), remoting.String("consumerGroup", "CG")
		p.puts("T", "a")
		for _, end := range []func(){func() { time.Sleep(20 * time.Second) }, p.lose} {
			p.pop("exp=red")
			require.Regexp(t, `"consumeType":"CONSUME_POP".*"subString":"red"`, p.body(remoting.GetConsumerConnections, group))
			p.admin(remoting.SystemError, remoting.GetConsumerListByGroup, "", group) // pull consumers would leave queues to it
			end()
			p.admin(remoting.ConsumerNotOnline, remoting.GetConsumerConnections, "", group)
		}
	})
}

// BenchmarkPop is one message of 1 KiB, popped and acknowledged in batches over the loopback interface, with the client's part.
func BenchmarkPop(b *testing.B) {
	clients, addr := loopback(b, 1)
	sendAll(b, clients, addr, outgoing{topic: "T", body: strings.Repeat("x", 1024), properties: "TAGS\x01a"}.request(remoting.SendMessageV2), 64)
	pop, ack := popRequest(remoting.PopMessage, "pollTime=5000"), remoting.NewRequest(remoting.BatchAckMessage)
	b.ReportAllocs()
	b.ResetTimer()
	b.StartTimer()
	for done := 0; done < b.N; {
		resp, err := clients[0].Call(b.Context(), addr, pop)
		require.NoError(b, err)
		require.NotEmpty(b, resp.Body)
		ack.Body = []byte(`{"acks":[` + batchEntry("T", int64(done), "", resp.Fields) + `]}`)
		_, err = clients[0].Call(b.Context(), addr, ack)
		require.NoError(b, err)
		done += strings.Count(resp.Fields.Get("msgOffsetInfo"), ",") + 1
	}
}
