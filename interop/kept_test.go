//go:build interop

package interop_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// keptWait is how long the timers, the delayed messages and the jobs of a keeping wait.
const keptWait = 12 * time.Second

// keeping is a store whose oldest live messages are in kept files.
type keeping struct {
	*shifts
	served map[string][]string // what a new consumer gets from each topic; see describe
	oldest int64               // physical offset of the first message that it gets
}

func keptLines() []wireLine { return []wireLine{wireLines()[0], wireLines()[1], wire55()} }

func TestRealBrokersServeAStoreConvertedFromKeptFiles(t *testing.T) {
	for _, l := range keptLines() {
		for _, stop := range []string{"clean", "kill"} {
			inShifts(t, l, stop, func(t *testing.T, s *shifts) {
				k := newKeeping(s, stop == "kill")
				s.convert()
				s.beginReal(k.realSettings())
				k.requireServed()
				s.await("delayed")
				s.await("delayed-in-the-log")
				arrive := []string{"early", "delayed", "delayed-in-the-log"}
				if k.hasTimers() {
					k.requirePoppedOnce("held", "failed", "retried", "unread")
					s.await("timer")
					s.await("timer-in-the-log")
					arrive = append(arrive, "timer", "timer-in-the-log")
				}
				requireBodies(t, s.arrived, false, arrive...)
				_, err := s.request(pairMaster, remoting.SendMessage, "producerGroup=PG topic=Audit defaultTopic=TBW102 defaultTopicQueueNums=1 "+
					"queueId=0 sysFlag=0 bornTimestamp=1 flag=0 properties=KEYS\x01java", []byte("java"))
				require.NoError(t, err)
				s.end(stop == "kill")
				if k.hasTimers() && stop == "clean" { // a killed RocketMQ may not have saved the progress of its timers
					s.drain()
					requireBodies(t, s.arrived, false, append(arrive, "far")...)
				}
				k.withStore(func(store *rocketstore.Store) {
					got := servedBy(t, store, "Audit")
					require.Equal(t, k.served["Audit"], got[:len(got)-1], "our store takes it back, with the broker's message")
				})
			})
		}
	}
}

// RocketMQ 4 and 5 refuse a file in commitlog that is not as long as a segment. RocketMQ 3 ignores the file, and serves only the log.
// It leaves the kept files alone, but its progress passes the delayed messages in them.
func TestRealBrokersLeaveKeptFilesAlone(t *testing.T) {
	for _, l := range keptLines() {
		inShifts(t, l, "unconverted", func(t *testing.T, s *shifts) {
			k := newKeeping(s, false)
			before, arrive := k.dataFiles(), []string{"early", "delayed-in-the-log"}
			if l.version == "3.1.4" {
				s.beginReal(k.realSettings())
				require.Equal(t, k.served["Audit"][len(k.served["Audit"])-1:], k.pull("Audit"))
				s.await("delayed-in-the-log")
				s.end(false)
				requireBodies(t, s.arrived, false, "delayed-in-the-log")
				maps.DeleteFunc(before, func(name, _ string) bool { return !layout.IsKept(name) })
			} else {
				arrive = append(arrive, "delayed")
				settings := map[string]string{"storePathRootDir": s.masterDir, "storePathCommitLog": filepath.Join(s.masterDir, layout.CommitLog)}
				maps.Copy(settings, s.settings)
				broker := l.startBroker(t, s.namesrv, settings)
				select {
				case <-broker.gone:
					require.Positive(t, broker.cmd.ProcessState.ExitCode(), "%s", broker.log)
				case <-time.After(answerTime):
					t.Fatalf("the broker has not refused the store: %s", broker.log)
				}
			}
			after := k.dataFiles()
			for name, content := range before {
				require.Equal(t, content, after[name], "%s has changed", name)
			}
			k.withStore(func(store *rocketstore.Store) {
				for topic, want := range k.served {
					require.Equal(t, want, servedBy(t, store, topic))
				}
				at, _ := store.ConsumerOffset("Audit", "Readers", 0)
				require.EqualValues(t, 20, at)
				k.requireOwed(store, arrive)
			})
		})
	}
}

