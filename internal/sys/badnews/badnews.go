// Package badnews is the logger of a program that has set none. It passes errors to [slog.Default], and drops all other events.
//
// So the level of an event is a decision: Error means that work is lost or stuck, and must not occur in a healthy store.
//
// Events are logged under locks. The default handler was not written for that: it may block on a pipe, or put its lines into the
// very store that logs. So the events wait in a queue, and a goroutine passes them on while there are any.
package badnews

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

const (
	// maxWaiting limits the events behind a handler that hangs. Further ones are only counted.
	maxWaiting = 256
	// flushWithin is how long Flush waits for such a handler.
	flushWithin = time.Second
)

// Or returns logger, or a new logger of bad news if that is nil.
func Or(logger *slog.Logger) *slog.Logger {
	if logger != nil {
		return logger
	}
	return slog.New(handler{queue: new(queue)})
}

// Flush waits until a logger of bad news has passed its events on, so that a program that exits next does not lose them.
// It does nothing for any other logger.
func Flush(logger *slog.Logger) {
	h, ok := logger.Handler().(handler)
	if !ok {
		return
	}
	h.queue.mu.Lock()
	emptied := h.queue.emptied
	h.queue.mu.Unlock()
	if emptied != nil {
		wait.Until(context.Background(), emptied, flushWithin)
	}
}

// handler remembers its attributes and groups as steps, because the default logger may change before an event.
type handler struct {
	queue *queue
	steps []func(slog.Handler) slog.Handler
}

func (h handler) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelError }

func (h handler) Handle(_ context.Context, r slog.Record) error {
	kept := slog.NewRecord(r.Time, r.Level, strings.Clone(r.Message), r.PC)
	for a := range r.Attrs {
		if kind := a.Value.Kind(); kind == slog.KindString || kind == slog.KindAny { // it may point into a mapped file
			a.Value = slog.StringValue(strings.Clone(a.Value.String()))
		}
		kept.AddAttrs(a)
	}
	h.queue.add(event{kept, h.steps})
	return nil
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.with(func(to slog.Handler) slog.Handler { return to.WithAttrs(slices.Clone(attrs)) })
}

func (h handler) WithGroup(name string) slog.Handler {
	return h.with(func(to slog.Handler) slog.Handler { return to.WithGroup(name) })
}

func (h handler) with(step func(slog.Handler) slog.Handler) handler {
	return handler{h.queue, append(slices.Clip(h.steps), step)}
}

type event struct {
	record slog.Record
	steps  []func(slog.Handler) slog.Handler
}

func (e *event) write() {
	ctx, to := context.Background(), slog.Default().Handler()
	if !to.Enabled(ctx, e.record.Level) {
		return
	}
	to = to.WithAttrs([]slog.Attr{slog.String("from", "rocketstore")})
	for _, step := range e.steps {
		to = step(to)
	}
	_ = to.Handle(ctx, e.record) // as in slog.Logger, nobody is left to tell
}

type queue struct {
	mu      sync.Mutex
	waiting []event
	dropped int
	emptied chan struct{} // closed when the goroutine ends; nil while there is none
}

func (q *queue) add(e event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == maxWaiting {
		q.dropped++
		return
	}
	q.waiting = append(q.waiting, e)
	if q.emptied == nil {
		q.emptied = make(chan struct{})
		go q.drain()
	}
}

func (q *queue) drain() {
	for events := q.take(); len(events) > 0; events = q.take() {
		for i := range events {
			events[i].write()
		}
	}
}

// take empties the queue. If it was empty already, the goroutine must end.
func (q *queue) take() []event {
	q.mu.Lock()
	defer q.mu.Unlock()
	events := q.waiting
	if q.dropped > 0 {
		r := slog.NewRecord(time.Now(), slog.LevelError, "further errors are left out, because the default logger was too slow", 0)
		r.AddAttrs(slog.Int("count", q.dropped))
		events = append(events, event{record: r})
	}
	q.waiting, q.dropped = nil, 0
	if len(events) == 0 {
		close(q.emptied)
		q.emptied = nil
	}
	return events
}
