// Package ordertest checks the order of jobs through crashes. Each key's jobs must start in order, and only the last finished one
// may come again after a crash.
package ordertest

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// Kinds returns the options of both kinds of order, by name.
func Kinds() map[string]workqueue.Options {
	return map[string]workqueue.Options{"by queue": {Ordered: true, MaxAttempts: 1000}, "by key": {OrderByKey: true, MaxAttempts: 1000}}
}

// Messages returns the messages from number from to number to-1 of some keys. With Ordered, each key has a queue of its own.
func Messages(topic string, o *workqueue.Options, keys, from, to int) (all []*message.Message) {
	for n := from; n < to; n++ {
		for key := range keys {
			m := &message.Message{Topic: topic, Body: fmt.Appendf(nil, "%d %d", key, n)}
			if o.Ordered {
				m.QueueID = int32(key)
			}
			_ = m.SetOrderKey(strconv.Itoa(key)) // a number is a valid key
			all = append(all, m)
		}
	}
	return all
}

// The events of a job.
const (
	started = "started"
	acking  = "acking"
	acked   = "acked"
)

// Work settles a job, and reports its events to record. One in 16 values of luck retries the job, and one extends it first.
func Work(ctx context.Context, job *workqueue.Job, luck int, record func(event, body string)) error {
	body := string(job.Message.Body)
	record(started, body)
	switch luck % 16 {
	case 0:
		return job.Retry(ctx, 0)
	case 1:
		if err := job.Extend(ctx, time.Minute); err != nil {
			return err
		}
	}
	record(acking, body)
	err := job.Ack(ctx)
	if err == nil {
		record(acked, body)
	}
	return err
}

// History follows the events of [Work]. Many goroutines may use it, and the zero value works.
type History struct {
	mu   sync.Mutex
	keys map[string]keyState
	err  error
}

// keyState holds job numbers.
type keyState struct {
	least, most int // the jobs that may start next
	finished    int // the highest one whose Ack has returned nil
	reached     int // the highest value of most
}

// Record adds an event.
func (h *History) Record(event, body string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	key, number, _ := strings.Cut(body, " ")
	n, _ := strconv.Atoi(number)
	k := h.keys[key]
	switch event {
	case started:
		if h.err == nil && (n < k.least || n > k.most) {
			h.err = fmt.Errorf("key %s: job %d has started, want one from %d to %d", key, n, k.least, k.most)
		}
		k.least, k.most = n, n
	case acking:
		k.most, k.reached = n+1, max(k.reached, n+1)
	case acked: // the next job may have started already
		k.least, k.finished = max(k.least, n+1), max(k.finished, n)
	}
	if h.keys == nil {
		h.keys = map[string]keyState{}
	}
	h.keys[key] = k
}

// Crash lets the last finished job of each key come again. All workers must have stopped.
func (h *History) Crash() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, k := range h.keys {
		k.least, k.most = k.finished, k.reached
		h.keys[key] = k
	}
}

// Progress returns the number of jobs for which a worker has called Ack, and the first breach of the order.
func (h *History) Progress() (jobs int, _ error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, k := range h.keys {
		jobs += k.reached
	}
	return jobs, h.err
}
