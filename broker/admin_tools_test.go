package broker_test

import (
	"bytes"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// call sends a request with pairs of field names and values, requires a response code, and returns the body.
func (p *peer) call(want, code int32, pairs ...string) string {
	p.w.t.Helper()
	return string(p.admin(want, code, "", with(code, pairs...).Fields...).Body)
}

func TestATakenVIPPortIsAWarning(t *testing.T) {
	for try := 0; ; try++ { // the main port may be in use
		taken, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		var log bytes.Buffer
		o := small("4.9")
		o.VIP, o.Port, o.Logger = true, taken.Addr().(*net.TCPAddr).Port+2, slog.New(slog.NewTextHandler(&log, nil))
		b, err := broker.Start(t.Context(), &o)
		require.NoError(t, taken.Close())
		if err != nil && try < 20 {
			continue
		}
		require.NoError(t, err)
		require.NoError(t, b.Shutdown(t.Context()))
		require.Contains(t, log.String(), "cannot open the VIP port")
		return
	}
}

func TestTopicAttributesSurviveUpdatesAndRestarts(t *testing.T) {
	for _, dialect := range []string{"4.9", "5.3"} {
		inWorld(t, small(dialect), func(t *testing.T, w *world) {
			update := func(want int32, attributes string) {
				w.peer().admin(want, remoting.CreateTopic, "", append(topicFields("T", 2, 2, 6), remoting.String("attributes", attributes))...)
			}
			update(remoting.SystemError, "+queue.type=BatchCQ")
			w.peer().call(remoting.TopicNotExist, remoting.GetTopicConfig, "topic", "T")
			update(remoting.Success, "+message.type=FIFO")
			update(remoting.Success, "")
			w.peer().puts("T", "a") // an empty store always keeps its dialect
			w.stop()
			w.opts.Store.Dialect = ""
			w.start()
			require.Equal(t, dialect, w.broker.Store().Dialect().Name) // attributes alone do not make it a 5.x store
			p := w.peer()
			one := p.call(remoting.Success, remoting.GetTopicConfig, "topic", "T")
			require.Contains(t, one, `{"attributes":{"message.type":"FIFO"},"order":false,"perm":6,"readQueueNums":2,`)
			require.Contains(t, p.body(remoting.GetAllTopicConfig), one)
			update(remoting.Success, "-message.type")
			require.NotContains(t, p.body(remoting.GetAllTopicConfig), "FIFO")
		})
	}
}

func TestListsOfTopicsAndGroupsAreSavedWholeOrNotAtAll(t *testing.T) {
	o := small("4.9")
	o.NoAutoGroups = true
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.admin(remoting.SystemError, remoting.CreateTopicList, `{"topicConfigList":[{"topicName":"A"},{"topicName":"a b"}]}`)
		p.call(remoting.TopicNotExist, remoting.GetTopicConfig, "topic", "A")
		p.admin(remoting.Success, remoting.CreateTopicList, `{"topicConfigList":[{"topicName":"A"},{"topicName":"B","perm":4}]}`)
		require.Contains(t, p.call(remoting.Success, remoting.GetTopicConfig, "topic", "B"), `"perm":4`)

		p.admin(remoting.SystemError, remoting.CreateSubscriptionGroups, `{"groupConfigList":[{"groupName":"G"},{"groupName":"a b"}]}`)
		p.call(remoting.SubscriptionGroupNotExist, remoting.GetSubscriptionGroup, "group", "G")
		p.admin(remoting.Success, remoting.CreateSubscriptionGroups, `{"groupConfigList":[{"groupName":"F"},{"groupName":"G","consumeMessageOrderly":true}]}`)
		one := p.call(remoting.Success, remoting.GetSubscriptionGroup, "group", "G")
		require.Contains(t, one, `"consumeMessageOrderly":true`)
		require.Contains(t, p.body(remoting.GetAllSubscriptionGroups), one)

		w.broker.Store().SetConsumerOffset("A", "G", 0, 0)
		p.call(remoting.Success, remoting.DeleteSubscriptionGroup, "groupName", "G", "cleanOffset", "true")
		require.NotContains(t, p.body(remoting.GetAllConsumerOffset), "A@G")
	})
}

