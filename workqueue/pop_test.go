package workqueue_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// revive stores a record as RocketMQ's timer leaves it in the revive topic.
func (r *rig) revive(tag string, start int, members string) {
	body := fmt.Appendf(nil, `{"t":%q,"c":%q,"q":0,"so":%d,"pt":1000,%s}`, topic, group, start, members)
	r.send(&message.Message{Topic: reviveTopic, Body: body, Properties: message.Properties("TAGS\x01" + tag)})
}

// popped opens a store in which RocketMQ has handed out all messages.
func (r *rig) popped(bodies ...string) {
	r.openStore()
	synctest.Wait() // the store must not read half of what follows
	r.put(0, bodies...)
	r.store.SetConsumerOffset(topic, group, 0, int64(len(bodies)))
}

func (r *rig) requireReviveTopicFinished() {
	r.Helper()
	time.Sleep(5 * time.Second)
	last, ok := r.store.ConsumerOffset(reviveTopic, revive.Group, 0)
	require.True(r, ok)
	require.Len(r, r.bodies(reviveTopic), int(last+1))
}

func TestTakesOverThePendingJobsOfARealBroker(t *testing.T) {
	states := map[string][]string{}
	for _, m := range golden.LoadMode(t, "pop-5.3.3").Owed.Messages {
		states[m[3].(string)] = append(states[m[3].(string)], m[2].(string))
	}
	bubble(t, func(r *rig) {
		r.dir, r.options = golden.UnpackMode(r, "pop-5.3.3"), rocketstore.Options{Now: r.now, ReadOnly: true}
		r.jump(time.Until(time.UnixMilli(1798125020000)))
		r.openStore()
		require.Len(r, states["owed"], int(r.store.Stats().Jobs))
		r.ok(r.store.Close(r.ctx))
		r.options.ReadOnly = false
		r.openStore()
		r.openQueue("AmberTasks", "AmberWorkers")
		byAttempt := map[int][]string{}
		for _, job := range r.receive(100) {
			byAttempt[job.Attempt] = append(byAttempt[job.Attempt], job.Message.Keys()...)
			r.ok(job.Ack(r.ctx))
		}
		require.ElementsMatch(r, states["not popped"], byAttempt[1])
		require.ElementsMatch(r, states["in retry topic"], byAttempt[2])
		r.jump(time.Hour)
		var pending []string
		for _, job := range r.receive(100) {
			pending = append(pending, job.Message.Keys()...)
		}
		require.ElementsMatch(r, states["owed"], pending)

		r.ok(r.queue.Close(r.ctx))
		for record, err := range r.store.Messages("rmq_sys_wheel_timer", 0, 0) {
			r.ok(err)
			require.Contains(r, string(record.Body), `"bn":"golden-broker"`)
			require.Contains(r, string(record.Properties), "REVIVE_LOG_GoldenCluster")
		}
		r.requireHealthyWithPopped(len(pending))
	})
}

func (r *rig) requireHealthyWithPopped(n int) {
	r.ok(r.store.Close(r.ctx))
	dir, err := read.Open(os.DirFS(r.dir))
	r.ok(err)
	waiting, err := timers.ReadWaiting(r.ctx, dir)
	r.ok(err)
	require.Len(r, waiting.Popped, n)
	for f, err := range check.Run(r.ctx, dir, check.Options{}) {
		r.ok(err)
		require.Equal(r, finding.Info, f.Severity, f.Text)
	}
}

func TestAStoreWithOpenJobsIsHealthy(t *testing.T) {
	bubble(t, func(r *rig) {
		r.dir, r.options.FS = r.TempDir(), nil
		r.start("a", "b", "c")
		r.send(&message.Message{Topic: "Other"})
		jobs := r.receive(3)
		r.ok(jobs[0].Reject(r.ctx))
		r.expire()
		r.requireHealthyWithPopped(2)
	})
}

func TestPopStateInRocksDBIsRefused(t *testing.T) {
	store, err := rocketstore.Open(golden.UnpackMode(t, "pop-kv-5.3.3"), nil)
	require.NoError(t, err)
	_, err = workqueue.Open(store, "AmberTasks", "AmberWorkers", nil)
	require.ErrorContains(t, err, "kvStore")
	require.NoError(t, store.Abandon())
}

