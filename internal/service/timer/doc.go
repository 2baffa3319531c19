// Package timer delivers messages at any time, with the records of RocketMQ 5.
//
// A timer may wait for ten years. Meanwhile the store may crash, cut its log or get a new leader, and retention deletes old
// segments. The clock may go back, and RocketMQ may take the directory over. The message should still arrive once, and not early.
//
// # The records
//
// A timer is a record in the timer topic, and its queue offset there is its name. [Service.Schedule] builds it from the message, with
// the real topic, the real queue and TIMER_OUT_MS as properties. That is RocketMQ's slot: the last whole second before the due time.
// The exact due time derives from the message's own timer property and the store time.
//
// A done list is a record in another topic, which RocketMQ does not have. It names the timers that have ended. Package timerindex
// reads both topics, and keeps the waiting timers in memory, ordered by due time. Its comment lists the rarer ways in which one ends.
//
// # Invariants
//
//   - What waits derives from the log alone. The service has no progress to save or replicate. So after a crash, a cut or an
//     election it only builds its index again ([Service.Restore]), and a copy of the log has the same timers.
//   - A delivery and the done list that ends its timer are one atomic batch. The log has both or neither.
//   - A done list follows its timers in the log. Retention takes them with it or earlier, so no ended timer comes back.
//   - Passes take turns ([Service.update]). So a timer is delivered or cancelled, never both.
//
// # Passes
//
// [Service.Lead] sleeps until a timer is due or a new one is stored. Then [Service.runPass] stores a pass: one batch with a copy of each
// due message for its real queue, and the done list. A pass takes at least one timer, and ends at 256 KiB, or earlier if segments are small.
// It costs two small extra records: the head, which begins each atomic batch, and the done list. A message that fails is tried again every
// ten seconds, and the others go on.
//
// [Service.Cancel] is a pass too. RocketMQ reads no done lists, so the pass adds the record by which RocketMQ cancels a timer, a recall.
//
// # Jobs
//
// To a work queue, a timer is a scheduled job. Its delivered copy gets the job's id; see package jobid. roster.go finds the waiting timers
// by topic and by name, and [Service.CancelIn] ends one inside the batch that replaces it.
//
// # Retention
//
// [Service.Name] lists the waiting timers, and retention keeps their records when their segments go. Earlier releases rolled them
// instead: they wrote each one again, with the physical offset of the first record and the due time in TIMER_ORIGIN. The index
// still reads those copies, so Cancel finds such a timer by the offset that its put returned.
//
// # The clock
//
// The clock only decides when a waiting timer is due, never whether it has ended. If it goes back, waiting timers wait longer and
// nothing arrives twice. It may also jump ahead, so while timers wait, Lead reads it at least once a second.
//
// # An example
//
// Three timers wait, and the store was closed until 12:00:07.
//
//	queue offset  due           TIMER_OUT_MS
//	40            12:00:05.250  12:00:05.000
//	41            in 30 days
//	42            12:00:05.100  12:00:05.000
//
// The first pass stores: head, copy of 42, copy of 40, done list [42 40]. If a power cut tears that batch, recovery cuts it from its
// head. No reader has seen a part of it, and both timers wait again. Days later, retention deletes these segments, and
// keeps the record of 41 alone.
//
// # Why not a time in a file
//
// RocketMQ saves its progress as one time in a checkpoint file: all earlier slots are delivered. That is simpler, and fails in two ways.
// The file is not stored together with the deliveries. So a crash after the pass above, but before the save, delivers 40 and 42 again,
// and a cut that takes their copies leaves them counted as delivered. And one time cannot describe a clock that goes back. If the file says
// 12:00:07 and the clock returns to 11:00, a new timer for 11:30 lies in the part that counts as done.
//
// # Files for RocketMQ
//
// RocketMQ finds timers through a wheel and a timer log (package timerlog). The service never reads its timers from those.
// [Service.export] writes them whole from the index: after changes, at most every five seconds, and when the store closes. If they lag
// after a kill, RocketMQ delivers some messages again. An export also writes a cache of the index, which only makes opening faster.
//
// In the other direction, RocketMQ's deliveries have no done lists. [Service.adopt] finds them from its checkpoint, or by a search of
// the log. The next pass lists them. Until then, exports leave RocketMQ's files alone.
package timer
