package forensics_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

func Example_summary() {
	var s finding.Summary // add the findings of Dir.Check
	s.Add(finding.Finding{Kind: finding.QueueBehind, Severity: finding.Warning})
	s.Add(finding.Finding{Kind: finding.WrongUnit, Severity: finding.Error})
	for _, p := range s.Problems(remedy.Store{Dir: "store"}) {
		fmt.Println(p.Todo)
	}
	// Output:
	// stop the broker and run "storectl repair store"
	// stop the broker and run "storectl repair store"
}

// A record with a damaged physical offset that good records follow is damage, not a leftover of a cut.
func TestTheAdviceForAWrongPlaceInTheMiddleIsThatOfDamage(t *testing.T) {
	h := planted.New(t, golden.Unpack(t, store49))
	h.Put64(log0, h.Record(normal, 3)+28, 99)
	var stats checker.Stats
	n := 0
	for _, f := range check(t, open(t, h.Dir), checker.Options{Stats: &stats}) {
		if f.Kind == finding.BadPlace {
			n++
			means, todo := f.Advice(remedy.Store{})
			require.NotContains(t, means, "left over")
			require.Contains(t, todo, "repair DIR --accept-loss")
		}
	}
	require.Equal(t, 1, n)
	require.EqualValues(t, 1, stats.PassedOver)
}

// An unusable checkpoint is rebuilt, not restored.
func TestTheAdviceForACheckpointIsToMakeItAgain(t *testing.T) {
	for name, do := range map[string]func(*harm){
		"empty":  func(h *harm) { h.Cut("checkpoint", 0) },
		"cut":    func(h *harm) { h.Cut("checkpoint", 512) },
		"beyond": func(h *harm) { h.Put64("checkpoint", 0, 1<<42) },
	} {
		t.Run(name, func(t *testing.T) {
			h := planted.New(t, golden.Unpack(t, store49))
			do(h)
			n := 0
			for _, f := range check(t, open(t, h.Dir), checker.Options{}) {
				if f.File == "checkpoint" {
					n++
					_, todo := f.Advice(remedy.Store{})
					require.Contains(t, todo, `"storectl repair DIR"`)
					require.Equal(t, remedy.RebuildCheckpoint, f.Action())
					require.NotContains(t, todo, "replica")
				}
			}
			require.Positive(t, n)
		})
	}
}

// A store that was killed before its first dispatch is healthy.
func TestQueuesThatAKilledBrokerHasNotMadeAreNoFault(t *testing.T) {
	h := planted.New(t, golden.Unpack(t, "rocketmq-4.9.7/abort"))
	for _, name := range []string{"consumequeue", "index", "checkpoint", "config/consumerOffset.json", "config/consumerOffset.json.bak"} {
		h.Remove(name)
	}
	all := check(t, open(t, h.Dir), checker.Options{})
	require.Equal(t, map[finding.Kind]int{finding.WrongRestart: 1}, countKinds(all), "without its progress, RocketMQ repeats a commit: %v", all)
	h.Remove("abort")
	require.Positive(t, countKinds(check(t, open(t, h.Dir), checker.Options{}))[finding.MissingQueue])
}

func TestUnreadableRocksDBQueuesAreAnErrorWithAdvice(t *testing.T) {
	h := planted.New(t, golden.UnpackMode(t, "rocksdb-5.3.3"))
	h.Remove("consumequeue/MANIFEST-000005")
	var todo string
	for f, err := range checker.Run(t.Context(), open(t, h.Dir), checker.Options{}) {
		if err != nil {
			require.ErrorContains(t, err, "MANIFEST-000005")
		}
		if f.Kind == finding.NotRead && f.Severity == finding.Error {
			_, todo = f.Advice(remedy.Store{})
		}
	}
	require.Contains(t, todo, "restore the folder")
}
