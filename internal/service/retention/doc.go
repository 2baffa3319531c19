// Package retention deletes the oldest segments of an open store, with the files that depend on them.
//
// [Rules] say which segments are due. Whatever still needs a segment is a [service.Holder]; the package knows none by name.
// It changes derived files only through the dispatcher.
//
// All topics share one log, and only its oldest segment can go. That segment may hold a timer for next month beside a million
// finished messages. So retention cleans, as a log-structured file system does: it writes what must stay again at the end of the log,
// and deletes the segment. Those bytes are live: timers, jobs, values, the ids of batches, and under RefuseWhenFull dead letters.
// All else is garbage once it is due.
// What cannot move keeps its segment: a delay level, an open transaction, and under RefuseWhenFull a message that a group has not read.
//
// # The promise
//
// While the live bytes and the files of live queues take at most a third of MaxDisk, no put is refused. A put may wait.
//
// # The rule
//
// A move must pay: it must free more than it writes. It pays if the live bytes are at most a share of the due segments, or of the
// whole log. The share is a half, and three quarters under a limit that would otherwise refuse puts.
//
// The whole log matters because live records come in clusters. One outage of a service leaves five segments of nothing but retries,
// and moving those frees nothing. It is still the only way to the garbage behind them. Only a full disk has no room to pass
// a cluster of jobs, whose copies are larger than their records.
//
// Force moves at any price. So do age and a call of Expire, because a copy is young again: age copies a byte once in MaxAge. But they
// move jobs only if it pays, since one blocked key can hold up a backlog of any size.
//
// # Why each byte is written only a few times
//
// A lap is the time in which the start of the log reaches what is now its end. In one lap each live byte is copied once, and all
// garbage goes. With a share u of live bytes, puts get 1 − u of the log in each lap, so the log takes 1 / (1 − u) times their bytes.
// That is at most 2 at a half, and 4 at three quarters. Beyond that nothing moves, and puts are refused until some work is done.
//
// The holders only estimate their bytes. If a whole lap has freed next to nothing, retention scales their estimates by what it has
// seen. So a store that is full of live records copies them once, and then rests.
//
// # Room
//
// A limit leaves the log some room: MaxDisk less the other files, and less the segment that is made ahead. Puts stop half a segment
// before the end of that room. Cleaning starts at a mark, which is one segment and an eighth of the live bytes earlier. So puts have
// room while retention passes a cluster. It moves and deletes one step at a time, which is mostly one segment.
// Before each step it removes the files of the queues that have no messages left, because that costs nobody anything.
//
// # Example
//
// MaxDisk is 128 MiB, a segment has 8, and the other files take 20. The log has room for 96 MiB, and puts stop at 92. With 40 MiB of
// waiting retries the mark is at 79. There the oldest segment is due, and holds only retries. The whole log is 51 % live, so the move
// pays. Five steps later the cluster lies at the end of the log, and each further step frees 8 MiB. A lap takes 39 MiB of puts,
// and writes 79.
//
// # Invariants
//
//   - A segment goes only after the copies of its live records are durable.
//   - A run never moves its own copies: it ends after one lap.
//   - A put is refused only after a run has failed to make room, or has shown no progress for ten seconds.
//   - The directory passes MaxDisk by at most the copies of one step, and by the work that is never refused; see package write.
//
// # Simpler designs that fail
//
// Retention could judge the due segments alone. Under a limit only one or two are due, so any cluster would stop all puts.
//
// It could pause after an expensive move until puts have written as much. At the limit those puts are refused, so the pause never ends.
//
// It could always move. A store that is full of timers would then copy them in a circle, as fast as the disk allows.
package retention
