// Package soak runs a job queue at its limit on a real disk, through outages and kills. It holds only tests.
//
// A process puts jobs as fast as the store takes them, half of them with a key. Its handlers add follow-ups, and they all fail for
// a part of each cycle. A second queue stays closed. The test kills the process again and again, and lets the last one drain both
// queues. No accepted job may be missing, no key out of order, and the directory never above 1.5 times MaxDisk.
//
//	LONG_TESTS=1 go test ./internal/test/soak                                # half a minute
//	LONG_TESTS=1 go test -v -timeout 0 ./internal/test/soak -soak.time=1h -soak.limit=33554432 -soak.dir=/mnt/small/store
//
// The second form suits a volume of twice the limit.
package soak
