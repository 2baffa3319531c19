// Outbox changes a database and stores a message, both or neither, even if the process dies in between.
//
// The message is first stored as prepared, which hides it from readers. Then the row is inserted. Last, the message is
// committed if the row exists and rolled back if not. After a crash, the next start does that last step.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
)

func main() {
	dir, err := os.MkdirTemp("", "outbox")
	if err != nil {
		log.Fatal(err)
	}
	if err := errors.Join(run(context.Background(), dir), os.RemoveAll(dir)); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, dir string) (err error) {
	s, err := openShop(ctx, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close(ctx)) }()
	for _, o := range []struct {
		id   int
		item string
	}{{1, "coffee"}, {1, "tea"}, {2, "cake"}} {
		if err := s.order(ctx, o.id, o.item); err != nil {
			fmt.Printf("refused: %s: %v\n", o.item, err)
		}
	}
	for record, err := range s.store.Messages(topic, 0, 0) {
		if err != nil {
			return err
		}
		fmt.Printf("message: %s\n", record.Body)
	}
	return nil
}
