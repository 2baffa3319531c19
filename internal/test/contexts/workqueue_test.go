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
	{"workqueue.Queue.ListAfter", refuses, inShop(func(s *shop) trial {
		q := s.openJobs()
		return yields(func(ctx context.Context) iter.Seq2[workqueue.Info, error] {
			return q.ListAfter(ctx, workqueue.Unread, workqueue.ID{})
		})
	})},
	{"workqueue.Queue.Lease", refuses, inShop(func(s *shop) trial {
		q := s.openJobs()
		return does(func(ctx context.Context) error { return errOf(q.Lease(ctx, 1, nil)) }, func() bool { return s.status().InFlight > 0 })
	})},
	{"workqueue.Queue.Ack", records, inShop(func(s *shop) trial {
		q, job := s.takeJob()
		return does(func(ctx context.Context) error { return q.Ack(ctx, job.Receipt) }, s.jobsAfterRestart(time.Minute, "b c"))
	})},
	{"workqueue.Queue.Put", records, inShop(putsJob(nil), syncEachPut)},
	{"workqueue.Queue.Put with a name", records, inShop(putsJob(&workqueue.PutOptions{Name: "n"}), syncEachPut)},
	{"workqueue.Queue.Get", refuses, inShop(func(s *shop) trial {
		q := s.openJobs()
		return asks(func(ctx context.Context) (workqueue.Info, error) { return q.Get(ctx, workqueue.ID{}) })
	})},
	{"workqueue.Queue.Find", refuses, inShop(func(s *shop) trial {
		q := s.repeatJob()
		return asks(func(ctx context.Context) (workqueue.Info, error) { return q.Find(ctx, "n") })
	})},
	{"workqueue.Queue.Wait", refuses, inShop(func(s *shop) trial {
		q, job := s.takeJob()
		s.must(job.Ack(s.t.Context()))
		return asks(func(ctx context.Context) (workqueue.Info, error) { return q.Wait(ctx, job.ID()) })
	})},
	{"workqueue.Queue.Repeat", refuses, inShop(func(s *shop) trial {
		q := s.openJobs()
		repeat := func(ctx context.Context) error {
			return q.Repeat(ctx, "n", workqueue.Every(time.Hour), newMessage("T", "d"))
		}
		return does(repeat, func() bool { return s.status().Scheduled > 0 })
	})},
	{"workqueue.Queue.StopRepeating", refuses, inShop(func(s *shop) trial {
		q := s.repeatJob()
		return does(func(ctx context.Context) error { return q.StopRepeating(ctx, "n") }, func() bool { return s.status().Scheduled == 0 })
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

func putsJob(o *workqueue.PutOptions) func(*shop) trial {
	return func(s *shop) trial {
		q := s.openJobs()
		put := func(ctx context.Context) error { return errOf(q.Put(ctx, newMessage("T", "d"), o)) }
		return does(put, func() bool { return s.status().Unread == 4 })
	}
}

func asks(ask func(context.Context) (workqueue.Info, error)) trial {
	return reads(func(ctx context.Context) (bool, error) {
		info, err := ask(ctx)
		return info.Message != nil, err
	})
}

// repeatJob returns a queue with the repeating job n.
func (s *shop) repeatJob() *workqueue.Queue {
	q := s.openJobs()
	s.must(q.Repeat(s.t.Context(), "n", workqueue.Every(time.Hour), newMessage("T", "d")))
	return q
}
