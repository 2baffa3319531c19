package producer

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/message"
)

// SendBatch sends messages of one topic in one request, which the broker stores as a whole. The result holds all ids,
// separated by commas, and the first of the consecutive queue offsets.
//
// Batched messages are not compressed. They must not be delayed or transactional, and must agree on WAIT and priority.
// The whole batch, including properties and headers, must fit MaxMessageSize. Use [Split] for larger lists.
func (p *Producer) SendBatch(ctx context.Context, messages []*message.Message) (Result, error) {
	return p.batch(ctx, messages, target{})
}

// SendBatchTo is like SendBatch, but makes one try at the given queue.
func (p *Producer) SendBatchTo(ctx context.Context, messages []*message.Message, q Queue) (Result, error) {
	return p.batch(ctx, messages, target{queue: &q})
}

func (p *Producer) batch(ctx context.Context, messages []*message.Message, t target) (Result, error) {
	r, err := p.prepareBatch(messages)
	if err != nil {
		return Result{}, err
	}
	return p.sendAndWait(ctx, messages[0], r, t)
}

// AsyncBatch is the asynchronous form of SendBatch; see [Producer.Async].
func (p *Producer) AsyncBatch(ctx context.Context, messages []*message.Message, done Callback) error {
	r, err := p.prepareBatch(messages)
	if err != nil {
		return err
	}
	return p.startAsync(ctx, &pending{own: *r}, messages[0], target{}, done)
}

// prepareBatch validates messages and encodes them into one body.
func (p *Producer) prepareBatch(messages []*message.Message) (*prepared, error) {
	if len(messages) == 0 {
		return nil, fmt.Errorf("%w: an empty batch", ErrInvalidMessage)
	}
	for i := range messages {
		if err := p.checkBatchEntry(messages, i); err != nil {
			return nil, fmt.Errorf("message %d of the batch: %w", i, err)
		}
	}
	ids := make([]string, 0, len(messages))
	r, now := &prepared{batch: true}, time.Now()
	r.body = make([]byte, 0, min(batchSize(messages), p.opts.MaxMessageSize))
	for i, m := range messages {
		one := &prepared{topic: p.client.Namespace().Wrap(m.Topic)}
		if err := p.encodeProperties(m, one, nil, now); err != nil {
			return nil, fmt.Errorf("message %d of the batch: %w", i, err)
		}
		ids = append(ids, one.id)
		r.topic = one.topic
		item := batchbody.Item{Flag: m.Flag, Body: m.Body, Properties: one.properties}
		r.body = item.AppendTo(r.body)
		if len(r.body) > p.opts.MaxMessageSize {
			return nil, tooLarge("a batch of more than %d bytes with message %d of %d (%v; the broker has a limit of its own)",
				p.opts.MaxMessageSize, i+1, len(messages), remedy.Option("MaxMessageSize"))
		}
	}
	r.id, r.priority = strings.Join(ids, ","), messages[0].Priority()
	r.properties = waitProperty(messages[0].Waits())
	return r, nil
}

func (p *Producer) checkBatchEntry(messages []*message.Message, i int) error {
	m, first := messages[i], messages[0]
	if m == nil || first == nil {
		return fmt.Errorf("%w: no message", ErrInvalidMessage)
	}
	if i == 0 {
		if err := p.checkTopic(p.client.Namespace().Wrap(m.Topic)); err != nil {
			return err
		}
	}
	if err := p.checkBody(m); err != nil {
		return err
	}
	reason := ""
	switch {
	case m.Topic != first.Topic:
		reason = fmt.Sprintf("topic %.300s differs from the first message's topic %s", m.Topic, first.Topic)
	case m.Priority() != first.Priority():
		reason = "the priority differs from the first message's"
	case m.Waits() != first.Waits():
		reason = "the WAIT property differs from the first message's"
	case m.Property(message.PropertyDelay) != "" && m.Property(message.PropertyDelay) != "0":
		reason = "delayed messages cannot be batched"
	case timed(m):
		reason = "messages with a delivery time cannot be batched"
	case strings.HasPrefix(m.Topic, names.RetryPrefix):
		reason = "messages to a retry topic cannot be batched"
	case m.Property(message.PropertyTransactionPrepared) == "true":
		reason = "transactional messages cannot be batched"
	default:
		return nil
	}
	return fmt.Errorf("%w: %s", ErrInvalidMessage, reason)
}

// byPriority returns the queue of the same broker for a batch's priority. RocketMQ chooses it only for a single message.
func (s *send) byPriority(ctx context.Context, q Queue) (Queue, error) {
	r, err := s.route(ctx)
	if err != nil {
		return q, err
	}
	for _, other := range r.Write { // sorted by id
		if other.BrokerName == q.BrokerName && other.QueueID <= s.prepared.priority {
			q.QueueID = other.QueueID
		}
	}
	return q, nil
}

// Split yields batches of at most size bytes, including properties and headers. A larger message forms its own batch.
// Sizes up to 1 MB work well.
func Split(messages []*message.Message, size int) iter.Seq[[]*message.Message] {
	return func(yield func([]*message.Message) bool) {
		for begin := 0; begin < len(messages); {
			end, sum := begin, 0
			for end < len(messages) {
				sum += sizeInBatch(messages[end])
				if end > begin && sum > size {
					break
				}
				end++
			}
			if !yield(slices.Clip(messages[begin:end])) {
				return
			}
			begin = end
		}
	}
}

// batchSize returns the sum of sizeInBatch. It skips nil messages, which checkBatchEntry reports.
func batchSize(messages []*message.Message) (size int) {
	for _, m := range messages {
		if m != nil {
			size += sizeInBatch(m)
		}
	}
	return size
}

// sizeInBatch returns a message's encoded size, including the unique id and WAIT that the producer adds.
func sizeInBatch(m *message.Message) int {
	const added = len("\x02UNIQ_KEY\x01") + 32 + len("\x02WAIT\x01true")
	return batchbody.Overhead + len(m.Body) + len(m.Properties) + added
}
