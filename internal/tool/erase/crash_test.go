package erase

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// firstCopy matches only the copy that is erased first.
const firstCopy = `offset == 0 && "alice" in keys`

// fillStore writes a store with a message of alice in the first segment, and its dead letter in the second.
func fillStore(t *testing.T, dir string, o rocketstore.Options) {
	t.Helper()
	o.SegmentSize, o.QueueSegmentSize, o.IndexSlots, o.IndexEntries = 16384, 200, 7, 8
	s, err := rocketstore.Open(dir, &o)
	require.NoError(t, err)
	for i, name := range []string{"alice", "carol", "david", "alice", "frank"} {
		m := &message.Message{Topic: "Orders", Body: []byte(strings.Repeat(name, 900))}
		m.Properties = message.Properties(fmt.Sprintf("KEYS\x01%s all\x02UNIQ_KEY\x01%X\x02", name, name))
		if i == 3 {
			m.Topic = "%DLQ%g"
		}
		_, err := s.Put(t.Context(), m)
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(t.Context()))
}

func filledDisk(t *testing.T) *crashfs.FS {
	t.Helper()
	fsys := memfs.New()
	fillStore(t, "", rocketstore.Options{FS: fsys})
	return crashfs.New(fsys)
}

func reopen(t *testing.T, fsys mappedfile.FS) {
	t.Helper()
	s, err := rocketstore.Open("", &rocketstore.Options{FS: fsys})
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
}

func requireErased(t *testing.T, fsys mappedfile.FS, before []record) {
	t.Helper()
	require.Empty(t, grep(t, fsys, "alice"))
	files := filesOf(t, fsys)
	require.Equal(t, []int{0, 3}, changed(t, before, logOf(t, files)))
	require.Empty(t, findingsOf(t, files))
}

func TestAPowerCutAtEveryStep(t *testing.T) {
	longtest.Only(t)
	start := filledDisk(t)
	before := logOf(t, filesOf(t, start))
	var seen []fstest.MapFS
	for steps, done := 0, false; !done; steps++ {
		disk := crashfs.New(start.Image(1))
		p, err := Prepare(t.Context(), disk, selecting(t, firstCopy))
		require.NoError(t, err)
		require.Zero(t, disk.Steps(), "a plan writes nothing")
		disk.CrashAfter(steps)
		done = p.Apply(t.Context()) == nil
		for _, seed := range []uint64{0, 1, uint64(2 + steps)} {
			image := disk.Image(seed)
			files := filesOf(t, image)
			if temporary := files[layout.AsidePrefix+"erase"]; temporary != nil {
				require.NotContains(t, string(temporary.Data), "alice")
				temporary.Data = nil
			}
			if !done && slices.ContainsFunc(seen, func(other fstest.MapFS) bool { return reflect.DeepEqual(files, other) }) {
				continue
			}
			seen = append(seen, files)
			require.Subset(t, []int{0, 3}, changed(t, before, logOf(t, files)))
			if journal := files[layout.EraseJournal]; journal != nil {
				require.NotContains(t, string(journal.Data), "alice")
				require.Contains(t, findingsOf(t, files), finding.Kind("unfinished erase"))
			}
			opened := disk.Image(seed)
			reopen(t, opened)
			for _, fsys := range []mappedfile.FS{image, opened} {
				if !done {
					run(t, fsys, selecting(t, firstCopy))
				}
				requireErased(t, fsys, before)
			}
		}
	}
}

func TestThePowerCutsWouldShowAMissingSync(t *testing.T) {
	disk := filledDisk(t)
	disk.Ignore(crashfs.OpSync, layout.AsidePrefix+"*")
	run(t, disk, selecting(t, firstCopy))
	require.Empty(t, grep(t, disk.Image(0), "carol"))
}

func TestAFullDiskLeavesNoTemporaryFile(t *testing.T) {
	disk := filledDisk(t)
	before := logOf(t, filesOf(t, disk))
	p, err := Prepare(t.Context(), disk, selecting(t, firstCopy))
	require.NoError(t, err)
	disk.Fail(crashfs.OpWrite, layout.AsidePrefix+"*", syscall.ENOSPC)
	require.ErrorIs(t, p.Apply(t.Context()), syscall.ENOSPC)
	require.NotContains(t, filesOf(t, disk), layout.AsidePrefix+"erase")
	disk.Fail(crashfs.OpWrite, layout.AsidePrefix+"*", nil)
	require.True(t, run(t, disk, Options{}).Resumed)
	requireErased(t, disk, before)
}

func TestUndoingARepairBringsNoTextBack(t *testing.T) {
	disk := filledDisk(t)
	before := logOf(t, filesOf(t, disk))
	fix, err := repair.Open(disk)
	require.NoError(t, err)
	_, err = fix.Cut(t.Context(), before[1].PhysicalOffset)
	require.NoError(t, err)
	run(t, disk, selecting(t, firstCopy))
	fix.Force = true
	_, err = fix.Undo()
	require.NoError(t, errors.Join(err, fix.Close()))
	requireErased(t, disk, before)
}
