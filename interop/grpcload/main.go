// Grpcload measures a server of RocketMQ's gRPC protocol.
//
//	go run ./grpcload -addr 127.0.0.1:8081 -topic Load
//
// The topic must exist on one broker, and nobody else may send to it. Each round sends one message a call. Then a group
// receives them and acknowledges each answer in one call. A second group acknowledges each message in a call of its own, as
// Apache's clients do. A round prints its three rates as a line of JSON. A missing or damaged message fails the run.
//
// The program uses Apache's stubs without the client around them, to leave processor time to a server on the same machine.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"time"
)

type options struct {
	addr, topic                                string
	messages, size, senders, receivers, rounds int
	warmUp                                     time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.addr, "addr", "127.0.0.1:8081", "the server's HOST:PORT")
	flag.StringVar(&o.topic, "topic", "Load", "a topic for normal messages")
	flag.IntVar(&o.messages, "messages", 30_000, "messages in a round")
	flag.IntVar(&o.size, "size", 1024, "bytes in a body")
	flag.IntVar(&o.senders, "senders", 64, "sends at a time")
	flag.IntVar(&o.receivers, "receivers", 8, "receives at a time")
	flag.IntVar(&o.rounds, "rounds", 3, "rounds to print")
	flag.DurationVar(&o.warmUp, "warm-up", 0, "first run rounds for this long without printing them")
	flag.Parse()
	debug.SetGCPercent(1000)
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "grpcload:", err)
		os.Exit(1)
	}
}

func run(o options) error {
	if min(o.messages, o.senders, o.receivers, o.rounds) < 1 || o.size < numberSize {
		return errors.New("-messages, -senders, -receivers and -rounds must be positive, and -size at least 8")
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	l, err := newLoad(ctx, o)
	if err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < o.warmUp; {
		if _, err := l.round(ctx); err != nil {
			return err
		}
	}
	for range o.rounds {
		r, err := l.round(ctx)
		if err != nil {
			return err
		}
		if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
			return err
		}
	}
	return nil
}
