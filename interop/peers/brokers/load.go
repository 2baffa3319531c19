package main

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"time"
)

const (
	inFlight = 1024
	queues   = 4
)

// client uses one topic of a system.
type client interface {
	send(ctx context.Context, body []byte) error
	// begin starts a send, whose outcome goes to done.
	begin(ctx context.Context, body []byte, done func(error))
	// read returns once a new group has received n messages.
	read(ctx context.Context, n int) error
}

// figures are the results of one run.
type figures struct{ Sends, Reads, LoneMicros int }

// measure warms the servers up on one topic, and then measures another.
func (p *plan) measure(ctx context.Context, s system) (figures, error) {
	if _, err := p.pass(ctx, s, "Warm", s.warmUp); err != nil {
		return figures{}, err
	}
	return p.pass(ctx, s, "Measured", p.length)
}

func (p *plan) pass(ctx context.Context, s system, topic string, length time.Duration) (f figures, err error) {
	body := make([]byte, p.size)
	_, _ = rand.Read(body) // it cannot fail
	var c client
	err = patiently(ctx, func() (err error) {
		c, err = s.connect(ctx, strings.Split(p.connect, ","), topic, p.members)
		return err
	})
	if err != nil {
		return f, err
	}
	if err := patiently(ctx, func() error { return c.send(ctx, body) }); err != nil {
		return f, err
	}
	time.Sleep(time.Second) // for the new topic's routes

	began := time.Now()
	n, err := flood(c, body, length)
	if f.Sends = int(float64(n) / time.Since(began).Seconds()); err != nil {
		return f, err
	}
	began = time.Now()
	if err := c.read(ctx, n); err != nil {
		return f, err
	}
	f.Reads = int(float64(n) / time.Since(began).Seconds())

	var micros []int
	for end := time.Now().Add(length / 2); err == nil && time.Now().Before(end); {
		began = time.Now()
		err = c.send(ctx, body)
		micros = append(micros, int(time.Since(began).Microseconds()))
	}
	f.LoneMicros = median(micros)
	return f, err
}

// flood keeps inFlight sends under way for a time, and returns how many there were.
func flood(c client, body []byte, length time.Duration) (n int, err error) {
	outcomes := make(chan error, inFlight)
	done := func(err error) { outcomes <- err }
	for end := time.Now().Add(length); err == nil && time.Now().Before(end); n++ {
		if n >= inFlight {
			err = <-outcomes
		}
		c.begin(context.Background(), body, done)
	}
	for range min(n, inFlight) {
		if last := <-outcomes; err == nil {
			err = last
		}
	}
	return n, err
}

// patiently repeats f for up to a minute, while servers start and elect their leaders.
func patiently(ctx context.Context, f func() error) error {
	for end := time.Now().Add(time.Minute); ; time.Sleep(250 * time.Millisecond) {
		if err := f(); err == nil || ctx.Err() != nil || time.Now().After(end) {
			return errors.Join(err, ctx.Err())
		}
	}
}
