//go:build interop

package interop_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/jobtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const (
	invisible   = 20 * time.Second
	surplusTime = 20 * time.Second // a surplus retry may wait for the end of a poll
	olderJobs   = 40               // more than one check point holds
)

func TestARealPopConsumerGetsWhatOurWorkQueueLeft(t *testing.T) {
	for _, name := range []string{"clean", "kill", "clean_late", "kill_late", "clean_library", "kill_library"} {
		inShifts(t, wireLines()[2], name, func(t *testing.T, s *shifts) {
			kill := strings.HasPrefix(name, "kill")
			var open, keyed []string
			if strings.HasSuffix(name, "library") {
				s.withoutBroker(kill, func(store *rocketstore.Store) {
					keyed = leaveOrderedJobs(t, store, workqueue.Options{OrderByKey: true}, false)
					open = leaveJobs(t, store, "broker-a")
				})
			} else {
				s.beginOurs()
				s.must(remoting.CreateTopic, "topic=Jobs defaultTopic=TBW102 readQueueNums=2 writeQueueNums=2 perm=6 topicFilterType=SINGLE_TAG")
				open = leaveJobs(t, s.ours.Store(), "")
				s.end(kill)
			}
			if strings.HasSuffix(name, "late") {
				time.Sleep(invisible)
			}
			s.beginReal(map[string]string{"defaultMessageRequestMode": "POP"})
			if keyed != nil {
				hooks := s.startPopping("Hooks", "sender")
				defer func() { s.requireSeen(hooks, keyed, kill, 0) }() // after the wait for the other consumer
			}
			s.requirePopped(open, kill)
		})
	}
}

func TestARealPopConsumerGetsEachWaitingNamedJob(t *testing.T) {
	for _, name := range []string{"clean", "imported"} {
		inShifts(t, wire55(), name, func(t *testing.T, s *shifts) {
			scene := &jobtest.Scene{Pause: invisible}
			s.withoutBroker(false, func(store *rocketstore.Store) { scene.Fill(t, jobtest.Open(t, store)) })
			if name == "imported" {
				s.importWithState()
			}
			open := []string{"unread: replaced", "timed unread: replaced"} // RocketMQ reads no marks
			for _, job := range scene.Jobs {
				if job.State != workqueue.Finished && job.State != workqueue.Dead {
					open = append(open, job.Body)
				}
			}
			s.beginReal(map[string]string{"defaultMessageRequestMode": "POP"})
			letters := s.startPopping(jobtest.Letters, "readers")
			s.requireSeen(s.startPopping(jobtest.Tasks, jobtest.Group), open, false, surplusTime)
			s.requireSeen(letters, []string{"letter", "timed letter"}, false, 0)
		})
	}
}

func TestARealPopConsumerGetsWhatOurOrderedQueueLeft(t *testing.T) {
	for _, name := range []string{"clean", "kill", "kept", "kept_by_key"} {
		inShifts(t, wireLines()[2], name, func(t *testing.T, s *shifts) {
			var open []string
			kept, byKey := strings.HasPrefix(name, "kept"), name == "kept_by_key"
			s.withoutBroker(name == "kill", func(store *rocketstore.Store) {
				open = leaveOrderedJobs(t, store, workqueue.Options{Ordered: !byKey, OrderByKey: byKey}, kept)
			})
			if kept {
				s.convert()
			}
			s.beginReal(map[string]string{"defaultMessageRequestMode": "POP"})
			s.requireSeen(s.startPopping("Hooks", "sender"), open, name == "kill", surplusTime)
		})
	}
}

func TestRealOrderlyConsumersGetAllOrderedJobsButTheOneThatWasKeptAlone(t *testing.T) {
	for name, consume := range map[string]func(*shifts) []string{"pull": (*shifts).pullInOrder, "pop": (*shifts).popInOrder} {
		inShifts(t, wireLines()[2], name, func(t *testing.T, s *shifts) {
			s.withoutBroker(false, func(store *rocketstore.Store) { leaveOrderedJobs(t, store, workqueue.Options{Ordered: true}, true) })
			s.convert()
			s.beginReal(map[string]string{"defaultMessageRequestMode": "POP"})
			eventually(t, answerTime, s.master, "the retry copies", func() bool {
				resp, err := s.request(pairMaster, remoting.GetMaxOffset, "topic=%RETRY%sender_Hooks queueId=0", nil)
				return err == nil && resp.Fields.Get("offset") == "2"
			})
			got := consume(s)
			slices.SortStableFunc(got, func(a, b string) int { return strings.Compare(a[:1], b[:1]) })
			require.Equal(t, slices.Concat(series("a", 1, 2*olderJobs), series("b", 1, 4), series("c", 1, 2)), got)
			s.requireSeen(s.startPopping("Hooks", "sender"), []string{"a0", "c0"}, false, surplusTime)
		})
	}
}

