package broker_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/client/pendingadmin"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// Each call, request and task of the store that takes many items runs with 10 and with 1,000 of them. The count has the syncs of all
// files and folders. TestVerbsShareTheirSyncs in storectl has the verbs, whose syncs only the kernel can count.
//
// A row prepares its items, and returns the work to count. Where 64 callers take one item each, 1,000 items need 16 rounds.
// A busy machine can split a round, so work of several goroutines has some slack.
var syncCounts = []struct {
	name         string
	at10, at1000 int64 // the most syncs
	prepare      func(b *bulk) (work func())
}{
	{"PutBatch", 1, 1, func(b *bulk) func() {
		return func() { b.must(b.store.PutBatch(b.ctx, b.messages(""))) }
	}},
	{"a batch of messages, ids, offsets and values", 1, 1, func(b *bulk) func() {
		b.commit(func(batch *rocketstore.Batch) { batch.SetValue("first", nil); batch.IfNew("first") })
		return func() {
			b.commit(func(batch *rocketstore.Batch) {
				for i, m := range b.messages("") {
					batch.Put(m)
					batch.IfNew(strconv.Itoa(i))
					batch.SetOffset("T", "reader", int32(i), 0)
					batch.SetValue(strconv.Itoa(i), nil)
				}
			})
		}
	}},
	{"a batch with AckIn", 1, 1, func(b *bulk) func() {
		jobs := b.receive()
		return func() {
			b.commit(func(batch *rocketstore.Batch) {
				for _, job := range jobs {
					job.AckIn(batch)
				}
			})
		}
	}},
	{"PutLoose and Sync", 1, 1, func(b *bulk) func() { return func() { b.fill("") } }},
	{"Ack and Sync", 9, 9, func(b *bulk) func() {
		jobs := b.receive()
		return func() {
			for _, job := range jobs[1:] {
				b.ok(job.Ack(b.ctx))
			}
			b.ok(b.store.Sync())
		}
	}},
	{"64 callers of Put", 4, 22, func(b *bulk) func() {
		messages := b.messages("")
		return b.byMany(func(i int) error { return errOf(b.store.Put(b.ctx, messages[i])) })
	}},
	{"64 callers of EndTransaction", 4, 22, func(b *bulk) func() {
		prepared := b.fill(preparedProperties)
		return b.byMany(func(i int) error {
			end := rocketstore.TransactionEnd{ProducerGroup: "PG", PreparedOffset: prepared[i].PhysicalOffset, Number: prepared[i].QueueOffset, Commit: true}
			return errOf(b.store.EndTransaction(b.ctx, end))
		})
	}},
	{"64 callers of CancelTimer", 4, 22, func(b *bulk) func() {
		timers := b.fill("TIMER_DELAY_SEC\x013600\x02")
		return b.byMany(func(i int) error { return b.store.CancelTimer(b.ctx, timers[i].PhysicalOffset) })
	}},
	{"pending commit", 4, 22, func(b *bulk) func() { return b.changePending(pendingadmin.Commit, preparedProperties) }},
	{"pending cancel", 4, 22, func(b *bulk) func() { return b.changePending(pendingadmin.Cancel, "TIMER_DELAY_SEC\x013600\x02") }},
	{"64 callers of Trim", 4, 62, func(b *bulk) func() {
		b.fill("")
		return b.byMany(func(i int) error { return b.store.Trim(b.ctx, "T", 0, int64(i+1)) })
	}},
	{"64 callers of Extend", 16, 35, func(b *bulk) func() {
		jobs := b.receive()
		return b.byMany(func(i int) error { return jobs[i].Extend(b.ctx, time.Hour) })
	}},
	{"64 callers of Retry", 22, 41, func(b *bulk) func() {
		jobs := b.receive()
		return b.byMany(func(i int) error { return jobs[i].Retry(b.ctx, 0) })
	}},
	{"64 callers of Cancel", 7, 62, func(b *bulk) func() {
		b.fill("")
		q := b.queue("G", nil)
		return b.byMany(func(i int) error { return q.Cancel(b.ctx, b.id(i)) })
	}},
	{"64 callers of Cancel for dead letters", 7, 62, func(b *bulk) func() {
		q := b.rejectAll()
		return b.byMany(func(i int) error { return q.Cancel(b.ctx, b.id(i)) })
	}},
	{"64 callers of RetryNow", 7, 62, func(b *bulk) func() {
		q := b.rejectAll()
		return b.byMany(func(i int) error { return q.RetryNow(b.ctx, b.id(i)) })
	}},
	{"Redrive", 1, 1, func(b *bulk) func() {
		b.rejectAll()
		return func() { b.must(b.store.ConsumerGroup("G").Redrive(b.ctx, "T")) }
	}},
	{"Reset of a group with recorded jobs", 8, 8, func(b *bulk) func() {
		b.receive()
		time.Sleep(2 * time.Second)
		return func() { b.ok(b.store.ConsumerGroup("G").Reset(b.ctx, "T", time.Time{})) }
	}},
	{"Delete of a group with recorded jobs", 14, 14, func(b *bulk) func() {
		b.receive()
		time.Sleep(2 * time.Second)
		return func() { b.ok(b.store.ConsumerGroup("G").Delete(b.ctx)) }
	}},
	{"Close of a queue with open jobs", 15, 15, func(b *bulk) func() {
		b.receive()
		return func() { b.ok(b.opened.Close(b.ctx)) }
	}},
	{"one worker with an order, and two jobs for each key", 4, 5, func(b *bulk) func() {
		for i, m := range b.messages("") {
			b.ok(m.SetOrderKey(strconv.Itoa(i % (b.n / 2))))
			b.must(b.store.PutLoose(b.ctx, m))
		}
		q := b.queue("G", &workqueue.Options{OrderByKey: true})
		return func() {
			for range b.n {
				jobs, err := q.Receive(b.ctx, 1)
				b.ok(err)
				b.ok(jobs[0].Ack(b.ctx))
			}
		}
	}},

	{"the ticks of groups that hold a job each", 29, 30, func(b *bulk) func() {
		var queues []*workqueue.Queue
		for i := range b.n {
			queues = append(queues, b.queue(fmt.Sprint("G", i), nil))
		}
		b.byMany(func(i int) error { return errOf(queues[i].Receive(b.ctx, 1)) })()
		return func() { b.until(func() bool { return b.next(timerTopic) >= int64(b.n) }) }
	}},
	{"jobs whose time is over", 17, 17, func(b *bulk) func() {
		b.receive()
		time.Sleep(29 * time.Second)
		return func() { b.until(func() bool { return b.next("%RETRY%G_T") >= int64(b.n) }) }
	}},
	{"timers that are due", 3, 3, func(b *bulk) func() {
		b.fill("TIMER_DELAY_SEC\x012\x02")
		return func() { b.until(func() bool { return b.next("T") > int64(b.n) }) }
	}},
	{"delayed messages that are due", 3, 3, func(b *bulk) func() {
		b.fill("DELAY\x012\x02")
		return func() { b.until(func() bool { return b.next("T") > int64(b.n) }) }
	}},
	{"a round of checks", 8, 45, func(b *bulk) func() {
		b.peer.admin(remoting.Success, remoting.Heartbeat, string(producerBeat("shop", "PG")))
		b.fill(preparedProperties)
		time.Sleep(checksEvery - 2*time.Second)
		return func() {
			b.until(func() bool { return (*assembly.Store)(b.store).Transactions().CheckStats().Asked >= int64(b.n) })
		}
	}},

	{"a batch of sends", 1, 1, func(b *bulk) func() {
		body := strings.Repeat(string(batchBody("x", "")), b.n)
		return b.requests(1, func(int) *remoting.Command {
			return outgoing{topic: "T", body: body}.request(remoting.SendBatchMessage)
		})
	}},
	{"sends of one connection", 3, 8, func(b *bulk) func() { return b.sends("") }},
	{"delayed sends of one connection", 4, 7, func(b *bulk) func() { return b.sends("DELAY\x019\x02") }},
	{"prepared sends of one connection", 4, 7, func(b *bulk) func() { return b.sends(preparedProperties) }},
	{"ends of transactions of one connection", 4, 7, func(b *bulk) func() {
		prepared := b.fill(preparedProperties)
		return b.requests(b.n, func(i int) *remoting.Command { return endOf(prepared[i].QueueOffset, prepared[i].PhysicalOffset, 8) })
	}},
	{"failed messages of one connection", 4, 7, func(b *bulk) func() {
		stored := b.fill("")
		retry := func(i int) *remoting.Command { return back(stored[i].PhysicalOffset, "CG", 9) }
		b.pop()
		b.requests(1, retry)() // it creates the retry topic
		return b.requests(b.n, retry)
	}},
	{"acknowledgements of one connection", 3, 6, func(b *bulk) func() {
		all := b.popAll()
		return b.requests(b.n, func(i int) *remoting.Command { return popRequest(remoting.AckMessage, all[i].receipt()...) })
	}},
	{"a batch of acknowledgements", 1, 3, func(b *bulk) func() {
		var entries []string
		for _, m := range b.popAll() {
			entries = append(entries, batchEntry("T", m.QueueOffset, "AQ==", m.fields))
		}
		return func() {
			b.peer.admin(remoting.Success, remoting.BatchAckMessage, `{"acks":[`+strings.Join(entries, ",")+`]}`)
			require.Zero(b.t, b.store.Stats().Jobs)
		}
	}},
}

