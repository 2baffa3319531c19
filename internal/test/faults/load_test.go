//go:build faults && linux

package faults_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/faults"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// Each way to send has a topic. Only Plain and Transaction use the producer's retries.
func topics() []string { return []string{"Plain", "Batch", "Delayed", "Transaction", "Orderly"} }

const queuesPerTopic = 2

// load is the clients of a run, and their history.
type load struct {
	*cluster
	producer  *producer.Producer
	consumers []*consumer.Consumer
	rpc       *remoting.Client
	loops     sync.WaitGroup
	quiet     atomic.Bool  // ends the loops
	numbers   atomic.Int64 // of messages
	decisions sync.Map     // the producer.TransactionState of each id

	mu       sync.Mutex
	history  faults.History
	consumed map[string]time.Duration // when each id first reached its consumer group
}

// bodyOf returns the body of a message, which follows from its id.
func bodyOf(id string) []byte { return bytes.Repeat([]byte(id+" "), 24) }

func idOf(body []byte) string {
	id, _, _ := bytes.Cut(body, []byte(" "))
	return string(id)
}

func placeOf(topic string, queue int32, offset int64) faults.Place {
	return faults.Place{Topic: topic, ID: queue, Offset: offset}
}

func readOf(at faults.Place, body []byte) faults.Read {
	return faults.Read{ID: idOf(body), At: at, Damaged: !bytes.Equal(body, bodyOf(idOf(body)))}
}

func (l *load) startClients() {
	var err error
	l.rpc, err = remoting.NewClient(&remoting.ClientOptions{})
	l.must(err)
	l.t.Cleanup(func() { l.rpc.Close() })
	l.createTopic("Locks", lockQueues)
	for _, topic := range append(topics(), "Filler") {
		l.createTopic(topic, queuesPerTopic)
	}
	l.producer, err = producer.New(&producer.Options{Group: "senders", NameServers: []string{l.names()}, Listener: l, CompressFrom: -1})
	l.must(err)
	l.must(l.producer.Start(l.t.Context()))
	for i := range 2 {
		l.startConsumer(i, &consumer.Options{Group: "concurrent"}, "Plain", "Batch", "Delayed", "Transaction")
		// Both orderly consumers want both queues, so only the locks keep them apart.
		both := consumer.Fixed{Queues: []consumer.Queue{queueOf("Orderly", 0), queueOf("Orderly", 1)}}
		l.startConsumer(i, &consumer.Options{Group: "orderly", Orderly: true, Strategy: both}, "Orderly")
		for _, topic := range topics() {
			l.repeat(100*time.Millisecond, func() { l.send(topic) })
		}
	}
	for i := range l.members() {
		l.repeat(lockEvery, func() { l.requestLocks(l.members()[i]) })
		at := placeOf("Plain", 0, 0) // followers and deposed leaders must not show what may still vanish
		l.repeat(200*time.Millisecond, func() { l.readOn(l.members()[i], &at) })
	}
	if l.retention {
		l.repeat(time.Second, l.expire)
	}
}

func queueOf(topic string, n int64) producer.Queue {
	return producer.Queue{Topic: topic, BrokerName: brokerName, QueueID: int32(n % queuesPerTopic)}
}

func (l *load) repeat(pause time.Duration, job func()) {
	l.loops.Go(func() {
		for ; !l.quiet.Load(); time.Sleep(pause) {
			job()
		}
	})
}

func (l *load) stopSending() {
	l.quiet.Store(true)
	l.loops.Wait()
}

func (l *load) stopClients() {
	l.stopSending()
	ctx, cancel := context.WithTimeout(l.t.Context(), 10*time.Second)
	defer cancel()
	for _, c := range l.consumers {
		_ = c.Close(ctx) // the group may be down
	}
	if l.producer != nil {
		_ = l.producer.Shutdown(ctx)
	}
}

func (l *load) startConsumer(number int, o *consumer.Options, topics ...string) {
	name := fmt.Sprint(o.Group, number)
	o.NameServers, o.From, o.ClientOptions.InstanceName, o.Topics = []string{l.names()}, consumer.FromFirst, name, map[string]string{}
	for _, topic := range topics {
		o.Topics[topic] = "*"
	}
	o.Listener = func(_ context.Context, b *consumer.Batch) error {
		r := readOf(placeOf(b.Queue.Topic, b.Queue.QueueID, b.Messages[0].QueueOffset), b.Messages[0].Body)
		r.Client, r.Orderly, r.From = name, o.Orderly, l.now()
		if o.Orderly {
			time.Sleep(2 * time.Millisecond) // so that two holders would overlap
		}
		r.To = l.now()
		l.mu.Lock()
		defer l.mu.Unlock()
		l.history.Reads = append(l.history.Reads, r)
		if l.consumed[r.ID] == 0 {
			l.consumed[r.ID] = r.From
		}
		return nil
	}
	c, err := consumer.Start(l.t.Context(), o)
	l.must(err)
	l.consumers = append(l.consumers, c)
}

