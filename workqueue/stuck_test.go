package workqueue_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/workqueue"
)

// hangOnce returns a handler whose first n calls ignore their context until free is called.
func hangOnce(n int32) (_ handler, free func()) {
	var calls atomic.Int32
	freed := make(chan struct{})
	return func(context.Context, *workqueue.Job) error {
		if calls.Add(1) <= n {
			<-freed
		}
		return nil
	}, func() { close(freed) }
}

func (r *rig) stuckJobs() (ids []string) {
	for info, err := range r.queue.List(r.ctx, workqueue.Running) {
		r.ok(err)
		if info.Stuck {
			require.Contains(r, info.LastError, "stuck")
			require.Equal(r, topic, info.Message.Topic)
			ids = append(ids, info.ID.String())
		}
	}
	return ids
}

func TestStuckHandlersAreLoggedAndListedAndKeepTheirWorkers(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a", "b", "c")
		h, free := hangOnce(2)
		x := r.run(&workqueue.RunOptions{Workers: 2, Timeout: time.Second}, h)
		x.after(5 * time.Second)
		require.Empty(r, r.stuckJobs())
		require.NotContains(r, r.logged(), "stuck")

		require.Len(r, x.after(time.Minute), 2)
		require.ElementsMatch(r, []string{"0:0", "0:1"}, r.stuckJobs())
		require.Regexp(r, `ERROR msg="the handler of a job is stuck.* job=0:1 `, r.logged())
		require.Equal(r, 1, strings.Count(r.logged(), "all workers are stuck"))

		free()
		require.Len(r, x.after(time.Second), 3)
		require.Empty(r, r.stuckJobs())
		x.stop()
		r.finished()
	})
}

func TestAStopSaysThatItWaitsForAStuckHandler(t *testing.T) {
	for name, timeout := range map[string]time.Duration{"stuck before": time.Second, "stuck after the grace": 0} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.start("a")
				h, free := hangOnce(1)
				x := r.run(&workqueue.RunOptions{Workers: 2, Timeout: timeout}, h)
				x.after(time.Minute)
				require.NotContains(r, r.logged(), "the stop")
				require.NotContains(r, r.logged(), "all workers")
				x.cancel()
				x.after(16 * time.Second)
				require.Regexp(r, `the stop of a work queue waits for a stuck handler.* job=0:0`, r.logged())
				require.Empty(r, x.result)
				free()
				x.stop()
			})
		})
	}
}

func TestAStuckHandlerKeepsItsKey(t *testing.T) {
	for name, end := range map[string]func(*rig) error{
		"timeout":      func(*rig) error { return nil },
		"cancellation": func(r *rig) error { return r.queue.Cancel(r.ctx, workqueue.ID{}) },
		"reset":        func(r *rig) error { return r.store.ConsumerGroup(group).Reset(r.ctx, topic, time.Time{}) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.rules.OrderByKey = true
				r.start()
				r.putSteps("create", "update")
				o := &workqueue.RunOptions{Workers: 2}
				if name == "timeout" {
					o.Timeout = time.Second
				}
				h, free := hangOnce(1)
				x := r.run(o, h)
				x.after(time.Second)
				r.ok(end(r))
				r.put(0, "other")
				calls := x.after(2 * time.Minute)
				require.Len(r, calls, 2)
				require.Equal(r, "other", string(calls[1].Message.Body))
				require.Equal(r, []string{"0:0"}, r.stuckJobs())

				free()
				calls = x.after(time.Minute)
				last := calls[len(calls)-1]
				require.Equal(r, "update", string(last.Message.Body))
				require.Equal(r, 1, last.Attempt)
				x.stop()
				r.finished()
			})
		})
	}
}
