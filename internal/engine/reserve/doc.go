// Package reserve keeps a little disk space for the work that makes room on a full disk.
//
// Making room needs room. A trim is a record in the log. Before retention deletes a segment, the segment must be dispatched, its timers
// and jobs must be copied, and some state must be saved. A store that had let puts take the last block could do none of that.
//
// The reserve is the file rocketstore.reserve, whose blocks are allocated but never written. So no other program can take them.
// It starts with at most 2 MiB, and grows with the log up to 32 MiB. Small or sparse segments ([SizeFor]) and a small disk keep it smaller.
//
// # Invariants
//
//   - An ordinary put never takes from the reserve, and is refused while the disk has no room to make the reserve whole.
//   - Each [Use] leaves a part for the uses after it, which are closer to making room.
//   - Room that becomes free goes to the reserve first.
//   - A postponed save that new records could contradict is made before the next put.
//
// # Shares
//
// [Reserve.Do] runs some work. While the work fails with ENOSPC, Do cuts one of 16 pieces off the file and runs the work again, so it
// must be safe to repeat. When the share is gone, Do gives up the log's preallocated segment too, and then fails. Afterwards it takes
// back what the work has not used. All uses draw on the one file, and each must stop at its own floor. With a reserve of 32 MiB:
//
//	use         work, for example                                                   takes at most  leaves
//	None        ordinary puts                                                       nothing        32 MiB
//	Completing  deliveries, acknowledgements, ends of transactions                  16 MiB         16 MiB
//	Freeing     kept files; finishing a message of the oldest segment               24 MiB          8 MiB
//	Removal     trims, deletions of topics and groups, resets                       28 MiB          4 MiB
//	Unblocking  removals in a compacted topic, whose copies can hold deletion back  30 MiB          2 MiB
//	State       dispatch, the store's checkpoints, saved offsets                    32 MiB         nothing
//
// The delivery of a timer is always Completing. A timer does not hold the oldest segment, because retention can copy it.
//
// # From a full disk to the next put
//
//  1. A put fails with ENOSPC. [Reserve.Refused] records that, and wakes retention through [Reserve.Filled].
//  2. Deliveries go on, and may take 16 MiB. From the first piece on, [Reserve.Admit] refuses puts before they reach the log.
//  3. Retention runs at once, and then every second. It applies MaxAge even outside its Hours. Say that the oldest segment, of 1 GiB, is due
//     but holds 3 MiB of timers. Retention copies them as Freeing, which still has 8 MiB, and deletes the segment.
//  4. [Reserve.Check] makes the reserve whole from the freed room, and the next put succeeds.
//
// Retention never deletes the last segment. If that is the only one, and is due or must grow old, a store that writes its own log first
// begins a second segment, as a Removal.
// If no rule selects a segment, puts keep failing, and their error says why. Each put tries to make the reserve whole, and the store
// calls Check every two seconds. So the store also notices room that another program has freed, and need not be opened again.
//
// A member of a broker group does not refuse puts by its own reserve, because the group decides by its majority.
//
// # Postponed saves
//
// A store must open on a full disk, or nobody could call it to make room. An opening that fails for lack of room tries again after
// [Reserve.GiveUp]. Even that may not be enough, so the store postpones what it can. (It cannot postpone the copy of good records
// that recovery cuts. Without room for that copy, opening fails.) Package postponed has the list.
//
// Recovery may also stop its replay, and dispatch finishes it when there is room. The services then search the log again for work that
// was finished before the stop (service.LateReview). That cannot precede the next put, which may be the trim that makes the room.
//
// # Simpler designs that fail
//
// The store could refuse puts above some ratio of the disk, as RefuseRatio does. But that is only a measurement: another program can
// take the rest at any moment, and some file layers do not know their size.
//
// All work could share one reserve. A backlog of deliveries would then spend it all, and those records free nothing. No room would be
// left to copy the timers of the oldest segment, or to record a trim, and the disk would stay full.
package reserve
