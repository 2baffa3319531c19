package metrics

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
)

// lagTime limits the time for collecting the lag of all groups.
const lagTime = 5 * time.Second

// collectGroups sends consumer lag and dead letters. A stopping broker has neither.
func collectGroups(out sink, b *broker.Broker) {
	ctx, cancel := context.WithTimeout(context.Background(), lagTime)
	defer cancel()
	lags, err := b.Backlogs(ctx)
	if err != nil {
		return
	}
	for i := range lags {
		collectLag(out, &lags[i])
	}
	letters, err := b.DeadLetters(ctx)
	if err != nil {
		return
	}
	for group, n := range letters {
		collectDeadLetters(out, group, n)
	}
}

func collectLag(out sink, l *broker.Backlog) {
	oldest := time.Duration(0)
	if !l.Oldest.IsZero() {
		oldest = max(time.Since(l.Oldest), 0)
	}
	out = out.with("group", l.Group).with("topic", l.Topic)
	out.gauge("consumer_lag_messages", "Messages that a consumer group has not finished.", float64(l.Messages))
	out.gauge("consumer_unread_messages", "Messages that it has neither popped nor committed.", float64(l.Unread))
	out.gauge("consumer_in_flight_messages", "Popped messages whose invisible time runs.", float64(l.InFlight))
	out.gauge("consumer_retrying_messages", "Messages that wait for another attempt.", float64(l.Retrying))
	out.gauge("consumer_oldest_seconds", "Age of the oldest unfinished message, or 0.", oldest.Seconds())
	out.counter("consumer_missed_messages_total", "Messages that retention took before the group had finished them.", float64(l.Missed))
}

func collectJobCounts(out sink, c rocketstore.JobCounts) {
	out = out.with("group", c.Group).with("topic", c.Topic)
	out.counter("jobs_finished_total", "Jobs and popped messages that were acknowledged.", float64(c.Finished))
	out.counter("job_attempts_failed_total", "Attempts that failed, or whose invisible time ran out.", float64(c.Failed))
	out.counter("jobs_dead_total", "Jobs and popped messages that became dead letters.", float64(c.Dead))
}

func collectDeadLetters(out sink, group string, n int64) {
	out.with("group", group).gauge("dead_letters", "Dead letters of a consumer group that were not redriven.", float64(n))
}
