// Package retention frees the disk of an open store: its oldest segments, its kept files, and the files that depend on them.
//
// All topics share one log, and only its oldest segment can go. That segment may hold one audit line, or a timer for next month,
// beside a million dead messages. So before a segment goes, a pass copies its live records into a kept file (package kept). They
// keep their bytes, their physical offsets and their queue offsets, so no id changes, and no service writes anything again.
//
// # What is live
//
// A queue's messages are live from the first one that is neither trimmed, nor aged, nor over a limit; see live.go. [Rules] decide
// that. Each [service.Holder] adds the records that it needs, such as the waiting timers. The package knows no holder by name.
//
// # The rule
//
// A pass chooses a boundary, before which all segments go. Each segment scores its dead bytes less its live ones, and the boundary
// lies where the sum of the scores from the log's start is greatest; see plan.go. So a pass writes no more than it frees, it gets
// past a cluster of live records if enough garbage lies behind, and the rest of the log is at least half live. A kept file is
// written again once half of it is dead. Together that keeps the disk within twice the live bytes and a few segments.
//
//   - RocketMQ cannot open a store with kept files. So where no rule asks for a segment, a copy must gain two segments over
//     plain deletion. And until something is removed, retention looks no further than its rules do.
//   - Under a limit on size, live bytes weigh only a third, and less past the limit. It then takes as few of the oldest messages as it must.
//   - Force copies at any price. It loses what is pending only if that cannot be copied.
//
// # A pass
//
// It goes in steps, each of which writes about a segment's worth at most; see pass.go. It rests while puts arrive; see pace.go.
// A step is safe to cut anywhere:
//
//	                                          after a crash
//	1. sync the log and the queues            nothing has changed
//	2. write the kept file, and sync it       the next opening deletes it
//	3. replace the list                       the old list or the new one; both are complete
//	4. delete the kept files that it lacks    the next opening does that
//	5. delete the segments, oldest first      some records exist twice. The log wins, and the next pass copies them again
//
// # Invariants
//
//   - Before the log, a record exists only if the list names it. So a delivered timer cannot return when its done list goes.
//   - The holders are asked after the boundary is dispatched, and the log is synced after that. So the list omits a record only
//     if its end is durable, and it omits each record whose end goes with the segments.
//   - No record that the list omits becomes live meanwhile. [service.Holder.BeginPass] keeps it from becoming a job.
//   - Dispatch and recovery see only the segments. Kept records are never replayed, and belong to no batch.
//   - A put is refused only after a pass has failed to make room, or has shown no progress for ten seconds.
//
// # Example
//
// Clicks last an hour, and audit lines for months. Of five full segments of 100 MB, these many MB are live:
//
//	live   70    1    1   40   90
//	score -40   98   98   20  -80
//	sum   -40   58  156  176   96
//
// The boundary lies after the fourth, if 176 MB were two segments. They are not, so retention waits. An hour later the clicks of
// the last two have aged too, and the sum reaches 352. One step copies 74 MB, and deletes all five.
//
// # Room
//
// A limit leaves the log some room: MaxDisk less the kept and the other files, and less the segment that is made ahead. Puts stop
// half a segment before the end of that room, and passes start a segment earlier. So no put is refused while the pending records
// and the files of live queues take at most a third of MaxDisk. The directory passes the limit by at most the file of one step,
// and by the work that is never refused; see package write. Jobs pay for that work in advance; see room.go.
//
// # Simpler designs that fail
//
// Retention could write the live records again at the end of the log. That changes their ids and their order, and each lap of the
// log copies them once more, through every member and into the backup.
//
// It could punch holes into the segments. But a block has 4 KiB, so small records would keep many times their size.
package retention
