//go:build unix

package day_test

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

// settingsVariable makes the test below run as one service.
const settingsVariable = "ROCKETSTORE_DAY_SERVICE"

func TestEachProgramIsRightWithRealSignals(t *testing.T) {
	longtest.Only(t)
	if text := os.Getenv(settingsVariable); text != "" {
		var set settings
		require.NoError(t, json.Unmarshal([]byte(text), &set))
		ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM) // a second signal must not kill the process
		serve(ctx, t, set, nil, os.Stdin, os.Stdout)
		return
	}
	self, name := os.Args[0], t.Name()
	eachPair(t, func(t *testing.T, p program, e event) {
		dir := filepath.Join(t.TempDir(), "store")
		d := &day{T: t, program: p, calm: 300 * time.Millisecond}
		d.spawn = func(set settings, in io.Reader, out io.Writer) (sigterm func(), wait func() error) {
			set.Dir = dir
			text, err := json.Marshal(set)
			require.NoError(t, err)
			child := exec.CommandContext(t.Context(), self, "-test.run=^"+name+"$")
			child.Env = append(os.Environ(), settingsVariable+"="+string(text))
			child.Stdout, child.Stderr = out, t.Output()
			commands, err := child.StdinPipe() // Wait would otherwise wait for the next command
			require.NoError(t, err)
			require.NoError(t, child.Start())
			go func() { _, _ = io.Copy(commands, in) }()                            // a lost command shows as a missing answer
			return func() { _ = child.Process.Signal(syscall.SIGTERM) }, child.Wait // it may have ended already
		}
		d.live(e)
	})
}
