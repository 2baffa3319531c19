// Package commitlog implements the append-only log that holds all messages of a store: the record codec, appends with
// group commit, reads and scans.
//
// # Layout
//
// The log is kept in commitlog/, in segments of one size. Each is named after its first byte's physical offset, in 20
// digits. A record never spans two segments. If it does not fit, a blank ends the segment: 8 bytes with the remaining
// length and the magic CBD43194. The fields of a [Record] are big-endian. These positions are for IPv4 hosts:
//
//	position  size    field
//	0         4       Size: the whole record, this field included
//	4         4       Magic: DAA320A7 version 1, DAA320AB version 2
//	8         4       BodyCRC: CRC-32 of the body without its top bit, 0 for no body
//	12        4       QueueID
//	16        4       Flag: the producer's own
//	20        8       QueueOffset (of a prepared or rollback record of 3.1: number in the state table)
//	28        8       PhysicalOffset: where the record's first byte lies
//	36        4       SysFlag
//	40        8       BornTimestamp, ms
//	48        8 / 20  BornHost: address and 4-byte port; 20 bytes when SysFlag has bit 4
//	56        8       StoreTimestamp, ms
//	64        8 / 20  StoreHost; 20 bytes when SysFlag has bit 5
//	72        4       ReconsumeTimes
//	76        8       PreparedTransactionOffset
//	84        4 + n   body length and Body
//	88 + n    1 / 2   topic length (version 2: two bytes) and Topic
//	          2 + p   properties length, Properties, and the seal if there is one
//
// The [Seal] is a checksum of all that the body's CRC leaves out. [Record.Check] tests both.
//
// # Use
//
// For a new log, without error handling:
//
//	log, _ := commitlog.Open(fsys, nil)
//	defer log.Close()
//	log.Start()
//	run, _ := commitlog.AppendMessage(nil, &message.Message{Topic: "Orders", Body: body}, dialect.V49(), 0)
//	run, _ = commitlog.Protect(run, 0)
//	result, _ := log.Append(ctx, run, nil, true)
//	record, view, _ := log.Read(result.PhysicalOffset)
//	fmt.Printf("%s\n", record.Body)
//	view.Release()
//
// An existing log must first be recovered, with recovery.Start. examples/layers is a whole program.
//
// Everything before [Log.Flushed] is durable. Under [SyncGroup], an append can wait for that. A [Log] is safe for
// concurrent use, and readers see only complete records. The comment of sharedSync, in shared_sync.go, explains how
// waiting appends share a sync.
package commitlog