// Every state of a job, in a store that has lost all messages of the topic to a limit.
func TestARealPopConsumerGetsTheJobsOfKeptFiles(t *testing.T) {
	for _, l := range timerLines() {
		inShifts(t, l, "clean", func(t *testing.T, s *shifts) {
			var open []string
			s.withoutBroker(false, func(store *rocketstore.Store) {
				open = slices.DeleteFunc(leaveJobs(t, store, "broker-a"), func(body string) bool { return body == "unreceived" || body == "cancelled unread" })
				expireAll(t, store)
			})
			s.convert()
			s.beginReal(map[string]string{"defaultMessageRequestMode": "POP"})
			s.requirePopped(open, false)
		})
	}
}

func TestARealBrokerAsksOnceAboutTheTransactionsOfKeptFiles(t *testing.T) {
	for _, l := range keptLines()[1:] {
		inShifts(t, l, "clean", func(t *testing.T, s *shifts) {
			k := &keeping{shifts: s}
			store := k.create()
			prepare := func(body string) rocketstore.TransactionEnd {
				properties, err := message.NewProperties(message.PropertyProducerGroup, "PG", message.PropertyUniqueKey, body,
					message.PropertyTransactionPrepared, "true")
				require.NoError(t, err)
				res, err := store.Put(t.Context(), &message.Message{Topic: timedTopic, Body: []byte(body), SysFlag: message.FlagPrepared, Properties: properties})
				require.NoError(t, err)
				return rocketstore.TransactionEnd{ProducerGroup: "PG", PreparedOffset: res.PhysicalOffset, Number: res.QueueOffset}
			}
			rollBack := func(end rocketstore.TransactionEnd) {
				_, err := store.EndTransaction(t.Context(), end)
				require.NoError(t, err)
			}
			prepare("kept")
			rollBack(prepare("rolled-back"))
			late := prepare("rolled-back-late")
			prepare("kept-too")
			expireAll(t, store)
			rollBack(late)
			prepare("in-the-log")
			require.NoError(t, store.Close(t.Context()))

			s.convert()
			s.beginReal(map[string]string{
				"transactionCheckInterval": "1000", "transactionTimeOut": "1000", "transactionCheckMax": "1000",
				"transactionOpBatchInterval": "50", // 5.x asks again about a commit whose op message still waits for its batch
			})
			s.awaitRoute(timedTopic)
			client := wireLines()[1].startJava(t, t.TempDir(), true, "rocketstore.interop.SystemDriver")
			client.do(t, "tx", "tx", s.namesrv, "PG", "commit")
			client.do(t, "half", "tx", timedTopic, "new", "unknown") // its check comes after those of all earlier ones
			want := []string{"kept", "kept-too", "in-the-log", "new"}
			for _, body := range want {
				s.await(body)
			}
			requireBodies(t, s.arrived, false, want...)
		})
	}
}

// convert replaces the directory, which must have kept files, with a plain one.
func (s *shifts) convert() {
	require.FileExists(s.t, filepath.Join(s.masterDir, layout.KeptList))
	source, err := read.Open(os.DirFS(s.masterDir))
	require.NoError(s.t, err)
	s.masterDir = filepath.Join(s.t.TempDir(), "plain")
	report, err := convert.Store(s.t.Context(), source, s.masterDir, nil)
	require.NoError(s.t, err)
	require.Empty(s.t, report.Lost)
}

// fillSegments puts some segments' worth of the topic Filler.
func fillSegments(t *testing.T, store *rocketstore.Store, n int) {
	for range n {
		_, err := store.Put(t.Context(), &message.Message{Topic: "Filler", Body: make([]byte, pairSegment/2)})
		require.NoError(t, err)
	}
}

