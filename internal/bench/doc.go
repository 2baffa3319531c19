// Package bench measures a disk and a machine, and the store on top of them, to find the settings that suit them. Its cases
// run as benchmarks (go test -bench . ./bench) and in a program ("storectl bench").
//
// The name of a case consists of keys and values, "append/write=mapped/sync=group/body=1024/writers=16", so that benchstat
// can compare columns. The first part is the group:
//
//	device   the disk without a store: durable appends, and O_DIRECT with one or many requests in flight
//	append   the commit log, by write mode, policy, body size and writers
//	sync     making a number of adjacent pages durable
//	roll     the step to the next segment, by how it is reserved and whether it is prepared
//	read     the log's bytes, mapped or by pread, from memory or from the disk
//	codec    encoding, decoding, checksums
//	queue    consume queues
//	index    the key index
//	tx       state table and redo log
//	store    messages through the whole store, from put to get
//
// [Select] chooses cases, and [Runner.Measure] runs them, also for a long time with figures for each interval.
// After the cases, [Runner.Tune] compares settings of the store and finds the highest rate that meets a [Goal].
// docs/tools/tuning.md explains its output.
package bench
