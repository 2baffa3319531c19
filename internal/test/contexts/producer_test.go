package contexts_test

import (
	"context"
	"errors"
	"testing/synctest"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/trace"
)

var producerRows = []row{
	{"producer.Producer.Start", waits, inCluster(func(c *cluster) trial {
		p := c.newProducer(producer.Options{})
		return does(p.Start, func() bool { return errOf(p.Send(c.t.Context(), newMessage("T", "d"))) == nil })
	})},
	{"producer.Producer.Send", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return errOf(p.Send(ctx, m))
	})},
	{"producer.Producer.SendTo", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return errOf(p.SendTo(ctx, m, queue))
	})},
	{"producer.Producer.SendSelect", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return errOf(p.SendSelect(ctx, m, producer.ByKey, 1))
	})},
	{"producer.Producer.SendBatch", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return errOf(p.SendBatch(ctx, []*message.Message{m}))
	})},
	{"producer.Producer.SendBatchTo", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return errOf(p.SendBatchTo(ctx, []*message.Message{m}, queue))
	})},
	{"producer.Producer.Oneway", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return p.Oneway(ctx, m)
	})},
	{"producer.Producer.OnewaySelect", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return p.OnewaySelect(ctx, m, producer.ByKey, 1)
	})},
	{"producer.Producer.Async", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return outcomeOf(func(done producer.Callback) error { return p.Async(ctx, m, done) })
	})},
	{"producer.Producer.AsyncTo", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return outcomeOf(func(done producer.Callback) error { return p.AsyncTo(ctx, m, queue, done) })
	})},
	{"producer.Producer.AsyncInOrder", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return outcomeOf(func(done producer.Callback) error { return p.AsyncInOrder(ctx, m, nil, nil, done) })
	})},
	{"producer.Producer.AsyncSelect", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return outcomeOf(func(done producer.Callback) error { return p.AsyncSelect(ctx, m, producer.ByKey, 1, done) })
	})},
	{"producer.Producer.AsyncBatch", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return outcomeOf(func(done producer.Callback) error { return p.AsyncBatch(ctx, []*message.Message{m}, done) })
	})},
	{"producer.Producer.SendInTransaction", refuses, sends(func(ctx context.Context, p *producer.Producer, m *message.Message) error {
		return errOf(p.SendInTransaction(ctx, m, nil))
	})},
	{"producer.Producer.SendInTransaction whose context ends in the local transaction", records, inCluster(func(c *cluster) trial {
		p := c.startProducer(producer.Options{Listener: committer{}})
		return does(func(ended context.Context) error {
			ctx, cancel := context.WithCancel(c.t.Context())
			defer cancel()
			_, err := p.SendInTransaction(ctx, newMessage("T", "d"), cancel)
			if err != nil {
				return err
			}
			return p.Shutdown(ended) // the outcome has no response, so it may still be in the connection's buffer
		}, c.has("T", "a b c d"))
	})},
	{"producer.Producer.Request", refuses, inCluster(func(c *cluster) trial {
		p := c.startProducer(producer.Options{})
		c.answerRequests(p)
		return does(func(ctx context.Context) error { return errOf(p.Request(ctx, newMessage("Questions", "d"))) }, c.has("Questions", "d"))
	})},
	{"producer.Producer.Probe", refuses, inCluster(func(c *cluster) trial {
		p := c.startProducer(producer.Options{})
		return reads(func(ctx context.Context) (bool, error) {
			_, err := p.Probe(ctx, queue.BrokerName)
			return err == nil, err
		})
	})},
	{"producer.Producer.Shutdown after a oneway send", records, inCluster(func(c *cluster) trial {
		p := c.startProducer(producer.Options{})
		return does(func(ctx context.Context) error {
			c.must(p.Oneway(c.t.Context(), newMessage("T", "d")))
			return p.Shutdown(ctx)
		}, func() bool { return c.isShutDown(p) && c.has("T", "a b c d")() })
	})},
	{"producer.Producer.Shutdown with a trace", records, inCluster(func(c *cluster) trial {
		p := c.startProducer(producer.Options{Trace: true, Dispatcher: c.newDispatcher()})
		res, err := p.Send(c.t.Context(), newMessage("T", "d"))
		c.must(err)
		return does(p.Shutdown, c.hasText(traceTopic, res.MessageID))
	})},
	{"producer.Producer.Shutdown with a pending send", interrupts, inCluster(func(c *cluster) trial {
		const silentBroker = "10.0.0.2:10911"
		c.net.Serve(silentBroker, ignoreSends)
		c.net.ServeNames("other:9876").Set("T", 1, "b", silentBroker)
		p := c.newProducer(producer.Options{NameServers: []string{"other:9876"}})
		c.must(p.Start(c.t.Context()))
		outcome := make(chan error, 1)
		c.must(p.Async(c.t.Context(), newMessage("T", "d"), func(_ producer.Result, err error) { outcome <- err }))
		return does(p.Shutdown, func() bool { return c.isShutDown(p) && errors.Is(<-outcome, producer.ErrClosed) })
	})},
	{"trace.Dispatcher.Start", waits, inCluster(func(c *cluster) trial {
		d := c.newDispatcher()
		d.Append(traceOf("sent"))
		return does(d.Start, func() bool {
			settle()
			return c.hasText(traceTopic, "sent")()
		})
	})},
	{"trace.Dispatcher.Shutdown", records, inCluster(func(c *cluster) trial {
		d := c.newDispatcher()
		c.must(d.Start(c.t.Context()))
		d.Append(traceOf("sent"))
		return does(d.Shutdown, func() bool { return c.hasText(traceTopic, "sent")() && !d.Append(traceOf("late")) })
	})},
}