func TestRocketMQFindsTheGroupAndItsTopicsInItsTables(t *testing.T) {
	for _, shared := range []bool{false, true} {
		bubble(t, func(r *rig) {
			var topics config.Topics
			var groups config.SubscriptionGroups
			if shared {
				r.options.Tables = []config.Table{new(config.Topics)}
			}
			r.start()
			r.put(4, "a")
			r.expect("a", 1)
			time.Sleep(time.Second)
			if shared {
				r.ok(r.store.Close(r.ctx))
			}
			for _, table := range []config.Table{&topics, &groups} {
				_, err := config.Load(r.disk, table)
				r.ok(err)
			}
			queues := map[string]int32{}
			for name, t := range topics.Table.All() {
				queues[name] = t.ReadQueues
			}
			require.Equal(r, map[string]int32{topic: 5, retryTopic: 1, "rmq_sys_WORK_QUEUE": 1}, queues)
			_, known := groups.Table.Get(group)
			require.True(r, known)
		})
	}
}

func TestOrderedPopsPassBothWays(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered = true
		r.openStore()
		r.put(0, "a", "b", "c", "d")
		r.store.SetConsumerOffset(topic, group, 0, 1)
		r.ok(r.disk.WriteFile(revive.OrderFile, fmt.Appendf(nil, `{"table":{"Orders@kitchen":{0:{"popTime":%d,"i":10000,"o":[0,1,2],"oc":{1:2},"cm":5}}}}`, r.now())))
		r.restart()
		require.Empty(r, r.drain())
		r.jump(10 * time.Second)
		r.ok(r.expect("b", 4).Ack(r.ctx))
		r.expect("d", 1)
		r.ok(r.queue.Close(r.ctx))
		orders, err := revive.DecodeOrders([]byte(golden.ReadFile(r, r.disk, revive.OrderFile)))
		r.ok(err)
		require.Equal(r, []revive.Ordered{{Offset: 3, Deadline: r.now() + 30_000, Tries: 1}}, orders["Orders@kitchen"][0].Messages)
	})
}

func TestTheSecondFormOfRetryTopicsIsRead(t *testing.T) {
	bubble(t, func(r *rig) {
		r.options.HoldDelayed = true // to copy a record that no put would write
		r.openStore()
		r.options.HoldDelayed = false
		record := commitlog.Record{
			Magic: commitlog.MagicV1, Topic: []byte("%RETRY%kitchen+Orders"), ReconsumeTimes: 2, StoreTimestamp: r.now(),
			Body: []byte("a"), BodyCRC: message.CRC([]byte("a")),
		}
		r.ok((*assembly.Store)(r.store).AppendRaw(r.ctx, 0, record.AppendTo(nil)))
		r.restart()
		r.expect("a", 3)
		r.restart()
		r.jump(time.Minute)
		r.ok(r.expect("a", 4).Ack(r.ctx))
		r.finished()
	})
}

// The tests below cover faults that RocketMQ has or had.

func TestAnUnacknowledgedJobComesAgainHoweverOldItIs(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		r.expect("a", 1)
		r.ok(r.store.Close(r.ctx))
		r.jump(400 * 24 * time.Hour)
		r.openStore()
		r.expire()
		r.restart()
		r.expect("a", 2)
	})
}

func TestADeletedJobIsNotReplacedByTheNextMessage(t *testing.T) {
	bubble(t, func(r *rig) {
		r.popped("gone")
		r.expire()
		r.put(0, "next")
		r.store.SetConsumerOffset(topic, group, 0, 2)
		r.revive("ck", 0, `"n":1,"it":1`)
		r.restart()
		r.requireReviveTopicFinished()
		r.finished()
	})
}

func TestACheckPointPastTheEndOfItsQueueIsDropped(t *testing.T) {
	bubble(t, func(r *rig) {
		r.popped("a")
		r.revive("ck", 1, `"n":3,"it":1`)
		r.openQueue(topic, group)
		r.requireReviveTopicFinished()
		r.put(0, "new")
		r.ok(r.expect("new", 1).Ack(r.ctx))
		r.finished()
	})
}

