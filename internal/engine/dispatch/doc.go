// Package dispatch runs the replay of package recovery behind the puts of an open store, and wakes those who wait for it.
//
// A put writes only the commit log. One goroutine, [Dispatcher.Run], follows the log and writes the units, the index entries and
// the transaction files. It uses the loop that recovery uses after a crash, so both write the same bytes. Readers want it close
// behind the puts, but there it slows the puts down.
//
// # Invariants
//
//   - Only this goroutine changes the derived files. Others hand it a function to run, here called a task.
//   - All records before Dispatcher.Offset are dispatched. That offset never lies inside an atomic batch, and only a cut lowers it.
//   - Dispatch never skips a record that it has failed to write. It tries again, so writing a record twice must be harmless.
//   - Dispatched does not mean durable. A checkpoint syncs the derived files, and recovery replays the log from there.
//
// # A round
//
// Run sleeps until the log grows, a caller waits, or a task arrives. A round then dispatches all that it may, up to 64 records at a
// time. It publishes Offset and wakes the readers at its end, and after every 1,024 records. Three things end a round early:
//
//   - a record that is held until its sync, because a power cut could take back what a consumer has seen;
//   - the limit of [Dispatcher.SetLimit], with which a replicated store hides the records that too few copies have;
//   - a record or a batch that has arrived only in part, as on a replica. [Dispatcher.Wait] does not wait for the rest.
//
// A batch takes many writes to several queues. [batchlog.Visibility] hides its units until the last one is written.
//
// # Rests
//
// Waking a thread costs more than a put. So dispatch rests after a round, and lets records gather. The pacer measures the average
// time between records, over at least 64 of them. Long records count once for each 1,500 bytes:
//
//	time between records   after a round
//	under 10 µs            prepare a piece of the pages ahead of the log's end; rest for 1 ms once none is left
//	10 µs to 1 ms          rest for 4 ms, unless a reader has called Follow
//	longer                 no rest
//
// A caller of [Dispatcher.WaitUntil] ends a rest, and there is none while it waits. So a read after a put does not wait for one.
// A work queue calls Follow once its first receiver waits, and so do the readers that tail or poll.
//
// A sync wakes dispatch together with its writers. If dispatch and its readers ran first, the next sync would wait for their work.
// So where Follow has ended the rest of 4 ms, dispatch yields once instead, unless the last round had a single record.
//
// Dispatch prepares the pages for a fast writer, because a page fault costs more than the rest of a put. The log has a goroutine of
// its own for that work. But the writer and dispatch already keep two cores busy, and a third goroutine would stall the writer.
//
// For example, a writer of 700,000 records a second leaves 1.4 µs between them. A rest of 1 ms gathers 700 records, which the next
// round dispatches in 11 steps. At 10,000 records a second, a rest of 4 ms gathers 40. Dispatch then wakes about 250 times a second,
// instead of 10,000 times.
//
// # Lag
//
// Retention deletes only dispatched segments. If the puts could run ahead without bound, a full disk might have no segment to delete.
// So [Dispatcher.Throttle] makes a put wait while dispatch is more than two segments behind. It does not wait for records that
// the limit holds back.
//
// # Tasks
//
// Retention, repairs and cuts change the derived files too. [Dispatcher.RunTask] runs such work in the goroutine, between two rounds or
// after the next 1,024 records. So a task needs no lock against dispatch, but dispatch stands still until it ends: a task must never wait
// for dispatch. [Dispatcher.RunIdleTask] runs a task only between two rounds, where it may call [Dispatcher.Rewind].
//
// # Failure
//
// On a full disk a round may use the whole reserve; see package reserve. If it still fails, or fails for another reason, dispatch is
// stalled. The store then refuses puts, and those who wait for dispatch get the error. Tasks still run, so retention can make room.
// Run tries again at least every 100 ms, and the first round that succeeds ends the stall. The records are safe in the log meanwhile.
//
// # The simpler design that fails
//
// Dispatch could wake for each record. It would then occupy a processor right behind the writer, and take away the cache lines
// that the writer needs next. Each put would also have to wake its thread. BenchmarkStore and BenchmarkSteadyPuts in package bench
// show what the rests gain.
package dispatch
