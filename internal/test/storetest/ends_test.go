package storetest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/grouptest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// requireReadersEnd checks that all readers of T/0 see the end next, after messages that end at stored.
func requireReadersEnd(t *testing.T, s *rocketstore.Store, stored, next int64) {
	t.Helper()
	info, known := s.Queue("T", 0)
	require.True(t, known)
	require.Equal(t, next, info.Max)
	for listed, err := range s.Queues(t.Context()) {
		require.NoError(t, err)
		require.True(t, listed.Topic != "T" || listed == info, "Queues lists %v", listed)
	}
	for at := stored; at <= next; at++ {
		res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T", Offset: at})
		require.NoError(t, err)
		require.Empty(t, res.Records)
		require.Equal(t, [2]int64{next, next}, [2]int64{res.Next, res.Max})
		require.Equal(t, at == next, res.Status == rocketstore.OffsetOverflowOne, res.Status)
	}
	at, err := s.OffsetAt(t.Context(), "T", 0, 1<<60)
	require.NoError(t, err)
	require.Equal(t, next, at)
	require.Len(t, bodies(t, s, "T", 0), int(max(0, stored-info.Min)))
}

// requireWritersEnd checks that the next message of T/0 gets the offset next, and that IfEnd expects it.
func requireWritersEnd(t *testing.T, s *rocketstore.Store, next int64) {
	t.Helper()
	b := s.NewBatch()
	b.IfEnd("T", 0, next)
	b.Put(msg("T", 0, "next", "", ""))
	results, err := b.Commit(t.Context())
	require.NoError(t, err)
	require.Equal(t, next, results[0].QueueOffset)
	r, err := s.Message(t.Context(), "T", 0, next)
	require.NoError(t, err)
	require.Equal(t, "next", string(r.Body))
}

func putFive(t *testing.T, s *rocketstore.Store) (results []rocketstore.PutResult) {
	t.Helper()
	for range 5 {
		res, err := s.Put(t.Context(), msg("T", 0, "body", "", ""))
		require.NoError(t, err)
		results = append(results, res)
	}
	require.NoError(t, s.WaitDispatched(t.Context(), results[4].PhysicalOffset+1))
	return results
}

func TestEveryWayToAskGivesTheSameEnd(t *testing.T) {
	for _, c := range []struct {
		name         string
		stored, next int64
		stop         func(t *testing.T, s *rocketstore.Store, dir string, put []rocketstore.PutResult)
	}{
		{"an offset set too far", 5, 5, func(t *testing.T, s *rocketstore.Store, _ string, _ []rocketstore.PutResult) {
			s.SetConsumerOffset("T", "far", 0, 8)
			s.SetConsumerOffset("T", "wild", 0, 1<<30)
			require.NoError(t, s.Close(t.Context()))
		}},
		{"an offset past the end after a crash", 5, 8, func(t *testing.T, s *rocketstore.Store, _ string, _ []rocketstore.PutResult) {
			s.SetConsumerOffset("T", "far", 0, 8)
			s.SetConsumerOffset("T", "wild", 0, 1<<30)
			saveAndCrash(t, s)
		}},
		{"an offset that a batch set too far", 5, 8, func(t *testing.T, s *rocketstore.Store, _ string, _ []rocketstore.PutResult) {
			b := s.NewBatch()
			b.SetOffset("T", "far", 0, 8)
			_, err := b.Commit(t.Context())
			require.NoError(t, errors.Join(err, s.Abandon()))
		}},
		{"lost messages", 3, 5, func(t *testing.T, s *rocketstore.Store, dir string, put []rocketstore.PutResult) {
			require.NoError(t, s.Abandon())
			writeAt(t, filepath.Join(dir, "commitlog", mappedfile.SegmentName(0)), put[3].PhysicalOffset, make([]byte, 1000))
		}},
		{"a saved end", 5, 9, func(t *testing.T, s *rocketstore.Store, dir string, _ []rocketstore.PutResult) {
			require.NoError(t, s.Close(t.Context()))
			require.NoError(t, os.WriteFile(filepath.Join(dir, layout.Ends), []byte(`{"queues":{"T@0":9}}`), 0o600))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := golden.TempDir(t)
			s := open(t, dir, small())
			s.SetConsumerOffset("T", "G", 0, 1)
			require.NoError(t, s.SaveConsumerOffsets())
			c.stop(t, s, dir, putFive(t, s))
			for range 2 { // before and after a recovery
				lag := lagOfG(t, os.DirFS(dir))
				require.Equal(t, [2]int64{c.next, c.stored - 1}, [2]int64{lag.End, lag.Lag})
				reader := open(t, dir, &rocketstore.Options{ReadOnly: true})
				requireReadersEnd(t, reader, c.stored, c.next)
				require.NoError(t, reader.Close(t.Context()))
				s = open(t, dir, nil)
				requireReadersEnd(t, s, c.stored, c.next)
				left, err := s.Cursor("T", "G", 0).Lag(t.Context())
				require.NoError(t, err)
				require.Equal(t, lag.Lag, left)
				require.NoError(t, s.Close(t.Context()))
			}
			requireWritersEnd(t, open(t, dir, nil), c.next)
		})
	}
}

