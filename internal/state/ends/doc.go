// Package ends decides where a queue ends: which queue offset its next message gets.
//
// # The problem
//
// A queue normally continues after its last unit. But the units do not always show which offsets were given out. Retention removes
// the files of an idle queue. A crash, a cut or a repair takes messages that a group has already read. If a new message got such an
// offset, that group would never receive it.
//
// # Invariants
//
//   - A queue continues after its last unit, or at its entry in the [Table], whichever is later. The offsets between are a gap.
//   - The entry is saved before the units that show the same offset are removed. Only on a full disk does recovery cut first;
//     the entry is then saved before the first put.
//   - Only a cut that frees offsets, or a queue that begins again, lowers an entry.
//   - An offset that opening finds past the end of its queue is no longer past it at the first put. So the group skips no message
//     that is stored later. A member of a broker group is exempt, because it gets its lost messages back.
//
// The table is the only lasting copy. An open queue carries two figures for speed, and [Set] gives it both. NextOffset is the
// counter that puts advance under the log's lock. Reserved is the end of a gap, which readers load without a lock.
//
// # A group past the end
//
// [Evidence.Next] is the one rule, for opening, for a check and for the lag. Say that a queue has the messages 0 to 9:
//
//	the group is at  the store                                 result
//	15               has crashed, or recovery has found damage  10 to 14 were read and are lost; the queue continues at 15
//	15               is a copy, and takes its first put         the master had 10 to 14; the queue continues at 15
//	15               is whole                                   the offset is from elsewhere; the group continues at 10
//	15               may be a follower, and has taken no put    nothing changes yet, because 10 to 14 may still arrive
//	9,000,000        any                                        no loss explains that; the group continues at 10
//
// A restore from a backup leaves no such evidence. The broker sends its consumers back instead; see [RestoreWindow].
//
// # Gaps and RocketMQ
//
// RocketMQ ignores the table, and continues where the files end. So [Table.WriteFillers] ends a queue with fillers as far as a
// group has read lost messages. It removes other fillers there, because RocketMQ serves some message for each; see [FillerRun].
//
// # Simpler designs that fail
//
// The store could always lower the offset. But a running client keeps its own position, here 15. If five new messages arrive
// before it reads again, it skips them.
//
// The store could always raise the end. But an offset from another store, or a mistyped one, would then move the queue for all
// groups, perhaps by 10^17. RocketMQ would need a filler for each of those offsets.
//
// The files alone could show the end, with fillers. But a queue that has lost all its records has nothing harmless for a filler to
// point to, and an idle queue would keep a file for good.
package ends
