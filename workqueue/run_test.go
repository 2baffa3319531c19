package workqueue_test

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/workqueue"
)

type handler = func(context.Context, *workqueue.Job) error

// call is one call of a handler.
type call struct {
	ctx context.Context
	*workqueue.Job
	at time.Time
}

// running is a Run in the background.
type running struct {
	*rig
	cancel context.CancelFunc
	result chan error

	callsMu sync.Mutex
	calls   []call
}

func (r *rig) run(o *workqueue.RunOptions, h handler) *running {
	ctx, cancel := context.WithCancel(r.ctx)
	x, q := &running{rig: r, cancel: cancel, result: make(chan error, 1)}, r.queue
	go func() {
		x.result <- q.Run(ctx, o, func(ctx context.Context, job *workqueue.Job) error {
			x.callsMu.Lock()
			x.calls = append(x.calls, call{ctx, job, time.Now()})
			x.callsMu.Unlock()
			return h(ctx, job)
		})
	}()
	return x
}

func (x *running) stop() {
	x.Helper()
	x.cancel()
	x.ok(<-x.result)
}

// after waits, and returns the calls so far.
func (x *running) after(d time.Duration) []call {
	time.Sleep(d)
	x.callsMu.Lock()
	defer x.callsMu.Unlock()
	return x.calls
}

// attempts is after with a text such as "a1" for each call.
func (x *running) attempts(d time.Duration) (all []string) {
	for _, c := range x.after(d) {
		all = append(all, string(c.Message.Body)+strconv.Itoa(c.Attempt))
	}
	return all
}

func succeed(context.Context, *workqueue.Job) error { return nil }

func untilInterrupted(ctx context.Context, _ *workqueue.Job) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestRunSettlesAJobByTheResultOfItsHandler(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		r.rules.MaxAttempts = 2
		r.start()
		r.putKeyed("acks", "breaks", "crashes", "exits", "nil", "rejects", "postpones")
		x := r.run(nil, func(ctx context.Context, job *workqueue.Job) error {
			switch string(job.Message.Body) {
			case "breaks":
				return errors.New("no paper")
			case "crashes":
				panic("on fire")
			case "exits":
				runtime.Goexit()
			case "nil":
				return (*fs.PathError)(nil)
			case "rejects":
				return errors.Join(job.RejectFor(ctx, errors.New("no such address")), ctx.Err(), errors.New("ignored"))
			case "postpones":
				return job.Postpone(ctx, time.Hour)
			}
			return nil
		})
		require.ElementsMatch(r, strings.Fields("acks1 breaks1 crashes1 exits1 rejects1 postpones1 breaks2 crashes2 exits2 nil1 nil2"), x.attempts(time.Minute))
		x.stop()
		r.requireList(workqueue.Retrying, "postpones 0")
		r.requireList(workqueue.Dead, "breaks 2 no paper", "crashes 2 panic: on fire", "exits 2 the handler has called runtime.Goexit",
			"nil 2 <nil>", "rejects 1 no such address")
		require.Contains(r, r.logged(), "run_test.go", "the stack of the panic")
		require.Contains(r, r.logged(), "is a dead letter")
	})
}

func TestRunWaitsLongerAfterEachFailure(t *testing.T) {
	fail := func(context.Context, *workqueue.Job) error { return errors.New("down") }
	bubble(t, func(r *rig) {
		r.rules.MaxAttempts = 8
		r.start("a")
		x := r.run(nil, fail)
		calls := x.after(3 * time.Minute)
		x.stop()
		require.Len(r, calls, 8)
		for i, c := range calls[1:] {
			longest := time.Second << i
			require.WithinRange(r, c.at, calls[i].at.Add(longest/2), calls[i].at.Add(longest+time.Second))
			require.Equal(r, "down", c.LastError)
		}
	})
	bubble(t, func(r *rig) {
		r.start("a")
		waits := []time.Duration{-1, time.Minute, math.MaxInt64}
		x := r.run(&workqueue.RunOptions{Backoff: func(attempt int) time.Duration { return waits[attempt-1] }}, fail)
		require.Len(r, x.after(59*time.Second), 2)
		require.Len(r, x.after(time.Minute), 3)
		x.stop()
		r.requireList(workqueue.Retrying, "a 3 down")
	})
}

