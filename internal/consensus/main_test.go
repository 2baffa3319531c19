package consensus

import (
	"flag"
	"runtime"
	"strconv"
	"testing"

	"github.com/rocketstore/rocketstore/internal/sys/invariant"
)

// TestMain raises the default of -parallel, because a group mostly waits for elections. With the race detector it does not:
// then the processor is the limit.
func TestMain(m *testing.M) {
	flag.Parse()
	keep := invariant.Enabled
	flag.Visit(func(f *flag.Flag) { keep = keep || f.Name == "test.parallel" || f.Name == "test.fuzz" })
	procs := runtime.GOMAXPROCS(0)
	if !keep {
		if err := flag.Set("test.parallel", strconv.Itoa(max(procs, min(3*procs, 8)))); err != nil {
			panic(err)
		}
	}
	m.Run()
}
