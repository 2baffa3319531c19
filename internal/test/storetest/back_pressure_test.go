package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const jobSize = 4000

// fillWithJobs puts jobs until one is refused, and returns the number of the others.
func (d *depot) fillWithJobs() (accepted int) {
	for ; ; accepted++ {
		_, err := d.Put(d.Context(), &message.Message{Topic: "Jobs", Body: make([]byte, jobSize)})
		if err != nil {
			require.ErrorIs(d, err, rocketstore.ErrDiskFull)
			return accepted
		}
	}
}

// finishAll finishes each job that comes, and returns their number.
func (d *depot) finishAll(receive func() []*workqueue.Job, most int, finish func(*workqueue.Job) error) (n int) {
	for n < most {
		jobs := receive()
		if len(jobs) == 0 {
			break
		}
		for _, j := range jobs {
			require.NoError(d, finish(j))
			n++
		}
	}
	return n
}

func (d *depot) ack(j *workqueue.Job) error { return j.Ack(d.Context()) }

func TestRefuseWhenFullLosesNoJob(t *testing.T) {
	const limit = 2 << 20
	for name, configure := range map[string]func(*rocketstore.Options){
		"MaxDisk": refusingAt(limit),
		"MaxBytes": func(o *rocketstore.Options) {
			o.Retention = rocketstore.Retention{MaxBytes: limit, FilesPerRound: 1, RefuseWhenFull: true}
		},
	} {
		inDepot(t, configure, func(d *depot) {
			require.True(d, d.Retention().KeepUnconsumed)
			d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
				for range 3 { // each time without a pause after the last acknowledgement
					accepted := d.fillWithJobs()
					require.GreaterOrEqual(d, accepted*jobSize, limit/2)
					require.LessOrEqual(d, d.end()-d.start(), int64(limit))
					require.ErrorContains(d, d.Err(), name)
					require.ErrorContains(d, d.Err(), "Jobs@g")
					require.ErrorIs(d, d.Err(), rocketstore.ErrDiskFull)
					require.NotContains(d, d.Err().Error(), rocketstore.ErrDiskFull.Error(), "the device has room")
					require.Equal(d, accepted, d.finishAll(receive, accepted, d.ack))
					time.Sleep(20 * time.Millisecond)
				}
			})
			require.Zero(d, d.status("Jobs", "g").Missed)
		})
	}
}

func TestErrNamesEachGroupThatFillsTheStore(t *testing.T) {
	inDepot(t, refusingAt(2<<20), func(d *depot) {
		for _, group := range []string{"audit", "billing", "prompt"} {
			d.SetConsumerOffset("Jobs", group, 0, 0)
		}
		accepted := int64(d.fillWithJobs())
		d.SetConsumerOffset("Jobs", "prompt", 0, accepted)
		require.ErrorContains(d, d.tryPut(), "(Jobs@audit, Jobs@billing)")
		require.NoError(d, d.SaveConsumerOffsets())
		d.restart()
		require.ErrorIs(d, d.tryPut(), rocketstore.ErrDiskFull)
		require.Zero(d, d.expire(rocketstore.ExpireOptions{}).Files)
		require.NoError(d, d.ConsumerGroup("audit").Delete(d.Context()))
		d.SetConsumerOffset("Jobs", "billing", 0, accepted)
		require.NoError(d, d.tryPut())
	})
}

func TestAGroupThatWritesResultsCanCatchUpInAFullStore(t *testing.T) {
	result := &message.Message{Topic: "Results", Body: make([]byte, 2*jobSize)}
	inDepot(t, refusingAt(2<<20), func(d *depot) {
		d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
			accepted := d.fillWithJobs()
			require.ErrorIs(d, d.commit(func(b *rocketstore.Batch) { b.Put(result); b.SetOffset("Other", "g", 0, 1) }), rocketstore.ErrDiskFull)
			require.Equal(d, accepted, d.finishAll(receive, accepted, func(j *workqueue.Job) error {
				return d.commit(func(b *rocketstore.Batch) { b.Put(result); j.AckIn(b) })
			}))
		})
		require.NoError(d, d.tryPut())
	})
	inDepot(t, refusingAt(2<<20), func(d *depot) {
		d.SetConsumerOffset("Jobs", "billing", 0, 0)
		for at := range int64(d.fillWithJobs()) {
			require.NoError(d, d.commit(func(b *rocketstore.Batch) { b.Put(result); b.SetOffset("Jobs", "billing", 0, at+1) }))
		}
		require.NoError(d, d.tryPut())
	})
}

