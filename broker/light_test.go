package broker_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/message"
)

const toLight, toLite = message.PropertyMultiDispatch, message.PropertyLiteTopic

// enableLight restarts the broker with light queues.
func (w *world) enableLight() {
	w.stop()
	w.opts.MultiDispatch, w.opts.Store.ConsumerOffsetsFile = true, config.LMQOffsetsFile
	w.start()
}

func batchWith(topic, name, value string) *remoting.Command {
	return outgoing{topic: topic, body: string(batchBody("batched", name+"\x01"+value))}.request(remoting.SendBatchMessage)
}

func TestLightQueuesOfRocketMQAreTakenOver(t *testing.T) {
	for _, name := range []string{"lite", "lite-config2"} {
		dir, served := golden.UnpackNewest(t, name), golden.LoadNewest(t, name).Served
		source, err := read.Open(os.DirFS(dir))
		require.NoError(t, err)
		for f, err := range check.Run(t.Context(), source, check.Options{}) {
			require.NoError(t, err)
			require.Equal(t, finding.Info, f.Severity, f.String())
		}
		if name != "lite" {
			dir = filepath.Join(golden.TempDir(t), "plain")
			done, err := convert.Store(t.Context(), source, dir, nil)
			require.NoError(t, err)
			require.Empty(t, done.Lost)
			text, err := os.ReadFile(filepath.Join(dir, config.LMQOffsetsFile))
			require.NoError(t, err)
			require.Contains(t, string(text), `"%LMQ%all@%LMQ%reader":2`)
			require.NoFileExists(t, filepath.Join(dir, config.ConsumerOffsetsFile))
		}
		o := broker.Options{Name: "broker-a", Dir: dir, MultiDispatch: true, NoAutoGroups: true}
		o.Store.ConsumerOffsetsFile, o.Store.HoldDelayed = config.LMQOffsetsFile, true
		inWorld(t, o, func(t *testing.T, w *world) {
			p := w.peer()
			p.expect(remoting.Success, sendOf("Chat", "x", "KEYS", "new-chat", toLite, "room0"))
			p.expect(remoting.Success, sendOf("Mqtt", "x", "KEYS", "new-mqtt", toLight, "%LMQ%all"))
			for group, queue := range map[string]string{"billing": "%LMQ%$Chat$room0", "%LMQ%reader": "%LMQ%all"} {
				var keys []string
				from, _ := w.broker.Store().ConsumerOffset(queue, group, 0)
				for _, m := range records(t, p.pull(pulling{group: group, topic: queue, offset: from})) {
					keys = append(keys, m.Property("KEYS"))
				}
				require.Equal(t, served[group+" pulls "+queue], keys)
			}
		})
	}
}

func TestALiteTopicIsPulledCommittedAndDeleted(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		const room = "%LMQ%$Chat$room"
		require.Contains(t, w.peer().expect(remoting.MessageIllegal, sendOf("Chat", "x", toLite, "room")), "enableMultiDispatch")
		require.Contains(t, w.peer().expect(remoting.TopicNotExist, pullAs("G", room, 0)), "enableLmq")
		w.enableLight()
		p := w.peer()
		p.expect(remoting.Success, sendOf("Chat", "late", toLite, "room", "DELAY", "1"))
		_, at := placeOf(p.send(batchWith("Chat", toLite, "room")))
		require.Equal(t, []string{"batched"}, bodies(t, p.pull(pulling{group: "G", topic: room})))
		p.expect(remoting.Success, back(at, "G", 1))
		p.expect(remoting.Success, sendOf("%RETRY%G", "again", toLite, "room"))
		require.Equal(t, []string{"late"}, bodies(t, p.pull(pulling{group: "G", topic: room, offset: 1, commit: 1, flags: 7, wait: time.Minute})))
		time.Sleep(5 * time.Second)
		stats := p.ask(remoting.GetConsumeStats, remoting.String("consumerGroup", "G"), remoting.String("topic", room))
		require.Regexp(t, `"brokerOffset":2,\s*"consumerOffset":1`, string(stats.Body))
		require.Contains(t, p.send(popWages("consumerGroup=G", "topic="+room)).Remark, "cannot pop")
		require.Contains(t, p.ask(200071).Remark, "lite consumers")
		p.expect(remoting.Success, with(remoting.DeleteTopicInBroker, "topic", "Chat"))
		_, exists := w.broker.Store().Queue(room, 0)
		require.False(t, exists)
	})
}

func TestAClientNamesOnlyItsOwnLightQueues(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		w.enableLight()
		owner, other := w.tenant("owner"), w.tenant("member")
		owner.mayNot(sendOf("Wages", "x", toLight, "%LMQ%all"))
		owner.mayNot(batchWith("Wages", toLight, "%LMQ%all"))
		other.mayNot(sendOf("Orders", "x", toLight, "%LMQ%all,%LMQ%$Wages$may"))
		for _, list := range []string{"roll", "%LMQ%all,roll", "%LMQ%a/b", "%LMQ%$roll$x"} {
			require.Equal(t, remoting.MessageIllegal, other.try(sendOf("Orders", "x", toLight, list)).Code, list)
			require.Equal(t, remoting.MessageIllegal, other.try(batchWith("Orders", toLight, list)).Code, list)
		}
		owner.must(sendOf("Wages", "paid", toLite, "may"))
		w.tenant("admin").must(sendOf("Wages", "paid", toLight, "%LMQ%all"))
		time.Sleep(time.Second)
		require.Equal(t, []string{"paid"}, bodies(t, owner.must(pullAs("Clerks", "%LMQ%$Wages$may", 0))))
		other.mayNot(pullAs("a", "%LMQ%$Wages$may", 0))
		other.mayNot(pullAs("a", "%LMQ%all", 0))
		owner.mayNot(pullAs("Clerks", "%LMQ%all", 0))
	})
}