func TestAJobOfTenTimesTheInvisibleTimeRunsOnce(t *testing.T) {
	for _, invisible := range []time.Duration{time.Millisecond, 200 * time.Millisecond, 30 * time.Second} {
		inAllKinds(t, func(r *rig) {
			r.rules.Invisible = invisible
			r.start()
			r.putKeyed("a")
			length := max(10*invisible, 3*time.Second)
			x := r.run(&workqueue.RunOptions{Workers: 3}, func(ctx context.Context, _ *workqueue.Job) error {
				time.Sleep(length)
				return ctx.Err()
			})
			time.Sleep(length / 2)
			r.jump(time.Hour)
			r.status(0, 1, 0, 0)
			r.expireAll()
			r.requireList(workqueue.Running, "a 1")
			require.Equal(r, []string{"a1"}, x.attempts(2*length))
			x.stop()
			r.finished()
		})
	}
}

func TestTheLogHasTheRenewedTimeOfALongJob(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		r.rules.Invisible = time.Minute
		r.start()
		r.putKeyed("a")
		x := r.run(nil, untilInterrupted)
		time.Sleep(time.Second)
		r.jump(4 * time.Hour)
		time.Sleep(3 * time.Minute)
		r.kill()
		require.ErrorIs(r, <-x.result, rocketstore.ErrClosed)
		require.Empty(r, r.receive(1))
		r.jump(time.Minute)
		r.expect("a", 2)
	})
}

func TestATimeoutEndsTheContextOfAHandlerAndUsesAnAttempt(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		x := r.run(&workqueue.RunOptions{Timeout: time.Minute, Backoff: func(int) time.Duration { return time.Hour }}, untilInterrupted)
		r.ok(x.after(59 * time.Second)[0].ctx.Err())
		time.Sleep(2 * time.Second)
		r.requireList(workqueue.Retrying, "a 1 context deadline exceeded")
		x.stop()
	})
}

func TestAStopGivesHandlersTheirGraceAndThenUsesNoAttempt(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		r.rules.MaxAttempts = 1
		r.start()
		r.putKeyed("acks in time", "breaks in time", "completes late", "drops out")
		x := r.run(&workqueue.RunOptions{Workers: 4}, func(ctx context.Context, job *workqueue.Job) error {
			switch string(job.Message.Body) {
			case "acks in time":
				time.Sleep(10 * time.Second)
				return ctx.Err()
			case "breaks in time":
				time.Sleep(10 * time.Second)
				return errors.New("late")
			case "completes late":
				time.Sleep(time.Minute)
				return nil
			}
			return untilInterrupted(ctx, job)
		})
		calls := x.after(time.Second)
		r.putKeyed("ends unread")
		x.stop()
		require.Len(r, x.after(0), 4)
		require.Equal(r, time.Minute, time.Since(calls[0].at).Truncate(time.Second), "Run waits for its handlers")
		r.restart()
		require.ElementsMatch(r, []string{"drops out", "ends unread"}, r.drain(), "a used attempt would be the last")
		r.requireList(workqueue.Dead, "breaks in time 1 late")
	})
}

func TestTwentyStopsUnderLoadRepeatNoJobAndMakeNoDeadLetter(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		r.rules.MaxAttempts = 1
		r.start()
		var done [400]atomic.Int32
		for i := range done {
			r.putKeyed(string(rune('a'+i%9)) + strconv.Itoa(i))
		}
		h := func(ctx context.Context, job *workqueue.Job) error {
			n, _ := strconv.Atoi(string(job.Message.Body[1:]))
			select {
			case <-time.After(time.Duration(n%7) * 150 * time.Millisecond):
				done[n].Add(1)
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		o := &workqueue.RunOptions{Workers: 8, Grace: 100 * time.Millisecond}
		for i := range 20 {
			x := r.run(o, h)
			time.Sleep(time.Duration(i) * 61 * time.Millisecond)
			x.stop()
			r.restart()
		}
		x := r.run(o, h)
		time.Sleep(10 * time.Minute)
		x.stop()
		for i := range done {
			require.EqualValues(r, 1, done[i].Load(), i)
		}
		r.status(0, 0, 0, 0)
	})
}

