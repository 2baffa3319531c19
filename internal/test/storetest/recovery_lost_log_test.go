package storetest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// requireLostLog checks that writers refuse a store, that readers report it, and that StartAnew is needed only once.
func requireLostLog(t *testing.T, fsys mappedfile.FS, witness string) {
	t.Helper()
	for range 2 { // a refusal leaves the evidence
		_, err := rocketstore.Open("", &rocketstore.Options{FS: fsys})
		var refused *recovery.RefusedError
		require.ErrorAs(t, err, &refused)
		require.Equal(t, kinds.EmptyLog, refused.Kind)
		require.Regexp(t, witness+" shows.*StartAnew", refused.Text)
	}
	reader := open(t, "", &rocketstore.Options{FS: fsys, ReadOnly: true})
	require.Contains(t, textOfWarnings(reader, kinds.EmptyLog), "the log is missing")
	require.NoError(t, reader.Close(t.Context()))
	d, err := read.Open(readfs.Of(fsys))
	require.NoError(t, err)
	_, missing := d.MissingLog(t.Context())
	require.True(t, missing)

	o := small()
	o.FS, o.SegmentSize, o.QueueSegmentSize, o.IndexSlots, o.IndexEntries = fsys, 0, 0, 0, 0
	startAnew(t, *o)
	require.NoError(t, open(t, "", o).Close(t.Context()))
	_, missing = d.MissingLog(t.Context())
	require.False(t, missing)
}

func removeFolders(t *testing.T, fsys mappedfile.FS, folders string) {
	t.Helper()
	for folder := range strings.FieldsSeq(folders) {
		require.NoError(t, safefile.RemoveAll(fsys, folder))
	}
}

func TestAStoreThatHasLostItsLogAndItsQueuesIsRefused(t *testing.T) {
	const all = "commitlog consumequeue index"
	closeIt := func(s *rocketstore.Store) error { return s.Close(t.Context()) }
	for _, c := range []struct {
		name, gone, witness string
		stop                func(*rocketstore.Store) error
		left                string // a file in the log's folder
	}{
		{"closed", all, layout.Marker, closeIt, ""},
		{"an empty volume", all, layout.Marker, closeIt, "lost+found/x"},
		{"an empty segment", all, layout.Marker, closeIt, mappedfile.SegmentName(0)},
		{"killed before the first checkpoint", all, layout.Begun, (*rocketstore.Store).Abandon, ""},
		{"killed later", all, layout.Marker, func(s *rocketstore.Store) error {
			require.NoError(t, s.Checkpoint(t.Context()))
			return s.Abandon()
		}, ""},
		{"only the checkpoint is left", all + " config", layout.Checkpoint, closeIt, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			o, disk := small(), memfs.New()
			o.FS = unrestarted{disk}
			s := open(t, "", o)
			putFive(t, s)
			require.NoError(t, c.stop(s))
			removeFolders(t, disk, c.gone)
			if c.left != "" {
				require.NoError(t, disk.WriteFile("commitlog/"+c.left, make([]byte, o.SegmentSize)))
			}
			requireLostLog(t, o.FS, c.witness)
		})
	}
}

func TestStartingAnewDropsTheTimersOfTheLostLog(t *testing.T) {
	o, dir := small(), golden.TempDir(t)
	o.FS = nil
	s := open(t, dir, o)
	timed := &message.Message{Topic: "T", Body: []byte("later")}
	timed.SetDeliverAt(time.Now().Add(time.Hour))
	_, err := s.Put(t.Context(), timed)
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	require.DirExists(t, filepath.Join(dir, layout.TimerLog))

	require.NoError(t, os.RemoveAll(filepath.Join(dir, "commitlog")))
	o.Recovery.StartAnew = true
	require.NoError(t, open(t, dir, o).Close(t.Context()))
	require.NoDirExists(t, filepath.Join(dir, layout.TimerLog))
}

func TestAStoreOfRocketMQThatHasLostItsLogIsRefused(t *testing.T) {
	for _, c := range []struct{ store, witness string }{
		{planted.Store31, layout.Checkpoint}, {planted.Store49, layout.Checkpoint}, {"rocketmq-5.3.3/clean", layout.Checkpoint}, {planted.Store49, layout.Index},
	} {
		dir := golden.Unpack(t, c.store)
		for _, name := range []string{layout.CommitLog, layout.Queues, layout.Index, layout.Checkpoint} {
			if name != c.witness {
				require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
			}
		}
		fsys, err := mappedfile.OpenDir(dir, nil)
		require.NoError(t, err)
		requireLostLog(t, fsys, c.witness)
	}
}

func TestAStoreThatIsRightlyEmptyOpens(t *testing.T) {
	for name, empty := range map[string]func(*testing.T, *rocketstore.Store){
		"never a message": func(t *testing.T, s *rocketstore.Store) { require.NoError(t, s.Checkpoint(t.Context())) },
		"cut to nothing": func(t *testing.T, s *rocketstore.Store) {
			putFive(t, s)
			require.NoError(t, s.Truncate(t.Context(), 0))
		},
		"all has expired": func(t *testing.T, s *rocketstore.Store) {
			putFive(t, s)
			_, err := s.Put(t.Context(), msg("Other", 0, stepBody(0, 7900), "", ""))
			require.NoError(t, err)
			require.NoError(t, s.DeleteTopic(t.Context(), "Other"))
			_, err = s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Force: true})
			require.NoError(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := small()
			o.FS, o.HoldDelayed = unrestarted{memfs.New()}, true
			s := open(t, "", o)
			empty(t, s)
			require.NoError(t, s.Abandon())
			require.NoError(t, open(t, "", o).Close(t.Context()))
			require.Empty(t, bodies(t, open(t, "", o), "T", 0))
		})
	}
}

func TestACutOfTheWholeLogMayBeInterrupted(t *testing.T) {
	o, before := small(), memfs.New()
	o.FS = before
	s := open(t, "", o)
	putFive(t, s)
	require.NoError(t, errors.Join(s.Checkpoint(t.Context()), s.Abandon()))
	patchIn(t, before, "commitlog", o.SegmentSize, 88, "X")
	removeFolders(t, before, layout.Queues)

	disk := crashfs.New(before)
	disk.Fail(crashfs.OpRemove, "commitlog/"+mappedfile.SegmentName(0), syscall.EIO)
	o.FS, o.Recovery.OnDamage = disk, recovery.CutAndKeep
	_, err := rocketstore.Open("", o)
	require.ErrorIs(t, err, syscall.EIO)

	after := disk.Image(0)
	removeFolders(t, after, layout.CommitLog) // the step that has failed
	o.FS, o.Recovery.OnDamage = unrestarted{after}, recovery.Refuse
	require.Zero(t, open(t, "", o).Report().LogEnd)
}
