// Package index finds messages by topic and key. Its files are kept in the directory index. They all have the same size,
// and each is a hash table on disk whose chains start with the newest entry.
//
// An example, without error handling:
//
//	x, _ := index.Open(fsys, "index", nil)
//	defer x.Close()
//	for hit := range x.Query("Orders", "order-7", 0, time.Now().UnixMilli()) {
//		fmt.Println(hit.PhysicalOffset)
//	}
//
// The layout of a file:
//
//	offset                    size       content
//	0                         40         [Header]
//	40                        4 × slots  number of the newest entry of each chain; 0: none
//	40 + 4·slots              20         entry 0, never used
//	40 + 4·slots + 20·n       20         [Entry] n, from 1 on
//
// The name of a file is a time, yyyyMMddHHmmssSSS. A file holds entries-1 keys; after that the next file is created. An
// entry holds the hash of topic#key, not the key itself. A query must therefore compare each hit with its record.
//
// Everything put before a successful [Index.Sync] is durable. Nothing in a file shows whether it is torn. After an unclean
// stop, only files that were full and synced by the checkpoint's index time are kept ([Index.DropAfterTime]); the rest is
// rebuilt from the commit log.
//
// One goroutine may put while any number of goroutines query, list and sync.
package index
