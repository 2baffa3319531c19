// Package index finds messages by topic and key. Its files are kept in the directory index. They all have the same size,
// and each is a hash table on disk whose chains start with the newest entry.
//
// # Layout
//
// All numbers are big-endian. A file has these parts:
//
//	offset                    size       content
//	0                         40         Header
//	40                        4 × slots  number of the newest entry of each chain; 0: none
//	40 + 4·slots              20         entry 0, never used
//	40 + 4·slots + 20·n       20         Entry n, from 1 on
//
// The name of a file is a time, yyyyMMddHHmmssSSS. A file holds entries-1 keys; after that the next file is created. An
// entry holds the hash of topic#key, not the key itself. A query must therefore compare each hit with its record.
//
// The [Header]:
//
//	offset  size  field           value
//	0       8     BeginTimestamp  store time of the first message in the file, ms
//	8       8     EndTimestamp    store time of the last one, ms
//	16      8     BeginOffset     commit log offset of the first message
//	24      8     EndOffset       commit log offset of the last one
//	32      4     SlotCount       3.1: entries; 4.7.1 and later: slots in use
//	36      4     IndexCount      number of the next entry, one more than there are; 0 until the first
//
// An [Entry]:
//
//	offset  size  field           value
//	0       4     KeyHash         of topic#key: 3.1 signed, 4.x and 5.x the absolute value ([KeyHash])
//	4       8     PhysicalOffset  where the record starts in the commit log
//	12      4     TimeDiff        seconds from the header's BeginTimestamp to the store time, rounded down
//	16      4     Previous        number of the next older entry of the chain; 0: none
//
// # Use
//
// An example, without error handling:
//
//	x, _ := index.Open(fsys, "index", nil)
//	defer x.Close()
//	for hit := range x.Query("Orders", "order-7", 0, time.Now().UnixMilli()) {
//		fmt.Println(hit.PhysicalOffset)
//	}
//
// Everything put before a successful [Index.Sync] is durable. Nothing in a file shows whether it is torn. After an unclean
// stop, only files that were full and synced by the checkpoint's index time are kept ([Synced]); the rest is
// rebuilt from the commit log.
//
// One goroutine may put while any number of goroutines query, list and sync.
package index
