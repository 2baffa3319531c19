package metrics

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
)

// sink sends the metrics of one scrape. Each is named where its value is read, so no second list describes them.
type sink struct {
	to     chan<- prometheus.Metric
	prefix string
	labels prometheus.Labels
}

// with returns a sink whose metrics have one more label.
func (s sink) with(name, value string) sink {
	labels := prometheus.Labels{name: label(value)}
	maps.Copy(labels, s.labels)
	return sink{s.to, s.prefix, labels}
}

func (s sink) desc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(s.prefix+name, help, nil, s.labels)
}

func (s sink) gauge(name, help string, value float64) {
	s.to <- prometheus.MustNewConstMetric(s.desc(name, help), prometheus.GaugeValue, value)
}

func (s sink) counter(name, help string, value float64) {
	s.to <- prometheus.MustNewConstMetric(s.desc(name, help), prometheus.CounterValue, value)
}

const requestsHelp = "Requests by code; unsupported codes after the first 64 count as -1."

// byCode sends one counter for each request code.
func (s sink) byCode(name, help string, counts map[int32]int64) {
	for code, n := range counts {
		s.with("code", strconv.Itoa(int(code))).counter(name, help, float64(n))
	}
}

// label converts a name to UTF-8, as Prometheus requires; 3.1 stores may use another charset. Invalid bytes become
// \xNN and backslashes are doubled, so that different names stay different.
func label(name string) string {
	if utf8.ValidString(name) && !strings.Contains(name, `\`) {
		return name
	}
	var b strings.Builder
	for len(name) > 0 {
		r, size := utf8.DecodeRuneInString(name)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, name[0])
		case r == '\\':
			b.WriteString(`\\`)
		default:
			b.WriteRune(r)
		}
		name = name[size:]
	}
	return b.String()
}

func oneIf(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}
