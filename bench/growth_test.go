//go:build linux

package bench_test

import (
	"context"
	"flag"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/workqueue"
)

var things = flag.Int("bench.things", 100, "the larger number of things in BenchmarkGrowth, and their number in BenchmarkIdle")

// kind is something of which a store or a broker may have many.
type kind struct {
	name     string
	times    int // a cheap kind has so many times more
	brokered bool
	add      func(p *population, i int)
}

var kinds = []kind{
	{"topics", 1, false, func(p *population, i int) { p.put(&message.Message{Topic: fmt.Sprint("T", i)}) }},
	{"workqueues", 1, false, (*population).addWaitingWorker},
	{"workqueues-from-end", 1, false, func(p *population, i int) { p.openQueue(i, workqueue.Options{FromEnd: true}) }},
	{"workqueues-with-jobs", 1, false, func(p *population, i int) { p.receive(p.openQueue(i, workqueue.Options{})) }},
	{"workqueues-ordered", 1, false, func(p *population, i int) { p.receive(p.openQueue(i, workqueue.Options{Ordered: true})) }},
	{"workqueues-priority", 1, false, func(p *population, i int) { p.receive(p.openQueue(i, workqueue.Options{Priority: true})) }},
	{"workqueues-closed", 1, false, (*population).addClosedQueue},
	{"cursors", 1, false, (*population).addWaitingCursor},
	{"timers", 100, false, (*population).addTimer},
	{"jobs", 100, false, (*population).addOpenJob},
	{"values", 100, false, (*population).addValue},
	{"broker-topics", 1, true, (*population).createTopic},
	{"broker-groups", 1, true, (*population).joinGroup},
	{"broker-pops", 1, true, (*population).pop},
	{"broker-connections", 1, true, (*population).connect},
}

// BenchmarkGrowth creates a number of things one by one, and then ten times as many. Each run includes a restart of the store.
// It reports the cost of the larger run, and how many times the cost of the smaller one that is. More than 10 is a fault.
func BenchmarkGrowth(b *testing.B) {
	onlyNamed(b)
	for _, k := range kinds {
		b.Run(k.name, func(b *testing.B) {
			var few, many cost
			for b.Loop() {
				few.add(b, func() { k.live(b, *things/10) })
				many.add(b, func() { k.live(b, *things) })
			}
			b.ReportMetric(0, "ns/op")
			for i, unit := range costUnits {
				b.ReportMetric(many[i]/float64(b.N), unit)
				b.ReportMetric(many[i]/max(few[i], 1e-3), "x-"+unit)
			}
		})
	}
}

// live creates n things, and restarts the store with its work queues.
func (k kind) live(b *testing.B, n int) {
	p := k.populate(b, n)
	p.stop()
	p.start(k.brokered)
	for i := range p.queues {
		p.openQueue(i, p.rules)
	}
	p.stop()
}

var costUnits = [...]string{"ms", "cpu-ms", "written-MB"}

// cost has a figure for each of costUnits.
type cost [len(costUnits)]float64

func (c *cost) add(b *testing.B, run func()) {
	runtime.GC()
	var before, after syscall.Rusage
	began := time.Now()
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &before))
	run()
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &after))
	c[0] += time.Since(began).Seconds() * 1e3
	c[1] += float64(after.Utime.Nano()+after.Stime.Nano()-before.Utime.Nano()-before.Stime.Nano()) / 1e6
	c[2] += float64(after.Oublock-before.Oublock) * 512 / 1e6
}

// population is a store, or a broker with a name server, that has many things of one kind. The topic Orders has one message.
type population struct {
	b       *testing.B
	dir     string
	store   *rocketstore.Store
	broker  *broker.Broker
	names   *namesrv.Server
	clients []*remoting.Client
	queues  map[int]*workqueue.Queue
	rules   workqueue.Options
	tasks   sync.WaitGroup
}

func (k kind) populate(b *testing.B, n int) *population {
	p := &population{b: b, dir: newDir(b), queues: map[int]*workqueue.Queue{}}
	p.start(k.brokered)
	if k.brokered {
		p.call(remoting.CreateTopic, "topic=Orders "+topicFields, "")
	}
	p.put(&message.Message{Topic: "Orders"})
	for i := range n * k.times {
		k.add(p, i)
	}
	return p
}

func (p *population) ok(err error) { fatal(p.b, err) }

func (p *population) start(brokered bool) {
	var err error
	if !brokered {
		p.store, err = rocketstore.Open(p.dir, &rocketstore.Options{Sync: rocketstore.SyncInterval})
		p.ok(err)
		return
	}
	ctx := p.b.Context()
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	p.ok(err)
	p.names, err = namesrv.New(&namesrv.Options{})
	p.ok(err)
	p.tasks.Go(func() { _ = p.names.Serve(ctx, l) })
	o := broker.Options{Name: "a", Port: -1, Dir: p.dir, AdvertisedIP: "127.0.0.1", NameServers: []string{l.Addr().String()}}
	o.Store.Sync = rocketstore.SyncInterval
	p.broker, err = broker.Start(ctx, &o)
	p.ok(err)
	p.store = p.broker.Store()
	p.connect(-1)
}

