package main

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketstore/rocketstore/replica"
)

// followCollector exports the status of a live copy to Prometheus.
type followCollector struct{ status func() replica.Status }

// Describe implements prometheus.Collector.
func (c followCollector) Describe(descs chan<- *prometheus.Desc) {
	prometheus.DescribeByCollect(c, descs)
}

// Collect implements prometheus.Collector.
func (c followCollector) Collect(metrics chan<- prometheus.Metric) {
	const prefix, gauge = "rocketstore_follow_", prometheus.GaugeValue
	export := func(name, help string, kind prometheus.ValueType, value float64) {
		metrics <- prometheus.MustNewConstMetric(prometheus.NewDesc(prefix+name, help, nil, nil), kind, value)
	}
	s := c.status()
	export("synced_offset", "Physical offset up to which the copy is durable.", gauge, float64(s.Synced))
	export("lag_bytes", "Bytes of the master's log that the copy lacks.", gauge, float64(s.MasterEnd-s.Synced))
	export("lag_seconds", "How long the copy has lacked those bytes, or a connection.", gauge, s.Lag.Seconds())
	export("reconnects_total", "Attempts to connect after a break.", prometheus.CounterValue, float64(s.Reconnects))
	desc := prometheus.NewDesc(prefix+"state", "1 for the current state, 0 for the others.", []string{"state"}, nil)
	for _, state := range []replica.State{replica.Stopped, replica.Connecting, replica.Copying, replica.Following} {
		value := 0.0
		if state == s.State {
			value = 1
		}
		metrics <- prometheus.MustNewConstMetric(desc, gauge, value, string(state))
	}
}
