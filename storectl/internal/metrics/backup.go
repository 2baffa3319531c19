package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketstore/rocketstore"
)

// Backup exports the status of an upload to Prometheus. It exports nothing while the upload is not active.
type Backup func() rocketstore.BackupStats

// Problem implements [Source]. A failing upload is only a warning: an unready sidecar would take its broker out of service.
func (c Backup) Problem() string { return unlessServing(c().Active) }

// Warning returns what is wrong with the upload, or "". A nil Backup has none.
func (c Backup) Warning() string {
	if c == nil {
		return ""
	}
	return c().Warning
}

// Collect implements [Source].
func (c Backup) Collect(metrics chan<- prometheus.Metric) { collectBackup(metrics, c()) }

// collectBackup serves a broker and the verb backup, so that one alert covers both.
func collectBackup(metrics chan<- prometheus.Metric, s rocketstore.BackupStats) {
	if !s.Active {
		return
	}
	out := sink{to: metrics, prefix: "rocketstore_backup_"}
	out.gauge("uploaded_offset", "Physical offset up to which the bucket holds the log.", float64(s.Uploaded))
	out.gauge("lag_bytes", "Bytes of the log that wait for their upload.", float64(s.Behind))
	out.gauge("lag_seconds", "Time since the bucket last held everything.", s.Lag.Truncate(time.Second).Seconds())
	out.counter("failures_total", "Failed rounds of the upload.", float64(s.Failures))
	out.counter("missed_bytes_total", "Bytes of the log that were deleted before their upload.", float64(s.Missed))
	out.gauge("warning", "1 while the upload fails, lags or has left a gap.", oneIf(s.Warning != ""))
}
