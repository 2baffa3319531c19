package metrics

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/replicated"
)

// Broker exports a broker's metrics to Prometheus once the broker has started.
type Broker struct {
	Backup  // nil without a backup; it gives the warning of the probes
	broker  atomic.Pointer[broker.Broker]
	member  atomic.Pointer[broker.Member] // set instead of broker if the broker is replicated
	waiting atomic.Pointer[string]
}

// SetWaiting names what a broker waits for before it starts, or "".
func (c *Broker) SetWaiting(what string) { c.waiting.Store(&what) }

// SetBroker names the started broker.
func (c *Broker) SetBroker(b *broker.Broker) { c.broker.Store(b) }

// SetMember names the started member of a replicated broker.
func (c *Broker) SetMember(m *broker.Member) { c.member.Store(m) }

// Problem returns why the broker is not ready, or "". A follower can be ready, so that a rolling restart can wait for it.
func (c *Broker) Problem() string {
	if what := c.waiting.Load(); what != nil && *what != "" {
		return "waits for " + *what
	}
	b := c.broker.Load()
	if m := c.member.Load(); m != nil {
		if s := m.Status(); s.Problem() != "" || s.Role != replicated.Leader {
			return s.Problem()
		}
		b = m.Broker()
	}
	if b == nil {
		return unlessServing(false)
	}
	return b.Problem()
}

func brokerMetrics() figures[broker.Stats] {
	return figures[broker.Stats]{
		{"topics", "Topics that are configured.", gauge, func(s *broker.Stats) int64 { return int64(s.Topics) }},
		{"groups", "Consumer groups that are configured.", gauge, func(s *broker.Stats) int64 { return int64(s.Groups) }},
		{"producer_groups", "Producer groups that are connected.", gauge, func(s *broker.Stats) int64 { return int64(s.ProducerGroups) }},
		{"consumer_groups", "Consumer groups that are connected.", gauge, func(s *broker.Stats) int64 { return int64(s.ConsumerGroups) }},
		{"connections", "Open connections.", gauge, func(s *broker.Stats) int64 { return int64(s.Connections) }},
		{"connections_accepted_total", "Accepted connections.", counter, func(s *broker.Stats) int64 { return s.Accepted }},
		{"connections_refused_total", "Connections closed because there were too many.", counter, func(s *broker.Stats) int64 { return s.Refused }},
		{"frame_errors_total", "Connections closed because of an invalid frame.", counter, func(s *broker.Stats) int64 { return s.FrameErrors }},
		{"bytes_waiting", "Bytes that clients have not read yet.", gauge, func(s *broker.Stats) int64 { return s.BytesWaiting }},
		{"messages_sent_total", "Messages stored for producers.", counter, func(s *broker.Stats) int64 { return s.Sent }},
		{"messages_sent_bytes_total", "Body bytes of stored messages.", counter, func(s *broker.Stats) int64 { return s.SentBytes }},
		{"sends_refused_total", "Sends that stored nothing.", counter, func(s *broker.Stats) int64 { return s.SendsRefused }},
		{"sends", "Sends in progress.", gauge, func(s *broker.Stats) int64 { return s.Sends }},
		{"messages_pulled_total", "Messages handed to consumers.", counter, func(s *broker.Stats) int64 { return s.Pulled }},
		{"messages_pulled_bytes_total", "Record bytes of pulled messages.", counter, func(s *broker.Stats) int64 { return s.PulledBytes }},
		{"pulls_held", "Pulls that wait for a message.", gauge, func(s *broker.Stats) int64 { return s.Held }},
		{"busy_total", "Requests refused because of overload.", counter, func(s *broker.Stats) int64 { return s.Busy }},
		{"denied_total", "Requests that the access rules refused.", counter, func(s *broker.Stats) int64 { return s.Denied }},
		{"name_servers", "Name servers to register with.", gauge, func(s *broker.Stats) int64 { return int64(s.NameServers) }},
		{"name_servers_registered", "Name servers that know the broker.", gauge, func(s *broker.Stats) int64 { return int64(s.Registered) }},
		{"followers", "Connected slaves and live copies.", gauge, func(s *broker.Stats) int64 { return int64(s.Followers) }},
		{"follower_lag_bytes", "Bytes that the slowest follower has not confirmed.", gauge, func(s *broker.Stats) int64 { return s.FollowerLag }},
		{"log_start_offset", "Physical offset at which the commit log begins.", gauge, func(s *broker.Stats) int64 { return s.LogStart }},
		{"log_end_offset", "Physical offset at which the commit log ends.", gauge, func(s *broker.Stats) int64 { return s.LogEnd }},
	}
}

