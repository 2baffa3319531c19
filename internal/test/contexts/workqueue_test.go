package contexts_test

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/workqueue"
)

var jobRows = []row{
	{"workqueue.Queue.Receive", refuses, inShop(func(s *shop) trial {
		q := s.openJobs()
		return does(func(ctx context.Context) error { return errOf(q.Receive(ctx, 1)) }, func() bool { return s.status().InFlight > 0 })
	})},
	{"workqueue.Queue.Jobs", refuses, inShop(func(s *shop) trial {
		return does(yields(s.openJobs().Jobs).call, func() bool { return s.status().InFlight > 0 })
	})},
	{"workqueue.Queue.TryReceive", refuses, inShop(func(s *shop) trial {
		q := s.openJobs()
		return does(func(ctx context.Context) error { return errOf(q.TryReceive(ctx, 1)) }, func() bool { return s.status().InFlight > 0 })
	})},
	{"workqueue.Queue.Run", ends, inShop(func(s *shop) trial {
		q := s.openJobs()
		run := func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return q.Run(ctx, nil, func(context.Context, *workqueue.Job) error { return nil })
		}
		return does(run, func() bool { return s.status().Unread == 0 })
	})},
	{"workqueue.Queue.Resume", refuses, inShop(func(s *shop) trial {
		q, job := s.takeJob()
		var again *workqueue.Job
		resume := func(ctx context.Context) (err error) {
			again, err = q.Resume(ctx, job.Receipt)
			return err
		}
		return does(resume, func() bool { return again != nil })
	})},
	{"workqueue.Queue.List", refuses, inShop(func(s *shop) trial {
		q := s.openJobs()
		return yields(func(ctx context.Context) iter.Seq2[workqueue.Info, error] { return q.List(ctx, workqueue.Unread) })
	})},
	{"workqueue.Queue.Cancel", refuses, inShop(func(s *shop) trial {
		q, job := s.takeJob()
		return does(func(ctx context.Context) error { return q.Cancel(ctx, job.ID()) }, func() bool { return s.status().InFlight == 0 })
	})},
	{"workqueue.Queue.RetryNow", refuses, inShop(func(s *shop) trial {
		q, job := s.takeJob()
		s.must(job.Reject(s.t.Context()))
		return does(func(ctx context.Context) error { return q.RetryNow(ctx, job.ID()) }, func() bool { return s.status().DeadLetters == 0 })
	})},
	{"workqueue.Queue.Close", records, inShop(func(s *shop) trial {
		q, job := s.takeJob()
		s.must(job.Ack(s.t.Context()))
		return does(q.Close, func() bool {
			_, err := q.Receive(s.t.Context(), 1)
			s.must(s.Abandon()) // so that only the queue's Close can have recorded the job
			s.open()
			return errors.Is(err, rocketstore.ErrClosed) && s.jobsAfterRestart(time.Minute, "b c")()
		})
	})},
	{"workqueue.Job.Ack", records, inShop(func(s *shop) trial {
		_, job := s.takeJob()
		return does(job.Ack, s.jobsAfterRestart(time.Minute, "b c"))
	})},
	{"workqueue.Job.Ack of a job that the log knows", records, inShop(func(s *shop) trial {
		_, job := s.takeJob()
		time.Sleep(2 * time.Second)
		return does(job.Ack, s.jobsAfterRestart(time.Minute, "b c"))
	}, syncEachPut)},
	{"workqueue.Job.Retry", records, inShop(func(s *shop) trial {
		_, job := s.takeJob()
		retry := func(ctx context.Context) error { return job.Retry(ctx, time.Hour) }
		return does(retry, func() bool { return s.jobsAfterRestart(time.Minute, "b c")() && s.status().Retrying == 1 })
	}, syncEachPut)},
	{"workqueue.Job.Fail", records, inShop(func(s *shop) trial {
		_, job := s.takeJob()
		fail := func(ctx context.Context) error { return job.Fail(ctx, ctx.Err(), time.Hour) }
		return does(fail, func() bool { return s.jobsAfterRestart(time.Minute, "b c")() && s.status().Retrying == 1 })
	}, syncEachPut)},
	{"workqueue.Job.Postpone", records, inShop(func(s *shop) trial {
		_, job := s.takeJob()
		postpone := func(ctx context.Context) error { return job.Postpone(ctx, time.Hour) }
		return does(postpone, func() bool { return s.jobsAfterRestart(time.Minute, "b c")() && s.status().Retrying == 1 })
	}, syncEachPut)},
	{"workqueue.Job.Release", records, inShop(func(s *shop) trial {
		_, job := s.takeJob()
		return does(job.Release, s.jobsAfterRestart(0, "a b c"))
	}, syncEachPut)},
	{"workqueue.Job.Extend", refuses, inShop(func(s *shop) trial {
		_, job := s.takeJob()
		shorten := func(ctx context.Context) error { return job.Extend(ctx, time.Second) }
		return does(shorten, func() bool {
			time.Sleep(2 * time.Second)
			return s.status().InFlight == 0
		})
	})},
	{"workqueue.Job.RejectFor", refuses, inShop(func(s *shop) trial {
		_, job := s.takeJob()
		return does(func(ctx context.Context) error { return job.RejectFor(ctx, errors.ErrUnsupported) }, s.has("%DLQ%g", "a"))
	})},
	{"workqueue.Job.Reject", refuses, inShop(func(s *shop) trial {
		_, job := s.takeJob()
		return does(job.Reject, s.has("%DLQ%g", "a"))
	})},
}
