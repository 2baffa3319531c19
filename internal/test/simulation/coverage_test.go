package simulation

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/workqueue"
)

// notDrawn lists the methods and options that the simulation leaves out, by reason.
var notDrawn = map[string][]string{
	"they need real directories":          {"Options.LogDirs", "Options.ReadOnlyLogDirs"},
	"it has one writer at a time":         {"Options.LockWait"},
	"only RocketMQ writes tiered storage": {"Options.TieredDir", "Retention.IgnoreUploads"},
	"Receive and Filter do their work":    {"Queue.Jobs", "Options.Selector"},
	"package grouptest sets it":           {"Options.Wiring"},
}

func TestEveryMethodAndOptionIsDrawn(t *testing.T) {
	var source strings.Builder
	for _, name := range must(filepath.Glob("*_test.go")) {
		if name != "coverage_test.go" {
			source.Write(must(os.ReadFile(name)))
		}
	}
	excused := map[string]bool{}
	for _, names := range notDrawn {
		for _, name := range names {
			excused[name] = true
		}
	}
	var missing []string
	look := func(typ reflect.Type, name, pattern string) {
		drawn, use := false, regexp.MustCompile(pattern)
		for line := range strings.Lines(source.String()) {
			drawn = drawn || strings.Contains(line, name) && use.MatchString(line)
		}
		if name = typ.Name() + "." + name; !excused[name] && !drawn {
			missing = append(missing, name)
		}
	}
	for _, v := range []any{
		new(rocketstore.Store), new(rocketstore.Cursor), new(rocketstore.Batch), new(rocketstore.ConsumerGroup),
	} {
		for m := range reflect.TypeOf(v).Methods() {
			look(reflect.TypeOf(v).Elem(), m.Name, `\b(store|s|machine|c|g|draft|\))\.`+m.Name+`\b`)
		}
	}
	for name := range strings.FieldsSeq("AppendRaw LimitDispatch DropQueue PutEach Lead Restore SetDelay Records MessageAt RawAt") {
		look(reflect.TypeFor[assembly.Store](), name, `\.`+name+`\b`)
	}
	for _, v := range []any{rocketstore.Options{}, rocketstore.Retention{}, rocketstore.Checks{}, rocketstore.Compaction{}, rocketstore.ExpireOptions{}} {
		for _, f := range reflect.VisibleFields(reflect.TypeOf(v)) {
			if f.IsExported() && !f.Anonymous {
				look(reflect.TypeOf(v), f.Name, `\b(`+f.Name+`:|[or]\.`+f.Name+`\b.* = )`)
			}
		}
	}
	for m := range reflect.TypeFor[*workqueue.Queue]().Methods() {
		look(reflect.TypeFor[workqueue.Queue](), m.Name, `(\bq|\.queue|\.local\(\))\.`+m.Name+`\b`)
	}
	for _, v := range []any{workqueue.Options{}, workqueue.PutOptions{}, workqueue.LeaseOptions{}} {
		for f := range reflect.TypeOf(v).Fields() {
			look(reflect.TypeOf(v), f.Name, `\b`+f.Name+`(:|\b.* = )`)
		}
	}
	require.Empty(t, missing, "add these to the simulation")
}

// An operation gives up if the store is not fit for it. So only the traces show that its cases are reached.
func TestEveryCaseOfTheEndsIsReached(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	requireTraces(t, 2, slices.Concat(
		combine([]string{"far true", "far false"}, ", queue exists ", []string{"true", "false"}),
		combine([]string{"set"}, " by ", []string{"SetConsumerOffset", "a batch", "an edit of the file: clean true", "an edit of the file: clean false"}),
		combine([]string{"past the end", "is lost"}, " after ", []string{"a clean stop", "a kill", "a power cut"}),
		combine([]string{"the first file", "a middle file", "of a queue", "of a topic", "of all queues"}, " is ", []string{"lost"}),
		combine([]string{"promoted at once", "promoted after Close", "promoted after a kill"}, ": ahead ", []string{"true"}),
		[]string{
			"hold true, offset kept true", "hold false, offset kept true", "hold false, offset kept false", "a read-only store finds the offset",
			"the opening may meet a fault", "the opening finds a full disk", "idle true",
		},
	))
}

func TestEveryCaseOfAFullStoreIsReached(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	requireTraces(t, 1, slices.Concat(
		combine([]string{"follow-up: full true"}, ", refused ", []string{"true", "false"}),
		combine([]string{"all jobs are finished: full true"}, ", kept files ", []string{"true", "false"}),
		[]string{"puts work again: full true", "may expire true", "within the bound of MaxDisk", "a group has not finished (Orders@", "set aside for the retries"},
	))
}

// requireTraces runs the seeds from 1 on, some apart, until their traces have shown some phrases.
func requireTraces(t *testing.T, stride uint64, missing []string) {
	for seed := uint64(1); seed < 100*stride && len(missing) > 0; seed += stride {
		trace, v := run(t, seed, drawHistory(seed), nil)
		require.Nil(t, v, "seed %d", seed)
		text := strings.Join(trace, "\n")
		missing = slices.DeleteFunc(missing, func(phrase string) bool { return strings.Contains(text, phrase) })
	}
	require.Empty(t, missing)
}

// combine joins each first part with each second part.
func combine(firsts []string, between string, seconds []string) (all []string) {
	for _, first := range firsts {
		for _, second := range seconds {
			all = append(all, first+between+second)
		}
	}
	return all
}
