// Package compactlog reads and writes the folder compaction/ of RocketMQ 5, which keeps the messages of compacted topics after
// the commit log has lost them. Most programs use the store's SetCompacted instead.
//
// Each queue has a [Log]: a row of pairs of files. The log file holds records, and the queue file of the same name holds a [Unit]
// for each. A record is that of the commit log, except that its PhysicalOffset is its position here. Queue offsets rise, with gaps.
//
// The files are read, not mapped, so [Log.Rewrite] can replace them while readers hold records.
//
// Queue files derive from log files, so opening rebuilds them. It also completes a round that a crash has interrupted, whether
// that was ours or RocketMQ's. docs/reference/formats.md has the layout.
package compactlog
