package config_test

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestOnlyAMembersDelayOffsetsHaveTheFence(t *testing.T) {
	dir := t.TempDir()
	fsys, err := mappedfile.OpenDir(dir, nil)
	require.NoError(t, err)
	defer fsys.(io.Closer).Close()
	// save loads the offsets, sets one, and reports which of the file and its backup have the fence.
	save := func(offset int64) (fenced []bool) {
		var d config.DelayOffsets
		notice, err := config.Load[mappedfile.File](fsys, &d)
		require.NoError(t, err)
		require.Nil(t, notice)
		d.Table.Set(1, offset)
		require.NoError(t, config.SaveChanges[mappedfile.File](fsys, &d))
		for _, name := range []string{d.File(), d.File() + ".bak"} {
			b, _ := os.ReadFile(filepath.Join(dir, name))
			values, _ := config.Values(name, b)
			require.NotContains(t, values, "memberOfGroup")
			fenced = append(fenced, strings.Contains(string(b), `"memberOfGroup":'`))
		}
		return fenced
	}
	require.Equal(t, []bool{false, false}, save(1))
	member := filepath.Join(dir, "raft", "member.json")
	require.NoError(t, os.Mkdir(filepath.Dir(member), 0o750))
	require.NoError(t, os.WriteFile(member, nil, 0o600))
	for _, offset := range []int64{1, 1, 2} {
		require.Equal(t, []bool{true, true}, save(offset))
	}
	require.NoError(t, os.Remove(member))
	require.False(t, save(2)[0])
}

// Once the file has the fence, no save adds it to the backup. So the file must not get it first.
func TestBackupGetsTheFenceAfterAFailedSave(t *testing.T) {
	disk := memfs.New()
	var d config.DelayOffsets
	backup := d.File() + ".bak"
	for offset := range int64(2) {
		d.Table.Set(1, offset)
		require.NoError(t, config.Save[mappedfile.File](disk, &d))
	}
	require.NoError(t, disk.WriteFile("raft/member.json", nil))
	failing := faultfs.On(disk, faultfs.Rename, func(c faultfs.Call) error {
		if c.NewName == backup {
			return syscall.EIO
		}
		return c.Do()
	})
	require.ErrorIs(t, config.Save[mappedfile.File](failing, &d), syscall.EIO)
	require.NoError(t, config.Save[mappedfile.File](disk, &d))
	require.Contains(t, golden.ReadFile(t, disk, d.File()), "memberOfGroup")
	require.Contains(t, golden.ReadFile(t, disk, backup), "memberOfGroup")
}
