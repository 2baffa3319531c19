package safefile_test

import (
	"io/fs"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestFileThatIsAlreadyGoneDoesNotEndRemoveAll(t *testing.T) {
	for _, failure := range []error{nil, syscall.EIO} {
		disk := memfs.New()
		require.NoError(t, disk.WriteFile("dir/a", nil))
		require.NoError(t, disk.WriteFile("dir/b", nil))
		fsys := faultfs.On(disk, faultfs.Remove, func(c faultfs.Call) error {
			switch {
			case c.Name == "dir/a":
				require.NoError(t, disk.Remove(c.Name)) // somebody else is faster
			case c.Name == "dir/b" && failure != nil:
				return failure
			}
			return c.Do()
		})
		require.ErrorIs(t, safefile.RemoveAll(fsys, "dir"), failure)
		if failure == nil {
			_, err := disk.ReadDir("dir")
			require.ErrorIs(t, err, fs.ErrNotExist)
		}
	}
}
