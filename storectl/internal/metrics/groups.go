package metrics

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketstore/rocketstore/broker"
)

// lagMetric is a gauge by group and topic.
type lagMetric struct {
	desc *prometheus.Desc
	of   func(*broker.Backlog) float64
}

func lagMetrics() []lagMetric {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(brokerPrefix+name, help, []string{"group", "topic"}, nil)
	}
	return []lagMetric{
		{desc("consumer_lag_messages", "Messages that a consumer group has not finished."), func(l *broker.Backlog) float64 { return float64(l.Messages) }},
		{desc("consumer_unread_messages", "Messages that it has neither popped nor committed."), func(l *broker.Backlog) float64 { return float64(l.Unread) }},
		{desc("consumer_in_flight_messages", "Popped messages whose invisible time runs."), func(l *broker.Backlog) float64 { return float64(l.InFlight) }},
		{desc("consumer_retrying_messages", "Messages that wait for another attempt."), func(l *broker.Backlog) float64 { return float64(l.Retrying) }},
		{desc("consumer_oldest_seconds", "Age of the oldest unfinished message, or 0."), func(l *broker.Backlog) float64 {
			if l.Oldest.IsZero() {
				return 0
			}
			return max(time.Since(l.Oldest).Seconds(), 0)
		}},
	}
}

func deadLettersDesc() *prometheus.Desc {
	return prometheus.NewDesc(brokerPrefix+"dead_letters", "Dead letters of a consumer group that were not redriven.", []string{"group"}, nil)
}

func missedDesc() *prometheus.Desc {
	return prometheus.NewDesc(brokerPrefix+"consumer_missed_messages_total", "Messages that retention took before the group had finished them.",
		[]string{"group", "topic"}, nil)
}

func describeLags(descs chan<- *prometheus.Desc) {
	for _, m := range lagMetrics() {
		descs <- m.desc
	}
	descs <- missedDesc()
	descs <- deadLettersDesc()
}

// lagTime limits the time for collecting the lag of all groups.
const lagTime = 5 * time.Second

// collectLags exports consumer lag and dead letters. A stopping broker exports neither.
func collectLags(b *broker.Broker, metrics chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), lagTime)
	defer cancel()
	lags, err := b.Backlogs(ctx)
	if err != nil {
		return
	}
	for _, m := range lagMetrics() {
		for i := range lags {
			metrics <- prometheus.MustNewConstMetric(m.desc, prometheus.GaugeValue, m.of(&lags[i]), label(lags[i].Group), label(lags[i].Topic))
		}
	}
	missed := missedDesc()
	for i := range lags {
		metrics <- prometheus.MustNewConstMetric(missed, prometheus.CounterValue, float64(lags[i].Missed), label(lags[i].Group), label(lags[i].Topic))
	}
	letters, err := b.DeadLetters(ctx)
	if err != nil {
		return
	}
	dead := deadLettersDesc()
	for group, n := range letters {
		metrics <- prometheus.MustNewConstMetric(dead, prometheus.GaugeValue, float64(n), label(group))
	}
}
