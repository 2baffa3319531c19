package rocketstore_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// Put without waiting, and answer the client after the sync.
func ExampleStore_WaitDurable() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 2000, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	res, err := store.PutLoose(ctx, &message.Message{Topic: "Orders", Body: []byte("tea")})
	if err != nil {
		log.Fatal(err)
	}
	answer := make(chan error)
	go func() { answer <- store.WaitDurable(ctx, res.PhysicalOffset) }() // the next put need not wait
	fmt.Println("on the disk:", <-answer == nil)
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// on the disk: true
}

// Read one message by its queue offset.
func ExampleStore_Message() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 2000, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := store.Put(ctx, &message.Message{Topic: "Orders", Body: []byte("tea")}); err != nil {
		log.Fatal(err)
	}
	r, err := store.Message(ctx, "Orders", 0, 0)
	fmt.Println(string(r.Body), err)
	_, err = store.Message(ctx, "Orders", 0, 1)
	fmt.Println(errors.Is(err, rocketstore.ErrNotFound))
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// tea <nil>
	// true
}

// Wait for messages in any of several queues. A consumer calls Poll in a loop with the same requests.
func ExampleStore_Poll() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 2000, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := store.Put(ctx, &message.Message{Topic: "Orders", Body: []byte("tea")}); err != nil {
		log.Fatal(err)
	}
	requests := []rocketstore.GetRequest{{Topic: "Returns"}, {Topic: "Orders", Offset: rocketstore.FromOldest}}
	results, err := store.Poll(ctx, requests)
	if err != nil {
		log.Fatal(err)
	}
	for _, res := range results {
		if res.Err != nil {
			log.Print(res.Err)
		}
		for _, r := range res.Records {
			fmt.Println(requests[res.Index].Topic, string(r.Body))
		}
		res.Release()
	}
	fmt.Println("continues at", requests[1].Offset)
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// Orders tea
	// continues at 1
}

// Fill a health page.
func ExampleStore_Stats() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 2000, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := store.Put(ctx, &message.Message{Topic: "Orders", Body: []byte("tea")}); err != nil {
		log.Fatal(err)
	}
	stats := store.Stats()
	fmt.Println("accepts puts:", store.Err() == nil)
	fmt.Println(stats.Queues, "queue,", stats.Messages, "message,", stats.LogBytes, "bytes")
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// accepts puts: true
	// 1 queue, 1 message, 114 bytes
}

// Back up a running store, and open the backup.
func ExampleStore_Snapshot() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 2000, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := store.Put(ctx, &message.Message{Topic: "Orders", Body: []byte("tea")}); err != nil {
		log.Fatal(err)
	}
	backups, err := os.MkdirTemp("", "backups")
	if err != nil {
		log.Fatal(err)
	}
	dir := filepath.Join(backups, "monday")
	if err := store.Snapshot(ctx, dir); err != nil {
		log.Fatal(err)
	}
	backup, err := rocketstore.Open(dir, nil)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(backup.Stats().Messages, "message")
	if err := errors.Join(backup.Close(ctx), os.RemoveAll(backups)); err != nil {
		log.Fatal(err)
	}
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// 1 message
}
