package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
)

const (
	topic         = "Orders" // all orders go to its queue 0
	producerGroup = "shop"   // the owner of the transaction
)

// write stores two orders, reads them, and leaves a third in an open transaction.
func write(ctx context.Context, dir string) error {
	// Nil options work too. These choose small files, and the format that keeps transactions in a state table.
	store, err := rocketstore.Open(dir, &rocketstore.Options{
		Dialect:          "3.1",
		SegmentSize:      64 << 10,
		QueueSegmentSize: 2000,
		IndexSlots:       100,
		IndexEntries:     400,
		StateSegmentSize: 2400,
		RedoSegmentSize:  2000,
	})
	if err != nil {
		return err
	}

	fmt.Println("1. A writer process opens a new store, puts two messages, and reads them.")
	if err := put(ctx, store, "coffee", message.PropertyKeys, "order-1"); err != nil {
		return err
	}
	if err := put(ctx, store, "tea", message.PropertyKeys, "order-2"); err != nil {
		return err
	}
	if err := printQueue(store); err != nil {
		return err
	}
	for record, err := range store.Query(ctx, rocketstore.QueryRequest{Topic: topic, Key: "order-2"}) {
		if err != nil {
			return err
		}
		fmt.Printf("   the key order-2 finds %q\n", record.Body)
	}

	fmt.Println("\n2. It begins a transaction. That message is in the log, but in no queue.")
	err = put(ctx, store, "cake", message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, producerGroup)
	if err != nil {
		return err
	}
	return printQueue(store)
}

// recoverAndCommit opens the store of the killed writer, and commits what that has left open.
func recoverAndCommit(ctx context.Context, dir string) (err error) {
	fmt.Println("\n4. Open the store again. Opening recovers it.")
	store, err := rocketstore.OpenContext(ctx, dir, nil) // the store remembers its format and its sizes
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close(ctx)) }()
	report := store.Report()
	fmt.Printf("   unclean stop: %t; %d records checked; the log ends at byte %d\n", report.Unclean, report.Records, report.LogEnd)
	if err := printQueue(store); err != nil {
		return err
	}

	fmt.Println("\n5. The transaction is still open. Commit it.")
	for open, err := range store.OpenTransactions(ctx) {
		if err != nil {
			return err
		}
		// A real shop would ask its database here whether to commit or to roll back.
		commit, err := store.EndTransaction(ctx, rocketstore.TransactionEnd{
			ProducerGroup:  producerGroup,
			PreparedOffset: open.PhysicalOffset,
			Number:         open.Number,
			Commit:         true,
		})
		if err != nil {
			return err
		}
		fmt.Printf("   the commit copies the record from byte %d to byte %d\n", open.PhysicalOffset, commit.PhysicalOffset)
	}
	return printQueue(store)
}

// put stores one order. Its properties are given as names and values in turn.
func put(ctx context.Context, store *rocketstore.Store, body string, pairs ...string) error {
	properties, err := message.NewProperties(pairs...)
	if err != nil {
		return err
	}
	result, err := store.Put(ctx, &message.Message{Topic: topic, Body: []byte(body), Properties: properties})
	if err != nil {
		return err
	}
	fmt.Printf("   put %q: %d bytes at byte %d of the log\n", body, result.Size, result.PhysicalOffset)
	return nil
}

// printQueue prints what a consumer would get.
func printQueue(store *rocketstore.Store) error {
	fmt.Print("   the queue has")
	for record, err := range store.Messages(topic, 0, rocketstore.FromOldest) {
		if err != nil {
			return err
		}
		fmt.Printf(" %d:%q", record.QueueOffset, record.Body)
	}
	fmt.Println()
	return nil
}
