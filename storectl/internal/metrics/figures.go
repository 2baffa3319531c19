package metrics

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
)

const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue

// figures is a table of metrics that are read from a T.
type figures[T any] []struct {
	name, help string
	kind       prometheus.ValueType
	value      func(*T) int64
}

// describe sends the description of each metric.
func (table figures[T]) describe(descs chan<- *prometheus.Desc, prefix string, labels ...string) {
	for _, f := range table {
		descs <- prometheus.NewDesc(prefix+f.name, f.help, labels, nil)
	}
}

// collect sends the value of each metric. labels and values have the same length.
func (table figures[T]) collect(metrics chan<- prometheus.Metric, prefix string, from *T, labels []string, values ...string) {
	for _, f := range table {
		metrics <- prometheus.MustNewConstMetric(prometheus.NewDesc(prefix+f.name, f.help, labels, nil), f.kind, float64(f.value(from)), values...)
	}
}

func requestsDesc(prefix string) *prometheus.Desc {
	return prometheus.NewDesc(prefix+"requests_total", "Requests by code; unsupported codes after the first 64 count as -1.", []string{"code"}, nil)
}

// collectByCode sends one counter for each request code.
func collectByCode(metrics chan<- prometheus.Metric, desc *prometheus.Desc, counts map[int32]int64) {
	for code, n := range counts {
		metrics <- prometheus.MustNewConstMetric(desc, counter, float64(n), strconv.Itoa(int(code)))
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

func oneIf(holds bool) int64 {
	if holds {
		return 1
	}
	return 0
}
