package resume_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
)

// After an interrupted move, the next run takes every entry of the target for a part of the store. A Publish that has failed
// before the move must not look like that.
func TestAPublishThatFailsBeforeItsMoveLeavesOtherFilesAlone(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "store")
	target, err := resume.OpenImport(dir, &rocketstore.Options{})
	require.NoError(t, err)
	require.ErrorIs(t, target.Publish(), fs.ErrNotExist) // the result has no marker
	require.NoError(t, target.Close())

	other := filepath.Join(dir, "letter.txt")
	require.NoError(t, os.WriteFile(other, []byte("not a part of the store"), 0o600))
	_, err = resume.OpenImport(dir, &rocketstore.Options{})
	require.FileExists(t, other)
	require.ErrorContains(t, err, "not empty")
}
