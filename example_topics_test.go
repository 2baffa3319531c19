package rocketstore_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

func ExampleStore_Trim() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 1 << 20, QueueSegmentSize: 20_000, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	for range 5 {
		if _, err := store.Put(ctx, &message.Message{Topic: "Orders", Body: []byte("paid")}); err != nil {
			log.Fatal(err)
		}
	}
	if err := store.Trim(ctx, "Orders", 0, 3); err != nil {
		log.Fatal(err)
	}
	fmt.Println(store.Queue("Orders", 0))
	if err := store.DeleteTopic(ctx, "Orders"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(store.Queue("Orders", 0))
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// {Orders 0 3 5} true
	// {Orders 0 5 5} false
}

func ExampleBatch_SetValue() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 1 << 20, QueueSegmentSize: 20_000, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	b := store.NewBatch()
	b.Put(&message.Message{Topic: "Logins", Body: []byte("till-7")})
	b.SetValue("session/till-7", []byte("open"))
	if _, err := b.Commit(ctx); err != nil {
		log.Fatal(err)
	}
	sessions, err := store.Values(ctx, "session/")
	if err := errors.Join(err, store.Close(ctx)); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", sessions)
	// Output: map[session/till-7:open]
}

func ExampleStore_Last() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{
		FS: memfs.New(), SegmentSize: 1 << 20, QueueSegmentSize: 20_000, NoIndex: true,
		Compaction: rocketstore.Compaction{SegmentSize: 1 << 20, QueueSegmentSize: 100_000},
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := store.SetCompacted("Prices"); err != nil {
		log.Fatal(err)
	}
	for _, price := range []string{"1.08", "1.09", ""} {
		if _, err := store.Put(ctx, &message.Message{Topic: "Prices", Body: []byte(price), Properties: "KEYS\x01EUR\x02"}); err != nil {
			log.Fatal(err)
		}
		record, ok, err := store.Last(ctx, "Prices", 0, "EUR")
		fmt.Printf("%q %v %v\n", record.Body, ok, err)
	}
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// "1.08" true <nil>
	// "1.09" true <nil>
	// "" false <nil>
}

// Store a message once, and read it from a queue for each device.
func ExampleStore_Put_lightQueues() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 2000, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	m := &message.Message{Topic: "Commands", Body: []byte("lights off")}
	if err := m.SetLightQueues("%LMQ%kitchen", "%LMQ%hall"); err != nil {
		log.Fatal(err)
	}
	if _, err := store.Put(ctx, m); err != nil {
		log.Fatal(err)
	}
	for r, err := range store.Messages("%LMQ%hall", 0, rocketstore.FromOldest) {
		fmt.Printf("%s: %s; %v\n", r.Topic, r.Body, err)
	}
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: Commands: lights off; <nil>
}
