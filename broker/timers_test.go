package broker_test

import (
	"fmt"
	"math"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/convention"
	"github.com/rocketstore/rocketstore/message"
)

const inAMinute message.Properties = "TIMER_DELAY_SEC\x0160\x02"

func dueIn(d time.Duration) message.Properties {
	return message.Properties(fmt.Sprintf("TIMER_DELIVER_MS\x01%d\x02", time.Now().Add(d).UnixMilli()))
}

func requestToRecall(topic, handle string) *remoting.Command {
	return remoting.NewRequest(remoting.RecallMessage, remoting.String("topic", topic), remoting.String("recallHandle", handle))
}

// putTimed sends a message that must be stored, and returns its recall handle.
func (p *peer) putTimed(topic, body string, properties message.Properties) string {
	p.w.t.Helper()
	resp := p.put(outgoing{topic: topic, body: body, properties: properties, most: 16})
	require.Equal(p.w.t, remoting.Success, resp.Code, resp.Remark)
	return resp.Fields.Get("recallHandle")
}

// bodiesAfter lets time pass, and returns the bodies in queue 0 of a topic.
func (w *world) bodiesAfter(d time.Duration, topic string) []string {
	time.Sleep(d)
	synctest.Wait()
	return bodies(w.t, w.peer().pull(pulling{topic: topic}))
}

func TestTimedSendsArriveAtTheirTimeUnlessRecalled(t *testing.T) {
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		inWorld(t, small(dialect), func(t *testing.T, w *world) {
			p := w.peer()
			require.Empty(t, p.putTimed("T", "past", dueIn(-time.Second)))
			p.putTimed("T", "seconds", inAMinute+"WAIT\x01false")
			p.putTimed("T", "millis", "TIMER_DELAY_MS\x0160250")
			p.putTimed("T", "time", dueIn(60500*time.Millisecond))
			p.putTimed("T", "far", dueIn(3650*24*time.Hour))
			handles := []string{p.putTimed("T", "no key", inAMinute), p.putTimed("T", "odd key", "UNIQ_KEY\x01a+b c\x02TIMER_DELAY_MS\x0160001")}
			for _, handle := range append(handles, handles[0]) {
				w.peer().call(remoting.Success, remoting.RecallMessage, "topic", "T", "recallHandle", handle)
				w.stop()
				w.start()
			}
			require.Equal(t, []string{"past"}, w.bodiesAfter(59*time.Second, "T"), dialect)
			require.Equal(t, []string{"past", "seconds", "millis", "time"}, w.bodiesAfter(3*time.Second, "T"), dialect)
		})
	}
}

func TestTheRecallOfARealClientIsServed(t *testing.T) {
	const due, key = 1795984240500, "7F0000016FD05FFD2B279497DC9A0002"
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.UnixMilli(due)) - time.Minute)
		w, req := newWorld(t, small("5.3")), captured(t, remoting.RecallMessage)[0]
		require.Equal(t, req.Fields.Get("recallHandle"), w.peer().putTimed("Topic5", "x", inAMinute+"UNIQ_KEY\x01"+key))
		resp := w.peer().send(req)
		require.Equal(t, remoting.Success, resp.Code, resp.Remark)
		require.Equal(t, key, resp.Fields.Get("msgId"))
		require.Empty(t, w.bodiesAfter(2*time.Minute, "Topic5"))
	})
}

