package convert_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const (
	keptSegment = 32 << 10
	day         = 24 * time.Hour
)

// keeper is an open store on a fake clock. The messages of its topic Jobs last an hour, and those of the other topics for ever.
type keeper struct {
	*rocketstore.Store
	t    *testing.T
	dir  string
	opts rocketstore.Options
	now  *atomic.Int64                    // ms; only wait moves it
	sent map[string]rocketstore.PutResult // by body
}

// withKeeper runs a test with a new store.
func withKeeper(t *testing.T, o rocketstore.Options, test func(*testing.T, *keeper)) {
	t.Helper()
	o.SegmentSize, o.IndexSlots, o.IndexEntries, o.DelayLevels, o.DedupWindow = keptSegment, 100, 4000, "1s 2d", 30*day
	o.QueueSegmentSize, o.Retention.Every = 2000, 365*day
	o.Retention.TopicAge = func(topic string) time.Duration { return map[string]time.Duration{"Jobs": time.Hour}[topic] }
	dir := golden.TempDir(t)
	synctest.Test(t, func(t *testing.T) {
		k := &keeper{t: t, dir: dir, opts: o, sent: map[string]rocketstore.PutResult{}, now: new(atomic.Int64)}
		k.now.Store(time.Now().UnixMilli())
		k.opts.Now = k.now.Load
		k.open()
		defer func() { _ = k.Abandon() }() // most tests have closed it
		test(t, k)
	})
}

func (k *keeper) open() {
	var err error
	k.Store, err = rocketstore.Open(k.dir, &k.opts)
	require.NoError(k.t, err)
}

func (k *keeper) close() { require.NoError(k.t, k.Close(k.t.Context())) }

// wait lets the clock jump, and gives the services time to notice.
func (k *keeper) wait(d time.Duration) {
	k.now.Add(d.Milliseconds())
	time.Sleep(15 * time.Second)
}

// put stores a message whose key is its body.
func (k *keeper) put(topic, body string, changes ...func(*message.Message)) {
	properties, err := message.NewProperties(message.PropertyKeys, body, message.PropertyUniqueKey, "u-"+body)
	require.NoError(k.t, err)
	m := &message.Message{Topic: topic, Body: []byte(body), Properties: properties}
	for _, change := range changes {
		change(m)
	}
	res, err := k.Put(k.t.Context(), m)
	require.NoError(k.t, err)
	k.sent[body] = res
}

func (k *keeper) timed(after time.Duration) func(*message.Message) {
	return func(m *message.Message) { m.SetDeliverAt(time.UnixMilli(k.opts.Now()).Add(after)) }
}

func delayed(level int) func(*message.Message) {
	return func(m *message.Message) { m.SetDelayLevel(level) }
}

func keyed(key string) func(*message.Message) {
	return func(m *message.Message) { _ = m.SetOrderKey(key) }
}

func prepared(m *message.Message) {
	m.SysFlag = message.FlagPrepared
	m.Properties, _ = m.Properties.Set(message.PropertyProducerGroup, "PG")
}

// fill puts eight segments of the topic Filler.
func (k *keeper) fill() {
	for range 16 {
		_, err := k.Put(k.t.Context(), &message.Message{Topic: "Filler", Body: make([]byte, keptSegment/3)})
		require.NoError(k.t, err)
	}
}

// pass lets retention delete all segments so far.
func (k *keeper) pass() {
	_, end := k.Bounds()
	k.fill()
	require.NoError(k.t, k.DeleteTopic(k.t.Context(), "Filler"))
	done, err := k.Expire(k.t.Context(), rocketstore.ExpireOptions{})
	require.NoError(k.t, err)
	require.Greater(k.t, done.LogStart, end)
	require.FileExists(k.t, filepath.Join(k.dir, layout.KeptList))
}

// leap lets some queues whose records have all left the log continue five billion offsets later.
func (k *keeper) leap(queues ...names.Queue) {
	k.close()
	require.NoError(k.t, newdir.In(k.dir, func(fsys mappedfile.FS) error {
		table, err := ends.Load(fsys)
		for _, q := range queues {
			table.Raise(q.Topic, q.ID, 5e9)
			err = errors.Join(err, os.RemoveAll(filepath.Join(k.dir, layout.Queues, q.Topic, strconv.Itoa(int(q.ID)))))
		}
		return errors.Join(err, table.Save(fsys))
	}))
	k.open()
}

