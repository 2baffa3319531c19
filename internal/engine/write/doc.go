// Package write takes records from a store and its services to the commit log, or to the broker group that must agree on them first.
//
// A message must end up in the log, in a queue and in the index, but no write covers several files at once. So a put writes only
// the log. The record holds all that the other files need, and dispatch derives them from it later.
//
// # Invariants
//
//   - A record gets its physical offset, queue offset and store time under one lock, the log's append lock. So each queue has the
//     order of the log. The queue offset is used up only when the log has taken the record, so a failed put leaves no gap.
//   - A put waits for deletion, dispatch and the sync without that lock.
//   - A result with a Size means that the record is in the log, even if the wait for the sync has failed.
//   - A plain put allocates nothing.
//
// # The way of a put
//
//  1. Store.Put admits the message: the store is writable, the disk has room, and the message is legal. It reads the properties
//     that control a put. For a delay, a timer or a transaction, a service turns the message into a record that waits.
//  2. [Writer.Put] finds the queue, and holds the put back if others must go first. It waits if retention is far behind,
//     and fails if that does not help ([SizeWatch]). Writer.prepare makes the saves that a full disk has postponed, and waits if dispatch
//     is two segments behind.
//  3. [commitlog.Log.Put] computes the body's CRC. Then it takes the append lock, assigns the offsets and the store time, and
//     encodes the record: in place on prepared pages, and otherwise through a buffer.
//  4. Under SyncGroup the put waits for a sync, which it shares with other puts. Then it returns. [change.Promise] has the rule.
//  5. The goroutine of package dispatch reads the record. It writes the queue's unit and the index entries, and wakes the readers.
//  6. Package reader follows the unit to the record, and checks the record. A read first waits for the dispatch of earlier puts,
//     so a program sees what it has put.
//
// A message that waits goes this way twice: first to the topic where it waits, and later to its own queue. Its service hands the
// second record to the writer directly, without step 1.
//
// For example, the log ends at 4,096, and queue 0 of the topic Orders has seven messages. A body of 100 bytes without properties
// makes a record of 197 bytes: 91 of fixed fields, 6 of topic and the body. Step 3 gives it physical offset 4,096 and queue offset 7.
// When the put returns, the queue's file may still have seven units. Step 5 writes the eighth, (4096, 197), at byte 7 × 20 = 140.
// If the process dies in between, recovery reads the record and writes the same unit.
//
// # Changes
//
// Steps 2 to 4 are those of a plain message in a lone store, which is one outside a broker group. Plain means a body of at most 64 KiB,
// no CRC property, and no further queue that points to the record (a light queue). All other records are first encoded into a
// [change.Change]. That holds runs, which are records for one queue each, and may also carry progress. [Writer.Apply] stores it:
//
//	store    change      way             after a failure
//	lone     not Whole   appendRuns      the first runs may be stored
//	lone     Whole       appendWhole     all runs are stored, or none
//	member   any         applyAsMember   all runs are stored, or none
//
// In a lone store, a change with light queues first takes its turn for them in appendLight; see light.go.
//
// An atomic batch is Whole, and has a head record by which recovery finds its end. Deliveries and transactions keep RocketMQ's bytes,
// which have no such mark. So a lone log may keep only their first records, for example on a full disk. The service reads from
// the change's Results how far it has come, and continues there.
//
// A member does not append a change itself. It passes the change to Writer.Propose, and the leader assigns the offsets. The agreed
// bytes come back to each member through [Writer.AppendRaw], and go on at step 5. The modes of package assembly say
// what else differs between a lone store and a member.
//
// A change costs a second copy of each message. So an atomic batch saves syncs, but no processor time; BenchmarkBatch in package
// bench compares it with single puts.
//
// # Simpler designs that fail
//
// A put could write the unit and the index entries itself. It would then hold the lock for the page faults of three files, and for
// the creation of each new queue's files. It could also fail halfway, with the record stored and its unit missing. Recovery would
// still have to derive units from the log, with a second set of rules that only a crash exercises.
//
// A put could take its queue offset from an atomic counter, before the lock. Two puts could then enter the log in the opposite order
// of their queue offsets. If the later append failed or a crash took it, the queue would have a gap.
package write
