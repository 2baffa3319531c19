package mappedfile_test

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/rocketstore/rocketstore/mappedfile"
)

func TestTotalAndReservedMakeTheSizeOfTheDisk(t *testing.T) {
	fsys, err := mappedfile.OpenDir(".", &mappedfile.DirOptions{ReadOnly: true})
	require.NoError(t, err)
	defer fsys.(io.Closer).Close()
	u, err := mappedfile.DiskUsage(fsys)
	require.NoError(t, err)
	var st unix.Statfs_t
	require.NoError(t, unix.Statfs(".", &st))
	require.InEpsilon(t, st.Blocks*uint64(st.Frsize), u.Total+u.Reserved, 0.001) // the size varies on ZFS
}
