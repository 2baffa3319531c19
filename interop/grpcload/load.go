package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"golang.org/x/sync/errgroup"
)

const (
	numberSize = 8 // a body begins with the message's number
	roundLimit = 5 * time.Minute
)

// result holds the messages per second of a round.
type result struct {
	Sends      int `json:"sends"`
	BatchAcks  int `json:"batchAcks"`
	SingleAcks int `json:"singleAcks"`
	// Duplicates counts the messages that a group got again. The rates leave them out.
	Duplicates int `json:"duplicates"`
}

type load struct {
	options
	producer, batching, single *client
	body                       []byte
	first                      int64 // the number of this round's first message
	duplicates                 atomic.Int64
}

func newLoad(ctx context.Context, o options) (l *load, err error) {
	l = &load{options: o, body: make([]byte, o.size)}
	_, _ = rand.Read(l.body)
	tag := rand.Text()[:8] // hides the messages of earlier runs
	if l.producer, err = connect(ctx, o, pb.ClientType_PRODUCER, tag); err != nil {
		return nil, err
	}
	if l.batching, err = connect(ctx, o, pb.ClientType_SIMPLE_CONSUMER, tag); err != nil {
		return nil, err
	}
	if l.single, err = connect(ctx, o, pb.ClientType_SIMPLE_CONSUMER, tag); err != nil {
		return nil, err
	}
	// A new group may begin at the end of the topic, so it must poll before the first send.
	ctx, cancel := context.WithTimeout(ctx, roundLimit)
	defer cancel()
	var polls errgroup.Group
	for _, c := range []*client{l.batching, l.single} {
		polls.Go(func() error {
			_, err := c.receive(c.identify(ctx))
			return err
		})
	}
	return l, polls.Wait()
}

// round lets its last polls run out. The proxy would hand the next round's messages to a canceled poll.
func (l *load) round(ctx context.Context) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, roundLimit)
	defer cancel()
	workers, ctx := errgroup.WithContext(ctx)
	r := result{Sends: l.send(ctx, workers)}
	r.BatchAcks = l.consume(ctx, workers, l.batching, batchSize)
	r.SingleAcks = l.consume(ctx, workers, l.single, 1)
	err := workers.Wait()
	r.Duplicates = int(l.duplicates.Swap(0))
	l.first += int64(l.messages)
	return r, err
}

func (l *load) send(ctx context.Context, workers *errgroup.Group) int {
	ctx = l.producer.identify(ctx)
	sent := newTally(l.messages)
	var next atomic.Int64
	for range l.senders {
		workers.Go(func() error {
			body := bytes.Clone(l.body)
			for i := next.Add(1) - 1; i < int64(l.messages); i = next.Add(1) - 1 {
				binary.BigEndian.PutUint64(body, uint64(l.first+i))
				if err := l.producer.send(ctx, fmt.Sprintf("01%X%016X", l.body[:numberSize], l.first+i), body); err != nil {
					return err
				}
				sent.mark(i)
			}
			return nil
		})
	}
	return sent.awaitRate(ctx)
}

// consume receives the round's messages, and acknowledges perCall of them in a call. As many calls run at a time as for sends.
func (l *load) consume(ctx context.Context, workers *errgroup.Group, c *client, perCall int) int {
	ctx = c.identify(ctx)
	acked, received := newTally(l.messages), make(chan []*pb.Message)
	for range l.receivers {
		workers.Go(func() error {
			for acked.missing() > 0 {
				messages, err := c.receive(ctx)
				if err != nil {
					return fmt.Errorf("%d messages did not come: %w", acked.missing(), err)
				}
				for part := range slices.Chunk(messages, perCall) {
					select {
					case received <- part:
					case <-acked.complete:
						l.duplicates.Add(int64(len(part)))
					case <-ctx.Done():
					}
				}
			}
			return nil
		})
	}
	for range l.senders {
		workers.Go(func() (err error) {
			for err == nil {
				select {
				case part := <-received:
					err = l.acknowledge(ctx, c, part, acked)
				case <-acked.complete:
					return nil
				case <-ctx.Done():
					return nil // the receivers report it
				}
			}
			return err
		})
	}
	return acked.awaitRate(ctx)
}

func (l *load) acknowledge(ctx context.Context, c *client, messages []*pb.Message, acked *tally) error {
	if err := c.acknowledge(ctx, messages); err != nil {
		return err
	}
	for _, m := range messages {
		if len(m.Body) != l.size || !bytes.Equal(m.Body[numberSize:], l.body[numberSize:]) ||
			binary.BigEndian.Uint64(m.Body) >= uint64(l.first)+uint64(l.messages) {
			return fmt.Errorf("message %s has a body that was not sent", m.SystemProperties.GetMessageId())
		}
		if i := int64(binary.BigEndian.Uint64(m.Body)) - l.first; i < 0 || !acked.mark(i) {
			l.duplicates.Add(1)
		}
	}
	return nil
}

// tally tracks which messages are done. Its rate covers the first 95%, because the last ones may wait for the end of a poll.
type tally struct {
	done        []atomic.Bool
	count, rate atomic.Int64
	began       time.Time
	complete    chan struct{}
}

func newTally(messages int) *tally {
	return &tally{done: make([]atomic.Bool, messages), began: time.Now(), complete: make(chan struct{})}
}

// mark reports whether the message is new.
func (t *tally) mark(i int64) bool {
	if t.done[i].Swap(true) {
		return false
	}
	n, all := int(t.count.Add(1)), len(t.done)
	if n == all-all/20 {
		t.rate.Store(int64(float64(n) / time.Since(t.began).Seconds()))
	}
	if n == all {
		close(t.complete)
	}
	return true
}

func (t *tally) missing() int { return len(t.done) - int(t.count.Load()) }

func (t *tally) awaitRate(ctx context.Context) int {
	select {
	case <-t.complete:
	case <-ctx.Done():
	}
	return int(t.rate.Load())
}
