package mappedfile

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// descriptorsBelow counts the open files of the process inside a directory.
func descriptorsBelow(t *testing.T, dir string) (n int) {
	t.Helper()
	open, err := filepath.Glob("/proc/self/fd/*")
	require.NoError(t, err)
	for _, link := range open {
		if name, _ := os.Readlink(link); strings.HasPrefix(name, dir+"/") {
			n++
		}
	}
	return n
}

func TestMoreQueuesAreMappedThanFilesStayOpen(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	fsys, err := OpenDir(dir, nil)
	require.NoError(t, err)
	defer fsys.(io.Closer).Close()
	budget := NewBudget(4)
	budget.process = &processPools{mappings: pool{max: 100}, files: pool{max: 1}}
	page := bytes.Repeat([]byte{7}, PageSize)
	for i := range 6 {
		q, err := Open(fsys, strconv.Itoa(i), &Options{SegmentSize: 2 * PageSize, Step: PageSize, Many: true, Budget: budget})
		require.NoError(t, err)
		defer q.Close()
		name := filepath.Join(dir, q.pathOf(0))
		_, err = q.Append(page)
		require.NoError(t, err)
		// Reserving the next blocks opens the file again. A new link must not separate it from its mapping.
		require.NoError(t, os.Link(name, name+".link"))
		_, err = q.Append(page)
		require.NoError(t, err)
		require.NoError(t, q.Sync(0))
		stored, err := os.ReadFile(name)
		require.NoError(t, err)
		require.Equal(t, bytes.Repeat(page, 2), stored)
	}
	require.Equal(t, 4, budget.Mapped())
	require.Equal(t, 1, descriptorsBelow(t, dir))
}
