package soak_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// A job's body begins with its kind and its number. The service prints the same, after "put" or "done".
const (
	plainJob = "job"
	followUp = "follow-up" // it has the number of its job
	idleJob  = "idle"
)

const (
	group    = "workers"
	keys     = 200
	idleJobs = 100
)

func hasFollowUp(number int) bool { return number%3 == 0 }

// keyOf returns 0 for a job without a key.
func keyOf(number int) int { return number % 2 * (number % (2 * keys)) }

// service is one life of the process.
type service struct {
	*rocketstore.Store
	drains bool // it is the last
}

// serve puts jobs from a number on until it is killed. With a negative number it finishes all jobs instead.
func serve(ctx context.Context, first int) (err error) {
	s := &service{drains: first < 0}
	s.Store, err = rocketstore.Open(*dir, &rocketstore.Options{Retention: rocketstore.Retention{MaxDisk: *limit, MaxAge: cycle()}})
	if err != nil {
		return err
	}
	if first == 0 {
		if err := s.fillIdleQueue(ctx); err != nil {
			return err
		}
	}
	if s.drains {
		return cmp.Or(s.drain(ctx, "Jobs"), s.drain(ctx, "Idle"), s.put(ctx, jobOf(idleJob, idleJobs, 1000)), s.Close(ctx))
	}
	q, err := s.open("Jobs")
	if err != nil {
		return err
	}
	ended := make(chan error)
	go func() { ended <- s.work(ctx, q) }()
	go func() { ended <- s.produce(ctx, first) }()
	return <-ended
}

func (s *service) open(topic string) (*workqueue.Queue, error) {
	return workqueue.Open(s.Store, topic, group, &workqueue.Options{OrderByKey: true, MaxAttempts: math.MaxInt, Invisible: 5 * time.Second})
}

func jobOf(kind string, number, size int) *message.Message {
	m := &message.Message{Topic: "Jobs", Body: fmt.Appendf(nil, "%s %d\n%*s", kind, number, size, "")}
	if kind == idleJob {
		m.Topic = "Idle"
	}
	return m
}

// put waits for room.
func (s *service) put(ctx context.Context, m *message.Message) error {
	for {
		_, err := s.Put(ctx, m)
		if !errors.Is(err, rocketstore.ErrDiskFull) {
			return err
		}
		fmt.Println("refused", plainJob, 0)
		time.Sleep(200 * time.Millisecond)
	}
}

func (s *service) fillIdleQueue(ctx context.Context) error {
	q, err := s.open("Idle")
	if err != nil {
		return err
	}
	for number := range idleJobs {
		if err := s.put(ctx, jobOf(idleJob, number, 1000)); err != nil {
			return err
		}
		fmt.Println("put", idleJob, number)
	}
	return q.Close(ctx)
}

func (s *service) produce(ctx context.Context, first int) error {
	for number := first; ; number++ {
		m := jobOf(plainJob, number, 100+rand.IntN(8000))
		if key := keyOf(number); key > 0 {
			if err := m.SetOrderKey(strconv.Itoa(key)); err != nil {
				return err
			}
		}
		if err := s.put(ctx, m); err != nil {
			return err
		}
		fmt.Println("put", plainJob, number)
	}
}

func (s *service) work(ctx context.Context, q *workqueue.Queue) error {
	return q.Run(ctx, &workqueue.RunOptions{Workers: 8, Backoff: func(int) time.Duration { return cycle() / 10 }}, s.handle)
}

func (s *service) handle(ctx context.Context, job *workqueue.Job) error {
	isOutage := time.Duration(time.Now().UnixNano())%cycle() < cycle()/2
	if isOutage && !s.drains {
		return errors.New(strings.Repeat("the database is down. ", 20))
	}
	var kind string
	var number int
	if _, err := fmt.Sscan(string(job.Message.Body), &kind, &number); err != nil {
		return err
	}
	if kind != plainJob || !hasFollowUp(number) {
		fmt.Println("done", kind, number)
		return nil
	}
	next := jobOf(followUp, number, len(job.Message.Body)/2)
	if number%4 < 2 {
		if _, err := s.Put(ctx, next); err != nil {
			return err
		}
		fmt.Println("done", kind, number)
		return nil
	}
	fmt.Println("done", kind, number) // a kill may follow the commit at once; a missing follow-up shows a false report
	b := s.NewBatch()
	b.Put(next)
	job.AckIn(b)
	_, err := b.Commit(ctx)
	return err
}

// drain works until a topic has no job left.
func (s *service) drain(ctx context.Context, topic string) error {
	q, err := s.open(topic)
	if err != nil {
		return err
	}
	working, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- s.work(working, q) }()
	for {
		status, err := s.ConsumerGroup(group).Status(ctx, topic)
		switch {
		case err != nil:
			return fmt.Errorf("drain %s: %w", topic, errors.Join(err, s.Err()))
		case status.DeadLetters+status.Missed > 0:
			return fmt.Errorf("%s has %d dead letters and %d missed jobs", topic, status.DeadLetters, status.Missed)
		case status.Unread+status.InFlight+status.Retrying == 0:
			stop()
			return cmp.Or(<-ended, q.Close(ctx))
		}
		time.Sleep(200 * time.Millisecond)
	}
}