func TestAcknowledgementsWithoutACheckPointHoldNothingBack(t *testing.T) {
	bubble(t, func(r *rig) {
		r.popped("a")
		r.revive("ack", 0, `"ao":0`)
		r.revive("ack", 0, `"ao":0`)
		r.revive("ack", 0, `garbage`)
		r.restart()
		r.requireReviveTopicFinished()
		require.Contains(r, r.logged(), "unreadable")
	})
}

func TestAnAcknowledgementMatchesWithoutABrokerName(t *testing.T) {
	bubble(t, func(r *rig) {
		r.popped("a", "b", "c", "d")
		r.revive("ack", 0, `"ackOffset":0`)
		r.revive("ck", 0, `"n":4,"it":1,"bn":"broker-a","bm":8`)
		r.revive("bAck", 0, `"ao":-1,"aol":[2]`)
		r.openQueue(topic, group)
		require.Equal(r, []string{"b"}, r.drain())
		r.finished()
	})
}

func TestARetryKeepsFlagTagsKeysAndProperties(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		r.send(&message.Message{Topic: topic, QueueID: 3, Flag: 7, BornTimestamp: 5, Body: []byte("a"), Properties: "TAGS\x01t\x02KEYS\x01k\x02own\x01v"})
		first := r.expect("a", 1)
		first.Message.Body[0] = 'x'
		r.ok(first.Retry(r.ctx, 0))
		m := r.expect("a", 2).Message
		require.Equal(r, []any{topic, int32(3), int32(7), int64(5)}, []any{m.Topic, m.QueueID, m.Flag, m.BornTimestamp})
		require.Equal(r, first.Message.Properties.Map(), m.Properties.Delete("1ST_POP_TIME").Map())
	})
}

func TestARetryWakesAWaitingWorker(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.start("a")
		r.ok(r.expect("a", 1).Retry(r.ctx, time.Second))
		time.Sleep(999 * time.Millisecond)
		r.expect("a", 2)
	})
}

func TestGroupsWithOneRetryTopicKeepTheirJobsApart(t *testing.T) {
	bubble(t, func(r *rig) {
		r.openStore()
		r.send(&message.Message{Topic: "c", Body: []byte("a")})
		r.openQueue("c", "a_b")
		owner := r.queue
		r.ok(r.expect("a", 1).Retry(r.ctx, 0))
		r.openQueue("b_c", "a")
		require.Empty(r, r.drain())
		require.Contains(r, r.logged(), "share a retry topic")
		r.queue = owner
		r.expect("a", 2)
	})
}

func TestAFilterThatRarelyMatchesReadsOn(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Filter = "Aa || paid"
		r.start(numbers(13000)...)
		for _, tag := range []string{"BB", "Aa", "paid"} { // the first two have the same hash
			r.send(&message.Message{Topic: topic, Body: []byte(tag), Properties: message.Properties("TAGS\x01" + tag)})
		}
		require.Equal(r, []string{"Aa", "paid"}, r.drain())
	})
}

func TestAResetOfTheOffsetClearsOpenJobs(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.start("a", "b", "c")
		r.ok(r.commit(r.resultOf(r.expect("a", 1))))
		job := r.expect("b", 1)
		r.ok(job.Extend(r.ctx, time.Hour))
		r.store.SetConsumerOffset(topic, group, 0, 0)
		require.ErrorIs(r, job.Ack(r.ctx), workqueue.ErrExpired)
		r.ok(r.expect("a", 1).Ack(r.ctx))
		r.expect("b", 1)
		r.restart()
		require.EqualValues(r, 1, r.store.Stats().Jobs)
		r.store.SetConsumerOffset(topic, group, 0, 1)
		r.expect("b", 1)
		r.store.SetConsumerOffset(topic, group, 0, 2)
		require.Equal(r, []string{"c"}, r.drain())
		r.finished()
	})
}

