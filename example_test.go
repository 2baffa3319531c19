package rocketstore_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// A store in a program: put, read a queue, find by key, close.
func Example() {
	ctx := context.Background()
	// On disk it is rocketstore.Open("/var/lib/mq/store", nil).
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 1 << 20, IndexSlots: 100, IndexEntries: 400})
	if err != nil {
		log.Fatal(err)
	}
	properties, err := message.NewProperties(message.PropertyKeys, "order-42", message.PropertyTags, "paid")
	if err != nil {
		log.Fatal(err)
	}
	put, err := store.Put(ctx, &message.Message{Topic: "Orders", QueueID: 1, Body: []byte("hello"), Properties: properties})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("queue offset", put.QueueOffset, "id", put.MessageID())
	for record, err := range store.Messages("Orders", 1, 0) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("by queue: %s\n", record.Body)
	}
	for record, err := range store.Query(ctx, rocketstore.QueryRequest{Topic: "Orders", Key: "order-42"}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("by key: %s\n", record.Body)
	}
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// queue offset 0 id 7F00000100002A9F0000000000000000
	// by queue: hello
	// by key: hello
}

// After a crash the next opening recovers, and says what it did.
func ExampleStore_Report() {
	disk := memfs.New()
	o := &rocketstore.Options{FS: disk, SegmentSize: 1 << 20, IndexSlots: 100, IndexEntries: 400}
	store, err := rocketstore.Open("", o)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := store.Put(context.Background(), &message.Message{Topic: "Orders", Body: []byte("kept")}); err != nil {
		log.Fatal(err)
	}
	if err := store.Abandon(); err != nil { // as if the process had died
		log.Fatal(err)
	}
	if store, err = rocketstore.Open("", o); err != nil {
		log.Fatal(err)
	}
	r := store.Report()
	fmt.Println("unclean:", r.Unclean, "replayed:", r.Dispatched, "cut:", r.CutBytes)
	if err := store.Close(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// unclean: true replayed: 1 cut: 0
}

// A transaction: the message is stored, but in no queue before it is committed.
func ExampleStore_EndTransaction() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), Dialect: "3.1", SegmentSize: 1 << 20})
	if err != nil {
		log.Fatal(err)
	}
	p, err := message.NewProperties(message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, "payments")
	if err != nil {
		log.Fatal(err)
	}
	prepared, err := store.Put(ctx, &message.Message{Topic: "Orders", Body: []byte("paid"), Properties: p})
	if err != nil {
		log.Fatal(err)
	}
	for open, err := range store.OpenTransactions(ctx) {
		fmt.Println("open:", open.Number, err)
	}
	_, err = store.EndTransaction(ctx, rocketstore.TransactionEnd{
		ProducerGroup: "payments", PreparedOffset: prepared.PhysicalOffset, Number: prepared.QueueOffset, Commit: true,
	})
	if err != nil {
		log.Fatal(err)
	}
	for record, err := range store.Messages("Orders", 0, 0) {
		fmt.Printf("%s %v\n", record.Body, err)
	}
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// open: 0 <nil>
	// paid <nil>
}

// Small files keep a new store at a few megabytes instead of 1 GiB.
func Example_smallStore() {
	dir, err := os.MkdirTemp("", "orders")
	if err != nil {
		log.Fatal(err)
	}
	store, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 1 << 20, QueueSegmentSize: 20_000, IndexSlots: 1_000, IndexEntries: 4_000})
	if err != nil {
		log.Fatal(err)
	}
	put, err := store.Put(context.Background(), &message.Message{Topic: "Orders", Body: []byte("paid")})
	if err := errors.Join(err, store.Close(context.Background()), os.RemoveAll(dir)); err != nil {
		log.Fatal(err)
	}
	fmt.Println("queue offset", put.QueueOffset)
	// Output: queue offset 0
}

// A reader may start before the first message is put.
func ExampleStore_Tail() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 1 << 20, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		for _, event := range []string{"paid", "shipped"} {
			if _, err := store.Put(ctx, &message.Message{Topic: "Orders", Body: []byte(event)}); err != nil {
				log.Fatal(err)
			}
		}
	}()
	for record, err := range store.Tail(ctx, "Orders", 0, rocketstore.FromOldest) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%d %s\n", record.QueueOffset, record.Body)
		if string(record.Body) == "shipped" {
			break
		}
	}
	if err := store.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// 0 paid
	// 1 shipped
}

// A group reads each message once, because it commits what it has handled.
func ExampleCursor() {
	ctx := context.Background()
	store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 1 << 20, NoIndex: true})
	if err != nil {
		log.Fatal(err)
	}
	billing := store.Cursor("Orders", "billing", 0)
	for _, event := range []string{"paid", "shipped"} {
		if _, err := store.Put(ctx, &message.Message{Topic: "Orders", Body: []byte(event)}); err != nil {
			log.Fatal(err)
		}
		for record, err := range billing.Messages() {
			if err != nil {
				log.Fatal(err)
			}
			fmt.Printf("%s\n", record.Body)
			if err := billing.Commit(record); err != nil {
				log.Fatal(err)
			}
		}
	}
	lag, err := billing.Lag(ctx)
	if err := errors.Join(err, store.Close(ctx)); err != nil {
		log.Fatal(err)
	}
	fmt.Println("lag", lag)
	// Output:
	// paid
	// shipped
	// lag 0
}
