// Package pipeline sends single messages in their order, with many in flight.
//
// A broker that waits for its disk needs one sync for each message of a sender that waits for each answer. A batch would share
// the sync, but it has one born time and cannot hold delayed, timed or compressed messages. So a [Sender] sends a window
// of single messages without waiting, and then waits for all answers.
//
// Three things could break the order of a queue:
//
//   - The broker stores requests in another order. RocketMQ does that, so it gets one message at a time.
//   - The producer retries a message while later ones go on. So each message of a window gets only one try.
//   - The broker refuses a message, and stores later ones. So a message ends its window unless the broker has stored a similar one.
//
// A message may still fail inside a window, for example if the connection breaks. It then goes again alone, and the later ones
// follow it again. If 2 of the messages 1, 2, 3 fails once, the queue gets 1, 3, 2, 3, so the last copies are in order.
package pipeline

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

const (
	// windowBytes ends a window, so that its last message arrives within the timeout of a send.
	windowBytes = 512 << 10
	// smallMessage is a size in bytes that no broker is expected to refuse.
	smallMessage = 1 << 10
)

// Sender sends lists of messages. Many goroutines may use it at once, each for other queues. Producer and Pace are required.
type Sender struct {
	Producer *producer.Producer
	// Select receives a message's QueueID. If it is nil, the producer chooses the queue.
	Select producer.Selector
	// Alone sends a message that travels alone. Default: the producer's Send or SendSelect.
	Alone func(context.Context, *message.Message) (producer.Result, error)
	// Pace is called before each message. Its error ends the list.
	Pace func(context.Context) error
	// Repeats receives a remark about messages that may be stored twice. It may be nil.
	Repeats func(text string)

	mu      sync.Mutex
	largest map[kind]int // the size of the largest stored message, in bytes
}

// kind holds what a broker's refusal usually depends on, besides the size.
type kind struct {
	topic string
	queue int32
	keyed bool // a compacted topic needs a key
}

func kindOf(m *message.Message) kind {
	return kind{m.Topic, m.QueueID, m.Property(message.PropertyKeys) != ""}
}

func sizeOf(m *message.Message) int { return len(m.Body) + len(m.Properties) }

// Outcome is the end of one message's send.
type Outcome struct {
	producer.Result
	// Err is nil for a stored message. Its Status then tells whether the broker has confirmed it.
	Err error
}

// OutcomeOf converts what the producer returns.
func OutcomeOf(r producer.Result, err error) Outcome {
	if errors.Is(err, producer.ErrUnconfirmed) {
		err = nil
	}
	return Outcome{r, err}
}

// MayBeStored reports whether the message is stored, or its outcome is unknown.
func (o *Outcome) MayBeStored() bool {
	if failure, ok := errors.AsType[*producer.SendError](o.Err); ok {
		return failure.MayBeStored
	}
	return o.Err == nil
}

// Send sends a list, and passes each message's index and outcome to done, in order. An error of done ends the list.
// A started send finishes even if ctx ends, because a resumed run would otherwise repeat it.
func (s *Sender) Send(ctx context.Context, list []*message.Message, done func(i int, o *Outcome) error) error {
	for first := 0; first < len(list); {
		n, err := s.sendWindow(ctx, s.window(list[first:]), func(i int, o *Outcome) error { return done(first+i, o) })
		if err != nil {
			return err
		}
		first += n
	}
	return nil
}

// window returns the first messages of a list, which may be in flight together.
func (s *Sender) window(list []*message.Message) []*message.Message {
	if !KeepsOrder(s.Producer, list[0].Topic) {
		return list[:1]
	}
	n, size := 1, sizeOf(list[0])
	for n < len(list) && s.isFamiliar(list[n-1]) {
		size += sizeOf(list[n])
		sameTopic := list[n].Topic == list[n-1].Topic
		inOrder := sameTopic || KeepsOrder(s.Producer, list[n].Topic)
		if size > windowBytes || !inOrder {
			break
		}
		n++
	}
	return list[:n]
}

