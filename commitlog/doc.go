// Package commitlog implements the append-only log that holds all messages of a store: the record codec, appends with
// group commit, reads and scans. For a new log, without error handling:
//
//	log, _ := commitlog.Open(fsys, nil)
//	defer log.Close()
//	log.Start()
//	run, _ := commitlog.AppendMessage(nil, &message.Message{Topic: "Orders", Body: body}, dialect.V49(), 0)
//	result, _ := log.Append(ctx, run, nil, true)
//	record, view, _ := log.Read(result.PhysicalOffset)
//	fmt.Printf("%s\n", record.Body)
//	view.Release()
//
// The log is kept in commitlog/, in segments of one size. Each is named after its first byte's physical offset, in 20
// digits. A record never spans two segments. If it does not fit, a blank ends the segment: 8 bytes with the remaining
// length and the magic CBD43194. [Record] has the layout of a record.
//
// Everything before [Log.Flushed] is durable. Under [SyncGroup], an append can wait for that. A [Log] is safe for
// concurrent use, and readers see only complete records.
package commitlog
