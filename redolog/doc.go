// Package redolog reads and writes the transaction redo log of RocketMQ 3.1. The log has one fixed unit for each prepared
// message, commit and rollback, in commit log order. Folding the units gives the open transactions, which is how they survive
// a crash.
//
// # Layout
//
// The log is kept in transaction/redolog/TRANSACTION_REDOLOG_TOPIC_XXXX/0. Its files have equal length, by default 2 000 000
// units of 20 bytes, and are named by the 20-digit byte offset of their first byte. Retention deletes the first files, so the
// log need not start at 0. A [Unit] has the big-endian layout of a consume queue:
//
//	offset  size  field           value
//	0       8     PhysicalOffset  commit log offset of the message that caused the event
//	8       4     Size            bytes of that message in the commit log
//	12      8     TagsCode        -1: it was prepared; otherwise the offset of the prepared message that it ends
//
// # Use
//
// An example, without error handling:
//
//	log, _ := redolog.Open(fsys, redolog.Dir, &redolog.Options{ReadOnly: true})
//	defer log.Close()
//	open, _ := log.OpenSet()
//	fmt.Println(open.Len(), "open transactions")
//
// Appending is idempotent: [Log.Append] skips a unit whose commit log offset is not above the offset of the last unit. The
// commit log can therefore be dispatched again from an earlier place. The price: when the commit log is cut, the units at or
// after its new end must be removed ([Log.TruncateFrom]), or later units would be skipped.
//
// Written units are durable after [Log.Sync]. There is no checksum, and a unit may lie across two disk sectors: after a power
// cut, a unit that was not synced may be half written and still look valid. Recovery therefore removes what was not durable, or
// compares it with the commit log ([Log.Replay]).
//
// All methods of a [Log] may be called from many goroutines. An [OpenSet] belongs to one goroutine.
package redolog
