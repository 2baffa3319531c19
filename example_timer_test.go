package rocketstore_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// Set a reminder, and cancel it when the order is paid.
func ExampleStore_CancelTimer() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 2000, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	m := &message.Message{Topic: "Reminders", Body: []byte("order 4711 is unpaid")}
	m.SetDeliverAt(time.Now().Add(90 * time.Minute))
	result, err := store.Put(ctx, m)
	fmt.Println(store.Stats().Timers, "waiting;", err)

	err = store.CancelTimer(ctx, result.PhysicalOffset)
	fmt.Println(store.Stats().Timers, "waiting;", err)
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// 1 waiting; <nil>
	// 0 waiting; <nil>
}
