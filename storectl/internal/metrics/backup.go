package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketstore/rocketstore"
)

// A broker and the verb backup use the same names, so one alert covers both.
const backupPrefix = "rocketstore_backup_"

func backupMetrics() figures[rocketstore.BackupStats] {
	type stats = rocketstore.BackupStats
	return figures[stats]{
		{"uploaded_offset", "Physical offset up to which the bucket holds the log.", gauge, func(s *stats) int64 { return s.Uploaded }},
		{"lag_bytes", "Bytes of the log that wait for their upload.", gauge, func(s *stats) int64 { return s.Behind }},
		{"lag_seconds", "Time since the bucket last held everything.", gauge, func(s *stats) int64 { return int64(s.Lag.Seconds()) }},
		{"failures_total", "Failed rounds of the upload.", counter, func(s *stats) int64 { return s.Failures }},
		{"missed_bytes_total", "Bytes of the log that were deleted before their upload.", counter, func(s *stats) int64 { return s.Missed }},
		{"warning", "1 while the upload fails, lags or has left a gap.", gauge, func(s *stats) int64 { return oneIf(s.Warning != "") }},
	}
}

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

// Describe implements prometheus.Collector.
func (c Backup) Describe(descs chan<- *prometheus.Desc) {
	backupMetrics().describe(descs, backupPrefix)
}

// Collect implements prometheus.Collector.
func (c Backup) Collect(metrics chan<- prometheus.Metric) { collectBackup(metrics, c()) }

func collectBackup(metrics chan<- prometheus.Metric, s rocketstore.BackupStats) {
	if s.Active {
		backupMetrics().collect(metrics, backupPrefix, &s, nil)
	}
}