func TestWorkThatComesTogetherSharesItsSyncs(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for _, row := range syncCounts {
		for n, most := range map[int]int64{10: row.at10, 1000: row.at1000} {
			t.Run(fmt.Sprint(row.name, "/", n), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := newBulk(t, n)
					syncs := b.count(row.prepare(b))
					require.Positive(t, syncs)
					require.LessOrEqual(t, syncs, most)
				})
			})
		}
	}
}

// yieldsPerSync makes a sync last until all other goroutines are blocked, on one processor. So the counts do not depend on the
// machine's speed. A sleep cannot do that: the simulated clock stands still while another goroutine waits for the sync's mutex.
const yieldsPerSync = 200

const (
	preparedProperties = "TRAN_MSG\x01true\x02PGROUP\x01PG\x02"
	timerTopic         = "rmq_sys_wheel_timer"
	checksEvery        = 20 * time.Second
)

// bulk is a broker with default options, and one message in its topic T.
type bulk struct {
	*world
	ctx    context.Context
	store  *rocketstore.Store
	peer   *peer
	opened *workqueue.Queue // the last one
	n      int              // of items

	counting atomic.Bool
	syncs    atomic.Int64
}

func newBulk(t *testing.T, n int) *bulk {
	b, o := &bulk{ctx: t.Context(), n: n}, small("4.9")
	o.Store.SegmentSize, o.Store.QueueSegmentSize, o.Store.NoIndex, o.Store.Checks.Every = 2<<20, 100_000, true, checksEvery
	o.Store.FS = faultfs.Wrap(o.Store.FS, func(c faultfs.Call) error {
		isSync := c.Op == faultfs.Sync || c.Op == faultfs.SyncRange || c.Op == faultfs.SyncDir
		if isSync && b.counting.Load() {
			b.syncs.Add(1)
			for range yieldsPerSync {
				runtime.Gosched()
			}
		}
		return c.Do()
	})
	b.world = newWorld(t, o)
	b.store, b.peer = b.broker.Store(), b.world.peer()
	b.peer.puts("T", "first")
	return b
}

