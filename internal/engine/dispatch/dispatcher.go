package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/engine/watch"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

const (
	// dispatchRetry is the pause after dispatch failed, for example on a full disk.
	dispatchRetry = 100 * time.Millisecond
	// maxLagSegments is how far dispatch may lag before puts wait. It keeps older segments dispatched, so that
	// retention can delete them when the disk is full.
	maxLagSegments = 2
)

// Dispatcher follows the commit log and fills queues, index and state table. Only its goroutine changes those files.
type Dispatcher struct {
	log        *commitlog.Log
	Live       *recovery.Dispatcher // nil when read-only
	Visibility *batchlog.Visibility
	Reserve    *reserve.Reserve // set before Run
	logger     *slog.Logger
	tasks      chan func()           // run by the goroutine between two records
	done       chan struct{}         // closed when the goroutine has ended, or if there is none
	failure    atomic.Pointer[error] // why dispatch is stalled; puts are refused meanwhile
	tornEnd    atomic.Int64          // a log end or limit inside a record or batch; all earlier records are dispatched

	idleTasks chan func()   // run by the goroutine when it has caught up, so they may move it back
	nudged    chan struct{} // capacity 1

	_       [64]byte     // keeps the fields that change often off the cache line above
	Offset  atomic.Int64 // all records before it are dispatched; the goroutine raises it
	Records atomic.Int64 // dispatched since Open; the goroutine stores it before Offset
	waiters atomic.Int32 // callers inside WaitUntil
	mu      sync.Mutex
	changed sync.Cond // on mu: Offset, failure or done has changed
	Tails   *watch.Queues
	pace    *pacer
}

// New returns a dispatcher that continues at a physical offset. live is nil for a read-only store.
func New(p *recovery.Parts, live *recovery.Dispatcher, offset int64, logger *slog.Logger) *Dispatcher {
	d := &Dispatcher{log: p.Log, Live: live, logger: logger, tasks: make(chan func()), done: make(chan struct{})}
	d.idleTasks, d.nudged = make(chan func()), make(chan struct{}, 1)
	d.changed.L = &d.mu
	d.pace = newPacer(p.Log.Queue().Populate)
	d.Visibility = batchlog.NewVisibility(p.Log, offset)
	d.Tails = watch.New(p.Queues, d.Visibility, d.done)
	d.Offset.Store(offset)
	if live == nil {
		close(d.done)
	}
	return d
}

// Connect connects the replay loop of recovery to the waiting readers and to queued, which may be nil.
func (d *Dispatcher) Connect(queued func(derive.Placement)) {
	d.Live.TrustOwn()
	d.Live.SetGate(d.Visibility)
	d.Live.OnProgress(func(int64) {
		d.Records.Store(d.Live.Count())
		d.Offset.Store(d.Visibility.Settled(d.Live.Offset()))
		d.wake()
		d.serveTasks()
	})
	if queued == nil {
		return
	}
	d.pace.follow()
	d.Live.OnApplied(func(r *commitlog.Record, x *derive.Derived) {
		_ = x.Units(r, func(p derive.Placement) error {
			queued(p)
			return nil
		})
	})
}

// Run dispatches new records until ctx ends.
func (d *Dispatcher) Run(ctx context.Context) {
	defer d.broadcast() // stopping the store waits for goroutines that may wait here
	defer close(d.done)
	retry := time.NewTimer(time.Hour)
	retry.Stop()
	for {
		_, end := d.log.Bounds()
		err := d.Reserve.Do(reserve.State, func() error { return d.Live.CatchUp(ctx) })
		d.Records.Store(d.Live.Count())
		d.Offset.Store(d.Visibility.Settled(d.Live.Offset()))
		end = min(end, d.Live.LastLimit())
		if err == nil && end > d.Live.Offset() {
			d.tornEnd.Store(end)
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			d.stall(err)
			retry.Reset(dispatchRetry)
		} else if d.failure.Load() != nil { // every put reads it, so avoid needless writes
			d.failure.Store(nil)
			d.logger.Info("dispatch recovered")
		}
		d.wake()
		d.Reserve.Grow()
		if d.waiters.Load() == 0 {
			d.pace.rest(d.Live.Count(), d.Live.Offset())
		}
		select {
		case <-ctx.Done():
			return
		case <-d.log.Grown():
			d.pace.giveWay()
		case <-retry.C:
		case <-d.nudged:
		case task := <-d.idleTasks:
			task()
		case task := <-d.tasks:
			task()
		}
	}
}