func TestTheQuotaLimitsNewLightQueues(t *testing.T) {
	inAgingWorld(t, "5.3", "enableLmq=true\nenableMultiDispatch=true\nenableLmqQuota=true\nmaxLmqConsumeQueueNum=2", func(p *peer) {
		for _, list := range []string{"%LMQ%a", "%LMQ%a,%LMQ%b", "%LMQ%b"} {
			p.expect(remoting.Success, sendOf("T", "x", toLight, list))
		}
		for _, req := range []*remoting.Command{sendOf("T", "x", toLite, "c"), sendOf("%LMQ%c", "x")} {
			require.Contains(p.w.t, p.expect(remoting.NoPermission, req), "maxLmqConsumeQueueNum")
		}
	})
}

// inLightQuota runs f beside a broker that allows ten light queues.
func inLightQuota(t *testing.T, f func(t *testing.T, w *world)) {
	const settings = "enableLmq=true\nenableMultiDispatch=true\nenableLmqQuota=true\nmaxLmqConsumeQueueNum=10\nmessageDelayLevel=10m"
	inWorld(t, withSettings(t, small("5.3"), settings), f)
}

// lightQueues returns how many light queues have messages.
func (w *world) lightQueues() (n int) {
	for q, err := range w.broker.Store().Queues(w.t.Context()) {
		require.NoError(w.t, err)
		if names.IsLight(q.Topic) && q.Min < q.Max {
			n++
		}
	}
	return n
}

func TestTheLightQuotaCountsABatchAsAWhole(t *testing.T) {
	batch := func(queues int) *remoting.Command {
		var parts []string
		for i := range 30 {
			parts = append(parts, "x", fmt.Sprint(toLight, "\x01%LMQ%b", i%queues))
		}
		return outgoing{topic: "T", body: string(batchBody(parts...))}.request(remoting.SendBatchMessage)
	}
	inLightQuota(t, func(t *testing.T, w *world) {
		p := w.peer()
		p.expect(remoting.Success, sendOf("T", "x", toLight, "%LMQ%a"))
		require.Contains(t, p.expect(remoting.NoPermission, batch(10)), "maxLmqConsumeQueueNum")
		require.Equal(t, 1, w.lightQueues())
		p.expect(remoting.Success, batch(9))
		require.Equal(t, 10, w.lightQueues())
	})
}

func TestSendsThatArriveTogetherFillTheLightQuotaExactly(t *testing.T) {
	var messages []outgoing
	var singles, batches []*remoting.Command
	for i := range 30 {
		name := fmt.Sprint("%LMQ%", i)
		messages = append(messages, outgoing{body: "x", properties: message.Properties(toLight + "\x01" + name)})
		singles, batches = append(singles, sendOf("T", "x", toLight, name)), append(batches, batchWith("T", toLight, name))
	}
	for name, requests := range map[string][]*remoting.Command{"burst": singles, "batches": batches, "spread": {spread("T", messages...)}} {
		inLightQuota(t, func(t *testing.T, w *world) {
			w.together(requests...)
			require.Equal(t, 10, w.lightQueues(), name)
		})
	}
}

func TestWaitingMessagesKeepTheirRoomInTheLightQuotaAcrossARestart(t *testing.T) {
	for _, way := range [][]string{{"DELAY", "1"}, {"TIMER_DELAY_SEC", "600"}, {"TRAN_MSG", "true", "PGROUP", "PG"}} {
		inLightQuota(t, func(t *testing.T, w *world) {
			send := func(list string, way ...string) *remoting.Command {
				return sendOf("T", "x", append(way, toLight, list)...)
			}
			p := w.peer()
			p.expect(remoting.Success, send("%LMQ%0,%LMQ%1,%LMQ%2,%LMQ%3,%LMQ%4,%LMQ%5,%LMQ%6,%LMQ%7,%LMQ%8"))
			waiting := p.send(send("%LMQ%late", way...))
			p.expect(remoting.NoPermission, send("%LMQ%more", way...))
			w.stop()
			w.start()
			time.Sleep(2 * time.Minute)
			p = w.peer()
			p.expect(remoting.NoPermission, send("%LMQ%more"))
			if way[0] == "TRAN_MSG" {
				number, offset := placeOf(waiting)
				p.expect(remoting.Success, endOf(number, offset, 8))
			}
			time.Sleep(9 * time.Minute)
			require.Equal(t, 10, w.lightQueues(), way)
			p = w.peer()
			p.expect(remoting.Success, with(remoting.DeleteTopicInBroker, "topic", "%LMQ%0"))
			p.expect(remoting.Success, send("%LMQ%more"))
		})
	}
}
