package main

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

func startOurs(c *cluster) ([]string, error) {
	storectl, err := c.build("../..", "./storectl", "storectl")
	if err != nil {
		return nil, err
	}
	addrs, err := addresses(1)
	if err != nil {
		return nil, err
	}
	names := addrs[0]
	if err := c.serve(storectl, "namesrv", "--port", portOf(names)); err != nil {
		return nil, err
	}
	text := fmt.Sprintf("defaultTopicQueueNums=%d\n", c.queues)
	if c.unsynced {
		text += "flushDiskType=ASYNC_FLUSH\n"
	}
	settings, err := c.write("settings", text)
	if err != nil {
		return nil, err
	}
	var peers []string
	for i := range c.members {
		peers = append(peers, fmt.Sprint("127.0.0.1:", 20911+10*i)) // a member also takes a port nearby
	}
	for i, self := range peers {
		args := []string{"broker", "-c", settings, "--store", fmt.Sprint("store", i), "--name", "b", "--port", portOf(self), "--namesrv", names}
		if c.members > 1 {
			args = append(args, "--peers", strings.Join(peers, ","), "--self", self)
		}
		if err := c.serve(storectl, args...); err != nil {
			return nil, err
		}
	}
	return addrs, nil
}

type ours struct {
	*producer.Producer
	names []string
	topic string
}

func connectOurs(ctx context.Context, addrs []string, topic string, flags *plan) (client, error) {
	p, err := producer.New(&producer.Options{Group: topic, NameServers: addrs, DefaultTopicQueues: int32(flags.queues), SendTimeout: 20 * time.Second, CompressFrom: -1})
	if err != nil {
		return nil, err
	}
	return &ours{p, addrs, topic}, p.Start(ctx)
}

func (o *ours) send(ctx context.Context, body []byte) error {
	_, err := o.Send(ctx, &message.Message{Topic: o.topic, Body: body})
	return err
}

func (o *ours) begin(ctx context.Context, key string, body []byte, done func(error)) {
	var err error
	m, callback := &message.Message{Topic: o.topic, Body: body}, func(_ producer.Result, err error) { done(err) }
	if key == "" {
		err = o.Async(ctx, m, callback)
	} else {
		err = o.AsyncSelect(ctx, m, producer.ByKey, key, callback)
	}
	if err != nil {
		done(err)
	}
}

func (o *ours) read(ctx context.Context, n int, each func(body []byte)) error {
	var count atomic.Int64
	all := make(chan struct{})
	c, err := consumer.Start(ctx, &consumer.Options{
		Group: o.topic, NameServers: o.names, Topics: map[string]string{o.topic: "*"}, From: consumer.FromFirst,
		Listener: func(_ context.Context, b *consumer.Batch) error {
			each(b.Messages[0].Body)
			if count.Add(1) == int64(n) {
				close(all)
			}
			return nil
		},
	})
	if err != nil {
		return err
	}
	select {
	case <-all:
	case <-ctx.Done():
	}
	go c.Close(ctx) // leaving the group is not measured
	return ctx.Err()
}