func lagOfG(t *testing.T, fsys fs.FS) stat.GroupLag {
	t.Helper()
	d, err := read.Open(fsys)
	require.NoError(t, err)
	figures, err := stat.Run(t.Context(), d, stat.Options{}, func(finding.Finding) {})
	require.NoError(t, err)
	for _, l := range figures.Lags {
		if l.Group == "G" {
			return l
		}
	}
	require.FailNow(t, "stat does not list the group")
	return stat.GroupLag{}
}

// withGap returns a store whose queue T/0 has five messages and continues at 8.
func withGap(t *testing.T) (*rocketstore.Store, []rocketstore.PutResult) {
	t.Helper()
	o := small()
	o.FS, o.HoldDelayed = memfs.New(), true
	s := open(t, "", o)
	put := putFive(t, s)
	s.SetConsumerOffset("T", "G", 0, 8)
	saveAndCrash(t, s)
	return open(t, "", o), put
}

// saveAndCrash stops a store so that the next opening takes a group past the end for one that has read lost messages.
func saveAndCrash(t *testing.T, s *rocketstore.Store) {
	t.Helper()
	require.NoError(t, s.Checkpoint(t.Context()))
	require.NoError(t, s.Abandon())
}

func TestAQueueKeepsItsGapAfterACutAndATrim(t *testing.T) {
	s, _ := withGap(t)
	other, err := s.Put(t.Context(), &message.Message{Topic: "Other"})
	require.NoError(t, err)
	require.NoError(t, s.Truncate(t.Context(), other.PhysicalOffset))
	requireReadersEnd(t, s, 5, 8)
	require.NoError(t, s.Trim(t.Context(), "T", 0, 8))
	info, _ := s.Queue("T", 0)
	require.Equal(t, [2]int64{8, 8}, [2]int64{info.Min, info.Max})
	requireWritersEnd(t, s, 8)
}

func TestACutTakesTheGapAfterItsMessages(t *testing.T) {
	s, put := withGap(t)
	require.NoError(t, s.Truncate(t.Context(), put[3].PhysicalOffset))
	requireReadersEnd(t, s, 3, 3)
	requireWritersEnd(t, s, 3)
}

func TestAReaderOfAReplicaWaitsInTheGap(t *testing.T) {
	s, _ := withGap(t)
	o := small()
	o.FS = memfs.New()
	master := open(t, "", o)
	putFive(t, master)
	for i, r := range putFive(t, master)[:2] {
		raw, err := (*assembly.Store)(master).RawAt(r.PhysicalOffset)
		require.NoError(t, err)
		require.NoError(t, (*assembly.Store)(s).AppendRaw(t.Context(), r.PhysicalOffset, raw))
		res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T", Offset: r.QueueOffset + 1})
		require.NoError(t, err)
		require.Equal(t, r.QueueOffset+1, res.Next)
		require.Len(t, bodies(t, s, "T", 0), 6+i)
	}
}