// expireAll lets a limit take all messages so far. Only what is pending stays.
func expireAll(t *testing.T, store *rocketstore.Store) {
	_, end := store.Bounds()
	fillSegments(t, store, 3)
	done, err := store.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, err)
	require.Greater(t, done.LogStart, end)
}

func (k *keeping) hasTimers() bool { return k.line.version[0] == '5' }

func (k *keeping) realSettings() map[string]string {
	return map[string]string{"mapedFileSizeCommitLog": strconv.Itoa(pairSegment), "messageDelayLevel": keptWait.String()}
}

// create opens a new store of the broker's line.
func (k *keeping) create() *rocketstore.Store {
	var topics config.Topics
	for _, topic := range []string{"Audit", "Idle", "Jobs", timedTopic} {
		settings := config.NewTopic(topic)
		settings.ReadQueues, settings.WriteQueues = 1, 1
		topics.Table.Set(topic, settings)
	}
	store, err := rocketstore.Open(k.masterDir, &rocketstore.Options{
		Dialect: map[byte]string{'3': "3.1", '4': "4.9", '5': "5.3"}[k.line.version[0]], DelayLevels: keptWait.String(),
		SegmentSize: pairSegment, QueueSegmentSize: 60000, IndexSlots: 1000, IndexEntries: 4000,
	})
	require.NoError(k.t, err)
	require.NoError(k.t, store.SaveTable(&topics))
	return store
}

// newKeeping writes the store. Single jobs and timers survive a first pass. A second one keeps whole topics and a delayed message.
func newKeeping(s *shifts, kill bool) *keeping {
	k := &keeping{shifts: s, served: map[string][]string{}}
	t, ctx := s.t, s.t.Context()
	store := k.create()
	if k.hasTimers() {
		k.leaveJobsAndTimers(store)
	}
	for i := range 40 {
		res := k.put(store, "Audit", "line"+strconv.Itoa(i))
		if i == 10 {
			k.oldest = res.PhysicalOffset
		}
		if i%8 == 0 {
			fillSegments(t, store, 1)
		}
	}
	k.put(store, "Idle", "idle")
	k.put(store, timedTopic, "early")
	k.put(store, timedTopic, "delayed", message.PropertyDelay, "1")
	k.put(store, "Filler", "never", message.PropertyDelay, "1") // it leaves a gap in the level
	_, end := store.Bounds()
	fillSegments(t, store, 5)
	require.NoError(t, store.Trim(ctx, "Audit", 0, 10))
	fillSegments(t, store, 2)
	require.NoError(t, store.DeleteTopic(ctx, "Filler"))
	done, err := store.Expire(ctx, rocketstore.ExpireOptions{})
	require.NoError(t, err)
	require.Greater(t, done.LogStart, end)

	k.put(store, "Audit", "line40")
	k.put(store, timedTopic, "delayed-in-the-log", message.PropertyDelay, "1")
	if k.hasTimers() {
		k.put(store, timedTopic, "timer-in-the-log", in(keptWait)...)
		k.put(store, "Jobs", "unread")
	}
	store.SetConsumerOffset("Audit", "Readers", 0, 20)
	require.NoError(t, store.Checkpoint(ctx))
	for _, topic := range []string{"Audit", "Idle", "Jobs"} {
		k.served[topic] = servedBy(t, store, topic)
	}
	require.Len(t, k.served["Audit"], 31)
	if kill {
		require.NoError(t, errors.Join(store.SaveConsumerOffsets(), store.Abandon()))
	} else {
		require.NoError(t, store.Close(ctx))
	}
	return k
}

// in returns the property of a timer.
func in(d time.Duration) []string {
	return []string{message.PropertyTimerDeliverMillis, strconv.FormatInt(time.Now().Add(d).UnixMilli(), 10)}
}

