package rocketstore_test

import (
	"context"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// Delete old messages on request: first as a dry run, then for real.
func ExampleStore_Expire() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 4096, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	for range 10 {
		if _, err := store.Put(ctx, &message.Message{Topic: "Orders", Body: make([]byte, 1800)}); err != nil {
			log.Fatal(err)
		}
	}
	for _, dry := range []bool{true, false} {
		gone, err := store.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: 3 * 4096, DryRun: dry})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(len(gone.Files), "files,", gone.Messages, "messages; the log begins at", gone.LogStart)
	}
	answer, err := store.Get(ctx, rocketstore.GetRequest{Topic: "Orders", Offset: 1})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(answer.Status, "go on at", answer.Next)
	answer.Release()
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// 2 files, 4 messages; the log begins at 8192
	// 2 files, 4 messages; the log begins at 8192
	// OFFSET_TOO_SMALL go on at 4
}

// Each topic can have its own age and size, and can drop what its groups have finished.
func ExampleTopicRules() {
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), Retention: rocketstore.Retention{
		MaxAge: 72 * time.Hour, MaxDisk: 64 << 20,
		Topic: func(topic string) rocketstore.TopicRules {
			switch {
			case topic == "Audit":
				return rocketstore.TopicRules{MaxAge: rocketstore.Forever}
			case strings.HasPrefix(topic, "Tenant"):
				return rocketstore.TopicRules{MaxBytes: 10_000}
			}
			return rocketstore.TopicRules{DropFinished: topic == "Jobs"}
		},
	}})
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	defer func() { _ = store.Close(ctx) }()

	for range 100 {
		if _, err := store.Put(ctx, &message.Message{Topic: "Tenant7", Body: make([]byte, 900)}); err != nil {
			log.Fatal(err)
		}
	}
	queue, _ := store.Queue("Tenant7", 0)
	fmt.Println("the oldest have gone:", queue.Max-queue.Min <= 11)
	// Output: the oldest have gone: true
}
