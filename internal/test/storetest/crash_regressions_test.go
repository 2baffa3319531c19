package storetest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// Each test here covers one bug that the crash images found.

// Staged bytes are dispatched when they are committed, not only with the next put; Close waits for that.
func TestStagedMessagesAreDispatchedOnceCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := small()
		o.FS, o.Write, o.FlushEvery = memfs.New(), mappedfile.Staged, time.Hour
		s, err := rocketstore.Open("", o)
		require.NoError(t, err)
		_, err = s.Put(t.Context(), msg("T", 0, "staged", "", ""))
		require.NoError(t, err)
		time.Sleep(time.Second)
		synctest.Wait()
		got, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T"})
		require.NoError(t, err)
		require.Len(t, got.Records, 1)
		got.Release()
		_, err = s.Put(t.Context(), msg("T", 0, "not committed when the store is closed", "", ""))
		require.NoError(t, err)
		require.NoError(t, s.Close(t.Context()))
		s, err = rocketstore.Open("", o)
		require.NoError(t, err)
		require.Len(t, bodies(t, s, "T", 0), 2)
		require.NoError(t, s.Close(t.Context()))
	})
}

// A clean stop is trusted even if the log's last record is the first in its segment.
func TestCleanStopIsTrustedRightAfterARoll(t *testing.T) {
	o := small()
	o.FS, o.SegmentSize = memfs.New(), 4096
	for i := range 30 {
		s, err := rocketstore.Open("", o)
		require.NoError(t, err)
		require.Equal(t, i > 0, s.Report().Trusted, i)
		_, err = s.Put(t.Context(), msg("T", 0, "some two hundred bytes with what is around: "+strings.Repeat("x", i), "", ""))
		require.NoError(t, err)
		require.NoError(t, s.Close(t.Context()))
	}
}

// A rebuilt index file keeps its name, which comes from its first record, with or without keys.
func TestIndexIsRebuiltUnderItsName(t *testing.T) {
	o := small()
	now := int64(1_000_000)
	o.FS, o.Now = memfs.New(), func() int64 { now += 1000; return now }
	s, err := rocketstore.Open("", o)
	require.NoError(t, err)
	for _, keys := range []string{"", "", "key"} {
		_, err := s.Put(t.Context(), msg("T", 0, "body", "tag", keys))
		require.NoError(t, err)
	}
	var names []string
	for range 3 {
		_, end := s.Bounds()
		require.NoError(t, s.WaitDispatched(t.Context(), end))
		require.NoError(t, s.Abandon())
		entries, err := o.FS.ReadDir("index")
		require.NoError(t, err)
		require.Len(t, entries, 1)
		names = append(names, entries[0].Name())
		s, err = rocketstore.Open("", o)
		require.NoError(t, err)
	}
	require.NoError(t, s.Abandon())
	require.Equal(t, names[0], names[1])
	require.Equal(t, names[0], names[2])
}

// A power cut during the very first opening leaves a directory that opens with the same options.
func TestFirstOpeningMayBeCutAnywhere(t *testing.T) {
	o := small()
	o.Transactions = rocketstore.StateTable
	for _, o.Dialect = range []string{"3.1", "4.9", "5.3"} {
		for cut := 0; ; cut += longtest.Size(5, 1) {
			disk := crashfs.New(memfs.New())
			disk.CrashAfter(cut)
			o.FS = disk
			s, err := rocketstore.Open("", o)
			if err == nil {
				require.NoError(t, s.Abandon())
			}
			for image := range disk.Images(64) {
				o.FS = image.FS
				s, err := rocketstore.Open("", o)
				require.NoError(t, err, "dialect %s, cut after %d, %s", o.Dialect, cut, image.Text)
				require.NoError(t, s.Abandon())
			}
			if err == nil {
				break
			}
		}
	}
}

