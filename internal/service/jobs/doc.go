// Package jobs is the service behind work queues, and RocketMQ's POP. Package workqueue is its public face.
//
// A job is a message that a group has read and not finished. A worker in this process holds a Lease for it. The broker gives
// its consumers a Receipt, and finds the lease again from that. A ticket does the same for package workqueue.
//
// # Where to read
//
// This package delivers the jobs. Three subpackages have the rest:
//
//   - board has the states of a job and the rule for order, without a store. Start there.
//   - listing keeps the groups in RocketMQ's tables, with their order and their limit of attempts; see also habits.go.
//   - admin has an operator's changes. It builds on [Joint] and [Edit], which are exported for it.
//
// A [Queue] is an open [Group]. A round (receive.go) finds jobs, a lease (lease.go) settles one, and a tick (flush.go) records the slow
// ones. Each write is an edit (edit.go), which tells the board once it is stored. The job of a handler does not run out of time (renewal.go).
//
// A user's batch can finish jobs and put named ones (batch.go). names.go finds the job of a name, among the timers (scheduled.go) and in the
// group's queues (indexes.go).
//
// # What is stored
//
// Jobs start in memory, because most are finished at once. The group's offset waits at the first open job, so a crash loses
// none. A job that is still open at its second tick gets RocketMQ's check point (package revive), and the offset goes on.
// So a prompt job costs no record of its own, and memory follows the number of open jobs. Three rules make that safe:
//
//   - A group's offset never passes a job, unless a check point for the job is in the log.
//   - Each change is one atomic batch, such as a retry copy with the acknowledgement of its check point. A crash between
//     those two would lose or double the job. Memory changes only after the batch is stored.
//   - An offset that rests on records moves through a batch too. So a cut or a new leader never sees the offset without them.
//
// Marks hold what RocketMQ's records cannot say; see package pops. Ignoring them repeats jobs, but loses none.
//
// A message that waits behind its key is a job like any other, and 32 of them share a check point. A group that is ordered by queue
// records its jobs by marks instead. For the acknowledgements of ordered jobs, see acks.go.
//
// A job whose time is over moves to the group's retry topic as a copy. It comes again from its own record if its group is
// ordered or lets its jobs expire, if its process has died, or if the store is full.
//
// A reset, a redrive, a deletion and a move of retries change several groups in one batch; see joint.go. The retries of pull
// consumers have groups too, which hold nothing but marks.
//
// Retention moves no job. It keeps the records in place, in kept files; see retention.go. Releases up to v0.5.0 wrote jobs again in a
// queue of the retry topic, and those parked jobs are still read.
//
// Damage to a check point or a retry copy moves groups back; see damage.go.
//
// # What is in memory
//
// The group table holds all groups. It ends with the term or at a cut, because the log may then differ from it. The service
// does not correct the table: it reads all groups from the log again, as after a restart.
//
// Cost follows the work that is due, because a store may have thousands of groups, queues and retries that rest:
//
//   - The store reports new messages, offsets and removals, and only the groups that they concern wake up; see events.go and news.go.
//   - The upkeep visits only the groups that have changed or have a due job; see agenda.go. While it waits for a deadline it reads
//     the clock now and then, because the clock may jump.
//   - A round looks only at the active queues. A tick looks only at the changed ones, and there only at the loose jobs.
//
// Lock order: shared.Turn, the delivery of delays, shared.surveying, Group.mu, the turn of the timers, Group.reading, audiences.mu, news.mu.
// No write holds Group.mu; it claims its jobs instead.
package jobs