// pullInOrder returns the bodies that an orderly Java consumer gets from the topic Hooks.
func (s *shifts) pullInOrder() (bodies []string) {
	s.awaitRoute("Hooks")
	client := s.line.startJava(s.t, s.t.TempDir(), true, "rocketstore.interop.BrokerDriver")
	client.do(s.t, "push orderly "+s.namesrv+" sender Hooks * orderly first")
	eventually(s.t, answerTime, client, "jobs", func() bool { return len(client.do(s.t, "seen orderly")) > olderJobs })
	time.Sleep(surplusTime)
	for _, row := range client.do(s.t, "seen orderly") {
		words := strings.Fields(row)
		bodies = append(bodies, words[len(words)-1])
	}
	client.do(s.t, "stop orderly")
	return bodies
}

// popInOrder returns the bodies that ordered pops get from the topic Hooks, and acknowledges them.
func (s *shifts) popInOrder() (bodies []string) {
	const names = "topic=Hooks consumerGroup=sender "
	for misses := 0; misses < 50; {
		resp, err := s.request(pairMaster, remoting.PopMessage, names+"queueId=-1 initMode=0 maxMsgNums=1 invisibleTime=60000 pollTime=0 order=true "+
			"bornTime="+strconv.FormatInt(time.Now().UnixMilli(), 10), nil)
		if err != nil {
			require.NotNil(s.t, resp, "%v", err)
			require.Equal(s.t, remoting.PollingTimeout, resp.Code, resp.Remark)
			misses++
			time.Sleep(100 * time.Millisecond)
			continue
		}
		r, err := commitlog.Decode(resp.Body)
		require.NoError(s.t, err)
		bodies = append(bodies, string(r.Body))
		ack := requestOf(remoting.AckMessage, names+fmt.Sprintf("queueId=%d offset=%d", r.QueueID, r.QueueOffset))
		ack.Fields.Set("extraInfo", fmt.Sprintf("%d %s 60000 %s 0 broker-a %d %[1]d", r.QueueOffset, resp.Fields.Get("popTime"), resp.Fields.Get("reviveQid"), r.QueueID))
		resp = ask(s.t, patience, pairMaster, ack)
		require.Equal(s.t, remoting.Success, resp.Code, resp.Remark)
	}
	return bodies
}

// requirePopped requires that a Java consumer pops the open jobs, and no others unless there was a kill.
func (s *shifts) requirePopped(open []string, kill bool) {
	s.requireSeen(s.startPopping("Jobs", "kitchen"), open, kill, surplusTime)
}

func (s *shifts) awaitRoute(topic string) {
	eventually(s.t, answerTime, s.master, "a route", func() bool {
		_, err := s.request(s.namesrv, remoting.GetRouteByTopic, "topic="+topic, nil)
		return err == nil
	})
}

func (s *shifts) startPopping(topic, group string) *javaProcess {
	s.awaitRoute(topic)
	client := s.line.startJava(s.t, s.t.TempDir(), true, "rocketstore.interop.TimerDriver", s.namesrv, topic)
	client.do(s.t, "pop "+group)
	return client
}

// requireSeen is requirePopped for a consumer that runs. It waits some more time for surplus jobs.
func (s *shifts) requireSeen(client *javaProcess, open []string, kill bool, more time.Duration) {
	t := s.t
	for began := time.Now(); time.Since(began) < answerTime; time.Sleep(time.Second) {
		seen := client.do(t, "seen")
		if !slices.ContainsFunc(open, func(body string) bool { return !slices.Contains(seen, body) }) {
			break
		}
	}
	time.Sleep(more)
	seen := client.do(t, "seen")
	if kill {
		require.Subset(t, seen, open)
	} else {
		require.ElementsMatch(t, open, seen)
	}
}

// withoutBroker uses the directory through the library.
func (s *shifts) withoutBroker(kill bool, use func(*rocketstore.Store)) {
	store, err := rocketstore.Open(s.masterDir, &rocketstore.Options{
		Dialect: "5.3", SegmentSize: pairSegment, QueueSegmentSize: 60000, IndexSlots: 1000, IndexEntries: 4000,
	})
	require.NoError(s.t, err)
	use(store)
	if kill {
		require.NoError(s.t, store.Abandon())
	} else {
		require.NoError(s.t, store.Close(s.t.Context()))
	}
}

// series returns the bodies of a key with the numbers from from to to-1.
func series(key string, from, to int) (bodies []string) {
	for i := from; i < to; i++ {
		bodies = append(bodies, key+strconv.Itoa(i))
	}
	return bodies
}