// convert converts the closed store, and returns the result. RocketMQ would repeat a message at a filler, so no queue may have one.
func (k *keeper) convert() *keeper {
	dir, report := run(k.t, k.dir, convert.Options{})
	require.Empty(k.t, report.Lost)
	require.True(k.t, report.Moved)
	left, err := filepath.Glob(filepath.Join(dir, layout.CommitLog, "kept*"))
	require.NoError(k.t, err)
	require.Empty(k.t, left)
	begun := map[names.Queue]bool{}
	for u, err := range open(k.t, dir).Queues(k.t.Context(), read.QueueFilter{}, finding.Ignore) {
		require.NoError(k.t, err)
		q := names.Queue{Topic: u.Topic, ID: u.QueueID}
		require.False(k.t, begun[q] && u.IsFiller(), "%v has a filler at %d", q, u.Index)
		begun[q] = !u.IsFiller()
	}
	return &keeper{t: k.t, dir: dir, opts: k.opts, sent: k.sent, now: k.now}
}

// both converts the store, and runs each step on the source and on the result. Three days pass between two steps.
func (k *keeper) both(steps ...func(*keeper)) {
	result := k.convert()
	k.open()
	result.open()
	require.NoError(k.t, result.Abandon()) // recovery must agree with the queues
	result.open()
	defer func() { _ = result.Abandon() }() // after a failure
	for i, step := range steps {
		if i > 0 {
			k.wait(3 * day)
		}
		step(k)
		step(result)
	}
	k.close()
	result.close()
}

// served returns the queue offset and the body of each message that a new consumer gets.
func (k *keeper) served(topic string) (all []string) {
	require.NoError(k.t, k.Checkpoint(k.t.Context()))
	q, _ := k.Queue(topic, 0)
	for r, err := range k.Messages(topic, 0, q.Min) {
		require.NoError(k.t, err)
		all = append(all, fmt.Sprintf("%d %s", r.QueueOffset, r.Body))
	}
	return all
}

// requireFound looks for a message by its old id and by its keys.
func (k *keeper) requireFound(topic, body string) {
	m, _, err := k.Lookup(k.sent[body].MessageID())
	require.NoError(k.t, err)
	require.Equal(k.t, []string{topic, body}, []string{m.Topic, string(m.Body)})
	for _, key := range []string{body, "u-" + body} {
		var times []int64
		for r, err := range k.Query(k.t.Context(), rocketstore.QueryRequest{Topic: topic, Key: key}) {
			require.NoError(k.t, err)
			times = append(times, r.StoreTimestamp)
		}
		require.Equal(k.t, []int64{k.sent[body].StoreTimestamp}, times, key)
	}
}

func (k *keeper) queue(group string, o workqueue.Options) *workqueue.Queue {
	o.Invisible = 2 * day
	q, err := workqueue.Open(k.Store, "Jobs", group, &o)
	require.NoError(k.t, err)
	return q
}

// take puts a job and receives it.
func (k *keeper) take(q *workqueue.Queue, body string, changes ...func(*message.Message)) *workqueue.Job {
	k.put("Jobs", body, changes...)
	return k.receive(q, body)
}

func (k *keeper) receive(q *workqueue.Queue, body string) *workqueue.Job {
	jobs, err := q.Receive(k.t.Context(), 1)
	require.NoError(k.t, err)
	require.Equal(k.t, body, string(jobs[0].Message.Body))
	return jobs[0]
}

// list describes the jobs in some states.
func (k *keeper) list(q *workqueue.Queue, states ...workqueue.State) (all []string) {
	for _, state := range states {
		for j, err := range q.List(k.t.Context(), state) {
			require.NoError(k.t, err)
			text := fmt.Sprintf("%v %v %s attempt %d %q", state, j.ID, j.Message.Body, j.Attempt, j.LastError)
			if !j.Due.IsZero() {
				text += " due " + j.Due.UTC().Format("Jan 2 15:04:05")
			}
			all = append(all, text)
		}
	}
	slices.Sort(all)
	return all
}

