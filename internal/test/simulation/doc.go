// Package simulation tests the whole store at once. It holds only tests.
//
// A seed draws a history: the shape of a store, and a list of steps. A step is an operation of the public API, a stop
// with new options, damage with its repair, a jump of the clock, or a fault that waits for a call of the file layer.
// The store runs on a simulated disk and a simulated clock. A model says what the log must hold, what each reader must
// get, and what is still pending.
//
//	go test ./internal/test/simulation                                      # some seconds
//	go test ./internal/test/simulation -timeout 0 -sim.for=1h -sim.from=1000
//
// A failure prints its seed, a shrunk history, and the command that repeats it with the store's log. The store's
// goroutines share one processor, so a history nearly always repeats exactly. With -sim.procs=4 they run in parallel.
// Shrinking can take minutes; -sim.shrink=false leaves it out.
//
// The model of timers is exact, because the log alone says what waits. The model of work queues knows only what workers have
// seen, and from which point of the log the store must remember that.
//
// The log also says which messages are removed and which values hold. Each trim needs a call or a rule as its reason.
//
// Before the log, a record exists if the list of kept files names it. A message that consumers lose must be removed, aged or over
// a limit, and nothing that was gone returns. Passes meet faults and full disks, and then must keep the disk within its bound.
// Three seeds in 29 set NoKeptFiles: -sim.from=26 -sim.stride=29. One in 41 has a log with one age, nothing pending and nothing
// removed: -sim.from=9 -sim.stride=41. Neither kind may ever have a kept file.
//
// Once all records have MaxAge, a call of Expire leaves no message that nobody needs, even in the last segment.
//
// The clock may be in 1970 or a year off until it is corrected, also across restarts. No message goes before its age, and
// retention passes all wrong times once the clock is right.
//
// Every fifth seed has a small disk that another program shares, Retention.MaxDisk, or both. A refusal for lack of room excuses
// only the calls whose share of the reserve is gone. Once the faults end and consumers catch up, puts must work again.
// MaxDisk must refuse no put while nothing holds a segment, and what must stay takes at most a third of it.
// -sim.from=2 -sim.stride=5 runs only those histories.
//
// Only force takes a job from a work queue, and no limit on size takes its dead letters. In 8 seeds of 37, one group sets MayExpire.
// Even seeds end with a store that is full of jobs, with follow-ups of handlers and an outage. No limit may refuse a worker's answer.
// Each job must then be finished under the same limit. Puts must work again, unless pending records fill it or may not be kept.
//
// Every third seed has a compacted topic. Its model does not know when rounds run. It accepts any part of the queue that gives each
// key its last value, and all readers must then get just that part. -sim.from=3 -sim.stride=3 runs only those histories.
//
// Every seventh seed has an operator who resets, pauses, slows, redrives and deletes groups: -sim.from=4 -sim.stride=7.
// In all histories, every second opening of a work queue leaves the order and the attempts to the group's memory.
// In one of three, the calls that record finished work get an ended context: -sim.from=1 -sim.stride=3.
// Every eleventh changes retention in the open store: -sim.from=6 -sim.stride=11.
// In every thirteenth, workers go by priority: -sim.from=8 -sim.stride=13.
// In one of 31, they use Run, Fail, Postpone, TryReceive and Resume, and single jobs are listed, cancelled and retried: -sim.from=3 -sim.stride=31.
// Those also have the changes of "storectl pending", which end given-up transactions too.
//
// Six seeds in 43 also have names, schedules and leases: -sim.from=3 -sim.stride=43, and so on up to 8. Those from 7 on have DeadLetters.
// A name never has two waiting jobs, nor two with workers, unless damage or a rewind has brought old ones back. An id names one job.
// A confirmed Lease or Queue.Ack outlasts any crash. Each schedule has one run, and the next call of Repeat continues it.
//
// One in 37 has Retention.Topic: jobs are dropped once finished, and a topic stays for ever, within a limit: -sim.from=7 -sim.stride=37.
//
// Every sixth seed loses or falsifies the progress of the delay levels before some openings: -sim.from=4 -sim.stride=6.
//
// One seed in 17 also puts its messages into light queues: -sim.from=4 -sim.stride=17.
//
// One in 19 has a continuous backup: -sim.from=5 -sim.stride=19. Requests fail, and the process dies during them. A restored
// copy tries to upload too, objects are lost, and the backup is pruned from inside and outside. A restore must give the present store,
// also that of RestoreIfEmpty. Without losses and pruning, the bucket must also keep the log of the restore before it.
//
// Odd seeds set a group past the end of a queue, remove files and folders of queues, and promote a follower whose offsets are ahead
// of its log: -sim.from=1 -sim.stride=2. That group must receive each message that is stored after the next opening.
// The seeds in earlyMeetings lack these operations. loseQueues names the two losses that it leaves out.
//
// Of 23 seeds, two have the file rules of Windows and one those of macOS; see faultfs.Rules. -sim.windows gives the former to all.
//
// Some steps give the closed store to package agreement. All its ways to ask, to copy and to cut must then agree. The slow ways
// take turns, unless -sim.allways is set.
//
// # What the model accepts
//
// A loss or a repeat needs one of two reasons. The first is that the bytes are gone:
//
//   - A crash takes what was not durable, including an Ack that was not recorded yet. durable_test.go says what must be durable when.
//   - Damage takes its record. A lost done list repeats its timers, and a lost record that may have been about jobs repeats jobs. A cut cannot know the
//     offsets in a lost trailer or deletion. The copy of a lost record in a compaction log may stay or go.
//   - A cut cannot bring back what has expired. Its plan must say so, unless only the damaged record showed it.
//   - Lost queue files take the offsets that only they have shown. Those that a group has read, or the saved ends hold, stay taken.
//
// The second is that the user has asked: force, retention, compaction, trim, deletion, erase, recall, rollback, a cut, or the
// reset or deletion of a group. An ordered pop also asks that an acknowledged job comes again after an earlier
// one of its queue that has failed.
//
// keepForWays lists the ways that know less than the others after damage, and are then not compared.
//
// # A new feature
//
// Add its operations to the table in operations_test.go, its options to options_test.go, and its promises to the model.
// TestEveryMethodAndOptionIsDrawn fails until the first two are done.
package simulation
