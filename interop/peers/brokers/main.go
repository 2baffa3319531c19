// Command brokers measures our broker beside Kafka and NATS JetStream, each through its own Go client.
//
//	go run ./brokers                                     # one server of each with its defaults; only ours waits for the disk
//	go run ./brokers -unsynced                           # ours does not wait either
//	go run ./brokers -members 3 -systems ours,nats       # three servers that sync each write
//	go run ./brokers -queues 256 -keyed -systems ours,kafka
//	go run ./brokers -rate 10000 -for 15s                # the time from send to receipt
//
// The systems run in turns, on loopback, each round with new servers and a new client process. Kafka needs Java 25 and Maven.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// plan holds the flags.
type plan struct {
	members, size, rounds int
	queues, rate          int
	keyed, unsynced       bool
	length                time.Duration
	systems, connect      string
}

// system starts the servers of one product, and connects to them.
type system struct {
	start   func(c *cluster) (addrs []string, err error)
	connect func(ctx context.Context, addrs []string, topic string, p *plan) (client, error)
	warmUp  time.Duration
}

func systems() map[string]system {
	return map[string]system{
		"ours":  {startOurs, connectOurs, 2 * time.Second},
		"nats":  {startNATS, connectNATS, 2 * time.Second},
		"kafka": {startKafka, connectKafka, 12 * time.Second},
	}
}

func main() {
	var p plan
	flag.StringVar(&p.systems, "systems", "ours,kafka,nats", "the systems to measure")
	flag.IntVar(&p.members, "members", 1, "servers that hold each message; with more than one, ours and NATS sync each write")
	flag.BoolVar(&p.unsynced, "unsynced", false, "run our broker with ASYNC_FLUSH; members sync raft's log all the same")
	flag.IntVar(&p.size, "size", 1024, "bytes of a body")
	flag.IntVar(&p.queues, "queues", 4, "queues or partitions of the topic; NATS always has one stream")
	flag.BoolVar(&p.keyed, "keyed", false, "a random key chooses the queue of each message")
	flag.IntVar(&p.rate, "rate", 0, "messages a second; measures the time from send to receipt instead of the peak rates")
	flag.IntVar(&p.rounds, "rounds", 5, "runs of each system")
	flag.DurationVar(&p.length, "for", 4*time.Second, "time for the sends of a run")
	flag.StringVar(&p.connect, "connect", "", "addresses of one system's running servers; prints one run as JSON")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := p.run(ctx)
	stop()
	if err != nil {
		log.Fatal(err)
	}
}

func (p *plan) run(ctx context.Context) error {
	names := strings.Split(p.systems, ",")
	for _, name := range names {
		if _, known := systems()[name]; !known {
			return fmt.Errorf("unknown system %q, want ours, kafka or nats", name)
		}
	}
	if min(p.members, p.queues, p.rounds) < 1 || p.length <= 0 || p.size < numberSize || p.rate < 0 || p.rate > 1e6 {
		return errors.New("-members, -queues, -rounds and -for must be positive, -size at least 8, and -rate 0 to 1000000")
	}
	if p.connect != "" {
		f, err := p.measure(ctx, systems()[names[0]])
		return errors.Join(err, json.NewEncoder(os.Stdout).Encode(f))
	}
	tools, err := os.MkdirTemp("", "brokers")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tools)
	runs := map[string][]figures{}
	for range p.rounds {
		for _, name := range names {
			f, err := p.runOnce(ctx, name, tools)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			log.Printf("%s: %v", name, f)
			runs[name] = append(runs[name], f)
		}
	}
	return printMedians(names, runs)
}

// runOnce starts a system's servers, and measures them from another process, so that no run inherits a heap.
func (p *plan) runOnce(ctx context.Context, name, tools string) (f figures, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute+10*p.length)
	defer cancel()
	c, err := newCluster(ctx, tools, p)
	if err != nil {
		return f, err
	}
	defer func() { err = c.stop(err) }()
	addrs, err := systems()[name].start(c)
	if err != nil {
		return f, err
	}
	load := exec.CommandContext(ctx, os.Args[0], slices.Concat(os.Args[1:], []string{"-systems", name, "-connect", strings.Join(addrs, ",")})...)
	load.Stderr = os.Stderr
	out, err := load.Output()
	if err != nil {
		return f, err
	}
	return f, json.Unmarshal(out, &f)
}

func printMedians(names []string, runs map[string][]figures) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	columns := runs[names[0]][0]
	for _, f := range columns {
		fmt.Fprint(w, "\t", f.Name)
	}
	fmt.Fprintln(w, "\t")
	for _, name := range names {
		fmt.Fprint(w, name)
		for i := range columns {
			var values []int
			for _, f := range runs[name] {
				values = append(values, f[i].Value)
			}
			fmt.Fprint(w, "\t", median(values))
		}
		fmt.Fprintln(w, "\t")
	}
	return w.Flush()
}

func median(values []int) int {
	slices.Sort(values)
	return values[len(values)/2]
}
