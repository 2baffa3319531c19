package main

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/producer"
)

// cluster is a name server, a broker or a group, and a producer in this process. They end with it.
type cluster struct {
	nameServers []string
	producer    *producer.Producer
	body        []byte
}

// brokers describes a cluster.
type brokers struct {
	size, members int
	synced        bool
}

// with gives a benchmark a cluster that has the topic.
func (b brokers) with(work func(context.Context, *cluster) (float64, error)) func(context.Context, string) (float64, error) {
	return func(ctx context.Context, dir string) (float64, error) {
		names, err := startNameServer(ctx)
		if err != nil {
			return 0, err
		}
		c := &cluster{nameServers: []string{names}, body: newSender(b.size).Body}
		o := broker.Options{Name: "a", Port: -1, Dir: dir, NameServers: c.nameServers, Store: *storeOptions(b.synced)}
		if b.members == 1 {
			_, err = broker.Start(ctx, &o)
		} else {
			err = startMembers(ctx, o, b.members)
		}
		if err == nil {
			err = c.startProducer(ctx)
		}
		if err != nil {
			return 0, err
		}
		return work(ctx, c)
	}
}

// startMembers takes fixed ports, because the members must know each other before they listen.
func startMembers(ctx context.Context, o broker.Options, n int) error {
	const firstPort = 20911
	for i := range n {
		o.Peers = append(o.Peers, "127.0.0.1:"+strconv.Itoa(firstPort+10*i))
	}
	for i, self := range o.Peers {
		own := o
		own.Self, own.Port, own.Dir = self, 0, filepath.Join(o.Dir, strconv.Itoa(i))
		if _, err := broker.StartMember(ctx, &own); err != nil {
			return err
		}
	}
	return nil
}

func startNameServer(ctx context.Context) (address string, _ error) {
	server, err := namesrv.New(nil)
	if err != nil {
		return "", err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	go func() { _ = server.Serve(ctx, l) }() // its clients report a failure
	return l.Addr().String(), nil
}

// startProducer returns when a first message has created the topic.
func (c *cluster) startProducer(ctx context.Context) (err error) {
	c.producer, err = producer.New(&producer.Options{Group: "senders", NameServers: c.nameServers, SendTimeout: time.Minute})
	if err != nil {
		return err
	}
	if err := c.producer.Start(ctx); err != nil {
		return err
	}
	for {
		err := c.send(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(10 * time.Millisecond) // the broker has yet to register
	}
}

func (c *cluster) send(ctx context.Context) error {
	_, err := c.producer.Send(ctx, &message.Message{Topic: topic, Body: c.body})
	return err
}

// sendMany keeps many sends in flight, and returns when all have their answer.
func (c *cluster) sendMany(ctx context.Context, n int) error {
	const inFlight = 1024
	var failure atomic.Pointer[error]
	var pending sync.WaitGroup
	slots := make(chan struct{}, inFlight)
	done := func(_ producer.Result, err error) {
		if err != nil {
			failure.Store(new(err))
		}
		<-slots
		pending.Done()
	}
	for range n {
		slots <- struct{}{}
		pending.Add(1)
		if err := c.producer.Async(ctx, &message.Message{Topic: topic, Body: c.body}, done); err != nil {
			return err
		}
	}
	pending.Wait()
	if err := failure.Load(); err != nil {
		return *err
	}
	return nil
}

func sends(ctx context.Context, c *cluster) (float64, error) {
	began := time.Now()
	err := c.sendMany(ctx, stored)
	return rateSince(began, stored), err
}

func loneSends(ctx context.Context, c *cluster) (float64, error) {
	began := time.Now()
	n, err := repeat(func(int) error { return c.send(ctx) })
	return rateSince(began, n), err
}

// reads lets a new group read all messages. The time runs from the first one.
func reads(ctx context.Context, c *cluster) (float64, error) {
	if err := c.sendMany(ctx, stored); err != nil {
		return 0, err
	}
	var got atomic.Int64
	began, finished := sync.OnceValue(time.Now), make(chan struct{})
	finish := sync.OnceFunc(func() { close(finished) })
	_, err := consumer.Start(ctx, &consumer.Options{
		Group: "readers", NameServers: c.nameServers, Topics: map[string]string{topic: "*"}, From: consumer.FromFirst,
		Listener: func(_ context.Context, b *consumer.Batch) error {
			began()
			if got.Add(int64(len(b.Messages))) >= stored {
				finish()
			}
			return nil
		},
	})
	if err != nil {
		return 0, err
	}
	select {
	case <-finished:
		return rateSince(began(), stored), nil
	case <-ctx.Done():
		return 0, errors.Join(ctx.Err(), expect("messages", int(got.Load()), stored))
	}
}
