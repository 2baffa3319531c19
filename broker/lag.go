package broker

import (
	"context"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Backlog is how far a consumer group is behind on a topic.
type Backlog struct {
	Group, Topic string
	// Messages is the number of unfinished messages. The retries that wait in "%RETRY%" + Group count for that topic.
	Messages int64
	// Oldest is the store time of the oldest of these messages, or the zero time.
	Oldest time.Time
	// Unread, InFlight and Retrying are the parts of Messages, as in [rocketstore.GroupStatus].
	Unread, InFlight, Retrying int64
	// Missed is no part of Messages: retention has taken those.
	Missed int64
}

// Backlogs returns the backlog of each group on each topic for which it has offsets or jobs. A deleted group has none, even
// if its offsets stay. The error is the context's or [rocketstore.ErrClosed].
func (b *Broker) Backlogs(ctx context.Context) ([]Backlog, error) {
	all, err := b.core.Lags(ctx)
	if err != nil {
		return nil, err
	}
	var list []Backlog
	for _, s := range all {
		list = append(list, Backlog{s.Name, s.Topic, s.Lag(), s.Oldest, s.Unread, s.InFlight, s.Retrying, s.Missed})
	}
	return list, nil
}

// DeadLetters returns the number of dead letters by group, without those that were redriven.
func (b *Broker) DeadLetters(ctx context.Context) (map[string]int64, error) {
	counts := map[string]int64{}
	for queue, err := range b.store.Queues(ctx) {
		if meta.UnlessDiskFull(err) != nil {
			return nil, err
		}
		if group, ok := strings.CutPrefix(queue.Topic, names.DeadLetterPrefix); ok {
			counts[group] += queue.Max - queue.Min
		}
	}
	redriven, err := (*assembly.Store)(b.store).Groups().Redriven(ctx)
	for group, n := range counts {
		counts[group] = max(0, n-redriven[group])
	}
	return counts, err
}