func TestAForgottenGroupKeepsNothingInItsRetryTopics(t *testing.T) {
	const limit = 2 << 20
	inDepot(t, refusingAt(limit), func(d *depot) {
		d.put(&message.Message{Topic: "Jobs"})
		d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
			require.NoError(d, receive()[0].Retry(d.Context(), 0))
			require.NoError(d, receive()[0].Retry(d.Context(), 0))
			time.Sleep(2 * time.Second)
		})
		d.put(&message.Message{Topic: "%RETRY%g"})
		d.SetConsumerOffset("%RETRY%g", "g", 0, 0)
		d.SetConsumerOffset("Other", "kept", 0, 0)
		d.ForgetConsumerOffsets(func(topic, _ string) bool { return topic == "Jobs" })
		require.Empty(d, (*assembly.Store)(d.Store).ConsumedTopics("g"))
		require.NotEmpty(d, (*assembly.Store)(d.Store).ConsumedTopics("kept"))
		d.flow(2 * limit)
	})
}

func (d *depot) deadLetters(q *workqueue.Queue) (all []workqueue.Info) {
	for info, err := range q.List(d.Context(), workqueue.Dead) {
		require.NoError(d, err)
		all = append(all, info)
	}
	return all
}

func TestDeadLettersMoveUntilTheyEnd(t *testing.T) {
	const limit, maxAge = 2 << 20, 10 * time.Minute
	configure := func(o *rocketstore.Options) {
		refusingAt(limit)(o)
		o.Retention.MaxAge = maxAge
	}
	inDepot(t, configure, func(d *depot) {
		var first []workqueue.Info
		d.withJobs(func(q *workqueue.Queue, receive func() []*workqueue.Job) {
			for _, body := range []string{"cancelled", "redriven", "old"} {
				d.put(&message.Message{Topic: "Jobs", Body: []byte(body)})
				require.NoError(d, receive()[0].Reject(d.Context()))
			}
			first = d.deadLetters(q)
			time.Sleep(maxAge / 2)
			d.flow(2 * limit)
		})
		d.restart()
		d.withJobs(func(q *workqueue.Queue, receive func() []*workqueue.Job) {
			moved := d.deadLetters(q)
			require.Len(d, moved, 3)
			for i := range moved {
				require.Equal(d, first[i].ID, moved[i].ID)
				require.Equal(d, first[i].Attempt, moved[i].Attempt)
				require.Equal(d, first[i].Message.Body, moved[i].Message.Body)
			}
			require.NoError(d, q.Cancel(d.Context(), first[0].ID))
			require.NoError(d, q.RetryNow(d.Context(), first[1].ID))
			job := receive()[0]
			require.Equal(d, first[1].ID, job.ID())
			require.NoError(d, d.ack(job))
			d.flow(limit)
			require.Len(d, d.deadLetters(q), 1)
			time.Sleep(maxAge / 2)
			d.flow(limit)
			require.Empty(d, d.deadLetters(q), "its copies were young, but it is not")
		})
	})
}

func TestAStoreFullOfDeadLettersCanRedriveThem(t *testing.T) {
	const limit = 2 << 20
	inDepot(t, refusingAt(limit), func(d *depot) {
		d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
			letters := 0
			for n := d.fillWithJobs(); n > 0; n = d.fillWithJobs() {
				letters += d.finishAll(receive, n, func(j *workqueue.Job) error { return j.Reject(d.Context()) })
				time.Sleep(2 * time.Second)
			}
			require.Greater(d, letters*jobSize, limit/2)
			require.EqualValues(d, letters, d.status("Jobs", "g").DeadLetters)
			for left := letters; left > 0; {
				n, err := d.ConsumerGroup("g").Redrive(d.Context(), "Jobs")
				if err != nil { // its jobs are larger than the letters, and may fill the store before the last one
					require.ErrorIs(d, err, rocketstore.ErrDiskFull)
					require.Greater(d, n, int64(letters/4))
				}
				require.EqualValues(d, n, d.finishAll(receive, letters, d.ack))
				require.Positive(d, n)
				left -= int(n)
				require.NoError(d, d.Sync()) // until then, the last acknowledgements may be only in memory
			}
			require.NoError(d, d.tryPut())
		})
	})
}
