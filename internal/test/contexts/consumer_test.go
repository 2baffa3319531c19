package contexts_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/message"
)

var consumerRows = []row{
	{"consumer.Start", waits, inCluster(func(c *cluster) trial {
		got := new(inbox)
		return does(func(ctx context.Context) error {
			member, err := consumer.Start(ctx, c.consumerOptions(got.listen))
			if err == nil {
				c.closeAtEnd(member.Close)
			}
			return err
		}, func() bool { return got.settled() == "a b c" })
	})},
	{"consumer.Consumer.Subscribe", waits, inCluster(func(c *cluster) trial {
		c.createTopic("U")
		c.put("U", "d")
		got := new(inbox)
		member := c.startConsumer(c.consumerOptions(got.listen))
		return does(func(ctx context.Context) error { return member.Subscribe(ctx, "U", "*") }, func() bool { return got.settled() == "a b c d" })
	})},
	{"consumer.Consumer.Messages", ends, inCluster(func(c *cluster) trial {
		return yields(c.startConsumer(c.consumerOptions(nil)).Messages)
	})},
	{"consumer.Consumer.TopicProgress", refuses, inCluster(func(c *cluster) trial {
		return progressOf(c.startConsumer(c.consumerOptions(nil)).TopicProgress)
	})},
	{"consumer.Consumer.SendBack", records, inCluster(func(c *cluster) trial {
		member := c.startConsumer(c.consumerOptions(nil))
		return does(func(ctx context.Context) error {
			return onFirst(c, member, func(m *message.Received) error { return member.SendBack(ctx, m, -1) })
		}, c.has("%DLQ%g", "a"))
	})},
	{"consumer.Consumer.SendBack while Close waits for the loop", records, inCluster(func(c *cluster) trial {
		member := c.startConsumer(c.consumerOptions(nil))
		return does(func(ctx context.Context) error {
			return onFirst(c, member, func(m *message.Received) error {
				go func() { _ = member.Close(ctx) }() // other rows check its result
				synctest.Wait()
				return member.SendBack(ctx, m, -1)
			})
		}, c.has("%DLQ%g", "a"))
	})},
	{"consumer.Consumer.Close after a loop", records, inCluster(func(c *cluster) trial {
		member := c.startConsumer(c.consumerOptions(nil))
		for m, err := range member.Messages(c.t.Context()) {
			c.must(err)
			if string(m.Body) == "c" {
				break
			}
		}
		return does(member.Close, c.nextMemberGets("c"))
	})},
	{"consumer.Consumer.Close with an idle listener", records, inCluster(func(c *cluster) trial {
		return does(c.startConsumer(c.consumerOptions(new(inbox).listen)).Close, c.nextMemberGets(""))
	})},
	{"consumer.Consumer.Close with a trace", records, inCluster(func(c *cluster) trial {
		o := c.consumerOptions(new(inbox).listen)
		o.Trace = c.newDispatcher()
		member := c.startConsumer(o)
		before := c.bodies(traceTopic)
		c.put("T", "d")
		return does(member.Close, func() bool { return c.bodies(traceTopic) != before })
	})},
	{"consumer.Consumer.Close with a listener that then succeeds", interrupts, inCluster(func(c *cluster) trial {
		return does(c.startConsumer(c.blockAtB(nil)).Close, c.nextMemberGets("c"))
	})},
	{"consumer.Consumer.Close with a listener that then fails", interrupts, inCluster(func(c *cluster) trial {
		return does(c.startConsumer(c.blockAtB(errHandler)).Close, c.nextMemberGets("b c"))
	})},
	{"consumer.Consumer.Close with an orderly listener that then fails for the last time", interrupts, inCluster(func(c *cluster) trial {
		o := c.blockAtB(errHandler)
		o.Orderly, o.MaxReconsume, o.Suspend = true, 1, time.Millisecond
		blocking := o.Listener
		o.Listener = func(ctx context.Context, b *consumer.Batch) error {
			if m := b.Messages[0]; string(m.Body) == "b" && m.ReconsumeTimes == 0 {
				return errHandler
			}
			return blocking(ctx, b)
		}
		return does(c.startConsumer(o).Close, func() bool { return c.nextMemberGets("b c")() && c.bodies("%DLQ%g") == "" })
	})},

	{"consumer.StartPull", waits, inCluster(func(c *cluster) trial {
		return reads(func(ctx context.Context) (bool, error) {
			p, err := consumer.StartPull(ctx, c.pullOptions())
			if err != nil {
				return false, err
			}
			c.closeAtEnd(p.Close)
			c.must(p.Assign(c.t.Context(), "*", queue))
			return c.poll(p) == "a", nil
		})
	})},
	{"consumer.Puller.Queues", waits, inPuller(func(c *cluster, p *consumer.Puller) trial {
		c.createTopic("U")
		tr := reads(func(ctx context.Context) (bool, error) {
			queues, err := p.Queues(ctx, "T")
			return len(queues) == 1, err
		})
		tr.blocked = func(ctx context.Context) error { return errOf(p.Queues(ctx, "U")) }
		return tr
	})},
	{"consumer.Puller.Assign", refuses, inPuller(func(c *cluster, p *consumer.Puller) trial {
		c.createTopic("U")
		other := consumer.Queue{Topic: "U", BrokerName: queue.BrokerName}
		return does(func(ctx context.Context) error { return p.Assign(ctx, "*", other) }, func() bool { return errOf(p.Position(queue)) != nil })
	})},
	{"consumer.Puller.Poll", refuses, inPuller(func(c *cluster, p *consumer.Puller) trial {
		return does(func(ctx context.Context) error { return errOf(p.Poll(ctx)) }, c.isAt(p, 2))
	})},
	{"consumer.Puller.SeekToBegin", refuses, inPuller(func(c *cluster, p *consumer.Puller) trial {
		return does(func(ctx context.Context) error { return p.SeekToBegin(ctx, queue) }, c.pollsNext(p, "a"))
	})},
	{"consumer.Puller.SeekToEnd", refuses, inPuller(func(c *cluster, p *consumer.Puller) trial {
		c.must(p.Commit(c.t.Context()))
		return does(func(ctx context.Context) error { return p.SeekToEnd(ctx, queue) }, c.isAt(p, 3))
	})},
	{"consumer.Puller.SeekToTime", refuses, inPuller(func(c *cluster, p *consumer.Puller) trial {
		return does(func(ctx context.Context) error { return p.SeekToTime(ctx, queue, time.Now().Add(-time.Hour)) }, c.pollsNext(p, "a"))
	})},
	{"consumer.Puller.TopicProgress", refuses, inPuller(func(_ *cluster, p *consumer.Puller) trial { return progressOf(p.TopicProgress) })},
	{"consumer.Puller.Committed", refuses, inPuller(func(c *cluster, p *consumer.Puller) trial {
		c.must(p.Commit(c.t.Context()))
		return reads(func(ctx context.Context) (bool, error) {
			at, _, err := p.Committed(ctx, queue)
			return at == 1, err
		})
	})},
	{"consumer.Puller.Commit", records, inPuller(func(c *cluster, p *consumer.Puller) trial {
		return does(p.Commit, func() bool { return c.broker.Store().Cursor("T", "g", 0).Offset() == 1 })
	})},
	{"consumer.Puller.Close", records, inPuller(func(c *cluster, p *consumer.Puller) trial {
		c.poll(p) // acknowledges a, and returns b
		return does(p.Close, func() bool {
			return errors.Is(errOf(p.Poll(c.t.Context())), consumer.ErrClosed) && c.nextMemberGets("b c")()
		})
	})},

	{"broker.Broker.Shutdown", interrupts, inCluster(func(c *cluster) trial {
		c.must(c.startConsumer(c.consumerOptions(new(inbox).listen)).Close(c.t.Context()))
		return does(c.broker.Shutdown, func() bool {
			c.startBroker()
			return !c.broker.Store().Report().Unclean && c.has("T", "a b c")() && c.nextMemberGets("")()
		})
	})},
}

