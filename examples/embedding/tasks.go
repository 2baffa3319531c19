package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func open(ctx context.Context, dir string) (*rocketstore.Store, error) {
	return rocketstore.OpenContext(ctx, dir, &rocketstore.Options{
		Dialect:     "5.3",       // has room for the longest names in work queues
		SegmentSize: 16 << 20,    // the unit in which the disk is freed
		NoIndex:     true,        // unless you search by key
		LockWait:    time.Minute, // in a deployment, the old process may still be stopping
		Retention:   rocketstore.Retention{MaxAge: 72 * time.Hour, MaxDisk: 10 << 30, RefuseWhenFull: true},
	})
}

func serve(dir string, run func(context.Context, *rocketstore.Store) error) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	store, err := open(ctx, dir)
	if err != nil {
		return err
	}
	err = run(ctx, store) // your loops; wait for their goroutines before you return
	if errors.Is(err, context.Canceled) {
		err = nil
	}
	return errors.Join(err, store.Close(ctx))
}

func newMessage(subject string, headers map[string][]byte, body string) *message.Message {
	m := &message.Message{Topic: message.EscapeName(subject), Body: []byte(body)}
	for name, value := range headers {
		m.SetHeader(name, value)
	}
	return m
}

func show(r *commitlog.Record) {
	fmt.Printf("%s %d: %s\n", message.UnescapeName(string(r.Topic)), r.QueueOffset, r.Body)
	for name, value := range r.Headers() {
		fmt.Printf("  %s=%q\n", name, value)
	}
}

func publish(ctx context.Context, store *rocketstore.Store, messages ...*message.Message) error {
	b := store.NewBatch()
	for _, m := range messages {
		b.Put(m)
	}
	_, err := b.Commit(context.WithoutCancel(ctx)) // one sync for all, even during a stop
	return err
}

func connect(ctx context.Context, store *rocketstore.Store, client string, session []byte) error {
	b := store.NewBatch()
	b.SetValue("session/"+client, session)
	b.Put(newMessage("clients.connected", nil, client))
	_, err := b.Commit(ctx)
	return err
}

func listSessions(ctx context.Context, store *rocketstore.Store) error {
	sessions, err := store.Values(ctx, "session/")
	for key, session := range sessions {
		fmt.Printf("%s: %s\n", key, session)
	}
	return err
}

func deliver(ctx context.Context, store *rocketstore.Store, group string, topics []string, send func(*commitlog.Record) error) error {
	var cursors []rocketstore.Cursor
	for _, topic := range topics {
		cursors = append(cursors, store.Cursor(topic, group, 0))
	}
	for polled, err := range store.PollCursors(ctx, cursors...) {
		if errors.Is(err, rocketstore.ErrCorrupt) {
			log.Print(err) // only this message is lost
			continue
		}
		if err != nil {
			return err
		}
		if err := send(&polled.Record); err != nil {
			return err
		}
		if err := polled.Cursor.Commit(polled.Record); err != nil {
			return err
		}
	}
	return nil
}

func showNewest(ctx context.Context, store *rocketstore.Store, topic string) error {
	info, ok := store.Queue(topic, 0)
	if !ok || info.Min == info.Max {
		return nil
	}
	r, err := store.Message(ctx, topic, 0, info.Max-1)
	if err == nil {
		show(&r)
	}
	return err
}

func work(ctx context.Context, q *workqueue.Queue, handle func(*message.Message) error) error {
	return q.Run(ctx, &workqueue.RunOptions{Workers: 8}, func(_ context.Context, job *workqueue.Job) error {
		return handle(job.Message) // nil acknowledges; after an error the job comes again
	})
}

func fetch(ctx context.Context, q *workqueue.Queue, n int, send func(receipt string, m *message.Message)) error {
	jobs, err := q.Lease(ctx, n, &workqueue.LeaseOptions{NoWait: true})
	for _, job := range jobs {
		send(job.Receipt, job.Message)
	}
	return err
}

func acknowledge(ctx context.Context, q *workqueue.Queue, receipt string) error {
	return q.Ack(ctx, receipt) // ErrExpired: the job was handed out again, or that is no receipt of this queue
}

func keepNewest(ctx context.Context, store *rocketstore.Store, topic string, n int64) error {
	info, _ := store.Queue(topic, 0)
	return store.Trim(ctx, topic, 0, max(0, info.Max-n))
}

func health(store *rocketstore.Store) error {
	stats := store.Stats()
	fmt.Println("queues:", stats.Queues, "messages:", stats.Messages, "jobs:", stats.Jobs)
	return store.Err()
}

func backUp(ctx context.Context, store *rocketstore.Store, backups string) error {
	return store.Snapshot(ctx, filepath.Join(backups, time.Now().UTC().Format("20060102-150405")))
}

func transact(ctx context.Context, store *rocketstore.Store, body string, local func() error) error {
	p, err := message.NewProperties(message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, "shop")
	if err != nil {
		return err
	}
	prepared, err := store.Put(ctx, &message.Message{Topic: "Payments", Body: []byte(body), Properties: p})
	if err != nil {
		return err
	}
	failure := local() // the message is on the disk, but consumers do not see it yet
	_, err = store.EndTransaction(ctx, rocketstore.TransactionEnd{
		ProducerGroup: "shop", PreparedOffset: prepared.PhysicalOffset, Number: prepared.QueueOffset, Commit: failure == nil,
	})
	return errors.Join(failure, err)
}
