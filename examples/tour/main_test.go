package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) {
	if os.Getenv("TOUR_MAIN") != "" {
		main()
		return
	}
	m.Run()
}

// tour runs main in a process of its own, with a temporary directory that must stay empty.
func tour(t *testing.T) *exec.Cmd {
	self, err := os.Executable()
	require.NoError(t, err)
	temp := t.TempDir()
	t.Cleanup(func() {
		left, err := os.ReadDir(temp)
		require.NoError(t, err)
		require.Empty(t, left)
	})
	cmd := exec.CommandContext(t.Context(), self)
	cmd.Env = append(os.Environ(), "TOUR_MAIN=1", "TMPDIR="+temp, "TMP="+temp)
	return cmd
}

// In output.txt, a question mark stands for one digit of a time.
func TestTheTourPrintsItsStoryAndLeavesNothingBehind(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("testdata", "output.txt"))
	require.NoError(t, err)
	want := string(text)
	if runtime.GOOS == "windows" {
		want = strings.Replace(want, "signal: killed", "exit status 1", 1)
	}
	printed, err := tour(t).CombinedOutput()
	require.NoError(t, err, string(printed))
	for i := range min(len(want), len(printed)) {
		if want[i] == '?' && strings.IndexByte("0123456789abcdef", printed[i]) >= 0 {
			printed[i] = '?'
		}
	}
	require.Equal(t, want, string(printed))
	require.LessOrEqual(t, strings.Count(want, "\n"), 2*40, "the output must fit two screens")
	require.NotRegexp(t, `.{81}`, want, "a line must fit the screen")
}

// That happens with "go run ./examples/tour | head".
func TestTheTourLeavesNothingBehindIfNobodyReadsIt(t *testing.T) {
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer writer.Close()
	require.NoError(t, reader.Close())
	cmd := tour(t)
	cmd.Stdout = writer
	require.NoError(t, cmd.Start())
	_ = cmd.Wait() // the tour may stop early or finish
	require.True(t, cmd.ProcessState.Exited(), "a signal has ended the tour: %v", cmd.ProcessState)
}
