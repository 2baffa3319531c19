// Package bench holds the benchmarks that measure a disk and a machine, and the store on top of them. It exports nothing.
//
//	go test -run xxx -bench . ./bench
//
// "storectl bench" runs the same cases without Go. docs/tools/tuning.md explains both.
package bench
