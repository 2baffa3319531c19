package broker_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// commitBatch stores a head, a message of T, and a trailer that moves the group CG past it.
func (w *world) commitBatch() {
	b := w.broker.Store().NewBatch()
	b.Put(&message.Message{Topic: "T", Body: []byte("a")})
	b.SetOffset("T", "CG", 0, 1)
	_, err := b.Commit(w.t.Context())
	require.NoError(w.t, err)
}

func TestNoRequestChangesTheProgressInBatchTrailers(t *testing.T) {
	o := small("5.3")
	var topics config.Topics // an earlier release creates the topic for any producer
	topics.Table.Set(names.BatchTopic, config.NewTopic(names.BatchTopic))
	require.NoError(t, config.Save(o.Store.FS, &topics))
	inWorld(t, o, func(t *testing.T, w *world) {
		const topic, group = names.BatchTopic, names.BatchGroup
		w.commitBatch()
		s, p := w.broker.Store(), w.peer()
		require.NoError(t, s.SaveConsumerOffsets())
		for _, req := range []*remoting.Command{
			with(remoting.UpdateConsumerOffset, "topic", topic, "consumerGroup", group, "queueId", "1", "commitOffset", "0"),
			pulling{topic: topic, group: group, queue: 1, flags: subscribes | 1}.request(),
			with(remoting.InvokeResetOffset, "topic", topic, "group", group, "timestamp", "0", "queueId", "1", "offset", "0"),
			with(remoting.CloneGroupOffset, "srcGroup", group, "destGroup", "Other"),
			with(remoting.DeleteSubscriptionGroup, "groupName", group, "cleanOffset", "true"),
			with(remoting.DeleteTopicInBroker, "topic", topic),
		} {
			p.send(req)
			require.Equal(t, map[int32]int64{1: 1}, (*assembly.Store)(s).GroupOffsets(topic, group), req.Code)
			require.Equal(t, []string{group}, s.ConsumerGroups(topic), req.Code)
		}
		require.NotContains(t, p.call(remoting.Success, remoting.QueryTopicConsumeByWho, "topic", topic), group)
		lags, err := w.broker.Backlogs(t.Context())
		require.NoError(t, err)
		require.Empty(t, lags)
	})
}

func TestNoRequestWritesIntoTheTopicOfBatches(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		w.commitBatch()
		p := w.peer()
		require.Equal(t, remoting.NoPermission, p.put(outgoing{topic: names.BatchTopic, body: "x"}).Code)
		require.Equal(t, remoting.SystemError, p.send(back(0, "TOOLS_CONSUMER", 0)).Code)
		const elsewhere = "REAL_TOPIC\x01" + names.BatchTopic + "\x02REAL_QID\x011\x02RETRY_TOPIC\x01" + names.BatchTopic + "\x02"
		for _, properties := range []message.Properties{
			elsewhere + "DELAY\x011\x02", "INNER_MULTI_DISPATCH\x01" + names.BatchTopic + "\x02INNER_MULTI_QUEUE_OFFSET\x011\x02",
		} {
			require.Equal(t, remoting.Success, p.put(outgoing{topic: "T", queue: 1, body: "x", properties: properties}).Code)
		}
		number, offset := p.prepare("x", elsewhere)
		require.Equal(t, remoting.Success, p.send(endOf(number, offset, 8)).Code)
		time.Sleep(5 * time.Second)
		ends := map[string]int64{}
		for q, err := range w.broker.Store().Queues(t.Context()) {
			require.NoError(t, err)
			ends[q.Topic] += q.Max
		}
		require.EqualValues(t, 4, ends["T"])
		require.EqualValues(t, 2, ends[names.BatchTopic])
	})
}

func TestAResetOutlastsTheTrailerOfAnEarlierBatch(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a")
		p.beat(heartbeat("c", "CG", "CLUSTERING", 1, "T", "*"))
		w.commitBatch()
		p.call(remoting.Success, remoting.InvokeResetOffset, "topic", "T", "group", "CG", "timestamp", "0", "queueId", "0", "offset", "0")
		time.Sleep(11 * time.Second)
		w.kill()
		require.Equal(t, map[int32]int64{0: 0}, (*assembly.Store)(w.broker.Store()).GroupOffsets("T", "CG"))
	})
}
