package broker_test

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

// exchange is a recorded request, and RocketMQ's response if there was one.
type exchange struct{ req, resp *remoting.Command }

func recordedPops(t *testing.T, name string) (list []*exchange) {
	text, err := os.ReadFile("../testdata/pop/" + name + ".json")
	require.NoError(t, err)
	var file struct{ Frames []struct{ Link, Hex string } }
	require.NoError(t, json.Unmarshal(text, &file))
	open := map[int32]*exchange{}
	for _, f := range file.Frames {
		raw, err := hex.DecodeString(f.Hex)
		require.NoError(t, err)
		c, err := remoting.DecodeFrame(raw[4:])
		require.NoError(t, err)
		switch {
		case f.Link != "broker":
		case c.Flag&remoting.FlagResponse != 0:
			open[c.Opaque].resp = c
		default:
			open[c.Opaque] = &exchange{req: c}
			list = append(list, open[c.Opaque])
		}
	}
	return list
}

// replay sends recorded requests, with our times and offsets where they repeat those of a response.
type replay struct {
	*peer
	t      *testing.T
	seeds  bool                       // the recording lacks the sends
	times  map[string]string          // our popTime by the recorded one
	halves map[string]remoting.Fields // the place of each sent message, by transactionId
}

func TestRecordedPopTrafficGetsTheResponsesOfRocketMQ(t *testing.T) {
	longtest.Only(t)
	for scene, seeds := range map[string]bool{
		"start send receive_ack": false, "fifo": false, "delay": false, "transaction": false,
		"change_invisible": true, "retry": true, "batch_ack": true, "pop_remoting": true,
	} {
		for _, dialect := range []string{"4.9", "5.3"} {
			t.Run(scene+"/"+dialect, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newReplay(t, dialect, seeds)
					for name := range strings.FieldsSeq(scene) {
						for _, e := range recordedPops(t, name) {
							r.play(e)
						}
					}
					if open, ok := map[string]int{"retry": 0, "batch_ack": 11, "change_invisible": 1, "fifo": 0}[scene]; ok {
						require.EqualValues(t, open, r.w.broker.Store().Stats().Jobs, "unacknowledged messages")
					}
				})
			})
		}
	}
}

func newReplay(t *testing.T, dialect string, seeds bool) *replay {
	time.Sleep(time.Until(time.UnixMilli(1798123276412))) // when the delayed message was sent
	o := small(dialect)
	o.Store.SegmentSize, o.Store.Checks.Every = 1<<20, 10*time.Second
	w := newWorld(t, o)
	p := w.peer()
	for topic, kind := range map[string]string{"TNORMAL": "NORMAL", "TFIFO": "FIFO", "TDELAY": "DELAY", "TTX": "TRANSACTION"} {
		p.body(remoting.CreateTopic, append(topicFields(topic, 4, 4, 6), remoting.String("attributes", "+message.type="+kind))...)
	}
	p.admin(remoting.Success, remoting.CreateSubscriptionGroup,
		`{"groupName":"GFIFO","consumeMessageOrderly":true,"consumeBroadcastEnable":false,"consumeFromMinEnable":false}`)
	p.admin(remoting.Success, remoting.SetMessageRequestMode, `{"topic":"TNORMAL","consumerGroup":"GPOPR","mode":"POP"}`)
	w.stop() // the files of each dialect must keep all that
	w.start()
	p = w.peer()
	p.beat(heartbeat("127.0.0.1@16055#3393537536225", "GPOPR", "CLUSTERING", 1, "TNORMAL", "*"))
	return &replay{p, t, seeds, map[string]string{}, map[string]remoting.Fields{}}
}

func (r *replay) play(e *exchange) {
	t, req := r.t, e.req
	switch req.Code {
	case remoting.CheckTransactionState:
		r.awaitCheck(req)
		return
	case remoting.EndTransaction:
		for _, name := range []string{"commitLogOffset", "tranStateTableOffset"} {
			req.Fields.Set(name, r.halves[req.Fields.Get("transactionId")].Get(name))
		}
	case remoting.PopMessage:
		if r.seeds && e.resp != nil {
			r.seed(req.Fields.Get("consumerGroup"), decodeRecords(t, e.resp))
		}
	case remoting.AckMessage, remoting.ChangeInvisibleTime, remoting.BatchAckMessage:
		ours := func(text string) string {
			return regexp.MustCompile(`\d{13}`).ReplaceAllStringFunc(text, func(at string) string { return r.times[at] })
		}
		req.Fields.Set("extraInfo", ours(req.Fields.Get("extraInfo")))
		req.Body = []byte(ours(string(req.Body)))
	}
	time.Sleep(100 * time.Millisecond)
	if req.IsOneway() {
		req.Flag = 0
		require.Equal(t, remoting.Success, r.send(req).Code)
	}
	if e.resp == nil {
		return
	}
	got := r.send(req)
	r.compare(req, e.resp, got)
	r.times[e.resp.Fields.Get("popTime")] = got.Fields.Get("popTime")
	if _, offset, err := message.ParseOffsetID(got.Fields.Get("msgId")); err == nil {
		r.halves[got.Fields.Get("transactionId")] = remoting.Fields{
			remoting.Int("commitLogOffset", offset), remoting.String("tranStateTableOffset", got.Fields.Get("queueOffset")),
		}
	}
}

