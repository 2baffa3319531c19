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

// Store two results and the reader's offset together, and only once.
func ExampleStore_NewBatch() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 2000, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	for range 2 {
		b := store.NewBatch()
		b.Put(&message.Message{Topic: "Invoices", Body: []byte("12 EUR")})
		b.Put(&message.Message{Topic: "Audit", QueueID: 3, Body: []byte("billed")})
		b.SetOffset("Orders", "billing", 0, 1)
		b.IfNew("invoice-4711")
		results, err := b.Commit(ctx)
		fmt.Println(len(results), "stored; duplicate:", errors.Is(err, rocketstore.ErrDuplicate))
	}
	fmt.Println("billing continues at", store.Cursor("Orders", "billing", 0).Offset())
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// 2 stored; duplicate: false
	// 0 stored; duplicate: true
	// billing continues at 1
}