const brokerPrefix = "rocketstore_broker_"

func brokerRefusals() *prometheus.Desc {
	return prometheus.NewDesc(brokerPrefix+"refusals_total", "Refused requests by request code.", []string{"code"}, nil)
}

func brokerPuts() *prometheus.Desc {
	return prometheus.NewDesc(brokerPrefix+"put_seconds", "Duration of successful sends inside the broker.", nil, nil)
}

// putBuckets returns cumulative buckets for Prometheus, up to about a minute.
func putBuckets(s *broker.Stats) map[float64]uint64 {
	buckets, sum := map[float64]uint64{}, uint64(0)
	for i, n := range s.Puts {
		sum += uint64(n)
		if bound := s.Puts.Bound(i); bound <= 2*time.Minute {
			buckets[bound.Seconds()] = sum
		}
	}
	return buckets
}

// Describe implements prometheus.Collector.
func (c *Broker) Describe(descs chan<- *prometheus.Desc) {
	brokerMetrics().describe(descs, brokerPrefix)
	descs <- requestsDesc(brokerPrefix)
	descs <- brokerRefusals()
	descs <- brokerPuts()
	describeLags(descs)
	for _, m := range storeMetrics(rocketstore.Stats{}) {
		descs <- m.Desc()
	}
	describeMember(descs)
	c.Backup.Describe(descs)
}

// Collect implements prometheus.Collector.
func (c *Broker) Collect(metrics chan<- prometheus.Metric) {
	b := c.broker.Load()
	if m := c.member.Load(); m != nil {
		s := m.Status()
		collectMember(s, metrics)
		if !s.Stuck { // the broker's figures need the disk
			b = m.Broker()
		}
	}
	if b == nil {
		return
	}
	stats := b.Stats()
	brokerMetrics().collect(metrics, brokerPrefix, &stats, nil)
	collectByCode(metrics, brokerRefusals(), stats.Refusals)
	collectByCode(metrics, requestsDesc(brokerPrefix), stats.Requests)
	metrics <- prometheus.MustNewConstHistogram(brokerPuts(), uint64(stats.Puts.Count()), stats.PutTime.Seconds(), putBuckets(&stats))
	collectLags(b, metrics)
	store := b.Store().Stats()
	collectBackup(metrics, store.Backup)
	for _, m := range storeMetrics(store) {
		metrics <- m
	}
}

// storeMetrics returns what the store has yet to deliver.
func storeMetrics(s rocketstore.Stats) []prometheus.Metric {
	gauge := func(name, help string, value float64) prometheus.Metric {
		return prometheus.MustNewConstMetric(prometheus.NewDesc(brokerPrefix+name, help, nil, nil), prometheus.GaugeValue, value)
	}
	return []prometheus.Metric{
		gauge("timers_waiting", "Timed messages that wait.", float64(s.Timers)),
		gauge("timer_oldest_seconds", "Age of the oldest waiting timer's record, or 0.", s.OldestTimer.Seconds()),
		gauge("timer_lag_seconds", "How long the earliest timer is overdue, or 0.", s.TimerLag.Seconds()),
		gauge("jobs_in_flight", "Jobs of work queues that are handed out or wait for a retry.", float64(s.Jobs)),
		gauge("job_oldest_seconds", "How long ago the oldest job in flight was handed out, or 0.", s.OldestJob.Seconds()),
	}
}
