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
// [Open] takes the writer's lock, recovers from a crash if needed, and starts the background work.
// docs/embed/embedding.md shows how to build a broker on the store.
//
// # What most programs need
//
//   - [Store.Put] stores a message.
//   - [Store.Tail] reads a queue, and waits for more.
//   - [Store.Cursor] reads for a consumer group, and remembers where it stopped. Package workqueue acknowledges messages singly.
//   - [Store.NewBatch] stores messages, offsets and values all or none, so that each message is handled exactly once.
//   - [Store.Close] leaves a directory that real RocketMQ opens as cleanly stopped.
//
// # Other ways to put
//
//   - To put now and wait for the disk later, use [Store.PutLoose] and then [Store.WaitDurable].
//   - To store a batch request of RocketMQ, use [Store.PutBatch]. A crash may keep only its first messages.
//   - To store a retry or a dead letter, which may exceed the size limit, use [Store.PutAgain].
//
// # Other ways to read
//
//   - To stop at the end of the queue, use [Store.Messages]. For one queue offset, use [Store.Message].
//   - To borrow many records without copying them, use [Store.Get]. [Store.Poll] does so for many queues, and waits.
//     [Store.PollCursors] does that for a consumer group.
//   - To find by key, use [Store.Query]; by id, [Store.Lookup]; by time, [Store.OffsetAt]; by physical offset, [Store.MessageAt].
//
// # The other methods, by task
//
//   - The bounds of queues: [Store.Queue], [Store.Queues].
//   - Showing, pausing, resetting and deleting a group: [Store.ConsumerGroup].
//   - The program's own state: [Store.Value], [Store.Values].
//   - The last message of each key, kept for good: [Store.SetCompacted], [Store.Last], [Store.Compact].
//   - Removing: [Store.DeleteTopic], [Store.Trim], [Store.Expire], [Store.Retention], [Store.SetRetention].
//   - Progress of groups: [Store.ConsumerOffset], [Store.SetConsumerOffset], [Store.SaveConsumerOffsets],
//     [Store.ForgetConsumerOffsets], [Store.ConsumerOffsets], [Store.GroupOffsets], [Store.ConsumerGroups],
//     [Store.ConsumedTopics].
//   - Timers and delay levels: [Store.CancelTimer], [Store.DelayLevels], [Store.DelayOffsets], [Store.SetDelayOffset].
//   - Transactions: [Store.EndTransaction], [Store.OpenTransactions], [Store.CheckStats], [Store.StateTableInfo].
//   - Syncing and waiting: [Store.Sync], [Store.Checkpoint], [Store.WaitAppended], [Store.WaitDispatched].
//   - Health: [Store.Err], [Store.Stats], [Store.Report], [Store.Backlog], [Store.DiskSpace], [Store.IndexEnd].
//   - Backups: [Store.Snapshot], and [Options].Backup for a continuous one.
//   - Settings: [Store.Layout], [Store.Dialect], [Store.SaveTable].
//   - The log itself: [Store.Bounds], [Store.Records], [Store.LastRecord], [Store.RawAt], [Store.ReadRaw].
//   - Writing a replica: [Store.AppendRaw], [Store.LimitDispatch], [Store.Truncate], [Store.Truncations],
//     [Store.DropQueue], [Store.State].
//   - A crash, for tests: [Store.Abandon].
//
// # A small store
//
// The default file sizes are RocketMQ's, but the files take disk only as they fill: a new store needs about 3 MiB. Disk is freed a whole
// file at a time, so smaller files free it sooner. A message must fit into one segment. The store remembers its sizes.
//
//	small := &rocketstore.Options{
//		SegmentSize:      1 << 20,
//		QueueSegmentSize: 20_000,
//		IndexSlots:       1_000,
//		IndexEntries:     4_000,
//		Compaction:       rocketstore.Compaction{SegmentSize: 1 << 20, QueueSegmentSize: 100_000},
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
// By default a put waits for the disk, so an acknowledged message survives a power cut. Concurrent puts share one sync, and so do
// the messages of a [Batch]. Under [SyncInterval], puts do not wait.
//
// Nothing is deleted unless you set a [Retention] or remove it yourself.
//
// On a full disk puts fail with [ErrDiskFull], and work again once there is room. The comment of internal/engine/reserve explains how.
//
// # Without a Store
//
// The packages below the store can be used alone: mappedfile, commitlog, consumequeue, index, txstate, redolog and recovery.
// examples/layers shows how.
package rocketstore
