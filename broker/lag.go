package broker

import (
	"context"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/systopic"
)

// Lag is how far a consumer group is behind on a topic.
type Lag struct {
	Group, Topic string
	// Messages is the number of messages after the group's committed offsets.
	Messages int64
	// Oldest is the store time of the oldest of these messages, or the zero time.
	Oldest time.Time
}

// Lags returns the lag of each group on each topic for which it has offsets. The error is the context's or
// [rocketstore.ErrClosed].
func (b *Broker) Lags(ctx context.Context) ([]Lag, error) {
	var lags []Lag
	at, ends := map[[2]string]int{}, map[queueName][2]int64{}
	for _, p := range b.store.ConsumerOffsets() {
		if _, known := b.topics.get(p.Topic); !known || systopic.StoreGroup(p.Group) {
			continue
		}
		key := [2]string{p.Group, p.Topic}
		i, ok := at[key]
		if !ok {
			i = len(lags)
			at[key], lags = i, append(lags, Lag{Group: p.Group, Topic: p.Topic})
		}
		queue := queueName{p.Topic, p.QueueID}
		bounds, ok := ends[queue]
		if !ok { // a queue may have thousands of groups
			first, end, err := b.bounds(ctx, p.Topic, p.QueueID)
			if err != nil {
				return nil, err
			}
			bounds = [2]int64{first, end}
			ends[queue] = bounds
		}
		offset, end := max(p.Offset, bounds[0]), bounds[1]
		if offset >= end {
			continue
		}
		lags[i].Messages += end - offset
		if ms := b.storeTime(ctx, queue, offset); ms > 0 {
			if stored := time.UnixMilli(ms); lags[i].Oldest.IsZero() || stored.Before(lags[i].Oldest) {
				lags[i].Oldest = stored
			}
		}
	}
	return lags, nil
}

// DeadLetters returns the number of dead letters by group.
func (b *Broker) DeadLetters(ctx context.Context) (map[string]int64, error) {
	counts := map[string]int64{}
	for queue, err := range b.store.Queues(ctx) {
		if unlessDiskFull(err) != nil {
			return nil, err
		}
		if group, ok := strings.CutPrefix(queue.Topic, systopic.DeadLetterPrefix); ok {
			counts[group] += queue.Max - queue.Min
		}
	}
	return counts, nil
}
