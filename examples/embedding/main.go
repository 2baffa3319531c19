// Embedding runs the code of docs/embed/embedding.md and docs/embed/transactions.md on a temporary store.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func main() {
	dir, err := os.MkdirTemp("", "embedding")
	if err != nil {
		log.Fatal(err)
	}
	err = serve(filepath.Join(dir, "store"), func(ctx context.Context, store *rocketstore.Store) error { return run(ctx, store, dir) })
	if err := errors.Join(err, os.RemoveAll(dir)); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, store *rocketstore.Store, backups string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	orders, clients, group := message.EscapeName("orders.created"), message.EscapeName("clients.connected"), message.EscapeName("audit/eu")
	q, err := workqueue.Open(store, orders, "kitchen", nil)
	if err != nil {
		return err
	}
	coffee, tea := newMessage("orders.created", map[string][]byte{"TTL": {0, 1}}, "coffee"), newMessage("orders.created", nil, "tea")
	for _, step := range []func() error{
		func() error { return publish(ctx, store, coffee, tea) },
		func() error { return connect(ctx, store, "till-1", []byte("qos=1")) },
		func() error { return listSessions(ctx, store) },
		func() error { return deliverSome(ctx, store, 3, group, orders, clients) },
		func() error { return passOn(ctx, q) },
		func() error { return cookOne(ctx, q) },
		func() error { return transact(ctx, store, "paid", func() error { return nil }) },
		func() error { return showNewest(ctx, store, "Payments") },
		func() error { return keepNewest(ctx, store, orders, 1) },
		func() error { return store.DeleteTopic(ctx, clients) },
		func() error { return health(store) },
		func() error { return backUp(ctx, store, backups) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// deliverSome shows n messages, and then stops the loop as SIGTERM would.
func deliverSome(ctx context.Context, store *rocketstore.Store, n int, group string, topics ...string) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err := deliver(ctx, store, group, topics, func(r *commitlog.Record) error {
		show(r)
		n--
		if n == 0 {
			stop()
		}
		return nil
	})
	if n == 0 {
		return nil
	}
	return err
}

// cookOne handles the other job, and then stops the workers as SIGTERM would.
func cookOne(ctx context.Context, q *workqueue.Queue) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	return work(ctx, q, func(m *message.Message) error {
		stop()
		_, err := fmt.Printf("making %s\n", m.Body)
		return err
	})
}

// passOn stands for a client that fetches one job, and acknowledges it by its receipt.
func passOn(ctx context.Context, q *workqueue.Queue) error {
	var last string
	err := fetch(ctx, q, 1, func(receipt string, m *message.Message) {
		fmt.Printf("making %s\n", m.Body)
		last = receipt
	})
	if err != nil {
		return err
	}
	return acknowledge(ctx, q, last)
}
