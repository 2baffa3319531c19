package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

const inFlight = 1024

// client uses one topic of a system.
type client interface {
	send(ctx context.Context, body []byte) error
	// begin starts a send, whose outcome goes to done. A key chooses the queue, unless it is empty.
	begin(ctx context.Context, key string, body []byte, done func(error))
	// read returns once a new group has received n messages. It may call each from many goroutines.
	read(ctx context.Context, n int, each func(body []byte)) error
}

// figures are the results of one run.
type figures []struct {
	Name  string
	Value int
}

// measure warms the servers up on one topic, and then measures another.
func (p *plan) measure(ctx context.Context, s system) (figures, error) {
	body := make([]byte, p.size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body[numberSize:]) // it cannot fail
	c, err := p.open(ctx, s, "Warm", body)
	if err == nil {
		_, err = p.peaks(ctx, c, body, s.warmUp)
	}
	if err == nil {
		c, err = p.open(ctx, s, "Measured", body)
	}
	switch {
	case err != nil:
		return nil, err
	case p.rate > 0:
		return p.steady(ctx, c, body)
	}
	return p.peaks(ctx, c, body, p.length)
}

// open connects, and creates a topic with one message.
func (p *plan) open(ctx context.Context, s system, topic string, body []byte) (c client, err error) {
	err = patiently(ctx, func() (err error) {
		c, err = s.connect(ctx, strings.Split(p.connect, ","), topic, p)
		return err
	})
	if err == nil {
		err = patiently(ctx, func() error { return c.send(ctx, body) })
	}
	time.Sleep(time.Second) // for the new topic's routes
	return c, err
}

// key returns the key of the next message, or "" for any queue.
func (p *plan) key() string {
	if !p.keyed {
		return ""
	}
	return strconv.Itoa(rand.IntN(1 << 20))
}

// peaks measures the highest rates of sends and reads, and the time of a lone send.
func (p *plan) peaks(ctx context.Context, c client, body []byte, length time.Duration) (figures, error) {
	began := time.Now()
	n, err := p.flood(c, body, length)
	if err != nil {
		return nil, err
	}
	sends := int(float64(n) / time.Since(began).Seconds())
	began = time.Now()
	if err := c.read(ctx, n, func([]byte) {}); err != nil {
		return nil, err
	}
	reads := int(float64(n) / time.Since(began).Seconds())

	var micros []int
	for end := time.Now().Add(length / 2); err == nil && time.Now().Before(end); {
		began = time.Now()
		err = c.send(ctx, body)
		micros = append(micros, int(time.Since(began).Microseconds()))
	}
	return figures{{"sends/s", sends}, {"reads/s", reads}, {"one send, p50 µs", median(micros)}}, err
}

// flood keeps inFlight sends under way for a time, and returns how many there were.
func (p *plan) flood(c client, body []byte, length time.Duration) (n int, err error) {
	outcomes := make(chan error, inFlight)
	done := func(err error) { outcomes <- err }
	for end := time.Now().Add(length); err == nil && time.Now().Before(end); n++ {
		if n >= inFlight {
			err = <-outcomes
		}
		c.begin(context.Background(), p.key(), body, done)
	}
	for range min(n, inFlight) {
		last := <-outcomes
		if err == nil {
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
