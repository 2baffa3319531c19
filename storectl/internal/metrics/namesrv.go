package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketstore/rocketstore/namesrv"
)

// NameServer exports a name server's metrics to Prometheus.
type NameServer struct{ Server *namesrv.Server }

// Problem implements [Source].
func (c NameServer) Problem() string { return unlessServing(c.Server.Ready()) }

// Collect implements [Source].
func (c NameServer) Collect(metrics chan<- prometheus.Metric) {
	collectNameServer(metrics, c.Server.Stats())
}

func collectNameServer(metrics chan<- prometheus.Metric, s namesrv.Stats) {
	out := sink{to: metrics, prefix: "rocketstore_namesrv_"}
	out.gauge("topics", "Topics that have a route.", float64(s.Topics))
	out.gauge("broker_names", "Broker names that are known.", float64(s.BrokerNames))
	out.gauge("brokers", "Registered broker addresses.", float64(s.Brokers))
	out.gauge("clusters", "Clusters that are known.", float64(s.Clusters))
	out.gauge("connections", "Open connections.", float64(s.Connections))
	out.counter("connections_accepted_total", "Accepted connections.", float64(s.Accepted))
	out.counter("connections_refused_total", "Connections closed because there were too many.", float64(s.Refused))
	out.counter("frame_errors_total", "Connections closed because of an invalid frame.", float64(s.FrameErrors))
	out.counter("brokers_registered_total", "New broker registrations.", float64(s.Registered))
	out.counter("brokers_unregistered_total", "Brokers that unregistered.", float64(s.Unregistered))
	out.counter("brokers_lost_total", "Brokers whose connection ended.", float64(s.Lost))
	out.counter("brokers_expired_total", "Brokers that timed out.", float64(s.Expired))
	out.counter("route_requests_total", "Route requests.", float64(s.Routes))
	out.counter("route_misses_total", "Route requests for unknown topics.", float64(s.RoutesAbsent))
	out.byCode("requests_total", requestsHelp, s.Requests)
}
