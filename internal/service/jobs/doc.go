// Package jobs is the service behind work queues, and RocketMQ's POP. Package workqueue is its public face, and has most of
// its tests.
//
// A job is a message that was handed out and is not finished. A worker in this process holds a Lease for it. The broker gives
// its consumers a Receipt, and finds the lease again from that.
//
// # What is stored
//
// Jobs start in memory, because most are finished at once. The group's offset waits at the first open job, so a crash loses
// none. A job that is still open at its second tick gets RocketMQ's check point (package revive), and the offset goes on.
// So a prompt job costs no record of its own, and memory follows the number of open jobs. Three rules make that safe:
//
//   - A group's offset never passes a job, unless a check point for the job is in the log.
//   - Each change is one atomic batch, such as a retry copy with the acknowledgement of its check point. A crash between
//     those two would lose or double the job. Memory changes only after the batch is stored; see edit.go.
//   - An offset that rests on records moves through a batch too. So a cut or a new leader never sees the offset without them.
//
// Marks hold what RocketMQ's records cannot say; see package pops. Ignoring them repeats jobs, but loses none.
//
// A job whose time is over moves to the group's retry topic as a copy. It is handed out again in place if its group is
// ordered, if its process has died, or if the copy cannot be stored.
//
// A reset, a redrive, a deletion and a move of retries change several groups in one batch; see joint.go. The retries of pull
// consumers have groups too, which hold nothing but marks.
//
// Damage to a check point or a retry copy lets its jobs come again; see lost_jobs.go.
//
// # What is in memory
//
// The group table holds all groups. It ends with the term or at a cut, because the log may then differ from it. The service
// does not correct the table: it reads all groups from the log again, as after a restart.
//
// The service does not poll each queue or group, because a store may have thousands that rest. The store reports new messages,
// offsets and removals, and only the groups that they concern wake up; see events.go. The upkeep visits only the groups that
// have changed or have a due job; see agenda.go. While it waits for a deadline it reads the clock now and then, because the
// clock may jump.
//
// Lock order: Service.turn, the delivery of delays, Service.surveying, group.mu, group.reading.
// No write holds group.mu; its jobs are busy instead.
package jobs
