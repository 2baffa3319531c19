package snapshot

import (
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// The journal of a resumed snapshot lists the file as finished until it is withdrawn.
func TestAFileThatCannotBeWithdrawnStays(t *testing.T) {
	d := &Dir{Path: t.TempDir(), Withdraw: func(string) error { return syscall.EIO }}
	require.NoError(t, os.WriteFile(d.File("checkpoint"), []byte("from an earlier run"), 0o600))
	_, err := d.prepare("checkpoint")
	require.ErrorIs(t, err, syscall.EIO)
	require.FileExists(t, d.File("checkpoint"))
}
