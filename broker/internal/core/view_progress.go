package core

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Progress is a group's progress in one queue.
type Progress struct {
	names.Queue
	End, Offset, Pulled int64
	Consumed            int64 // the store time of the last consumed message
}

// Consumption is a group's progress in some queues.
type Consumption struct {
	Queues    []Progress
	PerSecond float64
}

// Consumption returns a group's progress in some topics, or else in all in which it has offsets.
func (c *View) Consumption(ctx context.Context, group string, topics []string) (sum Consumption, err error) {
	if len(topics) == 0 {
		topics = c.parts().ConsumedTopics(group)
	}
	for _, topic := range topics {
		if t, ok := c.topics.Get(topic); ok && c.clients.MaySubscribe(group, topic) {
			if err := c.addProgress(ctx, &sum, group, topic, t.ReadQueues); err != nil {
				return sum, err
			}
		}
	}
	return sum, nil
}

// GroupConsumption is a group's progress, topic by topic.
type GroupConsumption struct {
	Group  string
	Topics []Consumption
}

// AllConsumption returns the progress of all groups, optionally in ordered topics only.
func (c *View) AllConsumption(ctx context.Context, ordered bool) (all []GroupConsumption, err error) {
	for _, group := range c.groups.Names() {
		g := GroupConsumption{Group: group}
		for _, topic := range c.parts().ConsumedTopics(group) {
			t, known := c.topics.Get(topic)
			wanted := !ordered || t.Order
			if !known || !wanted || !c.clients.MaySubscribe(group, topic) {
				continue
			}
			var one Consumption
			if err := c.addProgress(ctx, &one, group, topic, max(t.ReadQueues, t.WriteQueues)); err != nil {
				return nil, err
			}
			g.Topics = append(g.Topics, one)
		}
		all = append(all, g)
	}
	return all, nil
}

// addProgress adds a group's progress in the first n queues of a topic.
func (c *View) addProgress(ctx context.Context, sum *Consumption, group, topic string, n int32) error {
	queues, err := c.backlogOf(ctx, group, topic)
	if err != nil {
		return err
	}
	for id := range n {
		_, end, err := c.bounds(ctx, topic, id)
		if err != nil {
			return err
		}
		q, b := names.Queue{Topic: topic, ID: id}, queues[id]
		offset := max(0, b.End-b.Lag()) // tools subtract it from the end to get the lag
		if b.End == 0 {
			offset = end
		}
		pulled := min(max(c.traffic.PullOffset(topic, group, id), offset+b.InFlight), end)
		sum.Queues = append(sum.Queues, Progress{q, end, offset, pulled, c.storeTime(ctx, q, offset-1)})
	}
	sum.PerSecond += c.traffic.PerSecond(topic, group)
	return nil
}

// backlogOf returns a group's unread messages and jobs, by queue id.
func (c *View) backlogOf(ctx context.Context, group, topic string) (map[int32]backlog.Queue, error) {
	all, err := c.owner.Statuses(ctx, groups.JobsOnly, pops.Key{Topic: topic, Name: group})
	queues := map[int32]backlog.Queue{}
	for _, q := range all[0].Queues {
		queues[q.ID] = q
	}
	return queues, err
}

// TimeSpan is a group's progress in one queue, in milliseconds.
type TimeSpan struct {
	names.Queue
	First, Consumed, Last int64 // store times
	Behind                int64 // the age of the next message
}

// TimeSpans returns a group's progress in each queue of a topic.
func (c *View) TimeSpans(ctx context.Context, group, topic string) ([]TimeSpan, error) {
	t, ok := c.topics.Get(topic)
	if !ok {
		return nil, noTopic(topic)
	}
	queues, err := c.backlogOf(ctx, group, topic)
	if err != nil {
		return nil, err
	}
	var spans []TimeSpan
	for id := range max(t.ReadQueues, t.WriteQueues) {
		q := names.Queue{Topic: topic, ID: id}
		first, end, err := c.bounds(ctx, topic, id)
		if err != nil {
			return nil, err
		}
		offset := end
		if b, ok := queues[id]; ok {
			offset = b.Unfinished
		}
		behind := int64(0)
		if stored := c.storeTime(ctx, q, max(offset, first)); stored > 0 {
			behind = max(time.Now().UnixMilli()-stored, 0)
		}
		consumed := c.storeTime(ctx, q, max(offset-1, first))
		spans = append(spans, TimeSpan{q, c.storeTime(ctx, q, first), consumed, c.storeTime(ctx, q, end-1), behind})
	}
	return spans, nil
}
