package bench

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench/tune"
	"github.com/rocketstore/rocketstore/internal/text/words"
)

// Answer is a paragraph at the start of the default run.
type Answer struct {
	Heading string   `json:"heading"`
	Lines   []string `json:"lines"`
}

// Tunes reports whether the options fit [Runner.Run]. The tuning has one folder and one traffic, and chooses the way of writing itself.
func (o *Options) Tunes() bool {
	return !o.Compares() && !slices.ContainsFunc([]string{"write", "prealloc", "pages", "iodepth"}, func(name string) bool { return o.Values[name] != nil })
}

// Run is the default run. It measures durable puts beside the device and SyncInterval, then the full table if that is wanted.
// Then it compares settings, and measures latency at fixed rates with the advised ones. All times are multiples of Each, which
// is 300 ms by default. If ctx ends, Run returns the results so far together with the context's error.
func (r *Runner) Run(ctx context.Context, o *Options, fullTable bool) (*Report, error) {
	opts, unit := *o, cmp.Or(r.Each, 300*time.Millisecond)
	opts.Quick = true
	rep, space := newReport(&opts)
	defer rep.checkDevices()
	chosen, err := Select(&opts, "put")
	if err != nil {
		return rep, err
	}
	s := chosen[0].setup
	config := tune.Config{Goal: r.Goal, Dir: o.Dirs[0], Profile: s.ownTraffic(), SegmentSize: s.segment, Unit: unit, Progress: r.Progress}
	config.Sync = s.sync
	if o.Values["writers"] != nil {
		config.Writers = s.writers
	}
	if err := config.Check(); err != nil {
		return rep, err
	}
	opening, err := r.newComparison(rep, openingCases(opts, int64(config.Profile.MeanBody())), space, 2*unit, 3)
	if err != nil {
		return rep, err
	}
	var table []*comparison
	if fullTable {
		table, err = r.plan(rep, &opts, space, nil)
	}
	if err != nil {
		return rep, err
	}
	r.announce("durable puts, then settings and fixed rates", append(table, opening), config.Length())
	if err := rep.measure(ctx, []*comparison{opening}, false); err != nil {
		return rep, err
	}
	rep.answer()
	if fullTable {
		rep.Results = nil
		if err := rep.measure(ctx, table, false); err != nil {
			return rep, err
		}
	}
	tuning, err := tune.Run(ctx, config)
	if err == nil {
		rep.Tuning, rep.Warnings = tuning, append(rep.Warnings, tuning.Warnings...)
	}
	return rep, err
}

// openingCases returns durable puts, the device's limit for them, and puts that do not wait for the fewest and the most writers.
func openingCases(o Options, body int64) []Case {
	writers := o.Values["writers"]
	if writers == nil {
		writers = []any{int64(1), int64(16), int64(256)}
	}
	with := func(kind string, values Values) []Case {
		own := o
		own.Values = Values{}
		maps.Copy(own.Values, o.Values)
		maps.Copy(own.Values, values)
		cases, _ := choose(&own, kind) // a short name, and few values
		return slices.DeleteFunc(cases, func(c Case) bool { return c.Values["writers"] == nil })
	}
	return slices.Concat(
		with("put", Values{"sync": {"group"}, "writers": writers}),
		with("device", Values{"body": {max(body, 1)}, "writers": writers, "segment-size": nil}),
		with("put", Values{"sync": {"interval"}, "writers": slices.Compact([]any{writers[0], writers[len(writers)-1]})}),
	)
}

// answer puts the results of openingCases into words.
func (r *Report) answer() {
	find := func(kind string, sync rocketstore.SyncPolicy, writers int) Result {
		for _, x := range r.Results {
			if x.family.kind == kind && x.setup.sync == sync && x.setup.writers == writers {
				return x
			}
		}
		return Result{}
	}
	first := r.Results[0]
	durable := Answer{"Durable puts", []string{fmt.Sprintf(
		"A put of the default store waits for the disk. These had bodies of %d bytes, in segments of %s.", first.Bytes, shortSize(first.setup.segment))}}
	loose := Answer{Heading: "SyncInterval instead"}
	for _, x := range r.Results {
		if x.family.kind != "put" {
			continue
		}
		text := fmt.Sprintf("%s: %s, p50 %s, p99 %s.", words.Count(int64(x.setup.writers), "writer"), tune.PerSecond(x.Rate), tune.Percentile(x.P50), tune.Percentile(x.P99))
		if x.setup.sync == rocketstore.SyncInterval {
			gain := x.Rate / find("put", rocketstore.SyncGroup, x.setup.writers).Rate
			loose.Lines = append(loose.Lines, fmt.Sprintf("%s That is %s times the durable rate.", text, digits(gain)))
			continue
		}
		if limit := find("device", rocketstore.SyncGroup, x.setup.writers).Rate; limit > 0 {
			text += fmt.Sprintf(" That is %.0f %% of the %s that the device allows.", 100*x.Rate/limit, tune.PerSecond(limit))
		}
		durable.Lines = append(durable.Lines, text)
	}
	loose.Lines = append(loose.Lines,
		fmt.Sprintf("The risk: a power cut or a crash of the kernel loses the acknowledged puts of the last %v,", tune.FlushEvery),
		"or more while the disk is behind. A killed process loses none.")
	r.Answers = []Answer{durable, loose}
}