func (l *load) send(topic string) {
	ctx, n, s := l.t.Context(), l.numbers.Add(1), faults.Send{Call: l.now(), Repeats: topic != "Batch" && topic != "Orderly"}
	next := func() *message.Message {
		id := fmt.Sprintf("%s-%d-%d", topic, n, len(s.IDs))
		s.IDs = append(s.IDs, id)
		return &message.Message{Topic: topic, Body: bodyOf(id)}
	}
	var r producer.Result
	var err error
	m := next()
	switch topic {
	case "Plain":
		r, err = l.producer.Send(ctx, m)
	case "Batch":
		r, err = l.producer.SendBatchTo(ctx, []*message.Message{m, next(), next()}, queueOf(topic, n))
	case "Transaction":
		var tx producer.TransactionResult
		tx, err = l.producer.SendInTransaction(ctx, m, n)
		r = tx.Result
	case "Delayed":
		m.SetDelayLevel(1)
		fallthrough
	default:
		r, err = l.producer.SendTo(ctx, m, queueOf(topic, n))
	}
	s.Return, s.Outcome = l.now(), l.outcomeOf(r, err)
	if err != nil {
		s.Error = err.Error()
	}
	if id, _, _ := strings.Cut(r.OffsetID, ","); len(id) > 16 {
		s.Physical, _ = strconv.ParseInt(id[len(id)-16:], 16, 64)
	}
	if topic == "Transaction" {
		if decision, _ := l.decisions.LoadOrStore(s.IDs[0], producer.Rollback); decision == producer.Rollback {
			s.Outcome = faults.Failed
		}
	} else if topic != "Delayed" && s.Outcome == faults.OK {
		s.At = new(placeOf(topic, r.Queue.QueueID, r.QueueOffset))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.history.Sends = append(l.history.Sends, s)
}

// outcomeOf takes the producer at its word.
func (l *load) outcomeOf(r producer.Result, err error) faults.Outcome {
	if err == nil && r.Status == producer.OK {
		return faults.OK
	}
	if e, ok := errors.AsType[*producer.SendError](err); err == nil || ok && e.MayBeStored {
		return faults.Unknown
	}
	return faults.Failed
}

// Execute rolls some transactions back, and leaves some to the broker's check.
func (l *load) Execute(_ context.Context, m *message.Message, _ producer.Result, arg any) (producer.TransactionState, error) {
	n, decision := arg.(int64), producer.Commit
	if n%3 == 0 {
		decision = producer.Rollback
	}
	l.decisions.Store(idOf(m.Body), decision)
	if n%7 == 0 {
		return producer.Unknown, nil
	}
	return decision, nil
}

func (l *load) Check(_ context.Context, m *message.Received) (producer.TransactionState, error) {
	if decision, ok := l.decisions.Load(idOf(m.Body)); ok {
		return decision.(producer.TransactionState), nil
	}
	return producer.Unknown, nil
}

// awaitSends waits until the group has acknowledged some new sends.
func (l *load) awaitSends() {
	since := l.now()
	l.await("sends succeed", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		count := 0
		for _, s := range l.history.Sends {
			if s.Call > since && s.Outcome == faults.OK {
				count++
			}
		}
		return count >= 50
	})
}

// awaitConsumers waits until every acknowledged message is consumed or has expired.
func (l *load) awaitConsumers() {
	var missing []string
	if !l.within(*patience, func() bool {
		start := l.status(l.awaitLeader()).LogStart
		l.mu.Lock()
		defer l.mu.Unlock()
		missing = nil
		for _, s := range l.history.Sends {
			for _, id := range s.IDs {
				if s.Outcome == faults.OK && s.Physical >= start && l.consumed[id] == 0 {
					missing = append(missing, id)
				}
			}
		}
		return missing == nil
	}) {
		l.failf("never consumed: %s", examples(missing))
	}
}
