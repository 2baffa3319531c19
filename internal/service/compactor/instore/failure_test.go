package instore_test

import (
	"errors"
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/grouptest"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// failToOpen requires that opening fails while one kind of call fails for the paths with a prefix.
func (m *member) failToOpen(op faultfs.Op, prefix string) {
	fsys := faultfs.On(m.fsys, op, func(c faultfs.Call) error {
		if strings.HasPrefix(c.Name, prefix) {
			return syscall.EIO
		}
		return c.Do()
	})
	_, err := grouptest.Open(m.t.Context(), "", small(fsys), m)
	require.ErrorIs(m.t, err, syscall.EIO)
}

func TestAFailedOpeningDoesNotHideLostFiles(t *testing.T) {
	m := newMember(t, 0)
	m.expire()
	m.kill()
	first := logOf(t, m.fsys).Files()[0]
	require.NoError(t, errors.Join(m.fsys.Remove(first.Log), m.fsys.Remove(first.Units)))

	m.failToOpen(faultfs.Open, compactor.WantedFile)
	m.open()
	require.True(t, m.Wants())
}

func TestAMemberThatCannotGoOnStillWantsFiles(t *testing.T) {
	m := newMember(t, 0)
	m.expire()
	m.kill()
	first := logOf(t, m.fsys).Files()[0]
	require.NoError(t, m.fsys.Rename(first.Units, path.Join(path.Dir(first.Log), "0-unfinished-round")))
	m.open()

	require.ErrorIs(t, m.Complete(), mappedfile.ErrCorrupt)
	wanted, err := safefile.Exists(m.fsys, compactor.WantedFile)
	require.NoError(t, err)
	require.True(t, wanted)
}

// Only the damage tells the next opening that the index of keys may be wrong.
func TestATornCopyStaysUntilItsIndexIsGone(t *testing.T) {
	m := newMember(t, 0)
	m.compact()
	m.kill()
	files := logOf(t, m.fsys).Files()
	torn := files[len(files)-1]
	m.change(torn.Log, func(f mappedfile.File) error {
		_, err := f.WriteAt([]byte{1}, 150) // in the first body
		return err
	})
	damage := func() (err error) {
		require.NoError(t, logOf(t, m.fsys).Scan(torn.First, torn.First+1, 1, func(e *compactlog.Entry) bool {
			err = e.Err
			return false
		}))
		return err
	}

	m.failToOpen(faultfs.Remove, path.Join(compactlog.OwnRoot, "K/0/keys"))
	require.ErrorIs(t, damage(), mappedfile.ErrCorrupt)
	m.open()
	require.NoError(t, damage())
}