// count returns the syncs of some work, without those that its preparation has left to the background.
func (b *bulk) count(work func()) int64 {
	b.ok(b.store.Checkpoint(b.ctx))
	synctest.Wait()
	b.counting.Store(true)
	defer b.counting.Store(false)
	work()
	return b.syncs.Load()
}

func (b *bulk) ok(err error) {
	b.t.Helper()
	require.NoError(b.t, err)
}

func (b *bulk) must(_ any, err error) {
	b.t.Helper()
	b.ok(err)
}

func errOf[T any](_ T, err error) error { return err }

func (b *bulk) messages(p message.Properties) (all []*message.Message) {
	for range b.n {
		all = append(all, &message.Message{Topic: "T", Body: []byte("x"), Properties: p})
	}
	return all
}

// fill stores a message for each item.
func (b *bulk) fill(p message.Properties) (all []rocketstore.PutResult) {
	for _, m := range b.messages(p) {
		res, err := b.store.PutLoose(b.ctx, m)
		b.ok(err)
		all = append(all, res)
	}
	b.ok(b.store.Sync())
	return all
}

func (b *bulk) changePending(verb string, p message.Properties) func() {
	store, request := (*assembly.Store)(b.store), &pendingadmin.Request{Verb: verb}
	for _, r := range b.fill(p) {
		request.Targets = append(request.Targets, pendingadmin.Target{
			PhysicalOffset: r.PhysicalOffset, StoreTimestamp: r.StoreTimestamp, StoreHost: r.StoreHost.String(),
		})
	}
	return func() {
		results, err := pendingadmin.Run(b.ctx, store, request)
		b.ok(err)
		require.Equal(b.t, slices.Repeat([]pendingadmin.Result{{Status: pendingadmin.Done}}, b.n), results)
	}
}

