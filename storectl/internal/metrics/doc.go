// Package metrics serves the figures and the health of a broker, a name server or a live copy over HTTP, for Prometheus and for probes.
package metrics
