package derive_test

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// Until the rename is durable, a power cut can give the file its old name back. It must not be an empty .bak then.
func TestABackupIsNotEmptiedBeforeItsRenameIsDurable(t *testing.T) {
	fsys := memfs.New()
	table := &config.DelayOffsets{}
	require.NoError(t, config.Save(fsys, table))
	require.NoError(t, fsys.WriteFile(table.File()+".bak", []byte("{}")))
	var failure error = syscall.EIO
	require.False(t, derive.ReuseBackup(faultfs.On(fsys, faultfs.SyncDir, faultfs.Fail(&failure)), layout.Abort))
	content := make([]byte, 2)
	require.NoError(t, derive.ReadPadded(fsys, layout.Abort, content, 0))
	require.Equal(t, "{}", string(content))
}
