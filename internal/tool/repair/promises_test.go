package repair_test

import (
	"archive/zip"
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// oldStore unpacks a store that v0.3.0 wrote. It has five messages of the topic A, and then one of B. The records of the queue
// offsets 1 and 4 are damaged. The stages are before, begun and done: a skip of that release has not run, stopped halfway, or ended.
func oldStore(t *testing.T, stage string) string {
	t.Helper()
	z, err := zip.OpenReader("testdata/journals.zip")
	require.NoError(t, err)
	store, err := fs.Sub(z, stage)
	require.NoError(t, err)
	dir := golden.TempDir(t)
	require.NoError(t, errors.Join(os.CopyFS(dir, store), z.Close()))
	return dir
}

func TestJournalsOfAnOldReleaseFinishAndUndo(t *testing.T) {
	dir := oldStore(t, "begun")
	done := content(t, oldStore(t, "done"))
	require.NotEqual(t, done, content(t, dir))
	j, err := open(t, dir).Finish()
	require.NoError(t, err)
	require.Equal(t, []repair.Lost{{Topic: "A", From: 1, To: 1, NextReadable: 2}, {Topic: "A", From: 4, To: 4, NextReadable: 5}}, j.Lost)
	require.Equal(t, done, content(t, dir))

	for _, stage := range []string{"begun", "done"} {
		dir := oldStore(t, stage)
		_, err := open(t, dir).Undo()
		require.NoError(t, err, stage)
		require.Equal(t, content(t, oldStore(t, "before")), content(t, dir), stage)
	}
}

func TestARepairOnAFullDiskChangesNothingOrCanBeFinished(t *testing.T) {
	dir := oldStore(t, "before")
	for name, do := range map[string]func(r *repair.Repair) error{
		"skip": func(r *repair.Repair) error { _, err := r.Skip(t.Context()); return err },
		"cut":  func(r *repair.Repair) error { _, err := r.Cut(t.Context(), -1); return err },
	} {
		t.Run(name, func(t *testing.T) {
			begin := func() (*memfs.FS, *repair.Repair) {
				disk := memfs.New()
				load(t, disk, dir)
				r, err := repair.Open(disk)
				require.NoError(t, err)
				t.Cleanup(func() { require.NoError(t, r.Close()) })
				return disk, r
			}
			disk, r := begin()
			before := tree(t, disk, ".", map[string]string{})
			require.NoError(t, do(r))
			repaired := tree(t, disk, ".", map[string]string{})

			for room := int64(0); ; room += mappedfile.PageSize {
				disk, r := begin()
				used := disk.Used()
				disk.Limit(used + room)
				err := do(r)
				if err == nil {
					require.Positive(t, room)
					return
				}
				require.ErrorIs(t, err, syscall.ENOSPC)
				disk.Limit(0)
				_, finishErr := r.Finish()
				if errors.Is(finishErr, repair.ErrNothing) {
					require.ErrorContains(t, err, "nothing was changed")
					require.Equal(t, before, tree(t, disk, ".", map[string]string{}))
					require.Equal(t, used, disk.Used(), "a refusal gives its room back")
					finishErr = do(r)
				}
				require.NoError(t, finishErr)
				require.Equal(t, repaired, tree(t, disk, ".", map[string]string{}))
			}
		})
	}
}

func TestOnlyACutWithReuseLowersASavedEnd(t *testing.T) {
	for reuse, want := range map[bool]int64{false: 5, true: 0} {
		dir := oldStore(t, "done")
		r := open(t, dir)
		r.Reuse = reuse
		_, err := r.Cut(t.Context(), 0)
		require.NoError(t, err)
		saved, err := ends.Load(ostest.OpenDir(t, dir, nil))
		require.NoError(t, err)
		require.Equal(t, want, saved.Next("A", 0))
	}
}

// unitsOf returns the units of a topic's first queue.
func unitsOf(t *testing.T, dir, topic string) (units []consumequeue.Unit) {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for u, err := range d.Queues(t.Context(), read.QueueFilter{Topic: topic, Queue: new(int32)}, func(finding.Finding) {}) {
		require.NoError(t, err)
		units = append(units, u.Unit)
	}
	return units
}

// damage makes the record at a physical offset unreadable.
func damage(t *testing.T, dir string, at int64) {
	t.Helper()
	file, pos := segment(t, dir, at)
	write(t, dir, file, pos+4, []byte{0})
}

func TestSkipKeepsTheAddressesOfExtensions(t *testing.T) {
	dir := golden.Unpack(t, planted.StoreExt)
	before := unitsOf(t, dir, "GoldenExt")
	require.True(t, consumequeue.IsExtAddress(before[2].TagsCode))
	damage(t, dir, before[1].PhysicalOffset)
	_, err := open(t, dir).Skip(t.Context())
	require.NoError(t, err)
	after := unitsOf(t, dir, "GoldenExt")
	require.True(t, after[1].IsFiller())
	require.Equal(t, slices.Delete(before, 1, 2), slices.Delete(after, 1, 2))
}

func TestCutEndsABatchQueue(t *testing.T) {
	dir := golden.Unpack(t, planted.StoreBCQ)
	before := unitsOf(t, dir, "GoldenBcq")
	j, err := open(t, dir).Cut(t.Context(), before[2].PhysicalOffset)
	require.NoError(t, err)
	require.Equal(t, before[:2], unitsOf(t, dir, "GoldenBcq"))
	require.True(t, slices.ContainsFunc(j.Lost, func(l repair.Lost) bool { return l.Topic == "GoldenBcq" }))
}