// leaveOrderedJobs leaves three keys of the topic Hooks, and returns the bodies of their unfinished jobs. Key a is blocked, and with kept
// its older half is in a kept file. Key b is blocked too. Key c has an unread message and a redriven letter.
func leaveOrderedJobs(t *testing.T, store *rocketstore.Store, o workqueue.Options, kept bool) (open []string) {
	ctx := t.Context()
	o.Invisible, o.BrokerName = invisible, "broker-a"
	q, err := workqueue.Open(store, "Hooks", "sender", &o)
	require.NoError(t, err)
	put := func(bodies ...string) {
		for _, body := range bodies {
			m := &message.Message{Topic: "Hooks", Body: []byte(body)}
			if o.Ordered {
				m.QueueID = int32(body[0] - 'a')
			}
			require.NoError(t, m.SetOrderKey(body[:1]))
			_, err := store.Put(ctx, m)
			require.NoError(t, err)
		}
	}
	take := func(body string) *workqueue.Job { // with OrderByKey, the group reads all earlier messages for it
		put(body)
		jobs, err := q.Receive(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, body, string(jobs[0].Message.Body))
		return jobs[0]
	}
	require.NoError(t, take("a0").Retry(ctx, invisible))
	put(series("a", 1, olderJobs)...)
	require.NoError(t, take("b0").Ack(ctx))
	if kept {
		expireAll(t, store)
	}

	put(series("a", olderJobs, 2*olderJobs)...)
	require.NoError(t, take("b1").Retry(ctx, invisible))
	put("b2", "b3")
	require.NoError(t, take("c0").Reject(ctx))
	put("c1")
	_, err = store.ConsumerGroup("sender").Redrive(ctx, "Hooks")
	require.NoError(t, err)
	return slices.Concat(series("a", 0, 2*olderJobs), series("b", 1, 4), series("c", 0, 2))
}

// leaveJobs brings jobs into every state, and returns the bodies of those that RocketMQ must deliver.
func leaveJobs(t *testing.T, store *rocketstore.Store, brokerName string) (open []string) {
	ctx := t.Context()
	q, err := workqueue.Open(store, "Jobs", "kitchen", &workqueue.Options{Invisible: invisible, BrokerName: brokerName})
	require.NoError(t, err)
	put := func(body string) {
		_, err := store.Put(ctx, &message.Message{Topic: "Jobs", QueueID: int32(len(body) % 2), Body: []byte(body)})
		require.NoError(t, err)
	}
	receive := func() *workqueue.Job {
		jobs, err := q.Receive(ctx, 1)
		require.NoError(t, err)
		return jobs[0]
	}
	var slow []*workqueue.Job
	for round := range 2 { // the first round becomes old enough for check points
		for _, steps := range []string{
			"hold", "ack", "later", "extend", "reject", "batch", "extend-ack", "again", "again-ack", "again-later", "slow",
			"fail", "postpone", "again-fail", "cancel", "later-cancel",
		} {
			body, finished := steps+strconv.Itoa(round), false
			put(body)
			job := receive()
			for step := range strings.SplitSeq(steps, "-") {
				switch step {
				case "ack":
					finished, err = true, job.Ack(ctx)
				case "reject":
					finished, err = true, job.Reject(ctx)
				case "batch":
					b := store.NewBatch()
					job.AckIn(b)
					_, err = b.Commit(ctx)
					finished = true
				case "slow":
					finished, slow = true, append(slow, job)
				case "later":
					err = job.Retry(ctx, invisible)
				case "fail":
					err = job.Fail(ctx, errors.New("no \"paper\"\n"), invisible)
				case "postpone":
					err = job.Postpone(ctx, invisible)
				case "cancel":
					finished, err = true, q.Cancel(ctx, job.ID())
				case "extend":
					err = job.Extend(ctx, invisible+time.Second)
				case "again":
					require.NoError(t, job.Fail(ctx, errors.New("again"), 0))
					job = receive()
				}
				require.NoError(t, err)
			}
			if !finished {
				open = append(open, body)
			}
		}
		time.Sleep(time.Duration(1-round) * 6 * time.Second)
	}
	for _, job := range slow {
		require.NoError(t, job.Ack(ctx))
	}
	put("unreceived")
	put("cancelled unread")
	for info, err := range q.List(ctx, workqueue.Unread) {
		require.NoError(t, err)
		if string(info.Message.Body) == "cancelled unread" {
			require.NoError(t, q.Cancel(ctx, info.ID))
		}
	}
	return append(open, "unreceived", "cancelled unread") // RocketMQ reads no marks
}
