// Package consumequeue reads and writes the consume queues of a store. For each topic and queue id, a consume queue lists
// the commit log records that belong to it, in queue order, in units of 20 bytes.
//
// An example, without error handling:
//
//	table, _ := consumequeue.OpenTable(fsys, "consumequeue", nil)
//	defer table.Close()
//	q, _ := table.Ensure("Orders", 0)
//	unit, _ := q.Get(42)
//	fmt.Println(unit.PhysicalOffset, unit.Size)
//
// The queues are kept in the directory consumequeue of a store:
//
//	consumequeue/<topic>/<queue id>/<name>
//
// The name of a file is the byte offset of its first byte in the queue, 20 decimal digits. [Unit] has the layout. The
// package also reads the units of consumequeue_ext ([ExtUnit]) and of batchconsumequeue ([BatchUnit]), and never writes
// them.
//
// A [Table] holds all queues of a store, a [Queue] is one of them. Units are durable only after [Table.Sync] or
// [Queue.Sync]; after a power cut the missing ones are rebuilt from the commit log. Opening neither recovers nor changes
// anything.
//
// One goroutine, the dispatcher, appends to a queue, and also sets, truncates and deletes. Any number of goroutines may
// read at the same time, and one more may call Sync. A reader never sees a half-written unit.
package consumequeue
