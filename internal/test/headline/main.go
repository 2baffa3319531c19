// Command headline measures one of the benchmarks that scripts/speed compares between two commits.
//
//	headline                  lists the benchmarks
//	headline NAME DIR         runs one in an empty directory, and prints its rate per second
//
// The script builds this same source with the library of each commit. So it may use only exported names that v0.5.0 has.
// It also names the sync policy of each store, because the default differs between releases.
// Only the benchmarks named "synced" wait for the disk.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime/pprof"
	"time"
)

// benchmark returns how many operations a second it has done in a directory.
type benchmark struct {
	name string
	run  func(ctx context.Context, dir string) (rate float64, err error)
}

func benchmarks() []benchmark {
	return []benchmark{
		{"synced-1", puts{size: large, writers: 1, synced: true}.run},
		{"synced-16", puts{size: large, writers: 16, synced: true}.run},
		{"synced-64", puts{size: large, writers: 64, synced: true}.run},
		{"synced-256", puts{size: large, writers: 256, synced: true}.run},
		{"synced-1024", puts{size: large, writers: 1024, synced: true}.run},
		{"synced-send-1k", brokers{size: large, members: 1, synced: true}.with(sends)},
		{"synced-send-128", brokers{size: small, members: 1, synced: true}.with(sends)},
		{"synced-members", brokers{size: large, members: 3, synced: true}.with(sends)},
		{"synced-handler", withWorkers(handlerStarts)},
		{"synced-ackin", withWorkers(ackIns)},
		{"put-128", puts{size: small, writers: 1}.run},
		{"put-1k", puts{size: large, writers: 1}.run},
		{"get", withMessages(gets)},
		{"query", withMessages(queries)},
		{"jobs", withMessages(jobs)},
		{"recovery", recovery},
		{"broker-send", brokers{size: small, members: 1}.with(sends)},
		{"broker-send-one", brokers{size: small, members: 1}.with(loneSends)},
		{"broker-read", brokers{size: small, members: 1}.with(reads)},
	}
}

func main() {
	profile := flag.String("cpuprofile", "", "write a profile of the whole run to this file")
	flag.Parse()
	if err := run(flag.Args(), *profile); err != nil {
		log.Fatal(err)
	}
}

func run(args []string, profile string) error {
	for _, b := range benchmarks() {
		if len(args) == 0 {
			fmt.Println(b.name)
		} else if len(args) == 2 && args[0] == b.name {
			return b.measure(args[1], profile)
		}
	}
	if len(args) > 0 {
		return fmt.Errorf("got %q, want a benchmark's name and a directory; run without arguments for the names", args)
	}
	return nil
}

func (b benchmark) measure(dir, profile string) (err error) {
	if profile != "" {
		f, createErr := os.Create(profile)
		if createErr != nil {
			return createErr
		}
		defer func() {
			pprof.StopCPUProfile()
			err = errors.Join(err, f.Close())
		}()
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	rate, err := b.run(ctx, dir)
	if err != nil {
		return fmt.Errorf("%s: %w", b.name, err)
	}
	fmt.Printf("%.0f\n", rate)
	return nil
}

// runTime is how long a benchmark runs, unless it has a fixed amount of work.
const runTime = 1500 * time.Millisecond

// repeat calls step with rising numbers for runTime, and returns how often it has.
func repeat(step func(i int) error) (n int, _ error) {
	const looksAtClockEvery = 16
	for began := time.Now(); n%looksAtClockEvery != 0 || time.Since(began) < runTime; n++ {
		if err := step(n); err != nil {
			return n, err
		}
	}
	return n, nil
}

func rateSince(began time.Time, n int) float64 { return float64(n) / time.Since(began).Seconds() }
