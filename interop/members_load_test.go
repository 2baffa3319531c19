//go:build interop

package interop_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	goconsumer "github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	goproducer "github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

const (
	loadTopic, loadGroup = "Orders", "PG_MEMBERS"
	loadQueues           = 4
	loadPause            = 25 * time.Millisecond // between two sends of one sender
)

// loadBody is a unique message body. Its first words say how to send it and how its transaction ends.
type loadBody string

func newLoadBody(sender string, n int) loadBody {
	kinds := []string{"plain", "tx-commit", "plain", "tx-rollback", "plain", "delayed", "plain", "tx-checked-commit", "tx-checked-rollback"}
	return loadBody(fmt.Sprintf("%s-%s-%d%s", kinds[n%len(kinds)], sender, n, strings.Repeat(".", n*37%700)))
}

func (b loadBody) is(word string) bool { return strings.Contains(string(b), word) }

// placed is a client's claim that a queue offset holds a body.
type placed struct {
	queue  int
	offset int64
	body   loadBody
}

// sendOnce sends a body without retries, so that a second copy in the store is the broker's fault.
type sendOnce func(loadBody) (placed, error)

// memberLoad is a paced load of several clients, and what the broker told them.
type memberLoad struct {
	*trio
	stopped    chan struct{}
	stopLoad   func()
	senders    sync.WaitGroup
	java       *javaProcess
	goConsumer rocketmq.PushConsumer

	mu       sync.Mutex
	acked    []placed
	consumed map[string][]placed      // by client
	since    time.Time                // when awaitAcks began
	firstAck map[string]time.Duration // by client, of the sends that began after since
	lastErr  map[string]error         // by client
}

func newMemberLoad(g *trio) *memberLoad {
	rlog.SetLogLevel("fatal")
	l := &memberLoad{
		trio: g, stopped: make(chan struct{}),
		consumed: map[string][]placed{}, firstAck: map[string]time.Duration{}, lastErr: map[string]error{},
	}
	l.stopLoad = sync.OnceFunc(func() {
		close(l.stopped)
		l.senders.Wait()
	})
	g.t.Cleanup(func() {
		l.stopLoad()
		if g.t.Failed() {
			g.t.Log("the last errors of the clients:", l.lastErr)
		}
	})
	return l
}

// run starts a client's senders and waits for its first acknowledgment.
func (l *memberLoad) run(client string, senders int, send sendOnce) {
	for i := range senders {
		l.senders.Go(func() {
			for n := i; ; n++ {
				began := time.Now()
				p, err := send(newLoadBody(client+strconv.Itoa(i), n))
				l.record(client, began, p, err)
				select {
				case <-l.stopped:
					return
				case <-time.After(loadPause):
				}
			}
		})
	}
	l.awaitAcks(client)
}

func (l *memberLoad) record(client string, began time.Time, p placed, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		if l.t.Context().Err() == nil { // the end of the test stops the clients
			l.lastErr[client] = err
		}
		return
	}
	l.acked = append(l.acked, p)
	if _, ok := l.firstAck[client]; !ok && began.After(l.since) {
		l.firstAck[client] = time.Since(l.since).Round(10 * time.Millisecond)
	}
}

// awaitAcks waits until a new send of each client is acknowledged, and returns how long each took.
func (l *memberLoad) awaitAcks(clients ...string) map[string]time.Duration {
	l.t.Helper()
	l.mu.Lock()
	l.since = time.Now()
	clear(l.firstAck)
	l.mu.Unlock()
	took := map[string]time.Duration{}
	for _, client := range clients {
		l.await("an acknowledgment for "+client, func() (ok bool) {
			l.mu.Lock()
			defer l.mu.Unlock()
			took[client], ok = l.firstAck[client]
			return ok
		})
	}
	return took
}

// byBody ends the transactions of our producer and of the Go client as their bodies say.
type byBody struct{}

func (byBody) Execute(_ context.Context, m *message.Message, _ producer.Result, _ any) (producer.TransactionState, error) {
	return outcomeOf(m.Body, true, producer.Unknown, producer.Rollback, producer.Commit), nil
}

func (byBody) Check(_ context.Context, m *message.Received) (producer.TransactionState, error) {
	return outcomeOf(m.Body, false, producer.Unknown, producer.Rollback, producer.Commit), nil
}

func (byBody) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	return outcomeOf(m.Body, true, primitive.UnkonwnState, primitive.RollbackMessageState, primitive.CommitMessageState)
}

func (byBody) CheckLocalTransaction(m *primitive.MessageExt) primitive.LocalTransactionState {
	return outcomeOf(m.Body, false, primitive.UnkonwnState, primitive.RollbackMessageState, primitive.CommitMessageState)
}

func outcomeOf[State any](body []byte, first bool, unknown, rollback, commit State) State {
	switch {
	case first && loadBody(body).is("checked"):
		return unknown
	case loadBody(body).is("rollback"):
		return rollback
	}
	return commit
}

