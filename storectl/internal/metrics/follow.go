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

// Collect implements [Source].
func (c Follower) Collect(metrics chan<- prometheus.Metric) {
	out := sink{to: metrics, prefix: "rocketstore_follow_"}
	s := c.Status()
	out.gauge("synced_offset", "Physical offset up to which the copy is durable.", float64(s.Synced))
	out.gauge("lag_bytes", "Bytes of the master's log that the copy lacks.", float64(s.MasterEnd-s.Synced))
	out.gauge("lag_seconds", "How long the copy has lacked those bytes, or a connection.", s.Lag.Seconds())
	out.counter("reconnects_total", "Attempts to connect after a break.", float64(s.Reconnects))
	for _, state := range []replica.State{replica.Stopped, replica.Connecting, replica.Copying, replica.Following} {
		out.with("state", string(state)).gauge("state", "1 for the current state, 0 for the others.", oneIf(state == s.State))
	}
}