// stall makes puts fail with cause.
func (d *Dispatcher) stall(cause error) {
	if d.failure.Swap(&cause) == nil {
		d.logger.Error("dispatch failed; puts are refused until it recovers", "err", cause)
	}
}

// Close releases the dispatcher and its waiters, after the goroutine has ended.
func (d *Dispatcher) Close() {
	if d.Live != nil {
		d.Live.Close()
	}
	d.broadcast()
}

// Throttle blocks while dispatch lags more than maxLagSegments behind the log.
func (d *Dispatcher) Throttle(ctx context.Context) error {
	upTo := d.log.Queue().Written() - maxLagSegments*d.log.SegmentSize()
	if d.Offset.Load() >= upTo {
		return nil
	}
	if err := d.WaitAllowed(ctx, upTo); err != nil {
		return fmt.Errorf("wait for dispatch to catch up: %w", err)
	}
	return nil
}

// reached reports whether all whole records before a physical offset are dispatched.
func (d *Dispatcher) reached(upTo int64) bool {
	return d.Offset.Load() >= upTo || d.tornEnd.Load() >= upTo
}

// Wait blocks until dispatch has reached a physical offset. It fails if a failed sync holds earlier records back for good.
func (d *Dispatcher) Wait(ctx context.Context, upTo int64) error {
	var unsynced error
	err := d.WaitUntil(ctx, func() bool {
		if d.reached(upTo) {
			return true
		}
		if held, _ := d.log.Held(); held < upTo {
			unsynced = d.log.Queue().Err()
		}
		return unsynced != nil
	})
	return cmp.Or(err, unsynced)
}

// WaitUntil blocks until done reports true. It checks after each round of dispatch.
func (d *Dispatcher) WaitUntil(ctx context.Context, done func() bool) error {
	if done() {
		return nil
	}
	stopWaking := context.AfterFunc(ctx, d.broadcast)
	defer stopWaking()
	d.waiters.Add(1)
	defer d.waiters.Add(-1)
	d.pace.hurry()
	d.nudge() // the log may signal its last record only after a sync
	d.mu.Lock()
	defer d.mu.Unlock()
	for !done() {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := d.failure.Load(); err != nil {
			return *err
		}
		select {
		case <-d.done:
			return mappedfile.ErrClosed
		default:
			d.changed.Wait()
		}
	}
	return nil
}

// nudge makes dispatch look at the log and the limit again.
func (d *Dispatcher) nudge() { wait.Signal(d.nudged) }

func (d *Dispatcher) wake() {
	if d.waiters.Load() > 0 {
		d.broadcast()
	}
	d.Tails.Notify()
}

func (d *Dispatcher) broadcast() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.changed.Broadcast()
}

// RunTask runs a task in the dispatch goroutine and returns its error.
func (d *Dispatcher) RunTask(ctx context.Context, task func() error) error {
	return d.submit(ctx, d.tasks, task)
}

// RunIdleTask is RunTask once dispatch has caught up. Such a task may call Rewind.
func (d *Dispatcher) RunIdleTask(ctx context.Context, task func() error) error {
	return d.submit(ctx, d.idleTasks, task)
}

