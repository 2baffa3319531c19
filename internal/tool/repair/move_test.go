package repair

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// If only the removal of the old name became durable, a power cut would leave the file without any name.
func TestARenameKeepsTheOldNameUntilTheNewOneIsDurable(t *testing.T) {
	disk := memfs.New()
	require.NoError(t, disk.MkdirAll("old", dirPerm))
	require.NoError(t, disk.WriteFile("old/file", []byte("the only copy")))
	var synced []string
	fsys := faultfs.On(disk, faultfs.SyncDir, func(c faultfs.Call) error {
		if c.Name == "new" {
			return syscall.EIO
		}
		synced = append(synced, c.Name)
		return c.Do()
	})
	require.ErrorIs(t, rename(fsys, "old/file", "new/file"), syscall.EIO)
	require.NotContains(t, synced, "old")
}