// sends is the subject of a row that sends the message d to T.
func sends(send func(context.Context, *producer.Producer, *message.Message) error) subject {
	return inCluster(func(c *cluster) trial {
		p := c.startProducer(producer.Options{Listener: committer{}})
		stored := func() bool { return c.bodies("T") != "a b c" || c.bodies(names.HalfTopic) != "" }
		return does(func(ctx context.Context) error { return send(ctx, p, newMessage("T", "d")) }, stored)
	})
}

// outcomeOf returns the error that the callback of an asynchronous send receives.
func outcomeOf(start func(producer.Callback) error) error {
	outcome := make(chan error, 1)
	err := start(func(_ producer.Result, err error) { outcome <- err })
	if err != nil {
		return errors.New("the callback is never called: " + err.Error())
	}
	return <-outcome
}

func (c *cluster) newProducer(o producer.Options) *producer.Producer {
	o.Group, o.ClientOptions, o.Logger = "p", c.clientOptions(), silent
	p, err := producer.New(&o)
	c.must(err)
	c.t.Cleanup(func() { _ = p.Shutdown(context.Background()) }) // it may repeat the error of a row
	return p
}

// startProducer returns a producer that knows the broker and the route of T, so that a send need not wait for them.
func (c *cluster) startProducer(o producer.Options) *producer.Producer {
	p := c.newProducer(o)
	c.must(p.Start(c.t.Context()))
	c.must(errOf((*client.Client)(p.Client()).Route(c.t.Context(), "T", nil)))
	(*client.Client)(p.Client()).Heartbeat(c.t.Context())
	synctest.Wait()
	return p
}

func (c *cluster) isShutDown(p *producer.Producer) bool {
	_, err := p.Send(c.t.Context(), newMessage("T", "late"))
	return errors.Is(err, producer.ErrClosed) && !(*client.Client)(p.Client()).Connected(brokerAddr)
}

// answerRequests starts a consumer that replies to the messages of the topic Questions.
func (c *cluster) answerRequests(p *producer.Producer) {
	c.createTopic("Questions")
	o := c.consumerOptions(func(ctx context.Context, b *consumer.Batch) error {
		reply, err := producer.Reply(b.Messages[0], []byte("answer"))
		if err != nil {
			return err
		}
		return errOf(p.Send(ctx, reply))
	})
	o.Topics = map[string]string{"Questions": "*"}
	c.startConsumer(o)
}

const traceTopic = "Traces"

func (c *cluster) newDispatcher() trace.Dispatcher {
	c.createTopic(traceTopic)
	d, err := producer.NewDispatcher(&producer.Options{Group: "p", TraceTopic: traceTopic, ClientOptions: c.clientOptions()})
	c.must(err)
	c.t.Cleanup(func() { c.must(d.Shutdown(context.Background())) })
	return d
}

func traceOf(id string) trace.Record {
	return trace.Record{Kind: trace.Pub, Topic: "T", MessageID: id}
}

// ignoreSends is a broker that never answers a send.
func ignoreSends(_ context.Context, _ *remoting.Conn, req *remoting.Command) *remoting.Command {
	if req.Code == remoting.SendMessage || req.Code == remoting.SendMessageV2 {
		return nil
	}
	return req.Reply(remoting.Success)
}

// committer commits each transaction, but does not answer checks.
type committer struct{}

func (committer) Execute(_ context.Context, _ *message.Message, _ producer.Result, arg any) (producer.TransactionState, error) {
	if cancel, ok := arg.(context.CancelFunc); ok {
		cancel()
	}
	return producer.Commit, nil
}

func (committer) Check(context.Context, *message.Received) (producer.TransactionState, error) {
	return producer.Unknown, nil
}