func TestRuntimeInfoHasWhatTheExporterParses(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		time.Sleep(55500 * time.Millisecond)
		p.puts("T", "a", "bc")
		p.pull(pulling{topic: "T"})
		for range 3 {
			p.pull(pulling{topic: "T", offset: 2})
		}
		time.Sleep(6 * time.Second)
		table, err := route.ParseTable([]byte(p.body(remoting.GetBrokerRuntimeInfo)))
		require.NoError(t, err)
		for key, pattern := range map[string]string{
			"getFoundTps": `^0.10 `, "getTransferredTps": `^0.20 `, "getMissTps": `^0.30 `, "getTotalTps": `^0.40 `,
			"brokerActive": `^true$`, "putMessageAverageSize": `^130.5$`, "remainHowManyDataToFlush": `^0 B$`,
			"putMessageDistributeTime": `^\[<=0ms\]:2 (\[\S+\]:0 ){12}$`, "commitLogDiskRatio": `^[01]\.\d+$`,
			"commitLogDirCapacity": `^Total : [\d.]+ (.i)?B, Free : [\d.]+ (.i)?B\.$`, "dispatchMaxBuffer": `^0$`,
			"getMessageEntireTimeMax": `^\d+$`, "putMessageEntireTimeMax": `^\d+$`, "queryThreadPoolQueueCapacity": `^0$`,
			"remainTransientStoreBufferNumbs": `^\d+$`, "totalMemKBytes": `^1048576$`,
		} {
			require.Regexp(t, pattern, table[key], key)
		}
	})
}

func TestOneQueueIsResetAndCPPClientsGetAList(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p, resets := w.peer(), make(chan string, 1)
		p.puts("T", "a", "b", "c")
		client := w.answering(func(req *remoting.Command) *remoting.Command {
			if req.Code == remoting.ResetConsumerOffset {
				resets <- string(req.Body)
			}
			return nil
		})
		beat := remoting.NewRequest(remoting.Heartbeat)
		beat.Language = remoting.CPP
		beat.Body = []byte(`{"clientID":"c","consumerDataSet":[{"groupName":"CG","consumeType":1,"messageModel":0,"consumeFromWhere":4,` +
			`"subscriptionDataSet":[{"topic":"T","subString":"*","subVersion":"17"}]}]}`)
		require.Equal(t, remoting.Success, client.send(beat).Code)
		require.Contains(t, p.call(remoting.Success, remoting.GetConsumerConnections, "consumerGroup", "CG"),
			`"consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET","consumeType":"CONSUME_PASSIVELY","messageModel":"BROADCASTING"`)
		progress := func() string {
			return p.call(remoting.Success, remoting.GetConsumeStats, "consumerGroup", "CG", "topicList", "T;U")
		}
		p.pull(pulling{topic: "T", count: 2})
		require.Contains(t, progress(), `"consumerOffset":0,"lastTimestamp":0,"pullOffset":2`)
		reset := func(want int32, queue, offset string) string {
			return p.call(want, remoting.InvokeResetOffset, "topic", "T", "group", "CG", "timestamp", "0", "queueId", queue, "offset", offset)
		}
		reset(remoting.SystemError, "0", "9")
		reset(remoting.SystemError, "9", "0")
		requireText(t, `{"offsetTable":{{"brokerName":"broker-a","queueId":0,"topic":"T"}:1}}`, reset(remoting.Success, "0", "1"))
		requireText(t, `{"offsetTable":[{"brokerName":"broker-a","offset":1,"queueId":0,"topic":"T"}]}`, <-resets)
		require.Regexp(t, `"consumerOffset":1,"lastTimestamp":\d+,"pullOffset":1`, progress())
	})
}

func TestToolsSeeProducersSubscriptionsAndUnits(t *testing.T) {
	o := small("4.9")
	o.Name, o.Cluster = "room@mq1.example.org", "prod.eu"
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		for _, tag := range []string{"a", "b", "c"} {
			resp := p.put(outgoing{topic: "T", body: "x", properties: message.Properties("TAGS\x01" + tag + "\x02UNIQ_KEY\x01U" + tag)})
			require.Equal(t, "U"+tag, resp.Fields.Get("transactionId"))
		}
		p.beat(heartbeat("c", "CG", "CLUSTERING", 1, "T", "a"))
		w.broker.Store().SetConsumerOffset("T", "CG", 0, 2)
		w.broker.Store().SetConsumerOffset("T", "Slow", 0, 1)
		const ok = remoting.Success
		require.Contains(t, p.call(ok, remoting.GetTopicStats, "topic", "T"), o.Name)
		require.Contains(t, p.call(ok, remoting.GetAllProducers), `{"data":{"PG":[{"clientId":"c",`)
		require.Contains(t, p.call(ok, remoting.GetBrokerHAStatus), `"inSyncSlaveNums":0,"master":true`)
		require.Contains(t, p.call(ok, remoting.QueryTopicsByConsumer, "group", "CG"), `"topicList":["T"]`)
		require.Contains(t, p.call(ok, remoting.QuerySubscription, "group", "CG", "topic", "T"), `"codeSet":[97]`)
		require.Contains(t, p.call(ok, remoting.QueryCorrectionOffset, "topic", "T", "compareGroup", "CG"), `{"0":1}`)
		require.Contains(t, p.call(ok, remoting.QueryCorrectionOffset, "topic", "T", "compareGroup", "CG", "filterGroups", "Slow"), `{"0":2}`)
		require.Regexp(t, `"maxQueueIndex":3,.*\[\{"physicOffset":0,[^}]*"tagsCode":97},[^}]*"tagsCode":98}]`,
			p.call(ok, remoting.QueryConsumeQueue, "topic", "T", "queueId", "0", "index", "0", "count", "2"))
		p.call(remoting.SystemError, remoting.QueryConsumeQueue, "topic", "T", "queueId", "0", "index", "3", "count", "2")
	})
}

