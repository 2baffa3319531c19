package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func startNATS(c *cluster) ([]string, error) {
	server, err := c.build(".", "github.com/nats-io/nats-server/v2", "nats-server")
	if err != nil {
		return nil, err
	}
	addrs, err := addresses(2 * c.members)
	if err != nil {
		return nil, err
	}
	routes := addrs[c.members:]
	for i := range c.members {
		text := fmt.Sprintf("server_name: n%[1]d\nlisten: %[2]q\njetstream { store_dir: store%[1]d }\n", i, addrs[i])
		if c.members > 1 {
			text = strings.Replace(text, " }", ", sync_interval: always }", 1) +
				fmt.Sprintf("cluster { name: c, listen: %q, routes: [\"nats://%s\"] }\n", routes[i], strings.Join(routes, `", "nats://`))
		}
		settings, err := c.write(fmt.Sprint("settings", i), text)
		if err == nil {
			err = c.serve(server, "-c", settings)
		}
		if err != nil {
			return nil, err
		}
	}
	return addrs[:c.members], nil
}

type stream struct {
	js      jetstream.JetStream
	name    string
	futures chan future
}

// future is a send whose acknowledgement is to come.
type future struct {
	jetstream.PubAckFuture
	done func(error)
}

func connectNATS(ctx context.Context, addrs []string, topic string, p *plan) (client, error) {
	conn, err := nats.Connect(strings.Join(addrs, ","))
	if err != nil {
		return nil, err
	}
	s := &stream{name: topic, futures: make(chan future, inFlight)}
	if s.js, err = jetstream.New(conn); err == nil {
		_, err = s.js.CreateStream(ctx, jetstream.StreamConfig{Name: topic, Replicas: p.members})
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	go s.report()
	return s, nil
}

func (s *stream) report() {
	for f := range s.futures {
		select {
		case err := <-f.Err():
			f.done(err)
		case <-f.Ok():
			f.done(nil)
		}
	}
}

func (s *stream) send(ctx context.Context, body []byte) error {
	_, err := s.js.Publish(ctx, s.name, body)
	return err
}

func (s *stream) begin(_ context.Context, _ string, body []byte, done func(error)) {
	if f, err := s.js.PublishAsync(s.name, body); err != nil {
		done(err)
	} else {
		s.futures <- future{f, done}
	}
}

// read acknowledges all earlier messages now and then, which is what the other systems' offsets do.
func (s *stream) read(ctx context.Context, n int, each func(body []byte)) error {
	const ackEvery = 500
	c, err := s.js.CreateConsumer(ctx, s.name, jetstream.ConsumerConfig{Durable: s.name, AckPolicy: jetstream.AckAllPolicy, MaxAckPending: 40 * ackEvery})
	if err != nil {
		return err
	}
	messages, err := c.Messages(jetstream.PullMaxMessages(4 * ackEvery))
	if err != nil {
		return err
	}
	defer messages.Stop()
	defer context.AfterFunc(ctx, messages.Stop)()
	for left := n; left > 0 && err == nil; left-- {
		var m jetstream.Msg
		if m, err = messages.Next(); err != nil {
			return err
		}
		each(m.Data())
		if left%ackEvery == 0 {
			err = m.Ack()
		}
	}
	return err
}