var errHandler = errors.New("the handler has failed")

// inbox collects what a listener receives.
type inbox struct {
	mu     sync.Mutex
	bodies []string
}

func (in *inbox) listen(_ context.Context, b *consumer.Batch) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, m := range b.Messages {
		in.bodies = append(in.bodies, string(m.Body))
	}
	return nil
}

// settled waits for the listener, and returns the sorted bodies.
func (in *inbox) settled() string {
	settle()
	in.mu.Lock()
	defer in.mu.Unlock()
	return strings.Join(slices.Sorted(slices.Values(in.bodies)), " ")
}

// consumerOptions returns the options of a member of group g that reads T.
func (c *cluster) consumerOptions(l consumer.Listener) *consumer.Options {
	return &consumer.Options{
		Group: "g", Topics: map[string]string{"T": "*"}, From: consumer.FromFirst, Workers: 1, Listener: l,
		ClientOptions: c.clientOptions(), Logger: silent,
	}
}

// blockAtB returns the options of a member whose listener holds the message b until its context ends, and then returns result.
func (c *cluster) blockAtB(result error) *consumer.Options {
	return c.consumerOptions(func(ctx context.Context, b *consumer.Batch) error {
		if string(b.Messages[0].Body) != "b" {
			return nil
		}
		<-ctx.Done()
		return result
	})
}

