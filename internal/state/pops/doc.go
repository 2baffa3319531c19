// Package pops decides which jobs are open: the messages that a work queue or RocketMQ's POP has handed out, and that are not
// finished. An open store and the tools all ask it.
//
// A job is open if one of these says so:
//
//   - A check point lists it, and no acknowledgement does. Those records wait in the timer, or lie unread in a revive queue.
//   - A [Mark] holds it, and the group's offset has not passed it.
//   - The last ordered pop of RocketMQ lists it, and the group's offset has not passed it.
//   - RocketMQ's database kvStore has a key for it. Only the tools read that; see [CheckTakeover].
//
// A [Reader] collects them into a [State]; see points.go and jobs.go. A damaged record may be a [Loss]; damage.go has the remedy.
//
// Marks say what RocketMQ's records cannot. [MarkDone] finishes a job that is ahead of the group's offset and has no check point.
// [MarkHeld] counts the attempts of a job without a retry copy. Without MarkDone, a batch could finish such a job only by moving
// the offset, and so only after all earlier jobs. With it, the batches of AckIn need no order among themselves, and share their syncs.
//
// No type is safe for concurrent use.
package pops