func (b *bulk) commit(add func(*rocketstore.Batch)) {
	batch := b.store.NewBatch()
	add(batch)
	b.must(batch.Commit(b.ctx))
}

// next returns the end of a topic's first queue.
func (b *bulk) next(topic string) int64 {
	info, _ := b.store.Queue(topic, 0)
	return info.Max
}

func (b *bulk) until(done func() bool) {
	require.Eventually(b.t, done, 10*time.Second, 50*time.Millisecond)
}

// byMany returns work in which 64 goroutines share the items.
func (b *bulk) byMany(do func(item int) error) func() {
	return func() {
		var callers sync.WaitGroup
		errs := make([]error, b.n)
		for first := range 64 {
			callers.Go(func() {
				for i := first; i < b.n; i += 64 {
					errs[i] = do(i)
				}
			})
		}
		callers.Wait()
		b.ok(errors.Join(errs...))
	}
}

func (b *bulk) queue(group string, o *workqueue.Options) *workqueue.Queue {
	q, err := workqueue.Open(b.store, "T", group, o)
	b.ok(err)
	b.opened = q
	return q
}

func (b *bulk) id(item int) workqueue.ID { return workqueue.ID{Offset: int64(item)} }

// receive returns an open job for each item.
func (b *bulk) receive() []*workqueue.Job {
	b.fill("")
	jobs, err := b.queue("G", nil).Receive(b.ctx, b.n)
	b.ok(err)
	require.Len(b.t, jobs, b.n)
	return jobs
}

// rejectAll returns a queue with a dead letter for each item.
func (b *bulk) rejectAll() *workqueue.Queue {
	for _, job := range b.receive() {
		b.ok(job.Reject(b.ctx))
	}
	return b.opened
}

func (b *bulk) pop() []popped { return b.peer.pop("queueId=0", "invisibleTime=60000") }

// popAll returns a popped message for each item, once the log knows them.
func (b *bulk) popAll() (all []popped) {
	b.fill("")
	for len(all) <= b.n {
		all = append(all, b.pop()...)
	}
	b.peer.ack(all[b.n])
	time.Sleep(2 * time.Second)
	return all[:b.n]
}

// requests returns work that sends some requests without waiting for their answers.
func (b *bulk) requests(n int, request func(item int) *remoting.Command) func() {
	return func() {
		var all []*remoting.Command
		for i := range n {
			all = append(all, request(i))
		}
		for _, resp := range b.together(all...) {
			require.Equal(b.t, remoting.Success, resp.Code, resp.Remark)
		}
	}
}

func (b *bulk) sends(p message.Properties) func() {
	return b.requests(b.n, func(int) *remoting.Command {
		return outgoing{topic: "T", body: "x", properties: p}.request(remoting.SendMessageV2)
	})
}