func (c *cluster) startConsumer(o *consumer.Options) *consumer.Consumer {
	member, err := consumer.Start(c.t.Context(), o)
	c.must(err)
	c.closeAtEnd(member.Close)
	settle()
	return member
}

func (c *cluster) closeAtEnd(closeIt func(context.Context) error) {
	c.t.Cleanup(func() { _ = closeIt(c.t.Context()) }) // it may repeat the error of a row
}

// nextMemberGets returns the effect that a new member of group g receives exactly these messages.
func (c *cluster) nextMemberGets(want string) func() bool {
	return func() bool {
		got := new(inbox)
		o := c.consumerOptions(got.listen)
		o.Orderly, o.ClientOptions.InstanceName = true, "next" // it gets the queue only if no other member has the lock
		member := c.startConsumer(o)
		return got.settled() == want && slices.Contains(member.Queues(), queue)
	}
}

// onFirst calls handle inside a loop over the messages, for the first one.
func onFirst(c *cluster, member *consumer.Consumer, handle func(*message.Received) error) error {
	for m, err := range member.Messages(c.t.Context()) {
		c.must(err)
		return handle(m)
	}
	return errors.New("the loop has got no message")
}

func progressOf(topicProgress func(context.Context, string) ([]consumer.Progress, error)) trial {
	return reads(func(ctx context.Context) (bool, error) {
		progress, err := topicProgress(ctx, "T")
		return len(progress) == 1, err
	})
}

func (c *cluster) pullOptions() *consumer.PullOptions {
	return &consumer.PullOptions{Group: "g", From: consumer.FromFirst, PullBatch: 1, ClientOptions: c.clientOptions(), Logger: silent}
}

// inPuller is the subject of a row that needs a puller of T. It has polled the message a, and prefetched the rest.
func inPuller(prepare func(*cluster, *consumer.Puller) trial) subject {
	return inCluster(func(c *cluster) trial {
		p, err := consumer.StartPull(c.t.Context(), c.pullOptions())
		c.must(err)
		c.closeAtEnd(p.Close)
		c.must(p.Assign(c.t.Context(), "*", queue))
		c.poll(p)
		return prepare(c, p)
	})
}

func (c *cluster) poll(p *consumer.Puller) string {
	messages, err := p.Poll(c.t.Context())
	c.must(err)
	return string(messages[0].Body)
}

func (c *cluster) pollsNext(p *consumer.Puller, want string) func() bool {
	return func() bool { return c.poll(p) == want }
}

// isAt returns the effect that a puller has reached a queue offset.
func (c *cluster) isAt(p *consumer.Puller, offset int64) func() bool {
	return func() bool {
		at, err := p.Position(queue)
		c.must(err)
		return at >= offset
	}
}
