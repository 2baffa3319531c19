package simulation

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
)

// notDrawn lists the methods and options that the simulation leaves out, by reason.
var notDrawn = map[string][]string{
	"they only report figures": {
		"Store.Backlog", "Store.CheckStats", "Store.DelayLevels", "Store.IndexEnd", "Store.StateTableInfo", "StateMachine.DiskSpace", "StateMachine.Progress",
	},
	"they need real directories":          {"Options.LogDirs", "Options.ReadOnlyLogDirs"},
	"it has one writer at a time":         {"Options.LockWait"},
	"only RocketMQ writes tiered storage": {"Options.TieredDir", "Retention.IgnoreUploads"},
	"only a follower in a group calls it": {"StateMachine.Expire", "StateMachine.SetOffsets"},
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
		new(rocketstore.Store), new(rocketstore.StateMachine), new(rocketstore.Cursor), new(rocketstore.Batch), new(rocketstore.ConsumerGroup),
	} {
		for m := range reflect.TypeOf(v).Methods() {
			look(reflect.TypeOf(v).Elem(), m.Name, `\b(store|s|machine|c|g|draft|\))\.`+m.Name+`\b`)
		}
	}
	for _, v := range []any{rocketstore.Options{}, rocketstore.Retention{}, rocketstore.Checks{}, rocketstore.Compaction{}, rocketstore.ExpireOptions{}} {
		for f := range reflect.TypeOf(v).Fields() {
			if f.IsExported() {
				look(reflect.TypeOf(v), f.Name, `\b(`+f.Name+`:|[or]\.`+f.Name+`\b.* = )`)
			}
		}
	}
	require.Empty(t, missing, "add these to the simulation")
}