// finish acknowledges all jobs that come, and returns their bodies with their attempts.
func (k *keeper) finish(q *workqueue.Queue) (all []string) {
	for {
		jobs, err := q.TryReceive(k.t.Context(), 100)
		require.NoError(k.t, err)
		if len(jobs) == 0 {
			return all
		}
		for _, j := range jobs {
			all = append(all, fmt.Sprintf("%s %d", j.Message.Body, j.Attempt))
			require.NoError(k.t, j.Ack(k.t.Context()))
		}
	}
}

func TestKeptMessagesKeepTheirQueueOffsetsIDsAndKeys(t *testing.T) {
	for _, line := range []string{"3.1", "4.9", "5.3"} {
		t.Run(line, func(t *testing.T) {
			withKeeper(t, rocketstore.Options{Dialect: line, RecordCRC: line == "5.3"}, func(t *testing.T, k *keeper) {
				ctx := t.Context()
				for _, body := range []string{"a", "b", "c"} {
					k.put("Audit", body)
					k.put("Gone", "gone-"+body)
					k.wait(time.Second)
				}
				k.put("Idle", "idle")
				b := k.NewBatch()
				b.IfNew("once")
				b.SetValue("v", []byte("value"))
				b.SetOffset("Audit", "readers", 0, 1)
				_, err := b.Commit(ctx)
				require.NoError(t, errors.Join(err, k.Trim(ctx, "Audit", 0, 1)))
				k.pass()
				k.put("Audit", "d")
				k.pass()
				k.put("Audit", "e")
				k.SetConsumerOffset("Audit", "readers", 0, 3)
				require.NoError(t, errors.Join(k.Trim(ctx, "Audit", 0, 2), k.DeleteTopic(ctx, "Gone")))
				k.close()
				k.both(func(k *keeper) {
					k.put("Idle", "new")
					require.Equal(t, []string{"2 c", "3 d", "4 e"}, k.served("Audit"))
					require.Equal(t, []string{"0 idle", "1 new"}, k.served("Idle"))
					require.Empty(t, k.served("Gone"))
					if line != "3.1" { // it has no index of unique keys
						k.requireFound("Audit", "c")
						k.requireFound("Audit", "e")
					}
					_, _, err := k.Lookup(k.sent["a"].MessageID())
					require.ErrorIs(t, err, rocketstore.ErrNotFound)
					at, _ := k.ConsumerOffset("Audit", "readers", 0)
					require.EqualValues(t, 3, at)
					value, _, err := k.Value(ctx, "v")
					require.NoError(t, err)
					require.Equal(t, "value", string(value))
					k.requireDuplicate("once")
				})
			})
		})
	}
}

func (k *keeper) commitOnce(id string) error {
	b := k.NewBatch()
	b.IfNew(id)
	b.Put(&message.Message{Topic: "Once", Body: []byte(id)})
	_, err := b.Commit(k.t.Context())
	return err
}

func (k *keeper) requireDuplicate(id string) {
	require.ErrorIs(k.t, k.commitOnce(id), rocketstore.ErrDuplicate)
}

// end commits or rolls back the transaction of a body, by what its put has returned.
func (k *keeper) end(body string, commit bool) {
	_, err := k.EndTransaction(k.t.Context(), rocketstore.TransactionEnd{
		ProducerGroup: "PG", PreparedOffset: k.sent[body].PhysicalOffset, Number: k.sent[body].QueueOffset, Commit: commit,
	})
	require.NoError(k.t, err)
}

// commitOpen commits all open transactions.
func (k *keeper) commitOpen() {
	var all []rocketstore.TransactionEnd
	for tx, err := range k.OpenTransactions(k.t.Context()) {
		require.NoError(k.t, err)
		all = append(all, rocketstore.TransactionEnd{ProducerGroup: "PG", PreparedOffset: tx.PhysicalOffset, Number: tx.Number, Commit: true})
	}
	for _, end := range all {
		_, err := k.EndTransaction(k.t.Context(), end)
		require.NoError(k.t, err)
	}
}