func (k *keeping) put(store *rocketstore.Store, topic, body string, more ...string) rocketstore.PutResult {
	properties, err := message.NewProperties(append(more, message.PropertyKeys, body, message.PropertyUniqueKey, "u-"+body)...)
	require.NoError(k.t, err)
	res, err := store.Put(k.t.Context(), &message.Message{Topic: topic, Body: []byte(body), Properties: properties})
	require.NoError(k.t, err)
	return res
}

// leaveJobsAndTimers leaves open ones between finished ones, and ends one of each after they are kept.
func (k *keeping) leaveJobsAndTimers(store *rocketstore.Store) {
	t, ctx := k.t, k.t.Context()
	q, err := workqueue.Open(store, "Jobs", "kitchen", &workqueue.Options{Invisible: keptWait, BrokerName: "broker-a"})
	require.NoError(t, err)
	receive := func() *workqueue.Job {
		jobs, err := q.Receive(ctx, 1)
		require.NoError(t, err)
		return jobs[0]
	}
	take := func(body string) *workqueue.Job {
		k.put(store, "Jobs", body)
		return receive()
	}
	take("held")
	late := take("finished-late")
	require.NoError(t, take("finished").Ack(ctx))
	require.NoError(t, take("failed").Fail(ctx, errors.New("no paper"), keptWait))
	require.NoError(t, take("retried").Retry(ctx, 0))
	receive()
	require.NoError(t, take("finished-too").Ack(ctx))
	k.put(store, timedTopic, "timer", in(keptWait)...)
	require.NoError(t, store.CancelTimer(ctx, k.put(store, timedTopic, "cancelled", in(keptWait)...).PhysicalOffset))
	cancelledLate := k.put(store, timedTopic, "cancelled-late", in(keptWait)...)
	k.put(store, timedTopic, "far", in(60*time.Hour)...)
	expireAll(t, store)
	require.NoError(t, errors.Join(late.Ack(ctx), store.CancelTimer(ctx, cancelledLate.PhysicalOffset)))
}

// describe returns what a consumer must find unchanged.
func describe(r *commitlog.Record) string {
	return fmt.Sprintf("%d %s stored %d %q", r.QueueOffset, r.Body, r.StoreTimestamp, r.Properties)
}

func servedBy(t *testing.T, store *rocketstore.Store, topic string) (all []string) {
	q, _ := store.Queue(topic, 0)
	for r, err := range store.Messages(topic, 0, q.Min) {
		require.NoError(t, err)
		all = append(all, describe(&r))
	}
	return all
}

func (k *keeping) withStore(use func(*rocketstore.Store)) {
	store, err := rocketstore.Open(k.masterDir, nil)
	require.NoError(k.t, err)
	use(store)
	require.NoError(k.t, store.Close(k.t.Context()))
}

// records decodes the body of a response.
func (k *keeping) records(resp *remoting.Command) (all []commitlog.Record) {
	for b := resp.Body; len(b) > 0; {
		r, err := commitlog.Decode(b)
		require.NoError(k.t, err)
		all, b = append(all, r), b[r.Size:]
	}
	return all
}

// pull reads a topic from the broker as a new consumer does: from offset 0, and on from where each response says.
func (k *keeping) pull(topic string) (all []string) {
	for next := "0"; ; {
		resp, err := k.request(pairMaster, remoting.PullMessage, "consumerGroup=G topic="+topic+" queueId=0 queueOffset="+next+
			" maxMsgNums=8 sysFlag=4 commitOffset=0 suspendTimeoutMillis=0 subscription=* subVersion=0 expressionType=TAG", nil)
		require.NotNil(k.t, resp, "%v", err)
		for _, r := range k.records(resp) {
			all = append(all, describe(&r))
		}
		if resp.Code == remoting.PullNotFound {
			return all
		}
		require.NotContains(k.t, []string{next, ""}, resp.Fields.Get("nextBeginOffset"), "%v", err)
		next = resp.Fields.Get("nextBeginOffset")
	}
}

