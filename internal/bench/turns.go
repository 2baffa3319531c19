package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench/histogram"
	"github.com/rocketstore/rocketstore/internal/bench/tune"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/mappedfile"
)

const (
	// A turn is short, so that all variants meet the same moods of the machine. It has enough steps to hide its start and its end.
	shortestTurn = 20 * time.Millisecond
	stepsInTurn  = 30
	// longerForP99 is how many times its time a case may run on to get the steps for a p99.
	longerForP99 = 3
)

// trial is a case during a comparison.
type trial struct {
	Case
	result Result // of the finished rounds
	all    tally
	rates  []float64

	// The present round.
	home  string
	run   *Run
	round tally
	left  int64 // steps that fit on the disk
}

// comparison runs cases in rounds. Each round sets up all cases again, and gives each a rate.
//
// Within a round the cases are open together, and take short turns. A case that does not wait for the disk runs in one piece instead:
// its background sync would fall into the turns of the others.
type comparison struct {
	timing
	ramp   time.Duration
	rounds int
	room   int64 // bytes that the growing logs may have together
	trials []*trial
	show   func(what string)
}

// measure returns the results of the rounds that all cases have finished, also after an error.
func (c *comparison) measure(ctx context.Context) (results, refused []Result, err error) {
	for n := 1; n <= c.rounds && err == nil; n++ {
		err = c.runRound(ctx, n)
		for _, t := range c.trials {
			if err == nil && t.result.Refused == "" {
				t.finishRound(c.length)
			}
		}
	}
	for _, t := range c.trials {
		if t.result.Refused != "" {
			refused = append(refused, t.label(t.result))
		} else if len(t.rates) > 0 {
			results = append(results, t.label(t.result))
		}
	}
	return results, refused, err
}

func (c *comparison) runRound(ctx context.Context, n int) error {
	order := slices.Clone(c.trials)
	if n%2 == 0 { // so that a drift favours none
		slices.Reverse(order)
	}
	var together []*trial
	for _, t := range order {
		if c.interval == 0 && t.setup.sync == rocketstore.SyncGroup {
			together = append(together, t)
		} else if err := c.takeTurns(ctx, n, []*trial{t}); err != nil {
			return err
		}
	}
	return c.takeTurns(ctx, n, together)
}

// takeTurns opens cases, runs them in turns until each has had its time, and removes them.
func (c *comparison) takeTurns(ctx context.Context, n int, trials []*trial) (err error) {
	var open []*trial
	for _, t := range trials {
		c.show(fmt.Sprintf("round %d of %d, %s", n, c.rounds, t.Name))
		defer func() { err = errors.Join(err, t.close()) }()
		if err := t.open(ctx, c.room/int64(len(trials)), c.ramp); err != nil {
			return err
		}
		if t.run != nil {
			open = append(open, t)
		}
	}
	for waiting := slices.Clone(open); len(waiting) > 0; slices.Reverse(waiting) {
		turn := shortestTurn
		for _, t := range waiting {
			turn = max(turn, stepsInTurn*t.round.times.At(0.5))
		}
		if len(open) == 1 {
			turn = c.length
		}
		for _, t := range waiting {
			if err := t.drive(ctx, lasting(ctx, min(turn, c.length-t.round.took)), c.timingOf(t)); err != nil {
				return err
			}
		}
		waiting = slices.DeleteFunc(waiting, func(t *trial) bool { return t.round.took >= c.length || t.left <= 0 })
		c.show(fmt.Sprintf("round %d of %d", n, c.rounds))
	}
	for _, t := range open {
		if n == c.rounds && c.interval == 0 {
			err = cmp.Or(err, t.driveForP99(ctx, longerForP99*c.length))
		}
	}
	return err
}

// timingOf labels the intervals of a trial.
func (c *comparison) timingOf(t *trial) timing {
	return timing{c.length, c.interval, func(r Result) { c.report(t.label(r)) }}
}

func (t *trial) label(r Result) Result {
	r.Case = t.Case
	return r
}

