package main

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketstore/rocketstore/namesrv"
)

// namesrvCollector exports a name server's metrics to Prometheus.
type namesrvCollector struct{ server *namesrv.Server }

// namesrvMetric is a metric without labels.
type namesrvMetric struct {
	name, help string
	kind       prometheus.ValueType
	value      func(s *namesrv.Stats) float64
}

func namesrvMetrics() []namesrvMetric {
	const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue
	return []namesrvMetric{
		{"topics", "Topics that have a route.", gauge, func(s *namesrv.Stats) float64 { return float64(s.Topics) }},
		{"broker_names", "Broker names that are known.", gauge, func(s *namesrv.Stats) float64 { return float64(s.BrokerNames) }},
		{"brokers", "Registered broker addresses.", gauge, func(s *namesrv.Stats) float64 { return float64(s.Brokers) }},
		{"clusters", "Clusters that are known.", gauge, func(s *namesrv.Stats) float64 { return float64(s.Clusters) }},
		{"connections", "Open connections.", gauge, func(s *namesrv.Stats) float64 { return float64(s.Connections) }},
		{"connections_accepted_total", "Accepted connections.", counter, func(s *namesrv.Stats) float64 { return float64(s.Accepted) }},
		{"connections_refused_total", "Connections closed because there were too many.", counter, func(s *namesrv.Stats) float64 { return float64(s.Refused) }},
		{"frame_errors_total", "Connections closed because of an invalid frame.", counter, func(s *namesrv.Stats) float64 { return float64(s.FrameErrors) }},
		{"brokers_registered_total", "New broker registrations.", counter, func(s *namesrv.Stats) float64 { return float64(s.Registered) }},
		{"brokers_unregistered_total", "Brokers that unregistered.", counter, func(s *namesrv.Stats) float64 { return float64(s.Unregistered) }},
		{"brokers_lost_total", "Brokers whose connection ended.", counter, func(s *namesrv.Stats) float64 { return float64(s.Lost) }},
		{"brokers_expired_total", "Brokers that timed out.", counter, func(s *namesrv.Stats) float64 { return float64(s.Expired) }},
		{"route_requests_total", "Route requests.", counter, func(s *namesrv.Stats) float64 { return float64(s.Routes) }},
		{"route_misses_total", "Route requests for unknown topics.", counter, func(s *namesrv.Stats) float64 { return float64(s.RoutesAbsent) }},
	}
}

const namesrvPrefix = "rocketstore_namesrv_"

func (f *namesrvMetric) desc() *prometheus.Desc {
	return prometheus.NewDesc(namesrvPrefix+f.name, f.help, nil, nil)
}

func namesrvRequests() *prometheus.Desc {
	return prometheus.NewDesc(namesrvPrefix+"requests_total", "Requests by code; unsupported codes after the first 64 count as -1.", []string{"code"}, nil)
}

// Describe implements prometheus.Collector.
func (c namesrvCollector) Describe(descs chan<- *prometheus.Desc) {
	for _, f := range namesrvMetrics() {
		descs <- f.desc()
	}
	descs <- namesrvRequests()
}

// Collect implements prometheus.Collector.
func (c namesrvCollector) Collect(metrics chan<- prometheus.Metric) {
	stats := c.server.Stats()
	for _, f := range namesrvMetrics() {
		metrics <- prometheus.MustNewConstMetric(f.desc(), f.kind, f.value(&stats))
	}
	for code, n := range stats.Requests {
		metrics <- prometheus.MustNewConstMetric(namesrvRequests(), prometheus.CounterValue, float64(n), strconv.Itoa(int(code)))
	}
}
