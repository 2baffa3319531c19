// Package rocketstore is an embeddable message store that reads and writes the store directories of RocketMQ.
// Open a new directory, or one that a real 3.1, 4.x or 5.x broker wrote. Put messages, read them by queue, and find
// them by key, id or time.
//
//	store, err := rocketstore.Open("/var/lib/orders", nil)
//	if err != nil {
//		return err
//	}
//	defer store.Close(context.Background())
//	if _, err := store.Put(ctx, &message.Message{Topic: "Orders", Body: []byte("paid")}); err != nil {
//		return err
//	}
//	for record, err := range store.Tail(ctx, "Orders", 0, rocketstore.FromOldest) {
//		if err != nil {
//			return err
//		}
//		fmt.Printf("%s\n", record.Body)
//	}
//
// [Open] takes the writer's lock, recovers from a crash if needed, and starts the background work. [Store.Report]
// describes the recovery. [Store.Close] leaves a directory that real RocketMQ opens as cleanly stopped.
//
// # Reading
//
// [Store.Messages] reads a queue up to its end, and [Store.Tail] then waits for more. A [Cursor] remembers where a
// consumer group stopped. [Store.Get] lends batches of records without copying them, and [Store.Query] searches by key.
//
// # All or none
//
// A [Batch] stores messages for several queues together with consumer offsets. With it, a program that reads one queue
// and writes others handles each message exactly once.
//
// # A small store
//
// The default file sizes are RocketMQ's, so the first message reserves a segment of 1 GiB. These options keep a new
// store at a few megabytes. A message must fit into one segment. The store remembers its sizes.
//
//	small := &rocketstore.Options{
//		SegmentSize:      1 << 20,
//		QueueSegmentSize: 20_000,
//		IndexSlots:       1_000,
//		IndexEntries:     4_000,
//	}
//	store, err := rocketstore.Open(dir, small)
//
// # A store in memory
//
// With the file system of package mappedfile/memfs, a store never touches the disk. Use small files there too.
//
//	small.FS = memfs.New()
//	store, err := rocketstore.Open("", small)
//
// # Durability
//
// By default an acknowledged message survives a killed process, and reaches the disk within about a second. With
// [SyncGroup] it also survives a power cut. Nothing is deleted unless you set a [Retention] or call [Store.Expire].
//
// The packages below the store can be used alone: commitlog, consumequeue, index, recovery and mappedfile.
package rocketstore