func (p *population) stop() {
	defer p.tasks.Wait()
	if p.broker == nil {
		p.ok(p.store.Close(context.Background()))
		return
	}
	for _, c := range p.clients {
		c.Close()
	}
	p.clients = nil
	p.ok(p.broker.Shutdown(context.Background()))
	p.ok(p.names.Shutdown(context.Background()))
}

func (p *population) put(m *message.Message) {
	_, err := p.store.Put(p.b.Context(), m)
	p.ok(err)
}

func (p *population) openQueue(i int, o workqueue.Options) *workqueue.Queue {
	o.Invisible = time.Hour
	q, err := workqueue.Open(p.store, "Orders", fmt.Sprint("g", i), &o)
	p.ok(err)
	p.queues[i], p.rules = q, o
	return q
}

func (p *population) receive(q *workqueue.Queue) *workqueue.Job {
	jobs, err := q.Receive(p.b.Context(), 1)
	p.ok(err)
	return jobs[0]
}

func (p *population) addWaitingWorker(i int) {
	q := p.openQueue(i, workqueue.Options{})
	p.ok(p.receive(q).Ack(p.b.Context()))
	p.tasks.Go(func() { _, _ = q.Receive(p.b.Context(), 1) }) // until the store closes
}

func (p *population) addClosedQueue(i int) {
	p.addWaitingWorker(i)
	p.ok(p.queues[i].Close(p.b.Context()))
}

func (p *population) addWaitingCursor(i int) {
	c := p.store.Cursor("Orders", fmt.Sprint("g", i), 0)
	for r, err := range c.Messages() {
		p.ok(err)
		p.ok(c.Commit(r))
	}
	p.tasks.Go(func() {
		for _, err := range c.Tail(p.b.Context()) {
			if err != nil { // the store has closed
				return
			}
		}
	})
}

func (p *population) addTimer(i int) {
	m := &message.Message{Topic: "Orders"}
	m.SetDeliverAt(time.Now().Add(time.Hour + time.Duration(i)*time.Millisecond))
	p.put(m)
}

func (p *population) addOpenJob(i int) {
	if i == 0 {
		p.openQueue(0, workqueue.Options{})
	}
	for n := 0; i%100 == 0 && n < 100; n++ {
		p.put(&message.Message{Topic: "Orders"})
	}
	p.receive(p.queues[0])
}

func (p *population) addValue(i int) {
	batch := p.store.NewBatch()
	batch.SetValue(fmt.Sprint("key", i), []byte("value"))
	_, err := batch.Commit(p.b.Context())
	p.ok(err)
}

// call sends a request on the newest connection. fields holds pairs such as a=b, separated by spaces.
func (p *population) call(code int32, fields, body string) {
	req := remoting.NewRequest(code)
	for pair := range strings.FieldsSeq(fields) {
		name, value, _ := strings.Cut(pair, "=")
		req.Fields = append(req.Fields, remoting.String(name, value))
	}
	req.Body = []byte(body)
	resp, err := p.clients[len(p.clients)-1].Call(p.b.Context(), p.broker.Addr(), req)
	p.ok(err)
	require.Zero(p.b, resp.Code, resp.Remark)
}

const topicFields = "defaultTopic=TBW102 readQueueNums=4 writeQueueNums=4 perm=6 topicFilterType=SINGLE_TAG order=false"

func (p *population) createTopic(i int) {
	p.call(remoting.CreateTopic, fmt.Sprintf("topic=T%d %s", i, topicFields), "")
}

func (p *population) joinGroup(i int) {
	if i%100 == 0 { // a connection may have only so many groups
		p.connect(i)
	}
	p.call(remoting.Heartbeat, "", fmt.Sprintf(`{"clientID":"c","consumerDataSet":[{"groupName":"g%d","consumeType":"CONSUME_PASSIVELY",
		"messageModel":"CLUSTERING","subscriptionDataSet":[{"topic":"Orders","subString":"*"}]}]}`, i))
	p.call(remoting.PullMessage, fmt.Sprintf("consumerGroup=g%d topic=Orders queueId=0 queueOffset=0 maxMsgNums=1 sysFlag=1 commitOffset=0", i), "")
}

func (p *population) pop(i int) {
	p.call(remoting.PopMessage, fmt.Sprintf("consumerGroup=g%d topic=Orders queueId=-1 maxMsgNums=1 invisibleTime=3600000 pollTime=0 initMode=0", i), "")
}

func (p *population) connect(i int) {
	c, err := remoting.NewClient(&remoting.ClientOptions{})
	p.ok(err)
	p.clients = append(p.clients, c)
	p.call(remoting.Heartbeat, "", fmt.Sprintf(`{"clientID":"c%d","producerDataSet":[{"groupName":"p%[1]d"}]}`, i))
}
