package faultfs_test

import (
	"io/fs"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestNamesWithoutCaseKeepTheirFirstSpelling(t *testing.T) {
	m := faultfs.WithRules(memfs.New(), faultfs.Rules{IgnoreCase: true})
	require.NoError(t, m.MkdirAll("Orders/0", 0o750))
	require.NoError(t, m.MkdirAll("orders/1", 0o750))
	top, err := m.ReadDir(".")
	require.NoError(t, err)
	require.Len(t, top, 1)
	require.Equal(t, "Orders", top[0].Name())
	inner, err := m.ReadDir("ORDERS")
	require.NoError(t, err)
	require.Len(t, inner, 2)
}

func TestWindowsNamesAreRefused(t *testing.T) {
	m := faultfs.WithRules(memfs.New(), faultfs.Rules{WindowsNames: true})
	for _, name := range []string{"a|b", "x/NUL/y", "nul.txt", "Com1", "LPT²", "a:b", "a.", "a ", "a*"} {
		require.ErrorIs(t, m.MkdirAll(name, 0o750), fs.ErrInvalid, name)
	}
	for _, name := range []string{".", "NULL", "COM", "COM10", "%DLQ%NUL", "a.b", ".a", "a b"} {
		require.NoError(t, m.MkdirAll(name, 0o750), name)
	}
}

func TestAnOpenOrMappedFileIsPinned(t *testing.T) {
	files := memfs.New()
	require.NoError(t, files.WriteFile("d/f", make([]byte, 100)))
	require.NoError(t, files.WriteFile("d/f2", nil))
	m := faultfs.WithRules(files, faultfs.Rules{PinOpenFiles: true})
	requirePinned := func() {
		other, err := m.OpenFile("d/f", os.O_RDWR, 0)
		require.NoError(t, err)
		require.ErrorIs(t, other.Truncate(50), inuse.Err)
		require.NoError(t, other.Close())
		for _, err := range []error{m.Remove("d/f"), m.Rename("d/f", "g"), m.Rename("d/f2", "d/f"), m.Rename("d", "e")} {
			require.ErrorIs(t, err, inuse.Err)
		}
	}
	f, err := m.OpenFile("d/f", os.O_RDWR, 0)
	require.NoError(t, err)
	require.NoError(t, f.Truncate(90))
	requirePinned()
	mapping, err := f.Map(10, mappedfile.ReadOnly)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	requirePinned()
	require.NoError(t, mapping.Unmap())
	require.NoError(t, m.Rename("d/f2", "d/f"))
	require.NoError(t, m.Remove("d/f"))
}
