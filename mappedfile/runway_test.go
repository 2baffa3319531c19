//go:build unix

package mappedfile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile"
)

const runwaySegment = 64 * page

// onRunway runs a test with a queue whose next short append only has to copy, into its second segment.
func onRunway(t *testing.T, test func(t *testing.T, q *mappedfile.Queue, file string)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		q := open(t, openDir(t, dir), "log", populated(runwaySegment, 16*page))
		for _, s := range []string{strings.Repeat("x", runwaySegment), "a", "b"} {
			put(t, q, s)
			synctest.Wait()
		}
		test(t, q, filepath.Join(dir, "log", seg(runwaySegment)))
	})
}

func TestAppendsToPreparedPagesFollowChangesOfTheQueue(t *testing.T) {
	for name, change := range map[string]func(q *mappedfile.Queue) error{
		"none":           func(*mappedfile.Queue) error { return nil },
		"unmapped":       func(q *mappedfile.Queue) error { q.Evict(runwaySegment); return nil },
		"filled":         func(q *mappedfile.Queue) error { return q.Fill(nil) },
		"cut":            func(q *mappedfile.Queue) error { return q.TruncateAfter(10) },
		"file replaced":  func(q *mappedfile.Queue) error { return q.TruncateLive(runwaySegment + 1) },
		"an earlier end": func(q *mappedfile.Queue) error { return q.SetEnd(10) },
	} {
		t.Run(name, func(t *testing.T) {
			onRunway(t, func(t *testing.T, q *mappedfile.Queue, _ string) {
				require.NoError(t, change(q))
				off, got := put(t, q, "next"), make([]byte, 4)
				require.NoError(t, q.ReadAt(got, off))
				require.Equal(t, "next", string(got))
			})
		})
	}
}

func TestAnAppendAvoidsAMappingThatOnlyAViewKeeps(t *testing.T) {
	onRunway(t, func(t *testing.T, q *mappedfile.Queue, file string) {
		v, err := q.View(runwaySegment, 1)
		require.NoError(t, err)
		defer v.Release()
		q.Evict(runwaySegment)
		snapshot := t.TempDir()
		require.NoError(t, os.Link(file, filepath.Join(snapshot, "link")))
		put(t, q, "c")
		require.Equal(t, "abc", text(t, q, runwaySegment, 3))
		require.Equal(t, "ab\x00", string(read(t, snapshot, "link")[:3]))
	})
}

func TestAnAppendToPreparedPagesOfACutFileIsAFault(t *testing.T) {
	onRunway(t, func(t *testing.T, q *mappedfile.Queue, file string) {
		require.NoError(t, os.Truncate(file, 0))
		require.ErrorIs(t, second(q.Append([]byte("c"))), mappedfile.ErrFault)
		require.EqualValues(t, runwaySegment+2, q.Written())
	})
}

func TestShortAppendsAreNeverOverwrittenByZeros(t *testing.T) {
	onRunway(t, func(t *testing.T, q *mappedfile.Queue, _ string) {
		const record, n = "0123456789", runwaySegment/10 - 1
		for range n {
			put(t, q, record)
		}
		synctest.Wait()
		require.Equal(t, n, strings.Count(text(t, q, runwaySegment+2, n*len(record)), record))
	})
}

func TestAppendInPlaceAppendsAllOrNothing(t *testing.T) {
	onRunway(t, func(t *testing.T, q *mappedfile.Queue, file string) {
		fill := func(b []byte) { copy(b, "cdef") }
		require.True(t, q.AppendInPlace(2, fill))
		require.False(t, q.AppendInPlace(runwaySegment/2, fill), "these pages are not prepared")
		require.False(t, q.AppendInPlace(-1, fill))
		require.Equal(t, "abcd\x00", string(read(t, filepath.Dir(file), filepath.Base(file))[:5]))
		require.NoError(t, os.Truncate(file, 0))
		require.False(t, q.AppendInPlace(2, fill), "a fault")
		require.EqualValues(t, runwaySegment+4, q.Written())
		require.NoError(t, q.Abandon())
		require.False(t, q.AppendInPlace(2, fill), "closed")
	})
}
