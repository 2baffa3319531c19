// This program prints the state that the init of an imported package could change.
package main

import (
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"runtime/debug"
)

func main() {
	fmt.Println("goroutines:", runtime.NumGoroutine())
	fmt.Printf("log: to stderr %v, flags %d, prefix %q\n", log.Writer() == os.Stderr, log.Flags(), log.Prefix())
	fmt.Printf("slog: %T, level %v\n", slog.Default().Handler(), slog.SetLogLoggerLevel(0))
	flag.VisitAll(func(f *flag.Flag) { fmt.Println("flag:", f.Name) })
	fmt.Println("runtime:", runtime.GOMAXPROCS(0), debug.SetGCPercent(100), debug.SetMemoryLimit(-1))
	fmt.Println("variables:", len(os.Environ()))
	fmt.Printf("http: %T, timeout %v\n", http.DefaultTransport, http.DefaultClient.Timeout)
	for _, path := range []string{"/", "/metrics", "/debug/vars", "/debug/pprof/", "/debug/requests"} {
		_, pattern := http.DefaultServeMux.Handler(httptest.NewRequest("GET", path, nil))
		fmt.Printf("page %s: %q\n", path, pattern)
	}
}
