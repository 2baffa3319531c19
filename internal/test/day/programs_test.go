package day_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// All programs read the same queue for the same group.
const topic, group, resultTopic = "Orders", "billing", "Invoices"

// A program is a loop of the manual. Its service starts it again after each error, and runs one for each worker.
type program struct {
	name string
	kind kind
	// exactlyOnce marks a program that stores one message in resultTopic for each that it handles.
	exactlyOnce bool
	run         func(context.Context, *service) error
}

// kind says how a program reads.
type kind int

const (
	cursor kind = 1 << iota
	worker      // several share a work queue
	client      // it fetches ahead from a broker
	plain       // it has no group; its own client remembers the offset

	inProcess = cursor | worker
	grouped   = inProcess | client
	anyKind   = grouped | plain
)

// webhooks is the program whose queue has OrderByKey.
const webhooks = "examples webhooks"

var programs = []program{
	{"batches.md", cursor, true, bill},
	{"embedding.md deliver", cursor, false, deliver},
	{"ExampleCursor", cursor, false, commitEach},
	{"embedding.md work", worker, false, work},
	{"embedding.md fetch", worker, false, passOn},
	{webhooks, worker, false, postEvents},
	{"workqueues.md", worker, false, printJobs},
	{"examples workqueue", worker, true, storeResults},
	{"examples eventlog", plain, false, streamEvents},
	{"clients.md", client, false, consume},
}

// The loops below are those of the manual, word for word, except that each Run has one worker. Variables named fmt and log turn their output into reports.

func bill(ctx context.Context, s *service) error {
	store := s.store
	invoiceFor := func(order commitlog.Record) []byte {
		s.handle(order.Body)
		return order.Body
	}
	for order, err := range store.Cursor("Orders", "billing", 0).Tail(ctx) {
		if err != nil {
			return err
		}
		b := store.NewBatch()
		b.Put(&message.Message{Topic: "Invoices", Body: invoiceFor(order)})
		b.Put(&message.Message{Topic: "Audit", QueueID: 3, Body: order.Body})
		b.SetOffset("Orders", "billing", 0, order.QueueOffset+1)
		if _, err := b.Commit(ctx); err != nil {
			return err
		}
	}
	return nil
}

func deliver(ctx context.Context, s *service) error {
	store, log := s.store, output{s}
	cursors := []rocketstore.Cursor{store.Cursor("Quiet", group, 0), store.Cursor(topic, group, 0)}
	send := func(r *commitlog.Record) error {
		s.handle(r.Body)
		return nil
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

func commitEach(_ context.Context, s *service) error {
	billing, fmt, log := s.store.Cursor(topic, group, 0), output{s}, output{s}
	for record, err := range billing.Messages() {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", record.Body)
		if err := billing.Commit(record); err != nil {
			log.Fatal(err)
		}
	}
	return errCaughtUp
}

func work(ctx context.Context, s *service) error {
	q := s.queue
	handle := func(m *message.Message) error {
		s.handle(m.Body)
		return nil
	}
	return q.Run(ctx, &workqueue.RunOptions{Workers: 1}, func(_ context.Context, job *workqueue.Job) error {
		return handle(job.Message) // nil acknowledges; after an error the job comes again
	})
}

func passOn(ctx context.Context, s *service) error {
	q, n, result := s.queue, 1, errCaughtUp
	var receipts []string
	var bodies [][]byte
	send := func(receipt string, m *message.Message) {
		receipts, bodies = append(receipts, receipt), append(bodies, m.Body)
	}
	fetch := func() error {
		jobs, err := q.TryReceive(ctx, n) // it does not wait; Receive does
		for _, job := range jobs {
			send(job.Receipt, job.Message)
		}
		return err
	}
	if err := fetch(); err != nil {
		return err
	}
	for i, receipt := range receipts {
		s.handle(bodies[i])
		job, err := q.Resume(context.WithoutCancel(ctx), receipt) // with the context of the client's request
		if err != nil {
			return err
		}
		result = job.Ack(ctx)
	}
	return result
}

func printJobs(ctx context.Context, s *service) (err error) {
	q, fmt, stop := s.queue, output{s}, func() {}
	err = q.Run(ctx, &workqueue.RunOptions{Workers: 1}, func(ctx context.Context, job *workqueue.Job) error {
		fmt.Println(job.Attempt, string(job.Message.Body))
		stop() // a service leaves this line out, and runs until SIGTERM
		return nil
	})
	return err
}

func storeResults(working context.Context, s *service) (err error) {
	store, queue, options := s.store, s.queue, &workqueue.RunOptions{}
	work := func(ctx context.Context, store *rocketstore.Store, job *workqueue.Job) error {
		s.handle(job.Message.Body)
		batch := store.NewBatch()
		batch.Put(&message.Message{Topic: resultTopic, Body: job.Message.Body})
		job.AckIn(batch)
		_, err := batch.Commit(ctx)
		s.complain(err)
		return err
	}
	err = queue.Run(working, options, func(ctx context.Context, job *workqueue.Job) error { return work(ctx, store, job) })
	return err
}

func postEvents(ctx context.Context, of *service) (err error) {
	queue, s := of.queue, hookSender{of}
	err = queue.Run(ctx, &workqueue.RunOptions{Workers: 1, Timeout: time.Minute}, s.handle)
	return err
}

// hookSender stands for a request to a receiver, which has its effect even if the sender gives up.
type hookSender struct{ service *service }

func (h hookSender) handle(ctx context.Context, job *workqueue.Job) error {
	h.service.handle(job.Message.Body)
	return ctx.Err()
}

func streamEvents(ctx context.Context, s *service) error {
	store, from := s.store, s.From
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
	r.SetPathValue("topic", topic)
	var w io.Writer = output{s}
	for event, err := range store.Tail(r.Context(), r.PathValue("topic"), 0, from) {
		if err != nil {
			fmt.Fprintln(w, "error:", err) // Tail goes on after a gap, and ends by itself otherwise
		} else {
			fmt.Fprintf(w, "%d %q\n", event.QueueOffset, event.Body)
		}
		w.(http.Flusher).Flush()
	}
	return nil
}

func consume(ctx context.Context, s *service) error {
	c, err := consumer.Start(ctx, &consumer.Options{
		Group: group, ClientOptions: s.client, Topics: map[string]string{topic: "*"}, From: consumer.FromFirst,
	})
	if err != nil {
		return err
	}
	fmt, log, stop := output{s}, output{s}, func() {}
	for m, err := range c.Messages(ctx) {
		if err != nil {
			log.Print(err) // the consumer goes on trying
			continue
		}
		fmt.Println(m.Topic, string(m.Body))
		stop() // after a break, this message would come again
	}
	return c.Close(ctx)
}

// output stands for the packages fmt and log, and for an HTTP answer.
type output struct{ service *service }

func (o output) Print(err error) { o.service.complain(err) }

func (o output) Fatal(err error) {
	o.service.complain(err)
	runtime.Goexit()
}

func (o output) Printf(_ string, body []byte) { o.service.handle(body) }

// Println takes a label, the body, and perhaps an error.
func (o output) Println(_ any, body string, errs ...error) {
	o.service.complain(errors.Join(errs...))
	o.service.handle([]byte(body))
}

func (o output) Flush() {}

func (o output) Write(line []byte) (int, error) {
	first, rest, _ := strings.Cut(strings.TrimSpace(string(line)), " ")
	switch {
	case first != "error:":
		o.service.handle([]byte(strings.Trim(rest, `"`)))
	case rest != context.Canceled.Error():
		o.service.complain(errors.New(rest))
	}
	return len(line), nil
}
