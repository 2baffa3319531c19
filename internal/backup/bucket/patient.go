package bucket

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Attempts is how often [Patient] sends a request before it returns the error.
const Attempts = 4

const (
	firstPause  = 100 * time.Millisecond // each further pause is four times as long
	answerTime  = 30 * time.Second       // the deadline of a request without data, and of each page of a listing
	slowestRate = 128 << 10              // bytes a second; data extends the deadline at this rate
	usualSize   = 64 << 20               // bytes that a read of unknown length is given time for
)

// Patient gives each request a deadline, and repeats it unless its error is final. A listing starts again from its
// beginning, and yields nothing until it is complete.
func Patient(b Bucket) Bucket {
	if _, ok := b.(patient); ok {
		return b
	}
	return patient{b}
}

type patient struct{ b Bucket }

func (p patient) String() string { return URL(p.b) }

func (p patient) Put(ctx context.Context, name string, data []byte) error {
	return repeat(ctx, "put "+name, int64(len(data)), func(ctx context.Context, _ *time.Timer) error { return p.b.Put(ctx, name, data) })
}

func (p patient) Get(ctx context.Context, name string, at, n int64) (data []byte, err error) {
	size := n
	if n < 0 {
		size = usualSize
	}
	err = repeat(ctx, "get "+name, size, func(ctx context.Context, _ *time.Timer) (err error) {
		if data, err = p.b.Get(ctx, name, at, n); err == nil && n >= 0 && int64(len(data)) != n {
			data, err = nil, fmt.Errorf("%s: %w: got %d bytes from position %d, expected %d", name, ErrShort, len(data), at, n)
		}
		return err
	})
	return data, err
}

func (p patient) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return listing(func() (all []Object, err error) {
		err = repeat(ctx, "list the bucket", 0, func(ctx context.Context, deadline *time.Timer) error {
			all = all[:0]
			for o, err := range p.b.List(ctx, prefix) {
				if err != nil {
					return err
				}
				all = append(all, o)
				deadline.Reset(answerTime)
			}
			return ctx.Err() // some clients end a canceled listing as if it were complete
		})
		return all, err
	})
}

func (p patient) Delete(ctx context.Context, name string) error {
	return repeat(ctx, "delete "+name, 0, func(ctx context.Context, _ *time.Timer) error { return p.b.Delete(ctx, name) })
}

// repeat sends a request that moves size bytes. The request may extend its deadline.
func repeat(ctx context.Context, what string, size int64, request func(ctx context.Context, deadline *time.Timer) error) error {
	limit := answerTime + time.Duration(size/slowestRate)*time.Second
	for attempt, pause := 1, firstPause; ; attempt, pause = attempt+1, 4*pause {
		bounded, cancel := context.WithCancel(ctx)
		deadline := time.AfterFunc(limit, cancel)
		err := request(bounded, deadline)
		deadline.Stop()
		late := bounded.Err() != nil
		cancel()
		switch {
		case err == nil || isFinal(err):
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case late:
			err = fmt.Errorf("%s: no answer within %v", what, limit)
		}
		if attempt == Attempts {
			return fmt.Errorf("%w (tried %d times)", err, Attempts)
		}
		if !wait.For(ctx, pause) {
			return ctx.Err()
		}
	}
}

func isFinal(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrInvalid) || errors.Is(err, ErrShort)
}
