package recovery_test

import (
	"errors"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

func partsOf(t *testing.T, fsys mappedfile.FS) *recovery.Parts {
	t.Helper()
	p := &recovery.Parts{FS: fsys}
	var errs [3]error
	p.Log, errs[0] = commitlog.Open(fsys, &commitlog.Options{SegmentSize: 1 << 15})
	p.Queues, errs[1] = consumequeue.OpenTable(fsys, recovery.QueueDir, &consumequeue.Options{SegmentSize: 400})
	p.Derive, errs[2] = recovery.NewDeriver(dialect.V49(), "")
	require.NoError(t, errors.Join(errs[:]...))
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func startSession(t *testing.T, fsys mappedfile.FS) (*recovery.Parts, *recovery.Session) {
	t.Helper()
	p := partsOf(t, fsys)
	s, err := recovery.Start(t.Context(), p, nil)
	require.NoError(t, err)
	return p, s
}

func appendMessages(t *testing.T, p *recovery.Parts, n int) error {
	q, err := p.Queues.Ensure("T", 0)
	m := &message.Message{Topic: "T", Body: []byte("a message of a session")}
	for ; n > 0 && err == nil; n-- {
		err = p.Log.Put(t.Context(), m, p.Derive.Dialect, &m.StoreHost, q, false, new(commitlog.Result))
	}
	return err
}

func TestASessionTellsLostPagesFromDamage(t *testing.T) {
	disk := crashfs.New(memfs.New())
	p, s := startSession(t, disk)
	require.NoError(t, errors.Join(appendMessages(t, p, 30), s.Dispatch(t.Context()), s.Checkpoint(t.Context())))
	require.NoError(t, errors.Join(appendMessages(t, p, 200), s.Dispatch(t.Context())))
	for seed := range uint64(20) {
		p, s := startSession(t, disk.Image(seed))
		require.GreaterOrEqual(t, p.Queues.Lookup("T", 0).NextOffset(), int64(30), seed)
		require.NoError(t, s.Close(t.Context()))
	}
}

func TestASessionWorksDuringAppends(t *testing.T) {
	fsys := memfs.New()
	p, s := startSession(t, fsys)
	var wg sync.WaitGroup
	var errs [4]error
	for i := range errs {
		wg.Go(func() {
			errs[i] = errors.Join(appendMessages(t, p, 50), s.Dispatch(t.Context()), s.Checkpoint(t.Context()), appendMessages(t, p, 50))
		})
	}
	wg.Wait()
	require.NoError(t, errors.Join(errs[:]...))
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, s.Close(t.Context()))
	require.ErrorIs(t, s.Dispatch(t.Context()), mappedfile.ErrClosed)
	p, s = startSession(t, fsys)
	require.True(t, s.Report().Trusted)
	require.EqualValues(t, 400, p.Queues.Lookup("T", 0).NextOffset())
}

func TestAFullDiskMakesASessionReuseNoOffset(t *testing.T) {
	fsys := memfs.New()
	disk := crashfs.New(fsys)
	p, s := startSession(t, disk)
	require.NoError(t, appendMessages(t, p, 70))
	disk.Fail(crashfs.OpMkdir, "consumequeue/*/0", syscall.ENOSPC)
	require.ErrorIs(t, s.Close(t.Context()), syscall.ENOSPC)
	p = partsOf(t, disk)
	_, err := recovery.Start(t.Context(), p, nil)
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.NoError(t, p.Close())
	p, s = startSession(t, fsys)
	require.True(t, s.Report().Unclean)
	require.EqualValues(t, 70, p.Queues.Lookup("T", 0).NextOffset())
}

func TestASessionContinuesAQueueWhoseFilesHaveExpired(t *testing.T) {
	fsys := memfs.New()
	require.NoError(t, ownfile.SaveIdleQueues(fsys, ownfile.IdleQueues{ownfile.IdleKey("T", 0): 70}))
	for _, want := range []int64{71, 72} {
		p, s := startSession(t, fsys)
		require.NoError(t, errors.Join(appendMessages(t, p, 1), s.Dispatch(t.Context())))
		first, end := p.Queues.Lookup("T", 0).Bounds()
		require.Equal(t, []int64{70, want}, []int64{first, end})
		require.NoError(t, s.Close(t.Context()))
	}
}

func TestStartRefusesPartsThatDoNotFit(t *testing.T) {
	for want, change := range map[string]func(*recovery.Parts, *ownfile.Marker){
		"need FS, Log":          func(p *recovery.Parts, _ *ownfile.Marker) { p.Derive = nil },
		"Dialect 3.1 requested": func(p *recovery.Parts, _ *ownfile.Marker) { p.Derive.Dialect = dialect.V31() },
		"set Parts.Tx":          func(_ *recovery.Parts, m *ownfile.Marker) { m.TransactionEngine = "stateTable" },
		"removals, values":      func(_ *recovery.Parts, m *ownfile.Marker) { m.HasCatalog = true },
		"format version 99":     func(_ *recovery.Parts, m *ownfile.Marker) { m.FormatVersion = 99 },
		"compacted topics": func(p *recovery.Parts, _ *ownfile.Marker) {
			topic, table := config.NewTopic("K"), new(config.Topics)
			topic.Attributes.Set(compactlog.PolicyAttribute, compactlog.PolicyCompaction)
			table.Table.Set(topic.Name, topic)
			require.NoError(t, config.Save(p.FS, table))
		},
		"other directories": func(_ *recovery.Parts, m *ownfile.Marker) { m.Log = &ownfile.LogPlaces{} },
		"SegmentSize 65536, but the store has 32768": func(p *recovery.Parts, _ *ownfile.Marker) {
			require.NoError(t, p.Log.Close())
			var err error
			p.Log, err = commitlog.Open(p.FS, &commitlog.Options{SegmentSize: 1 << 16})
			require.NoError(t, err)
		},
	} {
		disk := crashfs.New(memfs.New())
		p, s := startSession(t, disk)
		require.NoError(t, errors.Join(appendMessages(t, p, 1), s.Close(t.Context())))
		marker, err := ownfile.LoadMarker(disk)
		require.NoError(t, err)
		p = partsOf(t, disk)
		change(p, marker)
		require.NoError(t, ownfile.SaveMarker(disk, marker))
		before := disk.Steps()
		_, err = recovery.Start(t.Context(), p, nil)
		require.ErrorContains(t, err, want)
		require.Equal(t, before, disk.Steps(), want)
	}
}

// crashWithGroupAt leaves a crashed store whose queue has five messages, and whose group has read further.
func crashWithGroupAt(t *testing.T, offset int) mappedfile.FS {
	t.Helper()
	disk := crashfs.New(memfs.New())
	p, s := startSession(t, disk)
	require.NoError(t, appendMessages(t, p, 5))
	require.NoError(t, s.Dispatch(t.Context()))
	require.NoError(t, s.Checkpoint(t.Context()))
	var offsets config.ConsumerOffsets
	offsets.Set("T", "G", 0, int64(offset))
	require.NoError(t, config.Save(disk, &offsets))
	return disk.Image(1)
}

// The clean stop of a session hides the crash from the next opening. So the session itself must keep the offsets that were read.
func TestASessionContinuesAQueueAfterTheLostMessagesThatAGroupHasRead(t *testing.T) {
	disk := crashWithGroupAt(t, 8)
	for range 2 {
		p, s := startSession(t, disk)
		require.EqualValues(t, 8, p.Queues.Lookup("T", 0).NextOffset())
		require.NoError(t, s.Close(t.Context()))
	}
}

func TestEachStartReadsTheSavedEndsAgain(t *testing.T) {
	first, s := startSession(t, memfs.New())
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, ownfile.SaveIdleQueues(first.FS, ownfile.IdleQueues{"T@0": 8}))
	second := partsOf(t, first.FS)
	second.Derive = first.Derive
	s, err := recovery.Start(t.Context(), second, nil)
	require.NoError(t, err)
	require.EqualValues(t, 8, second.Queues.Lookup("T", 0).NextOffset())
	require.EqualValues(t, 8, second.Derive.Next["T"][0])
	require.NoError(t, s.Close(t.Context()))
}

func TestRunHonoursTheNextOffsetsOfAProgramWithoutSavingThem(t *testing.T) {
	p := partsOf(t, crashWithGroupAt(t, 0))
	require.NoError(t, p.Queues.Load())
	p.Unclean, p.Derive.Next = true, map[string]map[int32]int64{"T": {0: 1000}}
	_, live, err := recovery.Run(t.Context(), p, nil)
	require.NoError(t, err)
	live.Close()
	require.EqualValues(t, 1000, p.Queues.Lookup("T", 0).NextOffset())
	saved, _, err := ownfile.LoadIdleQueues(p.FS)
	require.NoError(t, err)
	require.Empty(t, saved)
}
