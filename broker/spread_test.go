package broker_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/rocketstoretest"
)

func spread(topic string, messages ...outgoing) *remoting.Command {
	var body []byte
	for _, m := range messages {
		body = (&batchbody.Item{Flag: 7, QueueID: m.queue, Body: []byte(m.body), Properties: string(m.properties)}).AppendTo(body)
	}
	req := outgoing{topic: topic, body: string(body)}.request(remoting.SendBatchMessage)
	req.Code = remoting.SendSpreadBatch
	return req
}

// outcomesOf returns the queue offset of each of n messages, or the code and remark of its refusal.
func outcomesOf(t *testing.T, resp *remoting.Command, n int) (texts []string) {
	t.Helper()
	require.Equal(t, remoting.Success, resp.Code, resp.Remark)
	list := make([]batchbody.Outcome, n)
	require.NoError(t, batchbody.DecodeOutcomes(list, resp.Body))
	for _, o := range list {
		if o.Refusal == nil {
			texts = append(texts, strconv.FormatInt(o.QueueOffset, 10))
		} else {
			texts = append(texts, fmt.Sprint(o.Refusal.Code, " ", o.Refusal.Remark))
		}
	}
	return texts
}

func TestASpreadBatchIsAnsweredAsIfEachMessageCameAlone(t *testing.T) {
	const id = "UNIQ_KEY\x01u\x02"
	sends := []outgoing{
		{queue: 3, body: "a", properties: id},
		{queue: 9, body: "no such queue", properties: id},
		{queue: 1, body: "b", properties: id + "TAGS\x01x\x02"},
		{queue: 3, body: strings.Repeat("too large ", 60), properties: id},
		{queue: 3, body: "c", properties: id},
	}
	for _, line := range []string{"3.1", "4.9", "5.3"} {
		var seen [2][]string
		for i := range seen {
			o := small(line)
			o.Store.MaxMessageSize = 500
			inWorld(t, o, func(t *testing.T, w *world) {
				p := w.peer()
				if i == 0 {
					seen[i] = outcomesOf(t, w.together(spread("T", sends...))[0], len(sends))
				}
				for _, m := range sends[len(seen[i]):] {
					m.topic = "T"
					resp := p.send(m.request(remoting.SendMessageV2))
					seen[i] = append(seen[i], strings.TrimPrefix(fmt.Sprint(resp.Code, " ", resp.Remark, resp.Fields.Get("queueOffset")), "0 "))
				}
				for _, queue := range []int32{1, 3} {
					for _, m := range records(t, p.pull(pulling{topic: "T", queue: queue})) {
						seen[i] = append(seen[i], fmt.Sprintf("%+v", *m))
					}
				}
				stats := w.broker.Stats()
				seen[i] = append(seen[i], fmt.Sprint(stats.Sent, stats.SendsRefused))
			})
		}
		require.Len(t, seen[0], len(sends)+3+1)
		require.Equal(t, seen[1], seen[0], line)
	}
}

func TestASpreadBatchTakesOnlyPlainMessages(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		plain := outgoing{body: "x"}
		for want, m := range map[string]outgoing{
			"queueId[-1]": {queue: -1}, "DELAY": {properties: "DELAY\x013"}, "transaction": {properties: "TRAN_MSG\x01true"},
			"TIMER_DELAY_SEC": {properties: "TIMER_DELAY_SEC\x0160"},
		} {
			m.body = "x"
			require.Contains(t, outcomesOf(t, w.together(spread("T", m))[0], 1)[0], want)
		}
		torn := spread("T", plain, plain)
		torn.Body = torn.Body[:len(torn.Body)-1]
		require.Equal(t, remoting.MessageIllegal, w.together(torn)[0].Code)
		require.Equal(t, remoting.MessageIllegal, w.together(spread("T"))[0].Code)
		require.NotEqual(t, remoting.Success, w.together(spread("%RETRY%G", plain))[0].Code)
		require.Equal(t, remoting.MessageIllegal, w.together(spread("T", slices.Repeat([]outgoing{plain}, batchbody.MaxSpread+1)...))[0].Code)
		require.Zero(t, w.broker.Stats().Sent)
	})
}

