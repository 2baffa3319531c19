// Package servicetest has a small store in memory, for the tests of a service.
package servicetest

import (
	"context"
	"errors"
	"math"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// Store is a [service.Store] that dispatches each record at once. Only one goroutine at a time may change it.
type Store struct {
	// Parts are its files.
	Parts recovery.Parts
	// Room is how many more runs it stores. After that, its disk is full.
	Room int

	dispatched atomic.Int64
	reader     *reader.Reader
	encoder    *change.Encoder
	progress   *progress.Tables
}

var _ service.Store = (*Store)(nil)

// New returns an empty store of dialect 4.9, which lasts until the test ends.
func New(t *testing.T) *Store {
	t.Helper()
	const segment = 1 << 20
	fsys, d := memfs.New(), dialect.V49()
	log, err := commitlog.Open(fsys, &commitlog.Options{SegmentSize: segment})
	require.NoError(t, err)
	queues, err := consumequeue.OpenTable(fsys, recovery.QueueDir, &consumequeue.Options{SegmentSize: 2000})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, errors.Join(log.Close(), queues.Close())) })
	deriver, err := derive.New(d, "")
	require.NoError(t, err)
	host := message.HostFrom(netip.MustParseAddrPort("127.0.0.1:10911"))
	s := &Store{
		Parts: recovery.Parts{FS: fsys, Log: log, Queues: queues, Derive: (*recovery.Deriver)(deriver)}, Room: math.MaxInt,
		encoder:  &change.Encoder{Dialect: d, Host: host, Queues: queues, MaxRun: segment - commitlog.BlankSize, MaxBatch: 1 << 30},
		progress: progress.New(d.Name, ""),
	}
	shelf, err := kept.Open(fsys)
	require.NoError(t, err)
	s.reader = reader.New(&s.Parts, shelf, &s.dispatched)
	return s
}

// Reader reads the store.
func (s *Store) Reader() *reader.Reader { return s.reader }

// Log reads the files of the log.
func (s *Store) Log() state.Log { return state.LogOf(s.Parts.FS, s.Parts.Log) }

// Encoder builds changes.
func (s *Store) Encoder() *change.Encoder { return s.encoder }

// Progress holds the offsets.
func (s *Store) Progress() *progress.Tables { return s.progress }

// SaveProgress syncs the log and saves the offsets.
func (s *Store) SaveProgress() error { return s.progress.Save(s.Parts.FS, s.Parts.Log) }

// SaveOrPostponeProgress is SaveProgress.
func (s *Store) SaveOrPostponeProgress() error { return s.SaveProgress() }

// WaitDispatched never has to wait.
func (s *Store) WaitDispatched(context.Context, int64) error { return nil }

// WaitReadable never has to wait.
func (s *Store) WaitReadable(context.Context) error { return nil }

// AwaitSync never has to wait.
func (s *Store) AwaitSync(context.Context, int64) error { return nil }

// WaitPuts never has to wait.
func (s *Store) WaitPuts(context.Context) error { return nil }

// WaitTopics returns at once, like WaitReadable.
func (s *Store) WaitTopics(context.Context, []string) error { return nil }

// WaitQueue pauses for a moment.
func (s *Store) WaitQueue(context.Context, string, int32, int64) { time.Sleep(time.Millisecond) }

// Removed reports false, because this store removes nothing.
func (s *Store) Removed(*commitlog.Record) bool { return false }

// LastDeletion returns 0.
func (s *Store) LastDeletion() int64 { return 0 }

// Now returns the time of the system, or of package synctest.
func (s *Store) Now() int64 { return time.Now().UnixMilli() }

// Apply stores the runs for which there is room. Each run must be one record.
func (s *Store) Apply(ctx context.Context, c *change.Change) error {
	for _, run := range c.Runs {
		if s.Room == 0 {
			return syscall.ENOSPC
		}
		s.Room--
		at, err := s.Parts.Log.Append(ctx, c.Records[run.From:run.To], run.Sequence, false)
		if err == nil {
			c.Stored(at)
			err = s.dispatch(at.PhysicalOffset)
		}
		if err != nil {
			return err
		}
	}
	if c.Delay.Level > 0 {
		s.progress.SetDelay(c.Delay)
	}
	return nil
}

func (s *Store) dispatch(offset int64) error {
	r, v, err := s.reader.Read(offset)
	if err != nil {
		return err
	}
	defer v.Release()
	defer s.dispatched.Store(offset + int64(r.Size))
	return (*derive.Deriver)(s.Parts.Derive).Units(&r, func(p derive.Placement) error {
		return s.Parts.Queues.LookupBytes(p.Topic, p.QueueID).Append(p.QueueOffset, p.Unit)
	})
}

// Put stores a message in its queue.
func (s *Store) Put(t *testing.T, m *message.Message) {
	t.Helper()
	q, err := s.encoder.Queue(m.Topic, m.QueueID)
	require.NoError(t, err)
	_, err = s.Encoder().Append(t.Context(), s, m, q, change.Started)
	require.NoError(t, err)
}

// Bodies returns the bodies of a topic's records, in the order of the log.
func (s *Store) Bodies(t *testing.T, topic string) (bodies []string) {
	t.Helper()
	for r, err := range s.reader.Records(0) {
		require.NoError(t, err)
		if string(r.Topic) == topic {
			bodies = append(bodies, string(r.Body))
		}
	}
	return bodies
}

// Pending counts a service's pending messages in the whole log.
func Pending(t *testing.T, s service.Service) (n service.Counts) {
	t.Helper()
	var live service.Live
	require.NoError(t, s.Name(t.Context(), service.Deletion{Before: math.MaxInt64}, &live))
	for _, needs := range live.Needs {
		for _, need := range needs {
			n.Add(need.Each, need.To-need.From)
		}
	}
	for _, pin := range live.Pins {
		n.Add(pin.Counts, 1)
	}
	return n
}
