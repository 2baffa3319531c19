package inspect_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/message"
)

// docs/tools/inspect.md shows the next three functions.

func printMessages(ctx context.Context, path string) error {
	dir, err := inspect.OpenDir(path, nil)
	if err != nil {
		return err
	}
	report := func(f inspect.Finding) { log.Print(f) }
	for record, err := range dir.Log(ctx, inspect.LogRange{}, report) {
		if err != nil {
			return err
		}
		if record.Damaged == "" && string(record.Topic) == "Orders" {
			fmt.Println(record.QueueOffset, string(record.Body))
		}
	}
	return nil
}

func printDamage(ctx context.Context, dir *inspect.Dir) error {
	var stats inspect.CheckStats
	for f, err := range dir.Check(ctx, inspect.CheckOptions{Stats: &stats}) {
		if err != nil {
			return err
		}
		if f.Severity != inspect.Info {
			fmt.Println(f.Kind, "in", f.File)
		}
	}
	for _, lost := range stats.Loss.Topics {
		fmt.Println(lost.Topic, "has lost", lost.Destroyed)
	}
	return nil
}

func printUnfinished(ctx context.Context, dir *inspect.Dir) error {
	report := func(f inspect.Finding) { log.Print(f) }
	for p, err := range dir.Pending(ctx, inspect.PendingQuery{}, report) {
		if err != nil {
			return err
		}
		fmt.Println(p.Kind, p.Topic, string(p.Record.Body))
	}
	return nil
}

func ExampleDir_Log() {
	path := makeStore()
	defer func() { check(os.RemoveAll(path)) }()
	check(printMessages(context.Background(), path))
	// Output:
	// 0 one coffee
	// 1 two teas
}

func ExampleDir_Find() {
	path := makeStore()
	defer func() { check(os.RemoveAll(path)) }()
	for record, err := range must(inspect.OpenDir(path, nil)).Find(context.Background(), inspect.Filter{Key: "order-2"}, nil) {
		check(err)
		fmt.Println(string(must(inspect.PlainBody(&record.Record))))
	}
	// Output: two teas
}

func ExampleDir_Check() {
	path := makeStore()
	defer func() { check(os.RemoveAll(path)) }()
	segment := must(os.OpenFile(path+"/commitlog/00000000000000000000", os.O_WRONLY, 0))
	must(segment.WriteAt([]byte("X"), 90)) // in the first body
	check(segment.Close())

	check(printDamage(context.Background(), must(inspect.OpenDir(path, nil))))
	// Output:
	// wrong CRC in commitlog/00000000000000000000
	// Orders has lost 1
}

func ExampleDir_Transactions() {
	path := makeStore()
	defer func() { check(os.RemoveAll(path)) }()
	for t, err := range must(inspect.Open(os.DirFS(path))).Transactions(context.Background(), nil) {
		check(err)
		fmt.Println(t.Group, t.Topic, t.Open())
	}
	// Output: shop Payments true
}

func ExampleDir_Pending() {
	path := makeStore()
	defer func() { check(os.RemoveAll(path)) }()
	check(printUnfinished(context.Background(), must(inspect.OpenDir(path, nil))))
	// Output:
	// timer Reminders ask for a review
	// transaction Payments 3 euros
}

// makeStore returns the directory of a store with two orders, a timer and an open transaction.
func makeStore() string {
	ctx, path := context.Background(), must(os.MkdirTemp("", "example"))
	store := must(rocketstore.Open(path, &rocketstore.Options{SegmentSize: 1 << 20, IndexSlots: 64, IndexEntries: 256}))
	tomorrow := strconv.FormatInt(time.Now().Add(24*time.Hour).UnixMilli(), 10)
	for _, m := range []*message.Message{
		{Topic: "Orders", Body: []byte("one coffee"), Properties: must(message.NewProperties("KEYS", "order-1"))},
		{Topic: "Orders", Body: []byte("two teas"), Properties: must(message.NewProperties("KEYS", "order-2"))},
		{Topic: "Reminders", Body: []byte("ask for a review"), Properties: must(message.NewProperties("TIMER_DELIVER_MS", tomorrow))},
		{Topic: "Payments", Body: []byte("3 euros"), SysFlag: message.FlagPrepared, Properties: must(message.NewProperties("PGROUP", "shop"))},
	} {
		must(store.Put(ctx, m))
	}
	check(store.Close(ctx))
	return path
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