func TestWhatWaitsInKeptFilesArrivesOnceAcrossGapsOfBillions(t *testing.T) {
	for _, kill := range []bool{false, true} {
		t.Run(fmt.Sprint("kill ", kill), func(t *testing.T) {
			withKeeper(t, rocketstore.Options{Dialect: "5.3"}, func(t *testing.T, k *keeper) {
				ctx := t.Context()
				k.put("Timed", "far", k.timed(2*day))
				k.put("Timed", "early", k.timed(time.Second))
				k.put("Timed", "delivered-later", k.timed(time.Hour))
				k.put("Timed", "cancelled", k.timed(2*day))
				k.put("Timed", "cancelled-later", k.timed(2*day))
				k.put("Gone", "timer-of-a-deleted-topic", k.timed(2*day))
				k.put("Delayed", "first", delayed(2))
				k.put("Filler", "gap", delayed(2))
				k.put("Delayed", "second", delayed(2))
				for _, body := range []string{"open", "ended", "ended-later", "rolled-back"} {
					k.put("Paid", body, prepared)
				}
				k.end("ended", true)
				require.NoError(t, k.commitOnce("old"))
				k.wait(time.Minute)
				k.pass()
				k.leap(names.Queue{Topic: names.TimerTopic}, names.Queue{Topic: names.ScheduleTopic, ID: 1}, names.Queue{Topic: names.HalfTopic},
					names.Queue{Topic: names.BatchTopic, ID: batchlog.TrailerQueue})
				k.wait(time.Hour)
				k.put("Timed", "new", k.timed(2*day))
				k.put("Delayed", "third", delayed(2))
				k.put("Paid", "open-too", prepared)
				require.Equal(t, int64(5e9), k.sent["open-too"].QueueOffset)
				k.end("ended-later", true)
				k.end("rolled-back", false)
				require.NoError(t, errors.Join(k.commitOnce("new"), k.CancelTimer(ctx, k.sent["cancelled"].PhysicalOffset), k.DeleteTopic(ctx, "Gone")))
				if kill {
					require.NoError(t, k.Abandon())
				} else {
					k.close()
				}
				k.both(func(k *keeper) {
					require.Equal(t, []string{"0 early", "1 delivered-later"}, k.served("Timed"))
					require.Empty(t, k.served("Delayed"))
					require.NoError(t, k.CancelTimer(ctx, k.sent["cancelled-later"].PhysicalOffset))
					require.ErrorIs(t, k.CancelTimer(ctx, k.sent["cancelled"].PhysicalOffset), rocketstore.ErrNotFound)
					k.commitOpen()
					k.requireDuplicate("old")
					k.requireDuplicate("new")
				}, func(k *keeper) {
					require.Equal(t, []string{"2 far", "3 new"}, k.served("Timed")[2:])
					require.Equal(t, []string{"0 first", "1 second", "2 third"}, k.served("Delayed"))
					require.Empty(t, k.served("Gone"))
					paid := k.served("Paid")
					require.Equal(t, []string{"0 ended", "1 ended-later"}, paid[:2])
					require.Len(t, paid, 4)
					require.ElementsMatch(t, []string{"open", "open-too"}, []string{paid[2][2:], paid[3][2:]})
				})
			})
		})
	}
}

func TestDelayedMessagesThatHaveArrivedFromAKeptFileDoNotReturn(t *testing.T) {
	withKeeper(t, rocketstore.Options{}, func(t *testing.T, k *keeper) {
		k.put("Delayed", "first", delayed(2))
		k.put("Filler", "gap", delayed(2))
		k.wait(day)
		k.put("Delayed", "second", delayed(2))
		k.pass()
		k.wait(day + time.Hour)
		k.close()
		k.both(func(k *keeper) { require.Equal(t, []string{"0 first"}, k.served("Delayed")) },
			func(k *keeper) { require.Equal(t, []string{"0 first", "1 second"}, k.served("Delayed")) })
	})
}

func TestTheStateTableFollowsTheMovedRecords(t *testing.T) {
	withKeeper(t, rocketstore.Options{Dialect: "3.1", StateSegmentSize: 2400, RedoSegmentSize: 2000}, func(t *testing.T, k *keeper) {
		k.put("Paid", "kept", prepared)
		k.end("kept", true)
		k.pass()
		for _, body := range []string{"committed", "open", "rolled-back"} {
			k.put("Paid", body, prepared)
		}
		k.end("committed", true)
		k.end("rolled-back", false)
		k.close()
		_, err := convert.Store(t.Context(), open(t, k.dir), k.dir+".new", &convert.Options{Dialect: "4.9"})
		require.ErrorContains(t, err, "a 3.1 store keeps its line")
		k.both(func(k *keeper) {
			k.commitOpen()
			require.Equal(t, []string{"0 kept", "1 committed", "2 open"}, k.served("Paid"))
		})
	})
}