func (d *Dispatcher) submit(ctx context.Context, tasks chan<- func(), task func() error) error {
	if err := ctx.Err(); err != nil { // the select would choose at random
		return err
	}
	result := make(chan error, 1)
	select {
	case tasks <- func() { result <- task() }:
		return <-result
	case <-d.done:
		return mappedfile.ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// serveTasks runs the waiting tasks, so that a busy dispatch does not starve them.
func (d *Dispatcher) serveTasks() {
	for {
		select {
		case task := <-d.tasks:
			task()
		default:
			return
		}
	}
}

// Stalled reports whether the last round has failed.
func (d *Dispatcher) Stalled() bool { return d.failure.Load() != nil }

// StillStalled returns why dispatch is stalled, or nil. After a lack of descriptors it first lets dispatch try again,
// because such a shortage often ends within a moment.
func (d *Dispatcher) StillStalled() error {
	cause := d.failure.Load()
	if cause != nil && lacksDescriptors(*cause) {
		ctx, cancel := context.WithTimeout(context.Background(), dispatchRetry)
		defer cancel()
		for range 2 { // a whole round of dispatch runs between two tasks
			_ = d.RunIdleTask(ctx, func() error { return nil }) // after a timeout, the old cause stands
		}
		cause = d.failure.Load()
	}
	if cause == nil {
		return nil
	}
	return *cause
}

func lacksDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// SetLimit holds back the records that end after a physical offset.
func (d *Dispatcher) SetLimit(offset int64) {
	d.Live.SetLimit(offset)
	d.nudge()
}

// HoldsBack reports whether the limit keeps dispatch from the end of the log.
func (d *Dispatcher) HoldsBack() bool {
	_, end := d.log.Bounds()
	return d.Live.Limit() < end && !d.reached(end)
}

// WaitAllowed waits for those records before upTo that the limit and the syncs let through. The limit and the end of the log
// may fall meanwhile.
func (d *Dispatcher) WaitAllowed(ctx context.Context, upTo int64) error {
	if d.reached(upTo) {
		return nil
	}
	return d.WaitUntil(ctx, func() bool {
		_, end := d.log.Bounds()
		return d.reached(min(upTo, end, d.Live.Allowed()))
	})
}

// WaitReadable blocks until every earlier put can be read, except those past the dispatch limit and those whose sync
// has not finished. A put that does not wait may follow one that does. It is then readable only after that sync.
func (d *Dispatcher) WaitReadable(ctx context.Context) error {
	_, end := d.log.Bounds()
	d.AwaitLoose(ctx)
	return d.WaitAllowed(ctx, end)
}

// AwaitLoose waits until no held record hides a put that has returned. On a hung or failed disk, reads go on without that put.
func (d *Dispatcher) AwaitLoose(ctx context.Context) {
	if _, behind := d.log.Held(); behind > 0 {
		_ = d.log.WaitReleased(ctx, behind, 0)
	}
}

// Follow registers a reader that wants each record at once, until it calls leave.
func (d *Dispatcher) Follow() (leave func()) { return d.pace.follow() }

// Done is closed when Run has ended.
func (d *Dispatcher) Done() <-chan struct{} { return d.done }

// TornAfter reports whether dispatch has met an unfinished record or batch after a physical offset.
func (d *Dispatcher) TornAfter(offset int64) bool { return d.tornEnd.Load() > offset }

// Rewind goes back to the physical offset of a cut. last and lastTime describe the record before it.
func (d *Dispatcher) Rewind(ctx context.Context, offset, last, lastTime int64) error {
	if err := d.Live.Rewind(ctx, d.log, offset, last, lastTime); err != nil {
		return err
	}
	d.Visibility.Cut(offset)
	d.Offset.Store(d.Visibility.Settled(d.Live.Offset()))
	d.tornEnd.Store(0)
	return nil
}

// ErrHeldBack refuses work that must know the whole log; see [Dispatcher.HoldsBack].
var ErrHeldBack = errors.New("the dispatch limit holds records back: raise it, or truncate the log")