// All keys of a record are found when the index file that holds only the last of them is lost.
func TestRecordWhoseKeysLieInTwoIndexFiles(t *testing.T) {
	for n := range 12 {
		o := small()
		o.FS, o.IndexEntries = memfs.New(), 8
		s, err := rocketstore.Open("", o)
		require.NoError(t, err)
		for i := range n + 1 {
			_, err := s.Put(t.Context(), msg("T", 0, "body", "tag", fmt.Sprintf("a%d b%d c%d", i, i, i)))
			require.NoError(t, err)
		}
		_, end := s.Bounds()
		require.NoError(t, s.WaitDispatched(t.Context(), end))
		require.NoError(t, s.Checkpoint(t.Context()))
		require.NoError(t, s.Abandon())
		files, err := o.FS.ReadDir("index")
		require.NoError(t, err)
		require.NoError(t, o.FS.Remove("index/"+files[len(files)-1].Name()))
		s, err = rocketstore.Open("", o)
		require.NoError(t, err)
		for i := range n + 1 {
			for _, key := range []string{"a", "b", "c"} {
				found := 0
				for _, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: "T", Key: fmt.Sprint(key, i)}) {
					require.NoError(t, err)
					found++
				}
				require.Equal(t, 1, found, "%d messages, key %s%d", n+1, key, i)
			}
		}
		require.NoError(t, s.Close(t.Context()))
	}
}

// unclean leaves a killed store of forty messages on fsys. With vouched, a checkpoint covers all of them.
func unclean(t *testing.T, fsys mappedfile.FS, vouched bool) {
	t.Helper()
	o := small()
	o.FS = fsys
	s, err := rocketstore.Open("", o)
	require.NoError(t, err)
	for i := range 40 {
		_, err := s.Put(t.Context(), msg("T", 0, fmt.Sprint("body ", i, strings.Repeat(".", 400)), "tag", ""))
		require.NoError(t, err)
	}
	_, end := s.Bounds()
	require.NoError(t, s.WaitDispatched(t.Context(), end))
	if vouched {
		require.NoError(t, s.Checkpoint(t.Context()))
	}
	require.NoError(t, s.Abandon())
}

// harm writes b into the first segment.
func harm(t *testing.T, fsys mappedfile.FS, b []byte, offset int64) {
	t.Helper()
	f, err := fsys.OpenFile("commitlog/"+mappedfile.SegmentName(0), os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(b, offset)
	require.NoError(t, errors.Join(err, f.Close()))
}

// A power cut may lose a page but keep later pages. The log then ends before the lost page, and the rest goes to
// lost+found without a decision.
func TestPagesLostInAPowerCutEndTheLog(t *testing.T) {
	fsys := memfs.New()
	unclean(t, fsys, false)
	harm(t, fsys, make([]byte, mappedfile.PageSize), mappedfile.PageSize)
	s, err := rocketstore.Open("", &rocketstore.Options{FS: fsys})
	require.NoError(t, err)
	left := len(bodies(t, s, "T", 0))
	require.Less(t, left, 10)
	require.Contains(t, fmt.Sprint(s.Report().Warnings), kinds.LostPages)
	_, end := s.Bounds()
	r, err := s.Put(t.Context(), msg("T", 0, "next", "", ""))
	require.NoError(t, err)
	require.EqualValues(t, 40, r.QueueOffset, "a group may have read the others")
	require.GreaterOrEqual(t, r.PhysicalOffset, end)
	require.NoError(t, s.Close(t.Context()))
	aside, err := fsys.ReadDir("lost+found/commitlog")
	require.NoError(t, err)
	require.NotEmpty(t, aside)
}

// Damage needs a decision if the bytes were durable, if the system has not rebooted, or if the bytes were changed
// instead of never written.
func TestDamageThatNoPowerCutLeavesNeedsAChoice(t *testing.T) {
	for _, tt := range []struct {
		name    string
		vouched bool
		real    bool
		bytes   []byte
	}{
		{name: "durable at the last checkpoint", vouched: true, bytes: make([]byte, mappedfile.PageSize)},
		{name: "the system was not restarted", real: true, bytes: make([]byte, mappedfile.PageSize)},
		{name: "not zeros", bytes: []byte{1}},
		{name: "zeros, but not to the end of a sector", bytes: make([]byte, 300)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var fsys mappedfile.FS = memfs.New()
			if tt.real {
				fsys = ostest.OpenDir(t, golden.TempDir(t), nil)
				ostest.NeedBootID(t)
			}
			unclean(t, fsys, tt.vouched)
			harm(t, fsys, tt.bytes, mappedfile.PageSize)
			_, err := rocketstore.Open("", &rocketstore.Options{FS: fsys})
			var refused *recovery.RefusedError
			require.ErrorAs(t, err, &refused)
			require.Equal(t, kinds.Damage, refused.Kind)
		})
	}
}

