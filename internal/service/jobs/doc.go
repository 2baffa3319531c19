// Package jobs is the service behind work queues, and RocketMQ's POP. Package workqueue is its public face, and has most of
// its tests.
//
// A job is a message that was handed out and is not finished. It starts in memory only. Three rules make it safe:
//
//   - A group's offset never passes a job, unless a check point for the job is in the log (package revive).
//   - Every change is one atomic batch. Memory changes only after the batch is stored.
//   - An offset that rests on records moves through a batch too. So it survives or falls with those records.
//
// Marks hold what RocketMQ's records cannot say; see package pops. Ignoring them repeats jobs, but loses none.
//
// A job whose time is over moves to the group's retry topic as a copy. It is handed out again in place if its group is
// ordered, if its process has died, or if the copy cannot be stored.
//
// Damage to a check point or a retry copy lets its jobs come again; see lost_jobs.go.
//
// A worker in this process holds a Lease. The broker gives its consumers a Receipt, and finds the lease again from that.
//
// The memory of all groups is a book. A book is read from the log, and ends with its term or at a truncation.
//
// The upkeep visits only the groups that have changed or have a due job; see agenda.go and events.go.
//
// A reset, a redrive, a deletion and a move of retries change several groups in one batch; see joint.go. The retries of pull
// consumers have groups too, which hold nothing but marks.
//
// Lock order: Service.turn, the delivery of delays, Service.surveying, group.mu, group.reading.
// No write holds group.mu; its jobs are busy instead.
package jobs
