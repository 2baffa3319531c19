package forensics_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// check returns all findings of a directory.
func check(t testing.TB, d *read.Dir, o checker.Options) []finding.Finding {
	t.Helper()
	var all []finding.Finding
	for f, err := range checker.Run(t.Context(), d, o) {
		require.NoError(t, err)
		all = append(all, f)
	}
	return all
}

// countKinds counts findings of severity warning and error by kind.
func countKinds(all []finding.Finding) map[finding.Kind]int {
	n := map[finding.Kind]int{}
	for _, f := range all {
		if f.Severity != finding.Info {
			n[f.Kind]++
		}
	}
	return n
}

// known counts the expected findings of the golden stores by kind. The other stores are healthy. The rebuilt 3.1.4
// stores show that version's recovery bugs: renumbered transactions, forgotten outcomes and lost keys.
func known() map[string]map[finding.Kind]int {
	rebuilt := func(renumbered, state, missing int) map[finding.Kind]int {
		m := map[finding.Kind]int{finding.MissingKeys: 1}
		for k, n := range map[finding.Kind]int{finding.Renumbered: renumbered, finding.StateBehind: state, finding.MissingState: missing} {
			if n > 0 {
				m[k] = n
			}
		}
		return m
	}
	return map[string]map[finding.Kind]int{
		"rocketmq-3.1.4/abort":                        {finding.WrongRestart: 2},
		"rocketmq-3.1.4/abort-lag":                    {finding.WrongRestart: 2, finding.WrongDelay: 1},
		"rocketmq-3.1.4/abort-torn":                   {finding.BadSize: 1, finding.StateBehind: 1},
		"rocketmq-3.1.4/abort-torn-props":             {finding.WrongUnit: 1},
		"rocketmq-3.1.4/abort-torn-topic":             {finding.BadSize: 1, finding.StateBehind: 1},
		"rocketmq-3.1.4/missing-statetable":           {finding.MissingState: 10},
		"rocketmq-3.1.4/missing-statetable-continued": {finding.MissingState: 8},
		"rocketmq-3.1.4/prepared-nogroup":             {finding.Renumbered: 1},
		"rocketmq-3.1.4/rebuilt":                      rebuilt(15, 13, 8),
		"rocketmq-3.1.4/rebuilt-continued":            rebuilt(10, 2, 0),
		"rocketmq-3.1.4/rebuilt-oneredo":              rebuilt(10, 0, 0),
		"rocketmq-3.1.4/torn-prepared":                {finding.BadSize: 1, finding.CheckpointBeyond: 2},
		"rocketmq-3.1.4/torn-prepared-twice":          {finding.WrongRedo: 1},
		"rocketmq-4.9.7/abort-badcrc":                 {finding.BadCRC: 1},
		"rocketmq-4.9.7/abort-short":                  {finding.ShortSegment: 1, finding.BadSize: 1},
		"rocketmq-4.9.7/abort-torn":                   {finding.BadSize: 1},
		"rocketmq-4.9.7/missing-cq":                   {finding.MissingQueue: 20},
		"rocketmq-4.9.7/missing-cq-abort":             {finding.MissingQueue: 20},
		"rocketmq-4.9.7/missing-index":                {finding.IndexBehind: 1},
		"rocketmq-4.9.7/missing-index-abort":          {finding.IndexBehind: 1},
		"rocketmq-5.3.3/missing-index":                {finding.IndexBehind: 1},
		"rocketmq-5.3.3/missing-index-abort":          {finding.IndexBehind: 1},
		"rocketmq-5.3.3/abort-badcrc":                 {finding.BadCRC: 1},
		"rocketmq-5.3.3/abort-short":                  {finding.ShortSegment: 1, finding.BadSize: 1, finding.CheckpointBeyond: 1},
		"rocketmq-5.3.3/abort-torn":                   {finding.BadSize: 1, finding.CheckpointBeyond: 1},
		"rocketmq-5.3.3/missing-cq":                   {finding.MissingQueue: 20},
		"rocketmq-5.3.3/missing-cq-abort":             {finding.MissingQueue: 20},
	}
}

// Check reports only the known problems and writes nothing.
func TestCheckFindsNothingWrongInGoldenStoresThatAreWhole(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, name := range golden.Names() {
		t.Run(name, func(t *testing.T) {
			dir, want := golden.Unpack(t, name), known()[name]
			before := golden.Snapshot(t, dir)
			var stats checker.Stats
			all := check(t, open(t, dir), checker.Options{Stats: &stats})
			require.Equal(t, before, golden.Snapshot(t, dir))
			if want == nil {
				want = map[finding.Kind]int{}
			}
			require.Equal(t, want, countKinds(all), "%v", all)

			e := golden.Load(t, name)
			require.Equal(t, int64(len(listed(e))), stats.Records)
			require.Equal(t, e.Abort(), !stats.Clean)
			for _, f := range all {
				means, todo := f.Advice(remedy.Store{})
				require.NotEmpty(t, means, f.Kind)
				require.NotEmpty(t, todo, f.Kind)
			}
		})
	}
}

