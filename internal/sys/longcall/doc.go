// Package longcall makes system calls of Linux that take long, and lets other goroutines run meanwhile.
//
// In an ordinary system call, a goroutine keeps its place among the GOMAXPROCS that may run. Go's monitor takes the place away
// if the call lasts, but it may look only every 10 ms. So on two processors, two consumers that wait for the disk can stop the whole
// program for that long, while both processors are idle. The calls of this package give up their place before they begin.
//
// That may wake another thread, and the caller may have to queue for a place afterwards. It costs about 25 µs. So the short
// syncs that puts wait for stay ordinary calls: through this package they were a tenth slower.
//
// Go has no public way to do this. The package uses two functions of the runtime that Go keeps for such users;
// see https://go.dev/issue/67401. BenchmarkBesideReaders in internal/bench/tune shows the gain.
package longcall