// Bytes in lost+found survive a repeated recovery, and a second cut at the same offset.
func TestWhatIsKeptAsideStays(t *testing.T) {
	aside := "lost+found/commitlog/" + mappedfile.SegmentName(0)
	for cut := 0; ; cut++ {
		fsys := memfs.New()
		unclean(t, fsys, false)
		harm(t, fsys, make([]byte, mappedfile.PageSize), 0)
		want := fileBytes(t, fsys, "commitlog/"+mappedfile.SegmentName(0))
		disk := crashfs.New(fsys)
		disk.CrashAfter(cut)
		s, first := rocketstore.Open("", &rocketstore.Options{FS: disk})
		if first == nil {
			require.NoError(t, s.Abandon())
		}
		image := disk.Image(7)
		s, err := rocketstore.Open("", &rocketstore.Options{FS: image})
		require.NoError(t, err, cut)
		got := fileBytes(t, image, aside+".0")
		require.Equal(t, bytes.TrimRight(want, "\x00"), bytes.TrimRight(got, "\x00"), cut)
		if first == nil {
			_, err = s.Put(t.Context(), msg("T", 0, "other bytes", "", ""))
			require.NoError(t, err)
			_, err = s.Put(t.Context(), msg("T", 0, strings.Repeat("!", 2*mappedfile.PageSize-1000), "", ""))
			require.NoError(t, err)
			_, err = s.Put(t.Context(), msg("T", 0, "behind", "", ""))
			require.NoError(t, err)
			require.NoError(t, s.Abandon())
			harm(t, image, make([]byte, 2*mappedfile.PageSize), 0)
			s, err = rocketstore.Open("", &rocketstore.Options{FS: image})
			require.NoError(t, err)
			require.NoError(t, s.Abandon())
			require.Equal(t, got, fileBytes(t, image, aside+".0")[:len(got)])
			return
		}
		require.NoError(t, s.Abandon())
	}
}

func fileBytes(t *testing.T, fsys mappedfile.FS, name string) []byte {
	t.Helper()
	s, err := diskContent(fsys, name)
	require.NoError(t, err)
	return []byte(s)
}

// If redo log files are lost after a kill, recovery reads the whole log and still finds the open transactions.
func TestLostRedoLogIsRebuilt(t *testing.T) {
	for _, keep := range []int{0, 1} {
		o := small()
		o.FS, o.Dialect, o.RedoSegmentSize, o.Recovery.VerifyBytes = memfs.New(), "3.1", 40, 1
		o.NoIndex = true // it would make recovery read the whole log
		s, err := rocketstore.Open("", o)
		require.NoError(t, err)
		for i := range 60 {
			m := msg("T", 0, strings.Repeat(".", 300), "tag", "")
			if i < 3 {
				m.SysFlag = m.SysFlag.WithTransaction(message.FlagPrepared)
			}
			_, err := s.Put(t.Context(), m)
			require.NoError(t, err)
		}
		_, end := s.Bounds()
		require.NoError(t, s.WaitDispatched(t.Context(), end))
		require.NoError(t, s.Checkpoint(t.Context()))
		require.NoError(t, s.Abandon())
		files, err := o.FS.ReadDir(redolog.Dir)
		require.NoError(t, err)
		for _, f := range files[keep:] {
			require.NoError(t, o.FS.Remove(redolog.Dir+"/"+f.Name()))
		}
		s, err = rocketstore.Open("", o)
		require.NoError(t, err)
		require.Len(t, openSet(t, s), 3)
		require.NoError(t, s.Close(t.Context()))
	}
}