func TestAResetKeepsTheJobsBeforeBothOffsets(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a", "b")
		r.expect("a", 1)
		r.drain()
		r.restart()
		r.store.SetConsumerOffset(topic, group, 0, 1)
		r.jump(time.Minute)
		require.ElementsMatch(r, []string{"a", "b"}, r.drain())
	})
}

func TestOurBrokerAdoptsTheTopicsThatNoWorkQueueHasListed(t *testing.T) {
	r := &rig{T: t, ctx: t.Context(), dir: t.TempDir(), options: rocketstore.Options{SegmentSize: segment, NoIndex: true}}
	r.start("a")
	r.send(&message.Message{Topic: "Other"})
	r.ok(r.store.Close(r.ctx))
	b, err := broker.New(r.ctx, &broker.Options{Dir: r.dir, Store: r.options, AdvertisedIP: "127.0.0.1"})
	r.ok(err)
	r.ok(b.Shutdown(r.ctx))
	text, err := os.ReadFile(r.dir + "/config/topics.json")
	r.ok(err)
	require.Contains(t, string(text), `"Other"`)
}

func TestAResetWhileTheQueueIsClosedRepeatsAllJobs(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.start("a", "b")
		r.ok(r.commit(r.resultOf(r.expect("a", 1))))
		r.expect("b", 1)
		r.ok(r.queue.Close(r.ctx))
		r.store.SetConsumerOffset(topic, group, 0, 0)
		r.openQueue(topic, group)
		require.Equal(r, []string{"a", "b"}, r.drain())
		r.finished()
	})
}

func TestARepeatedOrderedRequestGetsItsJobsAgain(t *testing.T) {
	bubble(t, func(r *rig) {
		r.openStore()
		r.put(0, "a", "b")
		q, err := (*assembly.Store)(r.store).Jobs().Open(topic, group, jobs.Config{MaxAttempts: func() int { return 3 }, Order: board.InRuns})
		r.ok(err)
		request := &jobs.Request{Max: 8, Invisible: time.Minute, AttemptID: "one"}
		lost, err := q.Receive(r.ctx, request, nil)
		r.ok(err)
		again, err := q.Receive(r.ctx, request, nil)
		r.ok(err)
		require.Equal(r, lost[0].Handle(), again[0].Handle())
		request.AttemptID = "two"
		later, err := q.Receive(r.ctx, request, nil)
		r.ok(err)
		require.Equal(r, 2, later[0].Attempt)
	})
}

func TestAJobThatIsExtendedAndAcknowledgedNeverComesAgain(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.start("a")
		job := r.expect("a", 1)
		r.ok(job.Extend(r.ctx, time.Minute))
		r.ok(job.Extend(r.ctx, time.Hour))
		r.jump(59 * time.Minute)
		require.Empty(r, r.drain())
		r.ok(job.Ack(r.ctx))
		r.kill()
		r.finished()
	})
}

func TestACutBringsBackTheJobsWhoseRecordsRocketMQWrote(t *testing.T) {
	for name, cutAt := range map[string]func(*commitlog.Record) bool{
		"check points": isCheckPoint,
		"retry copies": func(c *commitlog.Record) bool { return strings.HasPrefix(string(c.Topic), "%RETRY%") },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.dir, r.options = golden.UnpackMode(r, "pop-5.3.3"), rocketstore.Options{Now: r.now, HoldDelayed: true}
				r.jump(time.Until(time.UnixMilli(1798125020000)) + time.Hour)
				r.openStore()
				r.ok(r.store.Truncate(r.ctx, r.records(cutAt)[0].PhysicalOffset))
				r.openQueue("AmberTasks", "AmberWorkers")
				var keys []string
				for jobs := r.receive(100); len(jobs) > 0; jobs = r.receive(100) {
					for _, job := range jobs {
						keys = append(keys, job.Message.Keys()...)
					}
				}
				for _, m := range golden.LoadMode(t, "pop-5.3.3").Owed.Messages {
					if m[3] == "owed" || m[3] == "in retry topic" {
						require.Contains(r, keys, m[2])
					}
				}
			})
		})
	}
}
