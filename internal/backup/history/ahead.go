package history

import (
	"context"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

const (
	// maxRequests limits the requests that run at the same time.
	maxRequests = 16
	// maxAhead limits the bytes of the objects that are fetched before their turn. A larger object is fetched in its turn.
	maxAhead = 48 << 20
)

// window fetches the objects that a reader has announced, so that the reader does not wait for each answer in turn.
//
// Only the requests run in other goroutines. The reader still checks and decodes one object at a time, and meets each error
// in its own order. The window starts with two requests, and widens with each answer that is taken. So a bucket that refuses
// everything gets few requests.
type window struct {
	ctx     context.Context //nolint:containedctx // it ends the requests
	bucket  bucket.Bucket
	waiting []Object   // announced, but not yet requested
	started []*request // in the reader's order
	bytes   int64      // of the started ones
	width   int
	running sync.WaitGroup
}

type request struct {
	Object
	done chan struct{} // closed when data and err are set
	data []byte
	err  error
}

// FetchAhead announces the objects that the caller reads next, in this order. It may leave some out, or read others between
// them. stop ends the requests, and waits for them.
func (l *Listing) FetchAhead(ctx context.Context, objects []Object) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	skipped := func(o Object) bool { return o == l.last || o.Size > min(maxAhead, o.MaxSize()) }
	w := &window{ctx: ctx, bucket: l.Bucket, waiting: slices.Compact(slices.DeleteFunc(slices.Clone(objects), skipped)), width: 2}
	outer := l.ahead
	l.ahead = w
	w.fill()
	return func() {
		cancel()
		w.running.Wait()
		l.ahead = outer
	}
}

// fill starts as many requests as the limits allow.
func (w *window) fill() {
	for len(w.waiting) > 0 && len(w.started) < w.width && w.bytes+w.waiting[0].Size <= maxAhead {
		r := &request{Object: w.waiting[0], done: make(chan struct{})}
		w.waiting, w.started, w.bytes = w.waiting[1:], append(w.started, r), w.bytes+r.Size
		w.running.Go(func() {
			defer close(r.done)
			r.data, r.err = w.bucket.Get(w.ctx, r.String(), 0, -1)
		})
	}
}

// take returns the finished request for an object, or nil if the object is not among the next ones. It drops earlier requests.
func (w *window) take(o Object) *request {
	isStarted := slices.ContainsFunc(w.started, func(r *request) bool { return r.Object == o })
	if !isStarted && !slices.Contains(w.waiting[:min(len(w.waiting), maxRequests)], o) {
		return nil
	}
	for {
		r := w.started[0]
		<-r.done
		w.started, w.bytes = slices.Delete(w.started, 0, 1), w.bytes-r.Size
		if r.err == nil {
			w.width = min(w.width+1, maxRequests)
		}
		w.fill()
		if r.Object == o {
			return r
		}
	}
}

// get returns the bytes of an object as the bucket has them.
func (l *Listing) get(ctx context.Context, o Object) ([]byte, error) {
	if l.ahead != nil {
		if r := l.ahead.take(o); r != nil {
			return r.data, r.err
		}
	}
	return l.Bucket.Get(ctx, o.String(), 0, -1)
}

// learnSums reads those of some packs that are not read yet, so that later questions about them need no request. An unreadable
// pack is not an error until a question needs it.
func (l *Listing) learnSums(ctx context.Context, packs []Pack) error {
	packs = slices.DeleteFunc(packs, func(p Pack) bool { return l.isSound(p) || l.unreadable[p.Name] != nil })
	slices.SortFunc(packs, byEnd)
	packs = slices.Compact(packs)
	defer l.FetchAhead(ctx, packs)()
	for _, p := range packs {
		if _, err := l.Read(ctx, p); err != nil && !Unreadable(err) {
			return err
		}
	}
	return nil
}

// packsAround returns the packs inside which some objects end. [History.Holds] must read those.
func (h *History) packsAround(objects []Object) (packs []Pack) {
	for _, o := range objects {
		if p, ok := h.PackAt(o.To - 1); ok && o.To < p.To {
			packs = append(packs, p)
		}
	}
	return packs
}
