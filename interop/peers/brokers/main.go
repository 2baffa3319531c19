// Command brokers measures our broker beside Kafka and NATS JetStream, each through its own Go client.
//
//	go run ./brokers                                     # one server of each, bodies of 1 KiB
//	go run ./brokers -members 3 -systems ours,nats       # three servers that sync each write
//
// The systems run in turns, on loopback, each round with new servers and a new client process. Kafka needs Java 17 and Maven.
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
	length                time.Duration
	systems, connect      string
}

// system starts the servers of one product, and connects to them.
type system struct {
	start   func(c *cluster) (addrs []string, err error)
	connect func(ctx context.Context, addrs []string, topic string, members int) (client, error)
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
	flag.IntVar(&p.size, "size", 1024, "bytes of a body")
	flag.IntVar(&p.rounds, "rounds", 5, "runs of each system")
	flag.DurationVar(&p.length, "for", 4*time.Second, "time for the sends of a run")
	flag.StringVar(&p.connect, "connect", "", "addresses of one system's running servers; prints one run as JSON")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := p.run(ctx)
	if stop(); err != nil {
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
	if min(p.members, p.size, p.rounds) < 1 {
		return errors.New("-members, -size and -rounds must be positive")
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
			log.Printf("%s: %+v", name, f)
			runs[name] = append(runs[name], f)
		}
	}
	return printMedians(names, runs)
}

// runOnce starts a system's servers, and measures them from another process, so that no run inherits a heap.
func (p *plan) runOnce(ctx context.Context, name, tools string) (f figures, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute+10*p.length)
	defer cancel()
	c, err := newCluster(ctx, tools, p.members)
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
	fmt.Fprintln(w, "\tsends/s\treads/s\tone send, p50 µs\t")
	for _, name := range names {
		var sends, reads, lone []int
		for _, f := range runs[name] {
			sends, reads, lone = append(sends, f.Sends), append(reads, f.Reads), append(lone, f.LoneMicros)
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t\n", name, median(sends), median(reads), median(lone))
	}
	return w.Flush()
}

func median(values []int) int {
	slices.Sort(values)
	return values[len(values)/2]
}