func TestRefusedTimedSendsAndRecallsStoreNothing(t *testing.T) {
	const revive = names.RevivePrefix + "DefaultCluster"
	send := func(topic string, p message.Properties) *remoting.Command {
		return outgoing{topic: topic, body: "x", properties: p}.request(remoting.SendMessageV2)
	}
	now := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli() // of a bubble
	undo := func(topic, inHandle, broker string, ahead int64, key string) *remoting.Command {
		h := convention.RecallHandle{Topic: inHandle, Broker: broker, Time: now + ahead, Key: key}
		return requestToRecall(topic, h.String())
	}
	const readOnly, recalls = "brokerPermission=4\nallowRecallWhenBrokerNotWriteable=false", "TIMER_DEL_UNIQKEY\x01"
	for _, c := range []struct {
		settings string
		req      *remoting.Command
		code     int32
		remark   string
	}{
		{"timerWheelEnable=false", send("T", inAMinute), 1, "timerWheelEnable"},
		{"timerMaxDelaySec=59", send("T", inAMinute), 13, "timerMaxDelaySec"},
		{"timerMaxDelaySec=59", send("T", "TIMER_DELAY_MS\x0159001"), 13, "timerMaxDelaySec"},
		{"timerMaxDelaySec=59", send("T", inAMinute+"DELAY\x0100"), 13, "timerMaxDelaySec"},
		{"", send("T", "TIMER_DELAY_SEC\x019223372036854775807"), 13, "ten years"},
		{"", send("T", "TIMER_DELIVER_MS\x019223372036854775807"), 13, "ten years"},
		{"", send("T", "TIMER_DELAY_MS\x01soon"), 13, "not a number"},
		{"", send("T", inAMinute+"TRAN_MSG\x01true\x02PGROUP\x01PG"), 13, "illegal"},
		{"", outgoing{topic: "T", properties: inAMinute}.request(remoting.SendBatchMessage), 13, "batch"},
		{"", send(names.TimerTopic, ""), 16, "forbidden"},
		{"", send(names.TimerDoneTopic, ""), 16, "forbidden"},
		{"", send(revive, inAMinute), 16, "forbidden"},
		{"", send("T", recalls+"K"), 13, "still waits"},
		{"", send("T", inAMinute+recalls+"U+K"), 604, "topic not match"},
		{"recallMessageEnable=false", send("T", inAMinute+recalls+"K"), 16, "recallMessageEnable"},
		{"recallMessageEnable=false", undo("T", "T", "broker-a", 5001, "K"), 16, "recallMessageEnable"},
		{readOnly, send("T", inAMinute+recalls+"K"), 14, "NotWriteable"},
		{readOnly, undo("T", "T", "broker-a", 5001, "K"), 14, "NotWriteable"},
		{"", undo("U", "U", "broker-a", 5001, "K"), 17, "not exist"},
		{"", undo(revive, revive, "broker-a", 5001, "K"), 16, "belongs to the broker"},
		{"", undo("T", "T", "broker-a", 5001, ""), 604, "invalid"},
		{"", undo("T", "T", "broker-a", 5001, "K\x02REAL_TOPIC\x01U"), 604, "invalid"},
		{"", undo("T", "U", "broker-a", 5001, "K"), 604, "topic not match"},
		{"", undo("T", "T", "broker-b", 5001, "K"), 604, "broker-b"},
		{"", undo("T", "T", "broker-a", 0, "K"), 604, "has begun"},
		{"", undo("T", "T", "broker-a", math.MaxInt64-now, "K"), 604, "timerMaxDelaySec"},
	} {
		o := small("5.3")
		_, err := o.SetProperties(c.settings)
		require.NoError(t, err)
		inWorld(t, o, func(t *testing.T, w *world) {
			w.peer().puts("T", "creates the topic")
			end := w.broker.Stats().LogEnd
			resp := w.peer().send(c.req)
			require.Equal(t, c.code, resp.Code, "%v: %s", c.req.Fields, resp.Remark)
			require.Contains(t, resp.Remark, c.remark)
			require.Equal(t, end, w.broker.Stats().LogEnd)
		})
	}
}

func TestARecallStaysWithinItsTopic(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		for _, topic := range []string{"T", "U"} {
			p.putTimed(topic, "target", inAMinute+"UNIQ_KEY\x01K")
		}
		p.putTimed("T", "recall", inAMinute+"TIMER_DEL_UNIQKEY\x01K")
		require.Empty(t, w.bodiesAfter(2*time.Minute, "T"))
		require.Equal(t, []string{"target"}, w.bodiesAfter(0, "U"))
	})
}

func TestRetriesAndDeadLettersOfADeliveredTimerDoNotWaitAgain(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		sendBack := func(want int32, offset int64, level string) {
			p.call(want, remoting.ConsumerSendMessageBack, "offset", strconv.FormatInt(offset, 10), "group", "CG", "delayLevel", level)
		}
		p.putTimed("T", "x", inAMinute)
		require.Empty(t, w.bodiesAfter(0, "T"))
		sendBack(remoting.SystemError, 0, "1") // it still waits
		require.Len(t, w.bodiesAfter(61*time.Second, "T"), 1)
		for r, err := range w.broker.Store().Messages("T", 0, 0) {
			require.NoError(t, err)
			sendBack(remoting.Success, r.PhysicalOffset, "1")
			sendBack(remoting.Success, r.PhysicalOffset, "-1")
			kept := message.Properties(r.Properties)
			p.putTimed("%RETRY%CG", "x", kept)
			p.putTimed("%DLQ%CG", "x", kept)
			p.put(outgoing{topic: "%RETRY%CG", body: "x", properties: kept, reconsume: 17, most: 16})
		}
		p.putTimed("%RETRY%CG", "new", inAMinute)
		require.Equal(t, []string{"x", "x"}, w.bodiesAfter(5*time.Second, "%RETRY%CG"))
		require.Equal(t, []string{"x", "x", "x"}, w.bodiesAfter(0, "%DLQ%CG"))
		require.Equal(t, []string{"x", "x", "new"}, w.bodiesAfter(time.Minute, "%RETRY%CG"))
	})
}