func TestAHandlerIsInterruptedWhenItsJobIsCancelledOrLost(t *testing.T) {
	for name, lose := range map[string]func(*rig){
		"cancel":   func(r *rig) { r.ok(r.queue.Cancel(r.ctx, workqueue.ID{})) },
		"trim":     func(r *rig) { r.ok(r.store.Trim(r.ctx, topic, 0, 1)) },
		"reset":    func(r *rig) { r.ok(r.group().Reset(r.ctx, topic, theEnd)) },
		"offset":   func(r *rig) { r.store.SetConsumerOffset(topic, group, 0, 1) },
		"deletion": func(r *rig) { r.ok(r.store.DeleteTopic(r.ctx, topic)) },
		"cut":      func(r *rig) { r.ok(r.store.Truncate(r.ctx, 0)) },
		"close":    func(r *rig) { r.ok(r.queue.Close(r.ctx)) },
	} {
		t.Run(name, func(t *testing.T) {
			inAllKinds(t, func(r *rig) {
				r.options.HoldDelayed = name == "cut"
				r.start()
				r.putKeyed("a")
				x := r.run(nil, untilInterrupted)
				c := x.after(100 * time.Millisecond)[0]
				lose(r)
				time.Sleep(time.Second)
				require.ErrorIs(r, context.Cause(c.ctx), workqueue.ErrExpired)
				if name == "close" {
					require.ErrorIs(r, <-x.result, rocketstore.ErrClosed)
					return
				}
				r.jump(time.Hour)
				require.Len(r, x.after(time.Second), 1)
				x.stop()
			})
		})
	}
}

func TestAHandlerThatSettlesItsJobKeepsItsContext(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		r.start()
		r.putKeyed("a", "b")
		var interrupted atomic.Bool
		x := r.run(nil, func(ctx context.Context, job *workqueue.Job) error {
			err := job.Extend(ctx, time.Second)
			if string(job.Message.Body) == "a" {
				err = errors.Join(err, job.Ack(ctx))
			} else {
				err = errors.Join(err, r.commit(r.resultOf(job)))
			}
			time.Sleep(time.Minute)
			interrupted.CompareAndSwap(false, err != nil || ctx.Err() != nil)
			return errors.New("too late to count")
		})
		require.Equal(r, []string{"a1", "b1"}, x.attempts(time.Hour))
		x.stop()
		require.False(r, interrupted.Load())
		r.finished()
	})
}

func TestRunOutlastsADamagedMessage(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a", "b", "c")
		damaged := r.records(func(c *commitlog.Record) bool { return string(c.Body) == "b" })
		r.ok(r.store.Close(r.ctx))
		harms["unit"](r, &damaged[0])
		r.start()
		x := r.run(nil, succeed)
		require.Equal(r, []string{"a1", "c1"}, x.attempts(time.Second))
		x.stop()
	})
}

func TestRunOutlastsAFullDisk(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		r.rules.Invisible = time.Second
		r.start()
		r.putKeyed("a", "b")
		var full atomic.Bool
		x := r.run(&workqueue.RunOptions{Workers: 2}, func(_ context.Context, job *workqueue.Job) error {
			time.Sleep(10 * time.Second)
			if string(job.Message.Body) == "a" {
				time.Sleep(time.Minute)
			} else if full.Load() {
				return errors.New("cannot be stored")
			}
			return nil
		})
		time.Sleep(time.Second)
		full.Store(true)
		r.disk.Limit(1)
		time.Sleep(time.Minute)
		full.Store(false)
		r.disk.Limit(0)
		attempts := x.attempts(time.Hour)
		x.stop()
		require.Contains(r, attempts, "b2")
		require.NotContains(r, attempts, "a2")
		r.finished()
	})
}

func TestRunRefusesInvalidOptions(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		for want, o := range map[string]workqueue.RunOptions{"Workers": {Workers: -1}, "Timeout": {Timeout: -1}, "Grace": {Grace: -1}} {
			require.ErrorContains(r, r.queue.Run(r.ctx, &o, succeed), want)
		}
		require.ErrorContains(r, r.queue.Run(r.ctx, nil, nil), "the handler is nil")
	})
}
