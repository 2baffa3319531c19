package bucket

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"time"
)

const (
	answerTime  = 30 * time.Second // the deadline of a request without data, and the longest silence within a read or a listing
	slowestRate = 128 << 10        // bytes a second; where progress cannot be seen, data extends the deadline at this rate
	usualSize   = 64 << 20         // bytes that such a read of unknown length is given time for
)

// Patient gives each request a deadline, and tries it [Attempts] times within seconds, unless its error is final. That suits
// an uploader, which has a next round and must warn soon. A listing yields nothing until it is complete.
func Patient(b Bucket) Bucket { return patient{b: unwrap(b).b, failed: unwrap(b).failed} }

// Persistent is [Patient] for a task that has no next round, such as a restore. It tries each request for minutes.
// Now and then it passes a sentence about that to tell, from any goroutine. A nil tell keeps that of a persistent b.
// Each task takes its own, because one request that runs out of patience shortens the next ones.
func Persistent(b Bucket, tell func(text string)) Bucket {
	p := unwrap(b)
	if _, local := p.b.(*dir); local { // a failing disk does not recover by waiting
		return Patient(p)
	}
	if tell == nil && p.outage != nil {
		tell = p.outage.tell
	}
	return patient{p.b, p.failed, &outage{tell: tell}}
}

// Resumer is a bucket that can continue a read or a listing where it broke off. Any other bucket starts them again.
type Resumer interface {
	ResumableGet(name string, at, n int64) Transfer[byte]
	ResumableList(prefix string) Transfer[Object]
}

// Transfer continues a read or a listing, and calls alive whenever bytes arrive. It returns all that it has so far, also
// with an error.
type Transfer[T any] func(ctx context.Context, alive func()) ([]T, error)

type patient struct {
	b      Bucket
	failed *failedPuts
	outage *outage // nil unless it is persistent
}

func unwrap(b Bucket) patient {
	if p, ok := b.(patient); ok {
		return p
	}
	return patient{b: b, failed: &failedPuts{}}
}

func (p patient) String() string { return URL(p.b) }

func (p patient) Put(ctx context.Context, name string, data []byte) error {
	_, err := repeat(ctx, p.outage, "put "+name, int64(len(data)), func(ctx context.Context, _ func()) ([]byte, error) {
		return nil, p.failed.putOnce(ctx, p.b, name, data)
	})
	return err
}

func (p patient) Get(ctx context.Context, name string, at, n int64) ([]byte, error) {
	if r, ok := p.b.(Resumer); ok {
		return repeat(ctx, p.outage, "get "+name, 0, r.ResumableGet(name, at, n))
	}
	size := n
	if n < 0 {
		size = usualSize
	}
	return repeat(ctx, p.outage, "get "+name, size, func(ctx context.Context, _ func()) ([]byte, error) {
		data, err := p.b.Get(ctx, name, at, n)
		if err != nil {
			return nil, err
		}
		if n >= 0 && int64(len(data)) != n {
			return nil, fmt.Errorf("%s: %w: got %d bytes from position %d, expected %d", name, ErrShort, len(data), at, n)
		}
		return data, nil
	})
}

func (p patient) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return listing(func() ([]Object, error) { return repeat(ctx, p.outage, "list the bucket", 0, p.lister(prefix)) })
}

func (p patient) lister(prefix string) Transfer[Object] {
	if r, ok := p.b.(Resumer); ok {
		return r.ResumableList(prefix)
	}
	return func(ctx context.Context, alive func()) (all []Object, _ error) {
		for o, err := range p.b.List(ctx, prefix) {
			if err != nil {
				return nil, err
			}
			all = append(all, o)
			alive()
		}
		if err := ctx.Err(); err != nil { // some clients end a canceled listing as if it were complete
			return nil, err
		}
		return all, nil
	}
}

func (p patient) Delete(ctx context.Context, name string) error {
	_, err := repeat(ctx, p.outage, "delete "+name, 0, func(ctx context.Context, _ func()) ([]byte, error) {
		return nil, p.b.Delete(ctx, name)
	})
	return err
}

// Logged is [Persistent] that reports each wait to a logger, which may be nil.
func Logged(b Bucket, logger *slog.Logger) Bucket {
	if logger == nil {
		return Persistent(b, nil)
	}
	return Persistent(b, func(text string) { logger.Warn("the backup waits for its bucket", "reason", text) })
}
