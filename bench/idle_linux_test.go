package bench_test

import (
	"flag"
	"runtime/debug"
	"testing"
	"time"
)

var idleFor = flag.Duration("bench.idle", 100*time.Millisecond, "how long BenchmarkIdle waits, and then measures; 11s covers all periodic work")

// BenchmarkIdle reports the share of a core that a store or a broker takes without traffic: empty, and with many things of a kind.
func BenchmarkIdle(b *testing.B) {
	onlyNamed(b)
	for _, k := range append([]kind{{name: "store"}, {name: "broker", brokered: true}}, kinds...) {
		b.Run(k.name, func(b *testing.B) {
			p := k.populate(b, *things)
			defer p.stop()
			time.Sleep(*idleFor)
			debug.FreeOSMemory() // or the runtime does that during the measurement
			var c cost
			for b.Loop() {
				c.add(b, func() { time.Sleep(*idleFor) })
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(100*c[1]/c[0], "%core")
		})
	}
}