// The folders of the transactions are durable before anything in them counts as durable.
func TestTransactionFoldersAreDurable(t *testing.T) {
	disk := crashfs.New(memfs.New())
	o := small()
	o.FS, o.Dialect = disk, "3.1"
	o.StateSegmentSize, o.RedoSegmentSize = 2400, 2000
	s, err := rocketstore.Open("", o)
	require.NoError(t, err)
	_, err = s.Put(t.Context(), msg("T", 0, "of no transaction", "tag", ""))
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	s, err = rocketstore.Open("", o) // finds the folders there
	require.NoError(t, err)
	m := msg("T", 0, "prepared", "tag", "")
	m.SysFlag = m.SysFlag.WithTransaction(message.FlagPrepared)
	_, err = s.Put(t.Context(), m)
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	o.FS = disk.Image(0)
	for _, dir := range []string{redolog.Dir, txstate.Dir} {
		files, err := o.FS.ReadDir(dir)
		require.NoError(t, err)
		require.Len(t, files, 1)
	}
}

// Progress is saved only after the log is durable that far. Otherwise a power cut could lose a delivered message for
// good, or make a group skip new messages.
func TestProgressIsNotSavedBeforeTheLogIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := crashfs.New(memfs.New())
		o := small()
		o.FS, o.FlushEvery, o.CheckpointEvery = disk, time.Hour, time.Hour
		s, err := rocketstore.Open("", o)
		require.NoError(t, err)
		_, err = s.Put(t.Context(), delayed(t, "one second", "1"))
		require.NoError(t, err)
		require.NoError(t, s.Sync())
		time.Sleep(30 * time.Second)
		synctest.Wait()
		require.Len(t, bodies(t, s, "T", 3), 1)
		r, err := s.Put(t.Context(), msg("T", 3, "read", "tag", ""))
		require.NoError(t, err)
		s.SetConsumerOffset("T", "Group", 3, r.QueueOffset+1)
		require.NoError(t, s.SaveConsumerOffsets())
		require.NoError(t, s.Abandon())

		o.FS = disk.Image(0)
		s, err = rocketstore.Open("", o)
		require.NoError(t, err)
		time.Sleep(30 * time.Second)
		synctest.Wait()
		require.Contains(t, bodies(t, s, "T", 3), "one second")
		at, ok := s.ConsumerOffset("T", "Group", 3)
		require.True(t, ok)
		require.LessOrEqual(t, at, int64(len(bodies(t, s, "T", 3))))
		require.NoError(t, s.Close(t.Context()))
	})
}

// Keys in a lost index file are rebuilt even if their records precede the walk and no later record has a key.
func TestKeysBeforeTheWalkAreFound(t *testing.T) {
	o := small()
	o.FS, o.Dialect, o.IndexEntries, o.Recovery.VerifyBytes = memfs.New(), "3.1", 8, 1
	s, err := rocketstore.Open("", o)
	require.NoError(t, err)
	const keyed = 10
	for i := range 80 {
		keys := ""
		if i < keyed {
			keys = fmt.Sprint("key", i)
		}
		_, err := s.Put(t.Context(), msg("T", 0, strings.Repeat(".", 400), "tag", keys))
		require.NoError(t, err)
	}
	_, end := s.Bounds()
	require.NoError(t, s.WaitDispatched(t.Context(), end))
	require.NoError(t, s.Checkpoint(t.Context()))
	require.NoError(t, s.Abandon())
	files, err := o.FS.ReadDir("index")
	require.NoError(t, err)
	require.Greater(t, len(files), 1)
	for _, f := range files[1:] {
		require.NoError(t, o.FS.Remove("index/"+f.Name()))
	}
	s, err = rocketstore.Open("", o)
	require.NoError(t, err)
	for i := range keyed {
		n := 0
		for _, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: "T", Key: fmt.Sprint("key", i)}) {
			require.NoError(t, err)
			n++
		}
		require.Equal(t, 1, n, "key%d", i)
	}
	require.NoError(t, s.Close(t.Context()))
}