// KeepsOrder reports whether all brokers of a topic are known to be ours. Those store the sends of a connection in order.
func KeepsOrder(p *producer.Producer, topic string) bool {
	c := (*client.Client)(p.Client())
	r := c.Cached(topic)
	if r == nil || len(r.Write) == 0 {
		return false
	}
	for i, q := range r.Write {
		if i > 0 && q.BrokerName == r.Write[i-1].BrokerName {
			continue
		}
		addr, err := c.Master(q.BrokerName)
		if err != nil || !c.IsOurs(addr) {
			return false
		}
	}
	return true
}

// isFamiliar reports whether a broker has stored a message of the same kind and at least the same size.
func (s *Sender) isFamiliar(m *message.Message) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return sizeOf(m) <= s.largest[kindOf(m)]
}

// learn records whether a message was accepted.
func (s *Sender) learn(m *message.Message, accepted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := kindOf(m)
	if !accepted {
		delete(s.largest, k)
		return
	}
	if s.largest == nil {
		s.largest = map[kind]int{}
	}
	s.largest[k] = max(s.largest[k], sizeOf(m), smallMessage)
}

// sendWindow returns the number of outcomes that done has received.
func (s *Sender) sendWindow(ctx context.Context, window []*message.Message, done func(int, *Outcome) error) (int, error) {
	outcomes, stopped := s.sendTogether(ctx, window)
	for i := range outcomes {
		o, repeated := outcomes[i], outcomes[i+1:]
		retries := o.Err != nil && len(window) > 1
		if retries {
			o, repeated = s.sendAlone(ctx, window[i]), outcomes[i:]
		}
		err := done(i, &o)
		s.learn(window[i], o.Err == nil && err == nil)
		overtaken := retries && o.Err == nil
		if err != nil || overtaken {
			s.reportRepeats(repeated)
			return i + 1, err
		}
	}
	return len(outcomes), stopped
}

// sendTogether returns the outcomes of the messages that it has started. It starts no more after a failure or an error of Pace.
func (s *Sender) sendTogether(ctx context.Context, window []*message.Message) ([]Outcome, error) {
	var answers sync.WaitGroup
	defer answers.Wait()
	var failed atomic.Bool
	outcomes, lasting := make([]Outcome, len(window)), context.WithoutCancel(ctx)
	for i, m := range window {
		err := s.Pace(ctx)
		if err != nil || failed.Load() {
			return outcomes[:i], err
		}
		if len(window) == 1 {
			outcomes[i] = s.sendAlone(ctx, m)
			break
		}
		answers.Add(1)
		done := func(r producer.Result, err error) {
			outcomes[i] = OutcomeOf(r, err)
			if outcomes[i].Err != nil {
				failed.Store(true)
			}
			answers.Done()
		}
		err = s.Producer.AsyncInOrder(lasting, m, s.Select, m.QueueID, done)
		if err != nil {
			done(producer.Result{}, err)
		}
	}
	return outcomes, nil
}

func (s *Sender) sendAlone(ctx context.Context, m *message.Message) Outcome {
	ctx = context.WithoutCancel(ctx)
	switch {
	case s.Alone != nil:
		return OutcomeOf(s.Alone(ctx, m))
	case s.Select == nil:
		return OutcomeOf(s.Producer.Send(ctx, m))
	}
	return OutcomeOf(s.Producer.SendSelect(ctx, m, s.Select, m.QueueID))
}

// reportRepeats receives the outcomes of tries that do not count, because this run or a resumed one sends their messages again.
func (s *Sender) reportRepeats(outcomes []Outcome) {
	n := 0
	for i := range outcomes {
		if outcomes[i].MayBeStored() {
			n++
		}
	}
	if n > 0 && s.Repeats != nil {
		s.Repeats(fmt.Sprintf("messages that were in flight when a send failed, and may be stored twice: %d", n))
	}
}
