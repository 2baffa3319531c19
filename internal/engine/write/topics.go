package write

import (
	"context"
	"slices"
	"unsafe"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// TopicLimits are the limits of single topics. Package retention implements them.
type TopicLimits interface {
	// LimitsTopics reports whether any topic may have a limit.
	LimitsTopics() bool
	// Limits reports whether a topic has one.
	Limits(topic string) bool
	// Admit returns nil once a write may add some bytes to a topic. It may write and wait, as deletion does.
	Admit(ctx context.Context, topic string, size int64, margin Margin) error
}

// Margin says by how many eighths of its limit a write may let a topic grow past that.
type Margin int

const (
	ofPut      Margin = 1
	ofFollowUp Margin = 2 // it finishes a message of another topic
	ofOwnWork  Margin = 4 // it finishes one of this topic
)

// passTopics is AdmitTopics within Apply. A Whole change has asked before, because a batch holds what a trim needs.
func (w *Writer) passTopics(ctx context.Context, c *change.Change) error {
	if c.Whole || c.Urgent || c.Admitted || c.Reserve != reserve.None {
		return c.Refusal
	}
	return w.AdmitTopics(ctx, c, "")
}

// AdmitTopics lets a change pass the limits of its topics. finishes is the topic of a message that it finishes, or "".
func (w *Writer) AdmitTopics(ctx context.Context, c *change.Change, finishes string) error {
	if !w.Topics.LimitsTopics() {
		return nil
	}
	type load struct {
		topic string
		size  int64
	}
	loads := make([]load, 0, 8)
	for rest := c.Records; len(rest) > 0; {
		r, err := commitlog.Decode(rest)
		if err != nil {
			return err
		}
		rest = rest[r.Size:]
		name, _ := change.Destination(&r)
		topic := unsafe.String(unsafe.SliceData(name), len(name))
		if i := slices.IndexFunc(loads, func(l load) bool { return l.topic == topic }); i >= 0 {
			loads[i].size += int64(r.Size)
		} else if w.Topics.Limits(topic) {
			loads = append(loads, load{topic, int64(r.Size)})
		}
	}
	for _, l := range loads {
		if err := w.admitTopic(ctx, l.topic, l.size, finishes); err != nil {
			return err
		}
	}
	return nil
}

// AdmitMessage is AdmitTopics for a message that is not encoded yet.
func (w *Writer) AdmitMessage(ctx context.Context, m *message.Message) error {
	if !w.Topics.LimitsTopics() {
		return nil
	}
	topic := m.Topic
	if topic == names.ScheduleTopic || topic == names.TimerTopic {
		topic, _ = m.Properties.Get(message.PropertyRealTopic)
	}
	return w.admitTopic(ctx, topic, change.MostBytes(m), "")
}

func (w *Writer) admitTopic(ctx context.Context, topic string, size int64, finishes string) error {
	if f := w.Size.finisherOf(ctx); f != nil && finishes == "" {
		finishes = f.topic
	}
	margin := ofPut
	if finishes == topic {
		margin = ofOwnWork
	} else if finishes != "" {
		margin = ofFollowUp
	}
	return w.Topics.Admit(ctx, topic, size, margin)
}
