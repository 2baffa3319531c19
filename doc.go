// Package rocketstore is an embeddable message store that reads and writes the store directories of RocketMQ.
//
//	you want                    you consume with                       read
//	jobs for workers            Queue.Run of package workqueue         docs/embed/workqueues.md
//	a log with a saved place    Cursor.Tail and Cursor.Commit          docs/embed/consumers.md
//	a broker                    Store.Poll, or package broker          docs/embed/embedding.md
//
// Each begins with [Open], which takes a new directory or one that a real 3.1, 4.x or 5.x broker wrote. It takes the writer's lock,
// recovers from a crash if needed, and starts the background work. This program is of the second kind:
//
//	store, err := rocketstore.Open("/var/lib/orders", nil)
//	if err != nil {
//		return err
//	}
//	defer store.Close(context.Background())
//	if _, err := store.Put(ctx, &message.Message{Topic: "Orders", Body: []byte("paid")}); err != nil {
//		return err
//	}
//	cursor := store.Cursor("Orders", "billing", 0)
//	for record, err := range cursor.Tail(ctx) {
//		if err != nil {
//			return err // the error of ctx, once that has ended
//		}
//		fmt.Printf("%s\n", record.Body)
//		if err := cursor.Commit(record); err != nil {
//			return err
//		}
//	}
//
// # What most programs need
//
//   - [Store.Put] stores a message.
//   - [Store.NewBatch] stores messages, offsets and values all or none, so that each message is handled exactly once.
//   - [Store.Cursor] reads for a consumer group, and remembers where it stopped.
//   - [Store.ConsumerGroup] shows, pauses, resets and deletes a group.
//   - [Store.Err] and [Store.Stats] report health and figures.
//   - [Store.Close] leaves a directory that real RocketMQ opens as cleanly stopped.
//
// # For a broker
//
//   - To put now and wait for the disk later, use [Store.PutLoose] and then [Store.WaitDurable].
//   - To store a batch request of RocketMQ, use [Store.PutBatch]. A crash may keep only its first messages.
//   - To borrow many records without copying them, use [Store.Get]. [Store.Poll] does so for many queues, and waits.
//     [Store.PollCursors] does that for a consumer group.
//   - The offsets of its clients: [Store.ConsumerOffset], [Store.SetConsumerOffset], [Store.SaveConsumerOffsets],
//     [Store.ForgetConsumerOffsets], [Store.ConsumerGroups].
//   - Transactions: [Store.EndTransaction], [Store.OpenTransactions].
//   - Its own tables of topics and groups: [Store.SaveTable].
//
// # The other methods, by task
//
//   - Reading without a group: [Store.Tail] waits for more, [Store.Messages] stops at the end, and [Store.Message] reads one.
//   - Finding: by key, [Store.Query]; by id, [Store.Lookup]; by time, [Store.OffsetAt].
//   - The bounds of queues: [Store.Queue], [Store.Queues].
//   - The program's own state: [Store.Value], [Store.Values].
//   - The last message of each key, kept for good: [Store.SetCompacted], [Store.Last], [Store.Compact].
//   - Removing: [Store.CancelTimer], [Store.DeleteTopic], [Store.Trim], [Store.Expire], [Store.Retention], [Store.SetRetention].
//   - Syncing and waiting: [Store.Sync], [Store.Checkpoint], [Store.WaitDispatched].
//   - What opening found: [Store.Report], [Store.Dialect], [Store.Layout].
//   - Backups: [Store.Snapshot], and [Options].Backup for a continuous one.
//   - The log itself: [Store.Bounds], [Store.ReadRaw], [Store.Truncate].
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