// requireServed compares what the real broker serves with what our store did.
func (k *keeping) requireServed() {
	t := k.t
	for topic, want := range k.served {
		require.Equal(t, want, k.pull(topic), topic)
	}
	require.Equal(t, "20", k.must(remoting.QueryConsumerOffset, "consumerGroup=Readers topic=Audit queueId=0").Fields.Get("offset"))
	keys := []string{"line10"}
	if k.line.version != "3.1.4" { // it has no index of unique keys
		keys = append(keys, "u-line10")
	}
	for _, key := range keys {
		now := time.Now()
		found := k.records(k.must(remoting.QueryMessage, fmt.Sprintf("topic=Audit key=%s maxNum=9 beginTimestamp=%d endTimestamp=%d",
			key, now.Add(-time.Hour).UnixMilli(), now.UnixMilli())))
		require.Len(t, found, 1, key)
		require.Equal(t, k.served["Audit"][0], describe(&found[0]))
	}
	_, err := k.request(pairMaster, remoting.ViewMessageByID, fmt.Sprint("topic=Audit offset=", k.oldest), nil)
	require.Error(t, err, "an old offset id must not find another message")
}

// requirePoppedOnce pops until some jobs have come. No other job may come, and the broker must have no further retry.
func (k *keeping) requirePoppedOnce(bodies ...string) {
	got := map[string]int{}
	pop := func() {
		resp, _ := k.request(pairMaster, remoting.PopMessage, "topic=Jobs consumerGroup=kitchen queueId=-1 initMode=0 maxMsgNums=8 "+
			"invisibleTime=600000 pollTime=0 order=false bornTime="+strconv.FormatInt(time.Now().UnixMilli(), 10), nil)
		require.NotNil(k.t, resp)
		for _, r := range k.records(resp) {
			got[string(r.Body)]++
		}
	}
	eventually(k.t, answerTime, k.master, "the jobs", func() bool {
		pop()
		return !slices.ContainsFunc(bodies, func(body string) bool { return got[body] == 0 })
	})
	for range 15 { // all deadlines lie within a second or two
		time.Sleep(200 * time.Millisecond)
		pop()
	}
	requireBodies(k.t, got, false, bodies...)
}

// requireOwed waits until our store has delivered some messages, and its timers and jobs.
func (k *keeping) requireOwed(store *rocketstore.Store, want []string) {
	t := k.t
	if k.hasTimers() {
		want = append(want, "timer", "timer-in-the-log")
		q, err := workqueue.Open(store, "Jobs", "kitchen", nil)
		require.NoError(t, err)
		var jobs []string
		eventually(t, answerTime, k.master, "the jobs", func() bool {
			more, err := q.TryReceive(t.Context(), 10)
			require.NoError(t, err)
			for _, j := range more {
				jobs = append(jobs, string(j.Message.Body))
				require.NoError(t, j.Ack(t.Context()))
			}
			return len(jobs) >= 4
		})
		require.ElementsMatch(t, []string{"held", "failed", "retried", "unread"}, jobs)
	}
	var got []string
	ctx, cancel := context.WithTimeout(t.Context(), answerTime)
	defer cancel()
	for r, err := range store.Tail(ctx, timedTopic, 0, 0) {
		require.NoError(t, err, "%v", got)
		got = append(got, string(r.Body))
		if len(got) == len(want) {
			break
		}
	}
	require.ElementsMatch(t, want, got)
}

// dataFiles returns the content of the log, the kept files, the queues and the index, by path.
func (k *keeping) dataFiles() map[string]string {
	all := map[string]string{}
	require.NoError(k.t, fs.WalkDir(os.DirFS(k.masterDir), ".", func(name string, e fs.DirEntry, err error) error {
		top, _, _ := strings.Cut(name, "/")
		if err != nil || e.IsDir() || !slices.Contains([]string{layout.CommitLog, layout.Queues, layout.Index}, top) {
			return err
		}
		b, err := os.ReadFile(filepath.Join(k.masterDir, name))
		all[name] = string(b)
		return err
	}))
	return all
}