func TestOpenJobsOfKeptFilesKeepTheirIDsDeadlinesAndAttempts(t *testing.T) {
	withKeeper(t, rocketstore.Options{Dialect: "5.3"}, func(t *testing.T, k *keeper) {
		ctx := t.Context()
		q := k.queue("workers", workqueue.Options{BrokerName: "own"})
		k.take(q, "held")
		finishedLater := k.take(q, "finished-later")
		require.NoError(t, k.take(q, "done").Ack(ctx))
		require.NoError(t, k.take(q, "failed").Fail(ctx, errors.New("no paper"), 2*day))
		require.NoError(t, k.take(q, "postponed").Postpone(ctx, 2*day))
		require.NoError(t, k.take(q, "retried").Retry(ctx, 0))
		k.receive(q, "retried")
		require.NoError(t, k.take(q, "done-too").Ack(ctx))
		other := k.queue("others", workqueue.Options{})
		k.receive(other, "held")
		k.finish(other)
		k.wait(2 * time.Hour)
		k.pass()
		require.NoError(t, finishedLater.Ack(ctx))
		k.leap(names.Queue{Topic: "Jobs"})
		k.put("Jobs", "unread")
		k.close()
		k.both(func(k *keeper) {
			require.Equal(t, []string{"5000000000 unread"}, k.served("Jobs"))
			m, _, err := k.Lookup(k.sent["held"].MessageID())
			require.NoError(t, err)
			require.Equal(t, "held", string(m.Body))
			q := k.queue("workers", workqueue.Options{})
			require.Equal(t, []string{
				`retrying 0:3 failed attempt 1 "no paper" due Jan 3 00:00:00`,
				`retrying 0:4 postponed attempt 0 "" due Jan 3 00:00:00`,
				`running 0:0 held attempt 1 "" due Jan 3 00:00:00`,
				`running 0:5 retried attempt 2 "" due Jan 3 00:00:00`,
			}, k.list(q, workqueue.Running, workqueue.Retrying))
			require.Equal(t, []string{"unread 1"}, k.finish(q))
			require.NoError(t, q.Close(ctx))
		}, func(k *keeper) {
			require.ElementsMatch(t, []string{"held 2", "failed 2", "postponed 1", "retried 3"}, k.finish(k.queue("workers", workqueue.Options{})))
			require.ElementsMatch(t, []string{"held 2", "unread 1"}, k.finish(k.queue("others", workqueue.Options{})))
		})
	})
}

func TestJobsWhoseCheckPointsAreKeptInTheReviveQueueComeOnce(t *testing.T) {
	withKeeper(t, rocketstore.Options{Dialect: "5.3"}, func(t *testing.T, k *keeper) {
		q := k.queue("workers", workqueue.Options{})
		for i := range 6 {
			job := k.take(q, fmt.Sprint("job", i))
			k.wait(time.Millisecond)
			if i%2 == 1 {
				require.NoError(t, job.Ack(t.Context()))
			}
		}
		k.wait(2*day - 100*time.Millisecond) // a check point leaves the timer a second before its deadline
		k.pass()
		revive := names.Queue{Topic: names.RevivePrefix + "DefaultCluster"}
		require.NotEmpty(t, open(t, k.dir).KeptOf(revive.Topic, 0).Runs)
		k.leap(revive)
		k.close()
		k.both(func(k *keeper) { require.Empty(t, k.served("Jobs")) }, func(k *keeper) {
			require.ElementsMatch(t, []string{"job0 2", "job2 2", "job4 2"}, k.finish(k.queue("workers", workqueue.Options{})))
		})
	})
}

func TestMarksAboutMessagesThatALimitHasTakenAreNoDifference(t *testing.T) {
	withKeeper(t, rocketstore.Options{Dialect: "5.3"}, func(t *testing.T, k *keeper) {
		q := k.queue("workers", workqueue.Options{})
		k.take(q, "held")
		k.wait(time.Second)
		k.put("Jobs", "unread")
		k.put("Jobs", "cancelled")
		require.NoError(t, q.Cancel(t.Context(), workqueue.ID{Offset: 2}))
		k.fill()
		_, err := k.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Force: true})
		require.NoError(t, err)
		k.close()
		k.both(func(k *keeper) { k.put("Jobs", "new") }, func(k *keeper) {
			require.Equal(t, []string{"3 new"}, k.served("Jobs"))
			require.ElementsMatch(t, []string{"held 2", "new 1"}, k.finish(k.queue("workers", workqueue.Options{})))
		})
	})
}

