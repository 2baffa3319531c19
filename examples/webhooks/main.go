// Webhooks accepts events over HTTP, and posts each to a receiver until that succeeds. The events of a customer arrive in order, and
// an event that is sent twice arrives once. A report runs each night, and an admin page shows the unfinished jobs.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const topic, group, nightly = "Hooks", "sender", "nightly"

// poster follows no redirect, because that would turn a POST into a GET.
var poster = &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}

type service struct {
	store    *rocketstore.Store
	queue    *workqueue.Queue
	receiver string // URL
}

func main() {
	dir := flag.String("dir", "webhooks-store", "the store's directory")
	address := flag.String("listen", "127.0.0.1:8080", "the address for events and the admin page")
	receiver := flag.String("to", "", "the URL that gets the events (required)")
	flag.Parse()
	if *receiver == "" {
		log.Fatal("give the URL that gets the events with -to")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	listener, err := net.Listen("tcp", *address)
	if err == nil {
		err = serve(ctx, *dir, listener, *receiver)
	}
	stop()
	if err != nil {
		log.Fatal(err)
	}
}

// serve works until ctx ends.
func serve(ctx context.Context, dir string, listener net.Listener, receiver string) (err error) {
	store, err := rocketstore.OpenContext(ctx, dir, &rocketstore.Options{
		SegmentSize: 16 << 20, NoIndex: true, DedupWindow: 48 * time.Hour,
		Retention: rocketstore.Retention{MaxAge: 14 * 24 * time.Hour, MaxDisk: 10 << 30},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close(ctx)) }() // it closes the queue too
	queue, err := workqueue.Open(store, topic, group, &workqueue.Options{OrderByKey: true})
	if err != nil {
		return err
	}
	s := &service{store, queue, receiver}
	if err := queue.Repeat(ctx, nightly, workqueue.Every(24*time.Hour), &message.Message{Body: []byte("report")}); err != nil {
		return err
	}
	server := &http.Server{Handler: s.routes(), ReadTimeout: 10 * time.Second}
	go func() { log.Print(server.Serve(listener)) }()
	err = queue.Run(ctx, &workqueue.RunOptions{Workers: 8, Timeout: time.Minute}, s.handle)
	return errors.Join(err, server.Shutdown(context.WithoutCancel(ctx)))
}

// accept stores an event, unless its customer has sent the same Idempotency-Key before.
func (s *service) accept(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
	m := &message.Message{Body: body}
	if err := errors.Join(err, m.SetOrderKey(r.PathValue("customer"))); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	batch := s.store.NewBatch()
	id := s.queue.PutIn(batch, m, nil)
	if key := r.Header.Get("Idempotency-Key"); key != "" {
		batch.IfNew(fmt.Sprintf("event %q %q", m.OrderKey(), key))
	}
	_, err = batch.Commit(r.Context())
	switch {
	case errors.Is(err, rocketstore.ErrDuplicate):
		fmt.Fprintln(w, "accepted before")
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		fmt.Fprintln(w, id)
	}
}

// handle makes one attempt at a job. Its error becomes the job's LastError.
func (s *service) handle(ctx context.Context, job *workqueue.Job) error {
	if job.Name == nightly {
		return s.report(ctx)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.receiver, bytes.NewReader(job.Message.Body))
	if err != nil {
		return err
	}
	request.Header.Set("Customer", job.Message.OrderKey())
	request.Header.Set("Idempotency-Key", job.ID().String()) // after a crash, a finished job may come again
	answer, err := poster.Do(request)
	if err != nil {
		return err
	}
	_ = answer.Body.Close() // only the status counts
	switch {
	case answer.StatusCode == http.StatusTooManyRequests:
		return job.Postpone(ctx, time.Minute)
	case answer.StatusCode >= 300:
		return fmt.Errorf("the receiver answers %s", answer.Status)
	}
	return nil
}

// report is the nightly job.
func (s *service) report(ctx context.Context) error {
	status, err := s.store.ConsumerGroup(group).Status(ctx, topic)
	if err != nil {
		return err
	}
	log.Printf("%d events wait for a retry, and %d are dead", status.Retrying, status.DeadLetters)
	return nil
}
