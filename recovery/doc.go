// Package recovery makes a store consistent after a stop of any kind. It finds the end of the commit log, cuts what follows,
// and replays the log into the consume queues, the index and the transaction files.
//
// # Layout
//
// The file abort exists while a store is open for writing. If it exists at opening, the last stop was unclean.
//
// The file checkpoint has 4096 bytes. Its fields are big-endian, and times are in milliseconds:
//
//	offset  size  field
//	0       8     Physic: store time of the last record known to be durable in the log
//	8       8     Logics: store time of the last record whose queue units are durable
//	16      8     Index: end time of the last full and durable index file
//	24      8     master flushed offset (5.x)
//	32      8     confirm offset (5.x)
//	40      8     Dispatched: physical offset up to which the queues are durable (5.5)
//
// The marker, config/rocketstore.json, holds the file sizes and the positions of the last checkpoint or clean stop ([Hint]).
// RocketMQ ignores it. With those positions, recovery can tell the pages that a power cut has lost from damage.
//
// # Use
//
// A program that uses the format packages without a Store opens them and calls [Start]. The [Session] then dispatches, writes
// checkpoints and stops cleanly. examples/layers is such a program.
//
// rocketstore.Open recovers by itself. Its callers only set the [Options] and read the [Report]:
//
//	s, err := rocketstore.Open(dir, &rocketstore.Options{Recovery: recovery.Options{OnDamage: recovery.Skip}})
//	if err != nil {
//		return err // after a *recovery.RefusedError nothing has changed
//	}
//	for _, w := range s.Report().Warnings {
//		log.Println(w.Kind, w.File, w.Text)
//	}
//
// docs/tools/recovery.md explains each refusal and warning.
//
// # Steps of an opening
//
// The source files are named after the steps:
//
//  1. identify: find the RocketMQ line and the file sizes, and refuse formats that are only read.
//  2. checkpoint: read how the store was stopped and what is known to be durable.
//  3. plan: walk the log, and decide what has to change. [Plan] changes nothing.
//  4. run: cut, replay, rebuild the transactions, sync. See [Run].
//  5. dispatch: the [Dispatcher] of the replay continues with new records.
//  6. report: describe what was found and changed.
//
// # The three questions of a plan
//
// Each question has its own type, with its own state and files:
//
//	logPlanner    plan_log*.go     Where does the log end? One table in plan_log_end.go decides.
//	queuePlanner  plan_queues*.go  What do the queues need, and which messages have they lost?
//	indexPlanner  plan_index*.go   What do the index and the transaction files need?
//
// The three share the walk (plan_walk.go) and the [Decision]. Only logPlanner calls another one, because a unit is evidence that
// the log has had a record. plan.go asks them in this order:
//
//  1. If the files are as a clean stop has left them, the marker names the end of the log. There is no walk.
//  2. Otherwise logPlanner chooses a start, as late as the checkpoint allows. The walk reads the log from there.
//  3. Each planner says whether it needs older records. If one does, the walk starts again further back (plan_rewalk.go).
//     After a normal crash none does, so only the recent log is read.
//  4. logPlanner ends the log, or refuses it. The next two steps depend on that end.
//  5. queuePlanner cuts each queue after its last unit that stays, or before a missing file. The replay writes the rest.
//  6. indexPlanner does the same for the index and the redo log, and decides whether the state table is rebuilt.
//  7. queuePlanner lists the lost messages. With that list, logPlanner refuses a log that lacks too many segments. It also
//     finds the saved progress that rests on cut records.
package recovery
