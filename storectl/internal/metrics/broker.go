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

const brokerPrefix = "rocketstore_broker_"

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

// Collect implements [Source].
func (c *Broker) Collect(metrics chan<- prometheus.Metric) {
	b := c.broker.Load()
	if m := c.member.Load(); m != nil {
		s := m.Status()
		collectMember(metrics, &s)
		if !s.Stuck { // the broker's figures need the disk
			b = m.Broker()
		}
	}
	if b == nil {
		return
	}
	out := sink{to: metrics, prefix: brokerPrefix}
	collectBroker(out, new(b.Stats()))
	collectGroups(out, b)
	collectStore(out, new(b.Store().Stats()))
}

func collectBroker(out sink, s *broker.Stats) {
	out.gauge("topics", "Topics that are configured.", float64(s.Topics))
	out.gauge("groups", "Consumer groups that are configured.", float64(s.Groups))
	out.gauge("producer_groups", "Producer groups that are connected.", float64(s.ProducerGroups))
	out.gauge("consumer_groups", "Consumer groups that are connected.", float64(s.ConsumerGroups))
	out.gauge("connections", "Open connections.", float64(s.Connections))
	out.counter("connections_accepted_total", "Accepted connections.", float64(s.Accepted))
	out.counter("connections_refused_total", "Connections closed because there were too many.", float64(s.Refused))
	out.counter("frame_errors_total", "Connections closed because of an invalid frame.", float64(s.FrameErrors))
	out.gauge("bytes_waiting", "Bytes that clients have not read yet.", float64(s.BytesWaiting))
	out.counter("messages_sent_total", "Messages stored for producers.", float64(s.Sent))
	out.counter("messages_sent_bytes_total", "Body bytes of stored messages.", float64(s.SentBytes))
	out.counter("sends_refused_total", "Sends that stored nothing.", float64(s.SendsRefused))
	out.gauge("sends", "Sends in progress.", float64(s.Sends))
	out.counter("messages_pulled_total", "Messages handed to consumers.", float64(s.Pulled))
	out.counter("messages_pulled_bytes_total", "Record bytes of pulled messages.", float64(s.PulledBytes))
	out.gauge("pulls_held", "Pulls that wait for a message.", float64(s.Held))
	out.counter("busy_total", "Requests refused because of overload.", float64(s.Busy))
	out.counter("denied_total", "Requests that the access rules refused.", float64(s.Denied))
	out.gauge("name_servers", "Name servers to register with.", float64(s.NameServers))
	out.gauge("name_servers_registered", "Name servers that know the broker.", float64(s.Registered))
	out.gauge("followers", "Connected slaves and live copies.", float64(s.Followers))
	out.gauge("follower_lag_bytes", "Bytes that the slowest follower has not confirmed.", float64(s.FollowerLag))
	out.gauge("log_start_offset", "Physical offset at which the commit log begins.", float64(s.LogStart))
	out.gauge("log_end_offset", "Physical offset at which the commit log ends.", float64(s.LogEnd))
	out.byCode("refusals_total", "Refused requests by request code.", s.Refusals)
	out.byCode("requests_total", requestsHelp, s.Requests)
	puts := out.desc("put_seconds", "Duration of successful sends inside the broker.")
	out.to <- prometheus.MustNewConstHistogram(puts, uint64(s.Puts.Count()), s.PutTime.Seconds(), putBuckets(s))
}

// collectStore sends what the store has yet to deliver and to upload, and its counts of jobs.
func collectStore(out sink, s *rocketstore.Stats) {
	out.gauge("timers_waiting", "Timed messages that wait.", float64(s.Timers))
	out.gauge("timer_oldest_seconds", "Age of the oldest waiting timer's record, or 0.", s.OldestTimer.Seconds())
	out.gauge("timer_lag_seconds", "How long the earliest timer is overdue, or 0.", s.TimerLag.Seconds())
	out.gauge("jobs_in_flight", "Jobs of work queues that are handed out or wait for a retry.", float64(s.Jobs))
	out.gauge("job_oldest_seconds", "How long ago the oldest job in flight was handed out, or 0.", s.OldestJob.Seconds())
	for _, c := range s.JobCounts {
		collectJobCounts(out, c)
	}
	collectBackup(out.to, s.Backup)
}