func (r *replay) awaitCheck(want *remoting.Command) {
	time.Sleep(11 * time.Second)
	r.mu.Lock()
	defer r.mu.Unlock()
	require.Len(r.t, r.questions, 1)
	got, id := r.questions[0], want.Fields.Get("transactionId")
	require.Equal(r.t, id, got.Fields.Get("transactionId"))
	m := records(r.t, got)[0]
	require.Equal(r.t, []string{"TTX", "TTX", id}, []string{m.Topic, m.Property("PGROUP"), m.Property("UNIQ_KEY")})
	r.halves[id] = got.Fields
}

// seed makes exactly these records ready for a group. Retries pass through a fifth queue, to leave the other offsets alone.
func (r *replay) seed(group string, want []commitlog.Record) {
	r.body(remoting.CreateTopic, topicFields("TNORMAL", 5, 5, 6)...)
	put := func(queue int32, m *message.Message) {
		resp := r.put(outgoing{topic: "TNORMAL", queue: queue, body: string(m.Body), properties: m.Properties.Delete("POP_CK")})
		require.Equal(r.t, remoting.Success, resp.Code, resp.Remark)
	}
	begun := map[int32]bool{}
	for _, w := range want {
		if w.ReconsumeTimes > 0 {
			put(4, w.Message())
		} else if !begun[w.QueueID] {
			begun[w.QueueID] = true
			for range w.QueueOffset {
				put(w.QueueID, &message.Message{Body: []byte("earlier"), Properties: "earlier\x01yes"})
			}
		}
	}
	r.pop("topic=TNORMAL", "consumerGroup="+group, "invisibleTime=1000", "expType=SQL92", "exp=earlier IS NULL")
	time.Sleep(3 * time.Second)
	for _, w := range want {
		if w.ReconsumeTimes == 0 {
			put(w.QueueID, w.Message())
		}
	}
}

func (r *replay) compare(req, want, got *remoting.Command) {
	t := r.t
	require.Equal(t, want.Code, got.Code, "%v: %s", req.Fields, got.Remark)
	same := []string{"invisibleTime", "startOffsetInfo", "msgOffsetInfo", "orderCountInfo", "transactionId", "queueId", "offset"}
	if !r.seeds {
		same = append(same, "restNum")
	}
	for _, name := range same {
		require.ElementsMatch(t, strings.Split(want.Fields.Get(name), ";"), strings.Split(got.Fields.Get(name), ";"), name)
	}
	for _, name := range []string{"popTime", "reviveQid", "restNum", "recallHandle"} {
		require.Equal(t, want.Fields.Get(name) == "", got.Fields.Get(name) == "", name)
	}
	require.Equal(t, want.Fields.Get("reviveQid") == "999", got.Fields.Get("reviveQid") == "999")
	if req.Code == remoting.PopMessage {
		require.Equal(t, want.Remark, got.Remark)
		require.Equal(t, describePopped(t, want), describePopped(t, got))
	} else if len(want.Body) > 0 {
		defaults := strings.NewReplacer(`"attributes":{},`, "", `"groupRetryPolicy":{"type":"CUSTOMIZED"},`, "")
		require.JSONEq(t, defaults.Replace(string(want.Body)), defaults.Replace(strings.Join(strings.Fields(string(got.Body)), "")))
	}
}

func describePopped(t *testing.T, resp *remoting.Command) (list []string) {
	times := resp.Fields.Get("popTime") + " " + resp.Fields.Get("invisibleTime") + " " + resp.Fields.Get("reviveQid")
	for _, r := range decodeRecords(t, resp) {
		m := r.Message()
		if resp.Fields.Get("orderCountInfo") != "" {
			m.ReconsumeTimes = 0 // the client takes it from that field
		}
		list = append(list, fmt.Sprintln(m.Topic, m.QueueID, r.QueueOffset, string(m.Body), r.BodyCRC, m.ReconsumeTimes, m.Tag(), m.Keys(),
			m.Property("UNIQ_KEY"), m.Property("__SHARDINGKEY"), m.Property("TIMER_DELIVER_MS"), m.Property("TRAN_MSG"),
			strings.Replace(m.Property("POP_CK"), times, "TIMES", 1)))
	}
	slices.Sort(list)
	return list
}

// The recording lacks the pops, so each request takes its handle from a pop of ours.
func TestTheRecordedWayToADeadLetter(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("TNORMAL", "bad")
		var m popped
		for i, e := range recordedPops(t, "dead_letter") {
			if e.req.Code != remoting.AckMessage {
				m = p.pop("topic=TNORMAL", "consumerGroup=GDLQ", "pollTime=8000")[0]
				require.EqualValues(t, i, m.ReconsumeTimes)
			}
			setFields(e.req, m.receipt()...)
			if e.req.Code == remoting.ConsumerSendMessageBack {
				setFields(e.req, fmt.Sprint("offset=", m.PhysicalOffset))
			}
			resp := p.send(e.req)
			require.Equal(t, e.resp.Code, resp.Code, resp.Remark)
		}
		synctest.Wait() // a retry copy can be popped before its writer has dropped the old job
		require.Zero(t, w.broker.Store().Stats().Jobs)
		dead := records(t, p.pull(pulling{topic: "%DLQ%GDLQ"}))
		require.Len(t, dead, 1)
		require.Equal(t, "TNORMAL", dead[0].Property(message.PropertyRetryTopic))
		require.Empty(t, dead[0].Property("POP_OWNER"))
	})
}
