package resend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/internal/tool/pipeline"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// Brokers sends messages through a started producer. It is not safe for concurrent use.
type Brokers struct {
	Producer *producer.Producer
	Select   producer.Selector // receives the queue id, an int32
	Timeout  time.Duration     // for reading a message back
	// Pace and Repeats are those of [pipeline.Sender].
	Pace    func(context.Context) error
	Repeats func(text string)
	// Unsafe counts the messages that were stored without a confirmed flush or replication.
	Unsafe int64
	// Unchecked counts the messages for a retry topic that could not be read back.
	Unchecked int64

	pipe *pipeline.Sender
}

// prepareForBrokers adapts a message to brokers.
func prepareForBrokers(m *message.Message) error {
	if !utf8.ValidString(string(m.Properties)) {
		return errors.New("brokers take only UTF-8 properties: use --in-place on the stopped store")
	}
	if isRetry(m.Topic) { // this goes into the request's header, and outranks a group's limit of 0 retries
		return set(m, property.MaxReconsumeTimes, "1")
	}
	return nil
}

// sendAll passes the outcome of each message to done, in order, until done returns an error.
func (b *Brokers) sendAll(ctx context.Context, list []*message.Message, done func(error) error) error {
	if b.pipe == nil {
		b.pipe = &pipeline.Sender{Producer: b.Producer, Select: b.Select, Alone: b.send, Pace: b.Pace, Repeats: b.Repeats}
	}
	return b.pipe.Send(ctx, list, func(i int, o *pipeline.Outcome) error {
		err := b.check(context.WithoutCancel(ctx), list[i], o)
		return done(err)
	})
}

// check returns an error unless a message has reached its topic.
func (b *Brokers) check(ctx context.Context, m *message.Message, sent *pipeline.Outcome) error {
	if sent.Err != nil && m.Property(reserved.Owner) != "" {
		return fmt.Errorf("%w; if the broker refuses the retry topics of POP, stop it and use --in-place, or %s", sent.Err, toAllGroups)
	}
	if sent.Err != nil {
		return sent.Err
	}
	if sent.Status != producer.OK {
		b.Unsafe++
	}
	if !isRetry(m.Topic) {
		return nil
	}
	// While a group holds queue locks, a broker turns its retries into dead letters, and still reports success.
	if topic, err := b.storedTopic(ctx, &sent.Result); err != nil {
		b.Unchecked++
	} else if topic != m.Topic {
		return fmt.Errorf("the broker put the message into %s, as it does while a group consumes in order: "+
			"stop the group's consumers first, or %s", topic, toAllGroups)
	}
	return nil
}

// send takes a group's first retry to a broker of the original topic. The retry topic has no route until that broker creates it.
func (b *Brokers) send(ctx context.Context, m *message.Message) (producer.Result, error) {
	c := (*client.Client)(b.Producer.Client())
	if isRetry(m.Topic) {
		lookUp, cancel := context.WithTimeout(ctx, b.Timeout)
		defer cancel()
		if _, err := c.Route(lookUp, m.Topic, nil); errors.Is(err, producer.ErrNoRoute) {
			topic := cmp.Or(m.Property(message.PropertyRetryTopic), origin.Topic(m.Topic, m.Properties))
			if home, err := c.Route(lookUp, topic, nil); err == nil {
				q, err := b.Select(slices.Clone(home.Write), m, m.QueueID)
				if err != nil {
					return producer.Result{}, err
				}
				return b.Producer.SendTo(ctx, m, producer.Queue{Topic: m.Topic, BrokerName: q.BrokerName})
			}
		}
	}
	return b.Producer.SendSelect(ctx, m, b.Select, m.QueueID)
}

func (b *Brokers) storedTopic(ctx context.Context, sent *producer.Result) (string, error) {
	_, at, err := message.ParseOffsetID(sent.OffsetID)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, b.Timeout)
	defer cancel()
	req := remoting.NewRequest(remoting.ViewMessageByID, remoting.Int("offset", at), remoting.String("topic", sent.Queue.Topic))
	resp, err := (*client.Client)(b.Producer.Client()).Do(ctx, sent.Broker, req)
	if err != nil {
		return "", err
	}
	r, err := commitlog.Decode(resp.Body)
	return string(r.Topic), err
}