func TestOrderedJobsOfKeptFilesKeepTheirOrder(t *testing.T) {
	for name, o := range map[string]workqueue.Options{"by queue": {Ordered: true}, "by key": {OrderByKey: true}} {
		t.Run(name, func(t *testing.T) {
			withKeeper(t, rocketstore.Options{Dialect: "5.3"}, func(t *testing.T, k *keeper) {
				q := k.queue("workers", o)
				require.NoError(t, k.take(q, "a0", keyed("a")).Ack(t.Context()))
				require.NoError(t, k.take(q, "a1", keyed("a")).Retry(t.Context(), 2*day))
				k.put("Jobs", "a2", keyed("a"))
				k.put("Jobs", "a3", keyed("a"))
				require.Empty(t, k.finish(q))
				k.wait(2 * time.Hour)
				k.pass()
				k.put("Jobs", "a4", keyed("a"))
				before := k.served("Jobs")
				k.close()
				k.both(func(k *keeper) {
					require.Equal(t, before, k.served("Jobs"))
					q := k.queue("workers", o)
					require.Empty(t, k.finish(q))
					require.NoError(t, q.Close(t.Context()))
				}, func(k *keeper) {
					require.Equal(t, []string{"a1 2", "a2 1", "a3 1", "a4 1"}, k.finish(k.queue("workers", o)))
				})
			})
		})
	}
}

func TestABacklogThatIsKeptAloneKeepsItsOrderAndItsTrim(t *testing.T) {
	for trimTo, want := range map[int64][]string{0: {"a1 1", "a2 1", "a3 1"}, 2: {"a2 1", "a3 1"}} {
		withKeeper(t, rocketstore.Options{Dialect: "5.3"}, func(t *testing.T, k *keeper) {
			o := workqueue.Options{Ordered: true}
			expire := func() {
				k.fill()
				_, err := k.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Force: true})
				require.NoError(t, err)
			}
			blocker := k.take(k.queue("workers", o), "blocks")
			k.put("Jobs", "a1")
			k.put("Jobs", "a2")
			expire()
			require.NoError(t, blocker.Ack(t.Context()))
			k.put("Jobs", "taken")
			expire()
			k.put("Jobs", "a3")
			require.NoError(t, k.Trim(t.Context(), "Jobs", 0, trimTo))
			k.close()
			k.both(func(k *keeper) { require.Equal(t, []string{"4 a3"}, k.served("Jobs")) }, func(k *keeper) {
				require.Equal(t, want, k.finish(k.queue("workers", o)))
			})
		})
	}
}

func TestKeptDeadLettersStayDead(t *testing.T) {
	withKeeper(t, rocketstore.Options{Dialect: "5.3", Retention: rocketstore.Retention{RefuseWhenFull: true}}, func(t *testing.T, k *keeper) {
		ctx := t.Context()
		q := k.queue("workers", workqueue.Options{})
		for i := range 4 {
			require.NoError(t, k.take(q, fmt.Sprint("job", i)).RejectFor(ctx, errors.New("bad")))
		}
		require.NoError(t, q.Cancel(ctx, workqueue.ID{Offset: 1}))
		k.pass()
		_, err := k.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, errors.Join(err, q.Cancel(ctx, workqueue.ID{Offset: 2})))
		require.Len(t, k.served(names.DeadLetterPrefix+"workers"), 4)
		k.close()
		k.both(func(k *keeper) {
			q := k.queue("workers", workqueue.Options{})
			require.Equal(t, []string{`dead 0:0 job0 attempt 1 "bad"`, `dead 0:3 job3 attempt 1 "bad"`}, k.list(q, workqueue.Dead))
			require.Empty(t, k.finish(q))
			_, err := k.ConsumerGroup("workers").Redrive(ctx, "Jobs")
			require.NoError(t, err)
			require.Equal(t, []string{"job0 1", "job3 1"}, k.finish(q))
		})
	})
}

