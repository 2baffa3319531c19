package workqueue_test

import (
	"errors"
	"iter"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// pages lists a state two jobs at a time, and calls between with the last job of each page.
func (r *rig) pages(s workqueue.State, between func(workqueue.ID)) (bodies []string) {
	for list := r.queue.List(r.ctx, s); ; {
		page := firstTwo(r, list)
		if len(page) == 0 {
			return bodies
		}
		for _, info := range page {
			require.Equal(r, s, info.State)
			bodies = append(bodies, string(info.Message.Body))
		}
		last := page[len(page)-1].ID
		between(last)
		list = r.queue.ListAfter(r.ctx, s, last)
	}
}

func firstTwo(r *rig, list iter.Seq2[workqueue.Info, error]) (page []workqueue.Info) {
	for info, err := range list {
		r.ok(err)
		if page = append(page, info); len(page) == 2 {
			break
		}
	}
	return page
}

func TestListsContinueAfterAJob(t *testing.T) {
	steps := []struct {
		state workqueue.State
		reach func(*rig)
	}{
		{workqueue.Scheduled, func(*rig) {}},
		{workqueue.Unread, func(r *rig) { r.pass(time.Hour); r.ok(r.receive(1)[0].Release(r.ctx)) }},
		{workqueue.Running, func(r *rig) { require.Len(r, r.receive(9), 7) }},
		{workqueue.Retrying, func(r *rig) { r.pass(time.Hour) }},
		{workqueue.Dead, func(r *rig) { require.Len(r, r.receive(9), 7); r.pass(time.Hour) }},
	}
	for n, step := range steps {
		t.Run(step.state.String(), func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.rules.MaxAttempts = 2
				r.start()
				var want []string
				for i := range 7 {
					want = append(want, strconv.Itoa(i))
					_, err := r.queue.Put(r.ctx, &message.Message{QueueID: int32(i / 3), Body: []byte(want[i])}, &workqueue.PutOptions{At: r.in(time.Hour)})
					r.ok(err)
				}
				status, err := r.store.ConsumerGroup(group).Status(r.ctx, topic)
				r.ok(err)
				require.EqualValues(r, 7, status.Scheduled)
				for _, earlier := range steps[:n+1] {
					earlier.reach(r)
				}
				require.Equal(r, want, r.pages(step.state, func(workqueue.ID) {}))
				require.Equal(r, want, r.pages(step.state, func(id workqueue.ID) { r.ok(r.queue.Cancel(r.ctx, id)) }))
				require.Equal(r, []string{"0", "2", "4"}, r.pages(step.state, func(workqueue.ID) {}))
			})
		})
	}
}

func TestWaitReturnsAtTheEndOfAJob(t *testing.T) {
	ends := map[string]struct {
		end  func(*rig, workqueue.ID)
		want workqueue.State
	}{
		"ack":     {func(r *rig, _ workqueue.ID) { r.ok(r.expect("a", 1).Ack(r.ctx)) }, workqueue.Finished},
		"cancel":  {func(r *rig, id workqueue.ID) { r.ok(r.queue.Cancel(r.ctx, id)) }, workqueue.Finished},
		"replace": {func(r *rig, _ workqueue.ID) { r.putJob("b", workqueue.PutOptions{Name: "n", Replace: true}) }, workqueue.Finished},
		"retry and fail": {func(r *rig, _ workqueue.ID) {
			r.ok(r.expect("a", 1).Retry(r.ctx, 0))
			r.ok(r.expect("a", 2).Retry(r.ctx, 0))
		}, workqueue.Dead},
	}
	for name, c := range ends {
		for _, arrives := range []bool{true, false} {
			if !arrives && name != "cancel" && name != "replace" {
				continue
			}
			t.Run(name+" "+strconv.FormatBool(arrives), func(t *testing.T) {
				bubble(t, func(r *rig) {
					r.options.Now, r.rules.MaxAttempts = nil, 2
					r.start()
					id := r.putJob("a", workqueue.PutOptions{Name: "n", At: r.in(time.Minute)})
					var info workqueue.Info
					err := errors.New("Wait has not returned")
					go func() { info, err = r.queue.Wait(r.ctx, id) }()
					if arrives {
						time.Sleep(time.Minute + 100*time.Millisecond)
					}
					synctest.Wait()
					require.Error(r, err)
					c.end(r, id)
					time.Sleep(20 * time.Millisecond) // too short for its own pause
					synctest.Wait()
					r.ok(err)
					require.Equal(r, c.want, info.State)
				})
			})
		}
	}
}

func TestWaitEndsWithoutTheJob(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		_, err := r.queue.Wait(r.ctx, workqueue.ID{Offset: 1})
		require.ErrorIs(r, err, rocketstore.ErrNotFound)
		go func() {
			time.Sleep(time.Second)
			_ = r.queue.Close(r.ctx)
		}()
		_, err = r.queue.Wait(r.ctx, workqueue.ID{})
		require.ErrorIs(r, err, rocketstore.ErrClosed)
	})
}
