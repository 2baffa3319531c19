package backup_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/message"
)

// A store uploads while it runs. The bucket alone then gives a new store.
func Example() {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	ctx := context.Background()
	home, err := os.MkdirTemp("", "example")
	check(err)
	defer func() { check(os.RemoveAll(home)) }()

	b := backup.New(backup.Dir(filepath.Join(home, "bucket")), nil) // or a bucket from s3.Open
	store, err := rocketstore.Open(filepath.Join(home, "store"), &rocketstore.Options{Backup: b, SegmentSize: 8 << 20})
	check(err)
	_, err = store.Put(ctx, &message.Message{Topic: "Orders", Body: []byte("one coffee")})
	check(err)
	check(b.Flush(ctx)) // otherwise the message goes up at the next interval, or at Close
	check(store.Close(ctx))

	_, err = b.Restore(ctx, filepath.Join(home, "new"), backup.Point{}, nil)
	check(err)
	store, err = rocketstore.Open(filepath.Join(home, "new"), nil)
	check(err)
	for record, err := range store.Messages("Orders", 0, 0) {
		check(err)
		fmt.Println(string(record.Body))
	}
	check(store.Close(ctx))
	// Output: one coffee
}