func TestADeadLetterThatIsKeptOnlyAsAJobOfAnotherGroupStaysDead(t *testing.T) {
	withKeeper(t, rocketstore.Options{Dialect: "5.3"}, func(t *testing.T, k *keeper) {
		const letters = names.DeadLetterPrefix + "workers"
		k.close()
		k.opts.Retention.TopicAge = func(string) time.Duration { return time.Hour }
		k.opts.Retention.MaxAge = 2 * time.Hour // no other rule takes a dead letter
		k.open()
		q := k.queue("workers", workqueue.Options{})
		for _, body := range []string{"held", "done"} {
			require.NoError(t, k.take(q, body).RejectFor(t.Context(), errors.New("bad")))
		}
		operators, err := workqueue.Open(k.Store, letters, "operators", &workqueue.Options{Invisible: 2 * day})
		require.NoError(t, err)
		k.receive(operators, "held")
		require.NoError(t, k.receive(operators, "done").Ack(t.Context()))
		k.wait(3 * time.Hour)
		k.pass()
		require.Empty(t, k.served(letters))
		k.close()
		k.both(func(k *keeper) {
			require.Equal(t, []string{`dead 0:0 held attempt 1 "bad"`}, k.list(k.queue("workers", workqueue.Options{}), workqueue.Dead))
		})
	})
}

func TestARecordThatIsKeptForOneOfItsQueuesDoesNotReturnToTheOther(t *testing.T) {
	withKeeper(t, rocketstore.Options{Dialect: "5.3", RecordCRC: true}, func(t *testing.T, k *keeper) {
		const trimmed, whole, empty = "%LMQ%trimmed", "%LMQ%whole", "%LMQ%empty"
		for _, body := range []string{"a", "b", "c"} {
			k.put("Audit", body, func(m *message.Message) { require.NoError(t, m.SetLightQueues(trimmed, whole)) })
		}
		k.put("Empty", "d", func(m *message.Message) { require.NoError(t, m.SetLightQueues(whole)) })
		k.put("Whole", "e", func(m *message.Message) { require.NoError(t, m.SetLightQueues(empty)) })
		for topic, before := range map[string]int64{"Audit": 1, trimmed: 2, "Empty": 1, empty: 1} {
			require.NoError(t, k.Trim(t.Context(), topic, 0, before))
		}
		k.pass()
		k.close()
		k.both(func(k *keeper) {
			require.Equal(t, []string{"1 b", "2 c"}, k.served("Audit"))
			require.Equal(t, []string{"2 c"}, k.served(trimmed))
			require.Equal(t, []string{"0 a", "1 b", "2 c", "3 d"}, k.served(whole))
			require.Equal(t, []string{"0 e"}, k.served("Whole"))
			require.Empty(t, append(k.served("Empty"), k.served(empty)...))
			k.put("Empty", "f")
			require.Equal(t, []string{"1 f"}, k.served("Empty"))
		})
	})
}

func TestRecordsThatAnInterruptedPassHasLeftTwiceAreConvertedOnce(t *testing.T) {
	withKeeper(t, rocketstore.Options{Dialect: "5.3"}, func(t *testing.T, k *keeper) {
		k.put("Audit", "a")
		k.put("Timed", "first", k.timed(day))
		k.pass()
		k.put("Audit", "b")
		k.put("Timed", "second", k.timed(2*day))
		k.fill()
		require.NoError(t, k.DeleteTopic(t.Context(), "Filler"))
		k.close()
		crashed := filepath.Join(golden.TempDir(t), "crashed")
		require.NoError(t, os.CopyFS(crashed, os.DirFS(k.dir)))
		k.open()
		done, err := k.Expire(t.Context(), rocketstore.ExpireOptions{})
		require.NoError(t, err)
		require.Greater(t, done.LogStart, k.sent["second"].PhysicalOffset)
		k.close()
		files, _ := filepath.Glob(filepath.Join(k.dir, layout.CommitLog, "kept*"))
		for _, file := range files {
			require.NoError(t, os.Rename(file, filepath.Join(crashed, layout.CommitLog, filepath.Base(file))))
		}
		k.dir = crashed
		list, err := kept.ReadList(open(t, crashed).Mapped())
		require.NoError(t, err)
		require.EqualValues(t, 2, list.Queues[names.Queue{Topic: "Audit"}].End())
		k.both(func(k *keeper) { require.Empty(t, k.served("Timed")) }, func(k *keeper) {
			require.Equal(t, []string{"0 a", "1 b"}, k.served("Audit"))
			require.Equal(t, []string{"0 first", "1 second"}, k.served("Timed"))
		})
	})
}