func TestAnAbandonedTransactionIsCheckedAgainOnRequest(t *testing.T) {
	o := engines()["4.9"]
	o.Store.Checks.Max = 2
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.beat(producerBeat("p", "PG"))
		_, half := p.prepare("open", "UNIQ_KEY\x01U1\x02")
		time.Sleep(time.Minute)
		require.Len(t, p.asked(), 2)
		for r, err := range w.broker.Store().Messages(names.GiveUpTopic, 0, 0) {
			require.NoError(t, err)
			p.call(remoting.SystemError, remoting.ResumeCheckHalfMessage, "msgId", message.OffsetID(r.StoreHost, half))
			p.call(remoting.Success, remoting.ResumeCheckHalfMessage, "msgId", message.OffsetID(r.StoreHost, r.PhysicalOffset))
		}
		time.Sleep(15 * time.Second)
		checks := p.asked()
		require.NotEmpty(t, checks)
		f := checks[len(checks)-1].Fields.Reader()
		require.Equal(t, remoting.Success, p.send(endOf(f.Int64("tranStateTableOffset"), f.Int64("commitLogOffset"), 8)).Code)
		require.Equal(t, []string{"open"}, bodies(t, p.pull(pulling{topic: "T", queue: 1})))
		for r, err := range w.broker.Store().Messages(names.GiveUpTopic, 0, 0) { // it would arrive twice
			require.NoError(t, err)
			p.call(remoting.SystemError, remoting.ResumeCheckHalfMessage, "msgId", message.OffsetID(r.StoreHost, r.PhysicalOffset))
		}
	})
}

func TestAGroupCanBeForbiddenToReadATopic(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		w.peer().puts("T", "a")
		w.peer().call(remoting.Success, remoting.UpdateGroupForbidden, "group", "CG", "topic", "T", "readable", "false")
		w.stop()
		w.start()
		p := w.peer()
		require.Contains(t, p.call(remoting.Success, remoting.UpdateGroupForbidden, "group", "CG", "topic", "T"), `"readable":false`)
		require.Contains(t, p.body(remoting.GetAllSubscriptionGroups), `"forbiddenTable":{"CG":{"T":4}}`)
		require.Equal(t, remoting.NoPermission, p.pull(pulling{topic: "T"}).Code)
		require.Equal(t, remoting.Success, p.pull(pulling{topic: "T", group: "Other"}).Code)
		p.call(remoting.Success, remoting.UpdateGroupForbidden, "group", "CG", "topic", "T", "readable", "true")
		require.Equal(t, remoting.Success, p.pull(pulling{topic: "T"}).Code)
	})
}

func TestNewerToolsResetAGroupThatNeverConnected(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a", "b")
		reset := func(want int32, at, force string) int64 {
			p.call(want, remoting.InvokeResetOffset, "topic", "T", "group", "New", "timestamp", at, "isForce", force, "queueId", "-1")
			offset, _ := w.broker.Store().ConsumerOffset("T", "New", 0)
			return offset
		}
		reset(remoting.SystemError, "-1", "true")
		p.admin(remoting.Success, remoting.CreateSubscriptionGroup, `{"groupName":"New"}`)
		require.EqualValues(t, 2, reset(remoting.Success, "-1", "true"))
		require.Zero(t, reset(remoting.Success, "0", "false"))
		require.Zero(t, reset(remoting.Success, "-1", "false"), "only a forced reset moves forward")
	})
}

func TestAParkedPullCountsAsOneMiss(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		time.Sleep(55500 * time.Millisecond)
		p.puts("T", "a")
		time.AfterFunc(time.Second, func() { p.puts("T", "b") })
		require.Equal(t, []string{"b"}, bodies(t, p.pull(pulling{topic: "T", offset: 1, flags: 6, wait: time.Minute})))
		time.Sleep(5 * time.Second)
		info := p.body(remoting.GetBrokerRuntimeInfo)
		require.Contains(t, info, `"getMissTps":"0.10 `)
		require.Contains(t, info, `"getFoundTps":"0.10 `)
	})
}

func TestTheDiskSizeIncludesReservedBlocks(t *testing.T) {
	for dialect, want := range map[string]string{"4.9": "Total : 100 B, Free : 72 B.", "5.3": "Total : 100 B, Free : 82 B."} {
		o := small(dialect)
		o.Store.Retention.Usage = func() (mappedfile.Usage, error) { return mappedfile.Usage{Used: 18, Total: 90, Reserved: 10}, nil }
		inWorld(t, o, func(t *testing.T, w *world) {
			info := w.peer().body(remoting.GetBrokerRuntimeInfo)
			require.Contains(t, info, want)
			require.Contains(t, info, `"commitLogDiskRatio":"0.2000"`)
		})
	}
}