func TestASpreadBatchNeedsTheRightToItsTopic(t *testing.T) {
	o, _ := guarded(t)
	inWorld(t, o, func(t *testing.T, w *world) {
		for topic, want := range map[string]int32{"T": remoting.Success, "No": remoting.SystemError} {
			req := spread(topic, outgoing{body: "x"})
			remoting.Sign(req, &network.Credentials{AccessKey: "RocketMQ", SecretKey: "12345678"})
			require.Equal(t, want, w.together(req)[0].Code)
		}
	})
}

func TestABrokerWithHooksTakesNoSpreadBatch(t *testing.T) {
	o := small("4.9")
	o.Hooks.Before = func(context.Context, *broker.Request) error { return nil }
	inWorld(t, o, func(t *testing.T, w *world) {
		beat := remoting.NewRequest(remoting.Heartbeat)
		beat.Body = []byte(`{"clientID":"c","producerDataSet":[{"groupName":"PG"}]}`)
		responses := w.together(beat, spread("T", outgoing{body: "x"}))
		require.Equal(t, remoting.Success, responses[0].Code)
		require.Empty(t, responses[0].Fields.Get(remoting.FieldTakesSpread))
		require.Equal(t, remoting.RequestCodeNotSupported, responses[1].Code)
	})
}

func TestASpreadBatchMayExceedASegment(t *testing.T) {
	t.Parallel()
	o := small("4.9")
	o.Store.SegmentSize = 64 << 10
	list := slices.Repeat([]outgoing{{body: strings.Repeat("x", 8000)}}, 30)
	check := func(t *testing.T, responses []*remoting.Command) {
		require.Equal(t, "29", outcomesOf(t, responses[0], 30)[29])
		require.Equal(t, []string{"30"}, outcomesOf(t, responses[1], 1))
	}
	requests := []*remoting.Command{spread("T", list...), spread("T", list[0])}
	inWorld(t, o, func(t *testing.T, w *world) { check(t, w.together(requests...)) })
	nc, err := net.Dial("tcp", leadAlone(t, o).Broker().Addr())
	require.NoError(t, err)
	check(t, pipeline(t, nc, requests))
}

func TestKeyedSendsOfOurProducerKeepTheirOrderAndResults(t *testing.T) {
	t.Parallel()
	o := broker.Options{DefaultTopicQueues: 16}
	o.Store.FS = faultfs.AsDisk(memfs.New()) // sends wait for a sync, so requests run on goroutines of their own
	o.Store.SegmentSize, o.Store.QueueSegmentSize, o.Store.NoIndex = 6<<20, 20<<10, true
	servers := rocketstoretest.StartWith(t, &rocketstoretest.Options{Broker: o})
	p, err := producer.New(&producer.Options{Group: "PG", NameServers: servers.NameServers(), SendTimeout: time.Minute, DefaultTopicQueues: 16})
	require.NoError(t, err)
	require.NoError(t, p.Start(t.Context()))
	_, err = p.SendSelect(t.Context(), &message.Message{Topic: "T", Body: []byte("first")}, producer.ByKey, 15)
	require.NoError(t, err)
	results, errs := make([]producer.Result, 900), make([]error, 900)
	for i := range results {
		m := &message.Message{Topic: "T", Body: []byte(strconv.Itoa(i))}
		if i%50 == 0 {
			m.Properties = "_alone\x01true"
		}
		require.NoError(t, p.AsyncSelect(t.Context(), m, producer.ByKey, i%15, func(r producer.Result, err error) { results[i], errs[i] = r, err }))
	}
	require.NoError(t, p.Shutdown(t.Context()))
	for i, r := range results {
		require.NoError(t, errs[i])
		require.Equal(t, [2]int{i % 15, i / 15}, [2]int{int(r.Queue.QueueID), int(r.QueueOffset)})
		stored, err := servers.Store().Message(t.Context(), "T", r.Queue.QueueID, r.QueueOffset)
		require.NoError(t, err)
		require.Equal(t, strconv.Itoa(i), string(stored.Body))
		require.Equal(t, message.OffsetID(stored.StoreHost, stored.PhysicalOffset), r.OffsetID)
		require.Contains(t, string(stored.Properties), r.MessageID)
	}
}
