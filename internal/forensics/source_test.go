package forensics_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

func openSmall(t *testing.T, fsys mappedfile.FS) *rocketstore.Store {
	t.Helper()
	s, err := rocketstore.Open("", &rocketstore.Options{
		FS: fsys, SegmentSize: 16 << 10, QueueSegmentSize: 4000, NoIndex: true, HoldDelayed: true,
		Sync: rocketstore.SyncInterval, FlushEvery: time.Hour, CheckpointEvery: time.Hour,
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close(context.Background()) })
	return s
}

// putMixed stores plain messages, timers and batches.
func putMixed(t *testing.T, s *rocketstore.Store, rounds int) {
	t.Helper()
	for i := range rounds {
		m := &message.Message{Topic: "A", Body: fmt.Appendf(nil, "plain %d %s", i, strings.Repeat("x", 37*i))}
		_, err := s.Put(t.Context(), m)
		require.NoError(t, err)
		m.SetDeliverAt(time.Now().Add(time.Hour))
		_, err = s.Put(t.Context(), m)
		require.NoError(t, err)
		b := s.NewBatch()
		for range 3 {
			b.Put(&message.Message{Topic: "B", Body: bytes.Repeat([]byte("b"), 300)})
		}
		b.SetOffset("A", "group", 0, 0)
		_, err = b.Commit(t.Context())
		require.NoError(t, err)
	}
}

func filesOf(t *testing.T, fsys mappedfile.FS) fstest.MapFS {
	t.Helper()
	files := fstest.MapFS{}
	for dirs := []string{"."}; len(dirs) > 0; dirs = dirs[1:] {
		entries, err := fsys.ReadDir(dirs[0])
		require.NoError(t, err)
		for _, e := range entries {
			name := path.Join(dirs[0], e.Name())
			files[name] = (&fstest.MapFile{Mode: fs.ModeDir})
			if e.IsDir() {
				dirs = append(dirs, name)
				continue
			}
			b, err := safefile.Read(fsys, name, 1<<20)
			require.NoError(t, err)
			files[name] = &fstest.MapFile{Data: b}
		}
	}
	return files
}

// answersOf lists where each queue begins, and what it holds.
func answersOf(t *testing.T, src state.Source) (answers []string) {
	t.Helper()
	for _, q := range []names.Queue{{Topic: "A"}, {Topic: "B"}, {Topic: names.TimerTopic}, {Topic: names.BatchTopic}, {Topic: names.BatchTopic, ID: 1}} {
		first, end := src.Bounds(q.Topic, q.ID)
		for at := first; at < end; at++ {
			switch r, err := src.Record(q.Topic, q.ID, at); {
			case errors.Is(err, mappedfile.ErrCorrupt):
				answers = append(answers, fmt.Sprintf("%v from %d: %d is damaged", q, first, at))
			case r != nil:
				answers = append(answers, fmt.Sprintf("%v from %d: %d is at %d", q, first, at, r.PhysicalOffset))
			default:
				require.NoError(t, err)
			}
		}
	}
	return answers
}

// requireSameAnswers compares the source of a directory with that of the store after it was opened.
func requireSameAnswers(t *testing.T, fsys mappedfile.FS, about string) []string {
	t.Helper()
	d, err := read.Open(filesOf(t, fsys))
	require.NoError(t, err)
	before := d.Source()
	defer before.Close()
	s := openSmall(t, fsys)
	require.NoError(t, s.Checkpoint(t.Context()))
	after := (*assembly.Store)(s).Reader().Source()
	want := answersOf(t, after)
	after.Release()
	require.Equal(t, want, answersOf(t, before), about)
	require.NoError(t, errors.Join(before.Err(), s.Close(t.Context())))
	return want
}

func TestTheSourceOfADirectoryHasWhatAnOpeningKeepsAfterACrash(t *testing.T) {
	disk := crashfs.New(memfs.New())
	s := openSmall(t, disk)
	putMixed(t, s, 12)
	expired, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Files: 1, Force: true})
	require.NoError(t, err)
	require.Positive(t, expired.LogStart)
	require.NoError(t, s.Checkpoint(t.Context()))
	counts := map[int]bool{}
	for round := range 3 {
		putMixed(t, s, 4)
		moment := disk.Snapshot()
		for seed := range uint64(longtest.Size(10, 400)) {
			counts[len(requireSameAnswers(t, moment.Image(seed), fmt.Sprintf("round %d, image %d", round, seed)))] = true
		}
	}
	require.Greater(t, len(counts), 5, "the images must differ")
}