// open sets up the case and runs its ramp. It leaves run nil if the case is refused.
func (t *trial) open(ctx context.Context, room int64, ramp time.Duration) (err error) {
	t.run = nil
	t.home, err = os.MkdirTemp(t.Dir, "storectl-bench-")
	if err != nil {
		return err
	}
	t.run, err = t.Open(ctx, t.home)
	if why, ok := errors.AsType[refusal](err); ok {
		t.result.Refused = string(why)
		return nil
	}
	if err != nil {
		return t.explain(ctx, err)
	}
	t.left = math.MaxInt64
	if t.family.segments == 0 && !t.setup.long {
		t.left = max(room/(t.run.Bytes+recordOverhead), 2)
	}
	if ramp > 0 {
		inTime, most := lasting(ctx, ramp), t.left/2
		err = t.drive(ctx, func(begun int64) bool { return begun < most && inTime(begun) }, timing{})
	}
	t.round = tally{}
	return err
}

func (t *trial) drive(ctx context.Context, more func(begun int64) bool, how timing) error {
	part, err := t.run.drive(func(begun int64) bool { return begun < t.left && more(begun) }, how)
	t.round.add(part)
	t.left -= part.times.Count()
	return t.explain(ctx, err)
}

// driveForP99 adds the steps that a p99 lacks, if they are likely to fit into a time.
func (t *trial) driveForP99(ctx context.Context, limit time.Duration) error {
	missing := tune.MinSamples - t.all.times.Count() - t.round.times.Count()
	if missing <= 0 || time.Duration(missing)*t.round.took > time.Duration(t.round.times.Count())*limit {
		return nil
	}
	inTime := lasting(ctx, limit)
	return t.drive(ctx, func(begun int64) bool { return begun < missing && inTime(begun) }, timing{})
}

// explain returns the context's error, or else err with the case's name.
func (t *trial) explain(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil || err == nil:
		return ctx.Err()
	case errors.Is(err, rocketstore.ErrDiskFull) || errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("%s in %s: %w; free some space, or give fewer variants or queues", t.Name, t.Dir, err)
	}
	return fmt.Errorf("%s in %s: %w", t.Name, t.Dir, err)
}

// close removes the case's files. It syncs their removal, or the file system would do that in the time of the next case.
func (t *trial) close() (err error) {
	if t.run != nil {
		err = t.run.Close()
	}
	return errors.Join(err, os.RemoveAll(t.home), newdir.In(t.Dir, func(fsys mappedfile.FS) error { return fsys.SyncDir(".") }))
}

func (t *trial) finishRound(length time.Duration) {
	t.all.add(&t.round)
	t.rates = append(t.rates, t.run.result(&t.round).Rate)
	r := t.run.result(&t.all)
	r.Rate, r.Rates = tune.Median(t.rates), t.rates
	isLoose := t.setup.sync == rocketstore.SyncInterval
	switch {
	case t.left <= 0:
		r.Notes = append(r.Notes, "cut short: little free space")
	case !histogram.Enough(t.all.times.Count(), 0.99):
		r.Notes = append(r.Notes, "too short for p99: raise --each")
	case isLoose && length <= tune.FlushEvery:
		r.Notes = append(r.Notes, "too short to meet a sync: raise --each")
	}
	if isLoose && t.all.behind > tune.FlushEvery {
		r.Notes = append(r.Notes, fmt.Sprintf("the disk was %v behind", tune.Rounded(t.all.behind)))
	}
	logged := t.round.times.Count() * (t.run.Bytes + recordOverhead)
	if t.family.segments == 0 && strings.Contains(t.Name, "segment-size=") && logged < t.setup.segment {
		needed := time.Duration(float64(length) * float64(t.setup.segment) / float64(max(logged, 1)))
		r.Notes = append(r.Notes, fmt.Sprintf("filled no segment: raise --each above %v", needed.Truncate(time.Second)+time.Second))
	}
	t.result, t.run = r, nil
}
