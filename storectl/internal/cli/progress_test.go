package cli

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
)

// The progress bar of recovery restarts with each phase and is cleared at the end.
func TestProgressOfRecoveryIsShown(t *testing.T) {
	var stderr bytes.Buffer
	a := New(&bytes.Buffer{}, &stderr)
	var o rocketstore.Options
	bar := WatchRecovery(a, &o)
	o.Recovery.Progress("check", 1<<20, 4<<20)
	require.Empty(t, stderr.String(), "no terminal")
	bar.on = true
	o.Recovery.Progress("check", 1<<20, 4<<20)
	require.Contains(t, stderr.String(), " 25%")
	before := bar.bar
	o.Recovery.Progress("replay", 1, 2)
	require.NotSame(t, before, bar.bar)
	require.Contains(t, stderr.String(), " 50%")
	bar.Clear()
	require.Regexp(t, "\x1b\\[2?K\r?$", stderr.String())
}
