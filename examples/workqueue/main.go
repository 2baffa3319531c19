// Workqueue shows a work queue with retries and dead letters. A job that fails comes again a second later. After two
// retries the broker moves it to the group's dead letter topic, where another consumer reports it.
//
// The broker runs in memory here. In production, give the clients the addresses of your name servers instead.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/rocketstoretest"
)

const (
	jobTopic  = "Jobs"
	workGroup = "workers"
	deadTopic = "%DLQ%" + workGroup
)

func main() {
	if err := run(context.Background(), "easy", "flaky", "broken"); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, jobs ...string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	mq, err := rocketstoretest.Open(ctx, &rocketstoretest.Options{Topics: []string{jobTopic, deadTopic}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, mq.Close(ctx)) }()

	outcomes := make(chan string, len(jobs))
	workers, err := consumer.Start(ctx, &consumer.Options{
		NameServers: mq.NameServers(), Group: workGroup, Topics: map[string]string{jobTopic: "*"}, MaxReconsume: 2,
		Listener: func(_ context.Context, b *consumer.Batch) error {
			job := b.Messages[0]
			if err := work(job); err != nil {
				b.DelayLevel = 1 // one second; by default the delays grow from 10 seconds to 2 hours
				return err
			}
			outcomes <- fmt.Sprintf("%s: done at try %d", job.Body, job.ReconsumeTimes+1)
			return nil
		},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, workers.Close(ctx)) }()

	alerts, err := consumer.Start(ctx, &consumer.Options{
		NameServers: mq.NameServers(), Group: "alerts", Topics: map[string]string{deadTopic: "*"},
		Listener: func(_ context.Context, b *consumer.Batch) error {
			job := b.Messages[0]
			outcomes <- fmt.Sprintf("%s: dead letter after %d tries", job.Body, job.ReconsumeTimes)
			return nil
		},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, alerts.Close(ctx)) }()

	if err := submit(ctx, mq.NameServers(), jobs); err != nil {
		return err
	}
	for range jobs {
		select {
		case outcome := <-outcomes:
			fmt.Println(outcome)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// work stands for your own code. A job can arrive twice, so doing it twice must be harmless.
func work(job *message.Received) error {
	if name := string(job.Body); name == "broken" || name == "flaky" && job.ReconsumeTimes == 0 {
		return errors.New("the job failed")
	}
	return nil
}

func submit(ctx context.Context, nameServers, jobs []string) (err error) {
	p, err := producer.New(&producer.Options{NameServers: nameServers, Group: "submitters"})
	if err != nil {
		return err
	}
	if err := p.Start(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Shutdown(ctx)) }()
	for _, job := range jobs {
		if _, err := p.Send(ctx, &message.Message{Topic: jobTopic, Body: []byte(job)}); err != nil {
			return err
		}
	}
	return nil
}