func TestTheSourceOfADirectoryFindsTheRecordsOfLostQueues(t *testing.T) {
	for _, lost := range []string{"consumequeue", "consumequeue/B"} {
		disk := crashfs.New(memfs.New())
		s := openSmall(t, disk)
		putMixed(t, s, 12)
		require.NoError(t, s.Checkpoint(t.Context()))
		putMixed(t, s, 1)
		killed := disk.Image(1)
		require.NoError(t, safefile.RemoveAll(killed, lost))
		require.Len(t, requireSameAnswers(t, killed, lost), 13*7)
	}
}

func TestBothSourcesReportTheSameDamage(t *testing.T) {
	fsys := memfs.New()
	s := openSmall(t, fsys)
	putMixed(t, s, 12)
	require.NoError(t, s.Close(t.Context()))
	const log = "commitlog/00000000000000000000"
	b := filesOf(t, fsys)[log].Data
	f, err := fsys.OpenFile(log, os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("!"), int64(bytes.Index(b, []byte("plain 1"))))
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("!"), int64(bytes.Index(b, []byte("plain 2")))-84) // its magic
	require.NoError(t, errors.Join(err, f.Close()))
	require.Subset(t, requireSameAnswers(t, fsys, ""), []string{"A/0 from 0: 1 is damaged", "A/0 from 0: 2 is damaged"})
}

func TestToolsFindTheFloorOfAQueueWhoseUnitsACrashHasTaken(t *testing.T) {
	disk := crashfs.New(memfs.New())
	s := openSmall(t, disk)
	putMixed(t, s, 2)
	require.NoError(t, s.Checkpoint(t.Context()))
	putMixed(t, s, 4)
	require.NoError(t, errors.Join(s.Trim(t.Context(), "A", 0, 5), s.DeleteTopic(t.Context(), "B")))
	putMixed(t, s, 1)
	require.NoError(t, s.Sync())
	d, err := read.Open(filesOf(t, disk.Image(0)))
	require.NoError(t, err)
	c, err := removal.ReadCatalog(t.Context(), d, func(f finding.Finding) { t.Error(f) })
	require.NoError(t, err)
	require.Equal(t, []map[int32]int64{{0: 5}, {0: 18}}, []map[int32]int64{c.Floors("A"), c.Floors("B")})
}

func TestToolsAndTheStoreFindTheSameDeliveriesOfRocketMQ(t *testing.T) {
	dir, want := golden.UnpackMode(t, "timer-waiting-5.3.3"), -1
	count := func(about string) {
		d, err := read.Open(os.DirFS(dir))
		require.NoError(t, err)
		waiting, err := timers.ReadWaiting(t.Context(), d)
		require.NoError(t, err)
		s, err := rocketstore.Open(dir, &rocketstore.Options{ReadOnly: true, Now: func() int64 { return 1 }})
		require.NoError(t, err)
		stats := s.Stats()
		require.NoError(t, s.Close(t.Context()))
		if want < 0 {
			want = waiting.Timers
		}
		require.Positive(t, want)
		require.Equal(t, [2]int{want, want}, [2]int{waiting.Timers, int(stats.Timers)}, about)
	}
	count("with the checkpoint")
	require.NoError(t, os.Remove(filepath.Join(dir, "config", "timercheck")))
	count("without it")
}

func TestATimerWaitsAgainIfDamageTakesTheDeletionOfItsTopic(t *testing.T) {
	fsys := memfs.New()
	s := openSmall(t, fsys)
	putMixed(t, s, 2)
	require.NoError(t, s.DeleteTopic(t.Context(), "A"))
	deletion := (*assembly.Store)(s).Removals().DeletedAt("A")
	putMixed(t, s, 1)
	require.EqualValues(t, 1, s.Stats().Timers)
	require.NoError(t, s.Close(t.Context()))
	f, err := fsys.OpenFile("commitlog/00000000000000000000", os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("!"), deletion+88) // its body
	require.NoError(t, errors.Join(err, f.Close(), fsys.Remove(catalog.CacheFile)))

	d, err := read.Open(filesOf(t, fsys))
	require.NoError(t, err)
	waiting, err := timers.ReadWaiting(t.Context(), d)
	require.NoError(t, err)
	require.Equal(t, [2]int{3, 3}, [2]int{waiting.Timers, int(openSmall(t, fsys).Stats().Timers)})
}
