package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketstore/rocketstore/namesrv"
)

// NameServer exports a name server's metrics to Prometheus.
type NameServer struct{ Server *namesrv.Server }

// Problem implements [Source].
func (c NameServer) Problem() string { return unlessServing(c.Server.Ready()) }

func namesrvMetrics() figures[namesrv.Stats] {
	return figures[namesrv.Stats]{
		{"topics", "Topics that have a route.", gauge, func(s *namesrv.Stats) int64 { return int64(s.Topics) }},
		{"broker_names", "Broker names that are known.", gauge, func(s *namesrv.Stats) int64 { return int64(s.BrokerNames) }},
		{"brokers", "Registered broker addresses.", gauge, func(s *namesrv.Stats) int64 { return int64(s.Brokers) }},
		{"clusters", "Clusters that are known.", gauge, func(s *namesrv.Stats) int64 { return int64(s.Clusters) }},
		{"connections", "Open connections.", gauge, func(s *namesrv.Stats) int64 { return int64(s.Connections) }},
		{"connections_accepted_total", "Accepted connections.", counter, func(s *namesrv.Stats) int64 { return s.Accepted }},
		{"connections_refused_total", "Connections closed because there were too many.", counter, func(s *namesrv.Stats) int64 { return s.Refused }},
		{"frame_errors_total", "Connections closed because of an invalid frame.", counter, func(s *namesrv.Stats) int64 { return s.FrameErrors }},
		{"brokers_registered_total", "New broker registrations.", counter, func(s *namesrv.Stats) int64 { return s.Registered }},
		{"brokers_unregistered_total", "Brokers that unregistered.", counter, func(s *namesrv.Stats) int64 { return s.Unregistered }},
		{"brokers_lost_total", "Brokers whose connection ended.", counter, func(s *namesrv.Stats) int64 { return s.Lost }},
		{"brokers_expired_total", "Brokers that timed out.", counter, func(s *namesrv.Stats) int64 { return s.Expired }},
		{"route_requests_total", "Route requests.", counter, func(s *namesrv.Stats) int64 { return s.Routes }},
		{"route_misses_total", "Route requests for unknown topics.", counter, func(s *namesrv.Stats) int64 { return s.RoutesAbsent }},
	}
}

const namesrvPrefix = "rocketstore_namesrv_"

// Describe implements prometheus.Collector.
func (c NameServer) Describe(descs chan<- *prometheus.Desc) {
	namesrvMetrics().describe(descs, namesrvPrefix)
	descs <- requestsDesc(namesrvPrefix)
}

// Collect implements prometheus.Collector.
func (c NameServer) Collect(metrics chan<- prometheus.Metric) {
	stats := c.Server.Stats()
	namesrvMetrics().collect(metrics, namesrvPrefix, &stats, nil)
	collectByCode(metrics, requestsDesc(namesrvPrefix), stats.Requests)
}
