package workqueue_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/workqueue"
)

// scheduleFunc makes a schedule of a function.
type scheduleFunc func(time.Time) time.Time

func (f scheduleFunc) Next(t time.Time) time.Time { return f(t) }

// The clock of a bubble begins at midnight.
func (r *rig) repeatHourly() {
	r.Helper()
	r.ok(r.queue.Repeat(r.ctx, "report", workqueue.Every(time.Hour), bodyOf("run")))
}

func (r *rig) requireNextRun(hour int) workqueue.Info {
	r.Helper()
	r.pass(0)
	info, err := r.queue.Find(r.ctx, "report")
	r.ok(err)
	require.Equal(r, workqueue.Scheduled, info.State)
	require.Equal(r, time.Date(2000, 1, 1, hour, 0, 0, 0, time.UTC), info.Due.UTC())
	status, err := r.store.ConsumerGroup(group).Status(r.ctx, topic)
	r.ok(err)
	require.Equal(r, []int64{1, 0}, []int64{status.Scheduled, status.Unread + status.InFlight + status.Retrying})
	return info
}

func TestRepeatingJobComesOnItsSchedule(t *testing.T) {
	inAllOrders(t, func(r *rig) {
		r.repeatHourly()
		first := r.requireNextRun(1)
		for _, restart := range []func(){func() {}, r.restart, r.kill} {
			restart()
			r.repeatHourly()
			require.Equal(r, first.ID, r.requireNextRun(1).ID)
		}
		r.pass(time.Hour)
		require.Equal(r, []string{"run"}, r.drain())
		r.ok(r.queue.Cancel(r.ctx, r.requireNextRun(2).ID))
		r.requireNextRun(3)

		r.pass(2 * time.Hour)
		job := r.expect("run", 1)
		r.ok(job.Extend(r.ctx, 3*time.Hour))
		r.pass(2 * time.Hour)
		require.Empty(r, r.receive(1))
		r.ok(job.Reject(r.ctx))
		r.requireNextRun(6)

		r.ok(r.queue.StopRepeating(r.ctx, "report"))
		require.ErrorIs(r, r.queue.StopRepeating(r.ctx, "report"), rocketstore.ErrNotFound)
		values, err := r.store.Values(r.ctx, "")
		r.ok(err)
		require.Empty(r, values)
		r.finished()
	})
}

func TestMissedRunsAreMadeUpOnce(t *testing.T) {
	for name, before := range map[string]func(*rig){
		"a run is scheduled": func(*rig) {},
		"no run is scheduled": func(r *rig) {
			r.restart() // without Repeat, nothing follows this run
			r.pass(time.Hour)
			require.Len(r, r.drain(), 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.start()
				r.repeatHourly()
				before(r)
				r.ok(r.store.Close(r.ctx))
				r.ahead.Store((5*time.Hour + 30*time.Minute).Milliseconds())
				r.start()
				r.repeatHourly()
				r.restart()
				require.Equal(r, []string{"run"}, r.drain())
				r.kill()
				r.repeatHourly()
				r.requireNextRun(6)
			})
		})
	}
}

func TestChangedScheduleOrMessageReplacesTheNextRun(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		afterTwoHours := scheduleFunc(func(t time.Time) time.Time { return t.Add(2 * time.Hour) })
		for range 3 { // a start must not put it off
			r.ok(r.queue.Repeat(r.ctx, "report", afterTwoHours, bodyOf("old")))
			r.requireNextRun(2)
			r.pass(time.Minute)
		}
		r.ok(r.queue.Repeat(r.ctx, "report", afterTwoHours, bodyOf("run")))
		require.Equal(r, "run", string(r.requireNextRun(2).Message.Body))
		tagged := bodyOf("run")
		r.ok(tagged.SetTag("new"))
		r.ok(r.queue.Repeat(r.ctx, "report", afterTwoHours, tagged))
		require.Equal(r, "new", r.requireNextRun(2).Message.Tag())
		r.ok(r.queue.Cancel(r.ctx, r.requireNextRun(2).ID))
		r.requireNextRun(4)
		r.repeatHourly()
		r.requireNextRun(1)
	})
}

func TestScheduleMayEndButMustAdvance(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		require.ErrorContains(r, r.queue.Repeat(r.ctx, "report", workqueue.Every(0), bodyOf("")), "want a later time")
		require.ErrorContains(r, r.queue.Repeat(r.ctx, "", workqueue.Every(time.Hour), bodyOf("")), "needs a name")
		never := scheduleFunc(func(time.Time) time.Time { return time.Time{} })
		require.ErrorContains(r, r.queue.Repeat(r.ctx, "report", never, bodyOf("")), "no time after")
		reminder := r.putJob("reminder", workqueue.PutOptions{Name: "report", At: r.in(time.Minute)})
		require.ErrorIs(r, r.queue.Repeat(r.ctx, "report", workqueue.Every(time.Hour), bodyOf("")), rocketstore.ErrDuplicate)
		r.ok(r.queue.Cancel(r.ctx, reminder))
		only := r.in(time.Hour)
		once := scheduleFunc(func(t time.Time) time.Time {
			if t.Before(only) {
				return only
			}
			return time.Time{}
		})
		r.ok(r.queue.Repeat(r.ctx, "report", once, bodyOf("run")))
		r.pass(time.Hour)
		require.Equal(r, []string{"run"}, r.drain())
		r.ok(r.queue.Repeat(r.ctx, "report", once, bodyOf("run")))
		r.finished()
	})
}
