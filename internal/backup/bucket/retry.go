package bucket

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Attempts is how often [Patient] sends a request that makes no progress, before it returns the error.
const Attempts = 4

const (
	firstPause   = 100 * time.Millisecond
	longestPause = 10 * time.Second // unless the service asks for more
	patience     = 5 * time.Minute  // how long [Persistent] tries a request that makes no progress
	tellEvery    = 10 * time.Second
)

// ErrLasting marks an error that is not final, but likely to last, as after a typo in the endpoint. Even [Persistent]
// gives it only the quick tries.
var ErrLasting = errors.New("waiting is unlikely to help")

// BusyError marks the answer of a service that is overloaded, or in trouble of its own.
type BusyError struct {
	RetryAfter time.Duration // the pause that the service asks for, or 0
}

func (*BusyError) Error() string { return "the service is busy" }

// repeat runs a transfer until it is complete. Its deadline allows for size bytes. Only failures in a row count: a try that
// gets further than all before it begins a new series.
func repeat[T any](ctx context.Context, o *outage, what string, size int64, transfer Transfer[T]) ([]T, error) {
	limit := answerTime + time.Duration(size/slowestRate)*time.Second
	var failures series
	furthest := 0
	for {
		got, err := try(ctx, what, limit, transfer)
		switch {
		case err == nil:
			o.end()
			return got, nil
		case IsFinal(err):
			return nil, err
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case len(got) > furthest:
			o.end()
			furthest, failures = len(got), series{}
		}
		if err := failures.pause(ctx, o, err); err != nil {
			return nil, err
		}
	}
}

// try runs a transfer once, and cancels it after a silence of limit.
func try[T any](ctx context.Context, what string, limit time.Duration, transfer Transfer[T]) ([]T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	deadline := time.AfterFunc(limit, cancel)
	defer deadline.Stop()
	got, err := transfer(ctx, func() { deadline.Reset(limit) })
	if err != nil && !IsFinal(err) && ctx.Err() != nil {
		err = &silence{fmt.Sprintf("%s: no answer within %v", what, limit), errors.Is(err, ErrLasting)}
	}
	return got, err
}

// silence replaces the error of a request that its deadline has canceled. It does not match [context.Canceled].
type silence struct {
	text    string
	lasting bool
}

func (s *silence) Error() string { return s.text }

func (s *silence) Is(target error) bool { return s.lasting && target == ErrLasting }

// IsFinal reports whether a request that has failed with an error need not be repeated; see [Bucket].
func IsFinal(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrInvalid) || errors.Is(err, ErrShort)
}

// WhileBusy repeats a task whose requests have only the quick tries, while it fails with a [BusyError]. It waits and tells
// as b does, which comes from [Persistent]. A task that has advanced gets new patience; done returns how far it is.
func WhileBusy(ctx context.Context, b Bucket, done func() int64, task func() error) error {
	o := unwrap(b).outage
	if o == nil {
		return task()
	}
	var failures series
	furthest := done()
	for {
		err := task()
		if !errors.As(err, new(*BusyError)) {
			return err
		}
		if now := done(); now > furthest {
			furthest, failures = now, series{}
		}
		if err := failures.pause(ctx, o, err); err != nil {
			return err
		}
	}
}

// series counts the failures of one request in a row.
type series struct {
	tries int
	began time.Time // of the first failure
}

// pause waits for the next try after a failure. If there is to be none, it returns the error for the caller.
func (s *series) pause(ctx context.Context, o *outage, failure error) error {
	if s.tries == 0 {
		s.began = time.Now()
	}
	s.tries++
	left := patience - time.Since(s.began)
	quick := o == nil || errors.Is(failure, ErrLasting)
	var pause time.Duration
	switch {
	case quick && s.tries >= Attempts:
		return fmt.Errorf("%w (tried %d times)", failure, s.tries)
	case quick:
		pause = firstPause << (2 * (s.tries - 1))
		if errors.As(failure, new(*silence)) { // these tries are not quick
			o.report(fmt.Sprintf("%v; check the endpoint; trying again", failure))
		}
	case left <= 0:
		o.hopeless.Store(true)
		return fmt.Errorf("%w (tried %d times in %v)", failure, s.tries, time.Since(s.began).Round(time.Second))
	case o.hopeless.Load():
		return fmt.Errorf("%w (after %v of failures)", failure, patience)
	default:
		pause = min(s.backOff(failure), left)
		o.report(fmt.Sprintf("%v; trying again in %v, and for up to %v", failure, pause.Round(firstPause), left.Round(time.Second)))
	}
	if !wait.For(ctx, pause) {
		return ctx.Err()
	}
	return nil
}

// backOff returns a pause that doubles with each try. Half of it is random, so that parallel requests do not return together.
func (s *series) backOff(failure error) time.Duration {
	half := min(firstPause<<min(s.tries-1, 10), longestPause) / 2
	least := half
	if busy, ok := errors.AsType[*BusyError](failure); ok {
		least = max(half, min(busy.RetryAfter, patience))
	}
	return least + rand.N(half)
}

// outage is what the requests of a persistent bucket share.
type outage struct {
	// hopeless is set from when a request has used up its patience until another succeeds. Meanwhile each has one try.
	// Otherwise a task that goes on after a failure would wait minutes for each of its objects.
	hopeless atomic.Bool

	mu   sync.Mutex
	tell func(text string) // may be nil
	told time.Time
}

func (o *outage) end() {
	if o != nil {
		o.hopeless.Store(false)
	}
}

func (o *outage) report(text string) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.tell == nil || time.Since(o.told) < tellEvery {
		return
	}
	o.told = time.Now()
	o.tell(text)
}