func TestADamagedOrMissingKeptFileStopsTheConversion(t *testing.T) {
	for name, damage := range map[string]func(t *testing.T, dir string, f kept.File) (file string){
		"missing file": func(t *testing.T, dir string, f kept.File) string {
			require.NoError(t, os.Remove(filepath.Join(dir, f.Name())))
			return f.Name()
		},
		"short file": func(t *testing.T, dir string, f kept.File) string {
			require.NoError(t, os.Truncate(filepath.Join(dir, f.Name()), f.Bytes))
			return f.Name()
		},
		"first record": func(t *testing.T, dir string, f kept.File) string {
			overwrite(t, filepath.Join(dir, f.Name()), 40, []byte("damage"))
			return f.Name()
		},
		"last record": func(t *testing.T, dir string, f kept.File) string {
			overwrite(t, filepath.Join(dir, f.Name()), f.Bytes-6, []byte("damage"))
			return f.Name()
		},
		"row": func(t *testing.T, dir string, f kept.File) string {
			overwrite(t, filepath.Join(dir, f.Name()), f.Bytes, []byte("damage"))
			return f.Name()
		},
		"missing list": func(t *testing.T, dir string, _ kept.File) string {
			require.NoError(t, os.Remove(filepath.Join(dir, layout.KeptList)))
			return layout.KeptList
		},
		"damaged list": func(t *testing.T, dir string, _ kept.File) string {
			require.NoError(t, os.Truncate(filepath.Join(dir, layout.KeptList), 20))
			return layout.KeptList
		},
	} {
		t.Run(name, func(t *testing.T) {
			withKeeper(t, rocketstore.Options{Dialect: "5.3"}, func(t *testing.T, k *keeper) {
				k.put("Audit", "a")
				k.put("Delayed", "b", delayed(2))
				k.put("Timed", "c", k.timed(day))
				k.pass()
				k.close()
				list, err := open(t, k.dir).Kept()
				require.NoError(t, err)
				file, to := damage(t, k.dir, list.Files[0]), filepath.Join(golden.TempDir(t), "plain")
				_, err = convert.Store(t.Context(), open(t, k.dir), to, nil)
				require.ErrorContains(t, err, file)
				require.ErrorContains(t, err, "run storectl check")
				require.NoDirExists(t, to)
				require.NoDirExists(t, to+".partial")
			})
		})
	}
}

func TestTheResultStillForbidsKeptFiles(t *testing.T) {
	withKeeper(t, rocketstore.Options{}, func(t *testing.T, k *keeper) {
		k.put("Audit", "a")
		k.pass()
		k.close()
		k.opts.Retention.NoKeptFiles = true
		k.open()
		k.close()
		require.True(t, open(t, k.convert().dir).Marker().NoKeptFiles)
	})
}

func TestATimedJobThatWasKeptAloneKeepsItsIDAndName(t *testing.T) {
	withKeeper(t, rocketstore.Options{RecordCRC: true}, func(t *testing.T, k *keeper) {
		q := k.queue("workers", workqueue.Options{})
		put := func(name string, after time.Duration) workqueue.ID {
			id, err := q.Put(t.Context(), &message.Message{Body: []byte(name)}, &workqueue.PutOptions{Name: name, At: time.UnixMilli(k.opts.Now()).Add(after)})
			require.NoError(t, err)
			return id
		}
		ids := map[string]workqueue.ID{"running": put("running", time.Second), "scheduled": put("scheduled", day)}
		k.wait(time.Minute)
		k.receive(q, "running")
		require.NoError(t, k.take(q, "finished").Ack(t.Context()))
		k.wait(2 * time.Hour)
		k.pass()
		k.close()
		requireIDs := func(k *keeper) {
			q := k.queue("workers", workqueue.Options{})
			for name, id := range ids {
				job, err := q.Get(t.Context(), id)
				require.NoError(t, err)
				require.Equal(t, []any{id, name}, []any{job.ID, job.Name})
				require.NotEqual(t, workqueue.Finished, job.State)
			}
			require.NoError(t, q.Close(t.Context()))
		}
		k.both(requireIDs, requireIDs)
	})
}