func TestCheckOfStoresThatTheRealProgramRecovered(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	// After a crash, RocketMQ rebuilds only part of the index and leaves bad records past the end. It rebuilds only the
	// tail of a missing queue, and 4.9 loses the delivery times there.
	left := map[string]map[finding.Kind]int{
		"rocketmq-4.9.7/abort":               {finding.MissingKeys: 1},
		"rocketmq-4.9.7/abort-badcrc":        {finding.MissingKeys: 1, finding.BadCRC: 1, finding.IndexBehind: 1},
		"rocketmq-4.9.7/abort-cqbehind":      {finding.MissingKeys: 1},
		"rocketmq-4.9.7/abort-torn":          {finding.MissingKeys: 1, finding.BadSize: 1},
		"rocketmq-4.9.7/missing-index":       {finding.IndexBehind: 1},
		"rocketmq-5.3.3/missing-index":       {finding.IndexBehind: 1},
		"rocketmq-4.9.7/missing-index-abort": {finding.MissingKeys: 1},
		"rocketmq-5.3.3/missing-index-abort": {finding.MissingKeys: 1},
		"rocketmq-4.9.7/missing-cq-abort":    {finding.MissingKeys: 1, finding.MissingQueue: 6, finding.MissingUnits: 5, finding.WrongTime: 13},
		"rocketmq-5.3.3/abort-badcrc":        {finding.BadCRC: 1, finding.IndexBehind: 1},
		"rocketmq-5.3.3/abort-torn":          {finding.BadSize: 1},
		"rocketmq-5.3.3/missing-cq-abort":    {finding.MissingQueue: 6, finding.MissingUnits: 5},
	}
	for _, name := range golden.Names("4.9.7", "5.3.3") {
		base := filepath.Base(name)
		if !strings.HasPrefix(base, "abort") && !strings.HasPrefix(base, "missing") || base == "abort-short" {
			continue // never reopened, or refused
		}
		t.Run(name, func(t *testing.T) {
			var want reopened
			require.NoError(t, json.Unmarshal(golden.Load(t, name).Raw("opened"), &want))
			dir := golden.Unpack(t, name)
			overlay(t, dir, golden.Unpack(t, name+".reopened"), &want)
			expect := left[name]
			if expect == nil {
				expect = map[finding.Kind]int{}
			}
			require.Equal(t, expect, countKinds(check(t, open(t, dir), checker.Options{})))
		})
	}
}

// Each case yields exactly its expected warnings and errors.
func TestCheckOfCases(t *testing.T) {
	const queue, log0 = "consumequeue/TopicA/0/00000000000000000000", "commitlog/00000000000000000000"
	more := map[string][]string{
		"checkpoint-empty-file":     {"queue without files|consumequeue/TopicA/0|0", "damaged file|checkpoint|0"},
		"clean-exit-queue-behind":   {"queue behind the log|" + queue + "|120"},
		"config-json-nul":           {"damaged file|config/topics.json|106", "empty commit log|commitlog|0", "backup used|config/consumerOffset.json|0", "damaged file|config/delayOffset.json|26", "stored offset beyond the end of its queue|config/consumerOffset.json|0", "stored offset beyond the end of its queue|config/consumerOffset.json|0"},
		"foreign-file-in-commitlog": {"foreign file|consumequeue/TopicA/.DS_Store|0", "foreign file|commitlog/.DS_Store|0", "foreign file|commitlog/00000000000000000000.bak|0", "foreign file|commitlog/the-bad-empty-file|0"},
		"ipv6-hosts":                {"queue without files|consumequeue/TopicA/0|0"},
		"log-gap-in-the-middle":     {"gap|commitlog/00000000000000008192|0", "checkpoint beyond the log|checkpoint|0", "checkpoint beyond the log|checkpoint|8"},
		"clock-went-back":           {"queue behind the log|consumequeue/TopicA/0/00000000000000000000|240"}, // RocketMQ would begin too late
		"offset-beyond-end":         {"stored offset beyond the end of its queue|config/consumerOffset.json|18"},
		"torn-tail-crc":             {"lengths do not add up|" + log0 + "|2604"},
		"transaction-redo-replay":   {"queue without files|consumequeue/TopicT/0|0"},
		"zero-byte-last-segment":    {"empty segment|commitlog/00000000000000004096|0"},
	}
	for _, name := range golden.Cases() {
		c := golden.LoadCase(t, name)
		if c.Store == "" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			var expect struct {
				Check []struct {
					Kind, File string
					Offset     int64
				}
			}
			require.NoError(t, json.Unmarshal(c.Expect, &expect))
			want := more[name]
			for _, f := range expect.Check {
				want = append(want, fmt.Sprintf("%s|%s|%d", f.Kind, f.File, f.Offset))
			}
			got := &collector{}
			for _, f := range check(t, open(t, c.Store), checker.Options{}) {
				if f.Severity != finding.Info {
					got.add(f)
				}
			}
			slices.Sort(want)
			have := got.brief()
			slices.Sort(have)
			require.Equal(t, want, have)
		})
	}
}
