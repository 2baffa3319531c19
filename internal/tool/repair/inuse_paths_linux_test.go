package repair

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnotherStoreAtTheSamePathInAContainerIsNotOurs(t *testing.T) {
	dir, container := t.TempDir(), t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "commitlog"), 0o750))
	s, err := findStoreFiles(dir, nil)
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(filepath.Join(container, s.trees[0]), 0o750))
	for root, want := range map[string]bool{"/": true, container: false} {
		proc := t.TempDir()
		require.NoError(t, os.Mkdir(filepath.Join(proc, "fd"), 0o750))
		require.NoError(t, os.Symlink(root, filepath.Join(proc, "root")))
		require.NoError(t, os.WriteFile(filepath.Join(proc, "maps"), []byte("1000-2000 rw-s 00000000 fd:01 7   "+s.trees[0]+"/0\n"), 0o600))
		got, err := s.writtenBy(proc)
		require.NoError(t, err)
		require.Equal(t, want, got, root)
	}
}