func (l *memberLoad) ourClient() sendOnce {
	p, err := producer.New(&producer.Options{Group: loadGroup, NameServers: []string{l.names.addr}, Retries: -1, Listener: byBody{}})
	require.NoError(l.t, err)
	require.NoError(l.t, p.Start(l.t.Context()))
	l.t.Cleanup(func() { _ = p.Shutdown(context.Background()) })
	return func(body loadBody) (_ placed, err error) {
		m := &message.Message{Topic: loadTopic, Body: []byte(body)}
		if body.is("delayed") {
			m.Properties = message.Properties("DELAY\x011\x02")
		}
		var r producer.TransactionResult
		if body.is("tx") {
			r, err = p.SendInTransaction(l.t.Context(), m, nil)
		} else {
			r.Result, err = p.Send(l.t.Context(), m)
		}
		if err == nil && r.Status != producer.OK {
			err = fmt.Errorf("status %v", r.Status)
		}
		return placed{int(r.Queue.QueueID), r.QueueOffset, body}, err
	}
}

// javaClient starts a producer for one sender, and a consumer.
func (l *memberLoad) javaClient(line wireLine, routeEvery time.Duration) sendOnce {
	l.java = line.startJava(l.t, l.t.TempDir(), true, "rocketstore.interop.MembersDriver",
		l.names.addr, loadTopic, loadGroup, strconv.FormatInt(routeEvery.Milliseconds(), 10))
	return func(body loadBody) (placed, error) {
		p := placed{body: body}
		fmt.Fprintln(l.java.in, body)
		answer, err := l.java.out.ReadString('\n')
		if err != nil {
			return p, fmt.Errorf("%w: %s", err, l.java.log)
		}
		if _, err := fmt.Sscan(answer, &p.queue, &p.offset); err != nil {
			return p, fmt.Errorf("answer %q", answer)
		}
		return p, nil
	}
}

// goClient starts producers for one sender. The Go client's route interval is fixed at 30 s. With renew, a failed send
// therefore replaces the producers.
func (l *memberLoad) goClient(renew bool) sendOnce {
	var p *goProducers
	return func(body loadBody) (_ placed, err error) {
		if p == nil {
			if p, err = startGoProducers(l.names.addr); err != nil {
				return placed{}, err
			}
		}
		at, err := p.send(l.t.Context(), body)
		if err != nil && renew {
			_, _ = p.plain.Shutdown(), p.tx.Shutdown()
			p = nil
			time.Sleep(10 * loadPause)
		}
		return at, err
	}
}

type goProducers struct {
	plain rocketmq.Producer
	tx    rocketmq.TransactionProducer
}

func startGoProducers(namesrv string) (p *goProducers, err error) {
	options := func(group string) []goproducer.Option {
		return []goproducer.Option{
			goproducer.WithNameServer(primitive.NamesrvAddr{namesrv}), goproducer.WithGroupName(group), goproducer.WithRetry(0),
			goproducer.WithInstanceName(fmt.Sprint(group, time.Now().UnixNano())),
		}
	}
	p = &goProducers{}
	if p.plain, err = rocketmq.NewProducer(options("PG_PLAIN")...); err != nil {
		return nil, err
	}
	if p.tx, err = rocketmq.NewTransactionProducer(byBody{}, options(loadGroup)...); err != nil {
		return nil, err
	}
	if err := p.plain.Start(); err != nil {
		return nil, err
	}
	return p, p.tx.Start()
}

func (p *goProducers) send(ctx context.Context, body loadBody) (_ placed, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	m := primitive.NewMessage(loadTopic, []byte(body))
	if body.is("delayed") {
		m.WithDelayTimeLevel(1)
	}
	r := &primitive.TransactionSendResult{}
	if body.is("tx") {
		r, err = p.tx.SendMessageInTransaction(ctx, m)
	} else {
		r.SendResult, err = p.plain.SendSync(ctx, m)
	}
	if err != nil {
		return placed{}, err
	}
	if r.Status != primitive.SendOK {
		return placed{}, fmt.Errorf("status %v", r.Status)
	}
	return placed{r.MessageQueue.QueueId, r.QueueOffset, body}, nil
}

// renewGoConsumer replaces the Go consumer. The new one continues at the offsets that the leader has for its group.
func (l *memberLoad) renewGoConsumer() {
	allQueues := func(_, _ string, queues []*primitive.MessageQueue, _ []string) []*primitive.MessageQueue {
		return queues
	}
	receive := func(_ context.Context, messages ...*primitive.MessageExt) (goconsumer.ConsumeResult, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, m := range messages {
			l.consumed["go"] = append(l.consumed["go"], placed{m.Queue.QueueId, m.QueueOffset, loadBody(m.Body)})
		}
		return goconsumer.ConsumeSuccess, nil
	}
	if l.goConsumer != nil {
		_ = l.goConsumer.Shutdown() // its broker may be dead
	}
	l.await("a Go consumer", func() bool {
		c, err := rocketmq.NewPushConsumer(goconsumer.WithNameServer(primitive.NamesrvAddr{l.names.addr}), goconsumer.WithGroupName("CG_GO"),
			goconsumer.WithInstance(fmt.Sprint("c", time.Now().UnixNano())), goconsumer.WithStrategy(allQueues),
			goconsumer.WithConsumeFromWhere(goconsumer.ConsumeFromFirstOffset))
		require.NoError(l.t, err)
		require.NoError(l.t, c.Subscribe(loadTopic, goconsumer.MessageSelector{}, receive))
		l.goConsumer = c
		return c.Start() == nil
	})
}
