package operate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/rocketstoretest"
)

// demoTime bounds the network step.
const demoTime = 30 * time.Second

// serve starts a name server and a broker in this process, then sends and consumes through them.
func (d *demo) serve(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, demoTime)
	defer cancel()
	d.title("A name server and a broker, in this process, on loopback")
	o := broker.Options{Name: "demo", Dir: d.dir + "-broker", Store: d.opts}
	o.Store.SegmentSize = 1 << 20
	cluster, err := rocketstoretest.Open(ctx, &rocketstoretest.Options{Broker: o})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close(ctx)) }()
	d.say("name server on %s, broker on %s; its store is in %s", cluster.NameServerAddr(), cluster.BrokerAddr(), o.Dir)
	return d.exchange(ctx, cluster.NameServerAddr())
}

// exchange sends a few messages and consumes them.
func (d *demo) exchange(ctx context.Context, namesrvAddr string) error {
	const topic, sends = "Greetings", 3
	names := []string{namesrvAddr}
	if err := d.greet(ctx, names, topic, sends); err != nil {
		return err
	}
	c, err := consumer.Start(ctx, &consumer.Options{
		NameServers: names, Group: demoGroup, From: consumer.FromFirst, Topics: map[string]string{topic: "hello"},
	})
	if err != nil {
		return err
	}
	n := 0
	reading, enough := context.WithCancel(ctx)
	defer enough()
	for m, err := range c.Messages(reading) {
		if err != nil {
			d.say("not yet: %v", err) // the consumer retries
			continue
		}
		d.say("consumed %q: queue %d, offset %d", m.Body, m.QueueID, m.QueueOffset)
		n++
		if n == sends {
			enough() // the loop must continue once more to acknowledge this message
		}
	}
	if n < sends {
		err = fmt.Errorf("%d of %d messages arrived: %w", n, sends, ctx.Err())
	}
	return errors.Join(err, c.Close(ctx))
}

// greet sends the messages.
func (d *demo) greet(ctx context.Context, names []string, topic string, sends int) error {
	p, err := producer.New(&producer.Options{Group: demoGroup, NameServers: names})
	if err != nil {
		return err
	}
	if err := p.Start(ctx); err != nil {
		return err
	}
	for i := range sends {
		m := &message.Message{Topic: topic, Body: fmt.Appendf(nil, "hello %d", i)}
		if err := m.SetTag("hello"); err != nil {
			return errors.Join(err, p.Shutdown(ctx))
		}
		result, err := p.Send(ctx, m)
		if err != nil {
			return errors.Join(err, p.Shutdown(ctx))
		}
		d.say("sent %q: queue %d, offset %d, id %s", m.Body, result.Queue.QueueID, result.QueueOffset, result.MessageID)
	}
	return p.Shutdown(ctx)
}