func TestAMemberEndsAQueueWhereItsGroupDoes(t *testing.T) {
	o := small()
	o.FS = memfs.New()
	s := open(t, "", o)
	putFive(t, s)
	require.NoError(t, s.Close(t.Context()))
	g := &agreeingGroup{next: map[string]int64{"T": 8}, changes: make(chan string, 10)}
	var err error
	g.machine, err = grouptest.Open(t.Context(), "", o, g)
	require.NoError(t, err)
	s = (*rocketstore.Store)(g.machine)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	require.NoError(t, g.machine.Restore(t.Context(), assembly.State{Next: map[string]map[int32]int64{"T": {0: 8}}}))
	requireReadersEnd(t, s, 5, 8)
	b := s.NewBatch()
	b.IfEnd("T", 0, 5)
	_, err = b.Commit(t.Context())
	require.Equal(t, &rocketstore.ConflictError{Topic: "T", Next: 8, Want: 5}, err)
}

func TestOpeningRestoresZeroedUnitsAtTheEndOfAnIdleQueue(t *testing.T) {
	for _, stop := range []string{"our kill", "our clean stop", "a kill without a marker", "a clean stop without a marker"} {
		t.Run(stop, func(t *testing.T) {
			dir, records := filled(t, true)
			if strings.Contains(stop, "kill") {
				var ahead atomic.Int64
				s := open(t, dir, &rocketstore.Options{Now: func() int64 { return time.Now().UnixMilli() + ahead.Load() }})
				for range 12 { // they leave the zeroed units far behind the checkpoint
					ahead.Add(10_000)
					putFive(t, s)
				}
				require.NoError(t, errors.Join(s.Checkpoint(t.Context()), s.Abandon()))
			}
			if strings.Contains(stop, "without") {
				remove(t, filepath.Join(dir, layout.Marker))
			}
			o := &rocketstore.Options{Recovery: recovery.Options{VerifyBytes: 1}}
			healthy, _, err := rocketstore.Plan(t.Context(), dir, o)
			require.NoError(t, err)
			require.Positive(t, healthy.Start, healthy.Reason)

			writeAt(t, filepath.Join(dir, "consumequeue/Idle/0", mappedfile.SegmentName(0)), 7*consumequeue.UnitSize, make([]byte, 3*consumequeue.UnitSize))
			for _, o.ReadOnly = range []bool{true, false} {
				s := open(t, dir, o)
				require.Len(t, bodies(t, s, "Idle", 0), 10)
				require.NoError(t, s.Close(t.Context()))
			}
			complete(t, dir, records)
		})
	}
}

func TestOpeningPadsALoneFileThatWasCutBetweenUnits(t *testing.T) {
	for _, c := range []struct{ size, cutTo, want int64 }{{0, 60, 6_000_000}, {100, 100, 100}} {
		dir, o := golden.TempDir(t), small()
		o.QueueSegmentSize, o.NoIndex = c.size, true
		s := open(t, dir, o)
		putFive(t, s)
		require.NoError(t, s.Close(t.Context()))
		remove(t, filepath.Join(dir, layout.Marker))
		require.NoError(t, os.Truncate(filepath.Join(dir, "consumequeue/T/0", mappedfile.SegmentName(0)), c.cutTo))
		s = open(t, dir, &rocketstore.Options{NoIndex: true})
		require.Equal(t, c.want, s.Layout().QueueSegmentSize)
		require.Equal(t, c.cutTo != c.want, len(s.Report().Warnings) > 0, s.Report().Warnings)
		require.Len(t, bodies(t, s, "T", 0), 5)
	}
}
