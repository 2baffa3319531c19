package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketstore/rocketstore/replica"
)

// Follower exports the status of a live copy to Prometheus.
type Follower struct{ Status func() replica.Status }

// Problem implements [Source].
func (c Follower) Problem() string {
	return unlessServing(c.Status().State == replica.Following)
}

// Describe implements prometheus.Collector.
func (c Follower) Describe(descs chan<- *prometheus.Desc) {
	prometheus.DescribeByCollect(c, descs)
}

// Collect implements prometheus.Collector.
func (c Follower) Collect(metrics chan<- prometheus.Metric) {
	const prefix = "rocketstore_follow_"
	export := func(name, help string, kind prometheus.ValueType, value float64) {
		metrics <- prometheus.MustNewConstMetric(prometheus.NewDesc(prefix+name, help, nil, nil), kind, value)
	}
	s := c.Status()
	export("synced_offset", "Physical offset up to which the copy is durable.", gauge, float64(s.Synced))
	export("lag_bytes", "Bytes of the master's log that the copy lacks.", gauge, float64(s.MasterEnd-s.Synced))
	export("lag_seconds", "How long the copy has lacked those bytes, or a connection.", gauge, s.Lag.Seconds())
	export("reconnects_total", "Attempts to connect after a break.", prometheus.CounterValue, float64(s.Reconnects))
	desc := prometheus.NewDesc(prefix+"state", "1 for the current state, 0 for the others.", []string{"state"}, nil)
	for _, state := range []replica.State{replica.Stopped, replica.Connecting, replica.Copying, replica.Following} {
		metrics <- prometheus.MustNewConstMetric(desc, gauge, float64(oneIf(state == s.State)), string(state))
	}
}
