package tune

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// everyAdvice yields all that can be advised.
func everyAdvice(yield func(Goal, Setting) bool) {
	for _, g := range []Goal{{Writers: 1}, {Writers: 1, Sync: rocketstore.SyncInterval}} {
		for _, s := range append(g.candidates(), Setting{}) {
			if !yield(g, s) {
				return
			}
		}
	}
}

func TestEveryLiteralCompilesToWhatWasMeasured(t *testing.T) {
	ostest.NeedGo(t)
	longtest.Only(t)
	const head = `package main
import ("fmt"; "time"; "github.com/rocketstore/rocketstore"; "github.com/rocketstore/rocketstore/mappedfile")
func main() {
`
	var body, want strings.Builder
	for g, s := range everyAdvice {
		fmt.Fprintf(&body, "fmt.Printf(%q, %s)\n", "%#v\n", strings.TrimSpace(g.texts(s).Options))
		fmt.Fprintf(&want, "%#v\n", g.options(s))
	}
	file := filepath.Join(t.TempDir(), "main.go")
	require.NoError(t, os.WriteFile(file, []byte(head+body.String()+"}\n"), 0o600))
	got, err := exec.CommandContext(t.Context(), "go", "run", file).CombinedOutput()
	require.NoError(t, err, "%s", got)
	require.Equal(t, want.String(), string(got))
}

func TestEveryConfLoadsToWhatWasMeasured(t *testing.T) {
	for g, s := range everyAdvice {
		for _, conf := range []string{g.texts(s).Broker, g.texts(s).RocketMQ} {
			want := g.options(s)
			if s.Field != "" && s.conf == "" {
				require.Contains(t, conf, "# "+s.Field+" has no ")
				want = g.options(Setting{})
			}
			o := broker.Options{Store: rocketstore.Options{Sync: 99}}
			ignored, err := o.SetProperties(conf)
			require.NoError(t, err)
			require.Empty(t, ignored)
			require.Equal(t, want, o.Store)
		}
	}
}

// The files hold the defaults of RocketMQ's own configuration classes.
func TestRocketMQHasEveryKey(t *testing.T) {
	for _, release := range []string{"4.9.7", "5.3.3"} {
		defaults, err := os.ReadFile("../../wire/settings/testdata/broker-" + release + ".properties")
		require.NoError(t, err)
		require.Contains(t, string(defaults), "\nflushCommitLogTimed=true", "else the interval is only an upper bound")
		for g, s := range everyAdvice {
			for line := range strings.Lines(g.texts(s).RocketMQ) {
				key, _, _ := strings.Cut(line, "=")
				if line[0] != '#' {
					require.Contains(t, string(defaults), "\n"+key+"=")
				}
			}
		}
	}
}

func TestNoAdviceCostsDurability(t *testing.T) {
	for g, s := range everyAdvice {
		o := g.options(s)
		require.Equal(t, g.Sync, o.Sync)
		require.LessOrEqual(t, o.FlushEvery, FlushEvery)
		require.False(t, o.Write == mappedfile.Staged && o.Sync == rocketstore.SyncInterval)
	}
}
