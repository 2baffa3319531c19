package storetest

import (
	"bytes"
	"encoding/binary"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// Each test here covers one bug that a damaged directory revealed.

// No checksum of RocketMQ covers a queue offset. An impossibly large one moves neither the record nor the queue's end, and does not
// fill the disk.
func TestAWildQueueOffsetLeavesTheQueueAsItIs(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, wild := range []uint64{2000, 100_000, 10_000_000, 1 << 24, 1 << 48, 1<<48 + 1, math.MaxInt64, 1 << 63} {
		for _, clean := range []bool{true, false} {
			for _, queues := range []bool{true, false} {
				h := newHarmed(t, "4.9", clean, withJavasBytes)
				writeAt(t, h.log(), h.put[5].PhysicalOffset+20, binary.BigEndian.AppendUint64(nil, wild))
				remove(t, h.path("config/rocketstore.json"))
				if !queues {
					remove(t, h.path("consumequeue"))
				}
				s := open(t, h.dir, &h.opts)
				for q, err := range s.Queues(t.Context()) {
					require.NoError(t, err)
					require.EqualValues(t, 10, q.Max, "%d, clean %v, queues %v", wild, clean, queues)
				}
				require.Len(t, bodies(t, s, "T", 0), 10)
				require.NoError(t, s.Close(t.Context()))
				files, err := os.ReadDir(h.path("consumequeue/T/0"))
				require.NoError(t, err)
				require.Len(t, files, 1)
			}
		}
	}
}

// Garbage after the last unit is zeroed even after a clean stop, so that no other program reads it.
func TestGarbageAfterAQueueIsZeroed(t *testing.T) {
	for name, junk := range map[string][]byte{
		"impossible units":    bytes.Repeat([]byte{0xFF}, 40),
		"half a unit":         append(make([]byte, 19), 5),
		"units behind a hole": append(make([]byte, 60), 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 9),
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarmed(t, "4.9", true)
			remove(t, h.path("config/rocketstore.json"))
			whole, err := os.ReadFile(h.queue())
			require.NoError(t, err)
			writeAt(t, h.queue(), 200, junk)
			_, changes, err := rocketstore.Plan(t.Context(), h.dir, &h.opts)
			require.NoError(t, err)
			require.True(t, slices.ContainsFunc(changes, func(c recovery.Change) bool { return c.File == "consumequeue/T/0" }), "%v", changes)
			s := open(t, h.dir, &h.opts)
			require.Len(t, bodies(t, s, "T", 0), 10)
			require.NoError(t, s.Close(t.Context()))
			repaired, err := os.ReadFile(h.queue())
			require.NoError(t, err)
			require.Equal(t, whole, repaired)
		})
	}
}

// Plan and Open refuse an unreadable table. It never counts as empty.
func TestADamagedTableIsARefusal(t *testing.T) {
	h := newHarmed(t, "4.9", false)
	const name = "config/consumerOffset.json"
	require.NoError(t, os.MkdirAll(h.path("config"), 0o750))
	require.NoError(t, os.WriteFile(h.path(name), make([]byte, 83), 0o600))
	remove(t, h.path(name+".bak"))
	before := golden.Snapshot(t, h.dir)
	_, _, planned := rocketstore.Plan(t.Context(), h.dir, &h.opts)
	_, err := rocketstore.Open(h.dir, &h.opts)
	require.EqualError(t, planned, err.Error())
	var refused *recovery.RefusedError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, kinds.DamagedTable, refused.Kind)
	require.Equal(t, name, refused.File)
	require.ErrorContains(t, err, name)
	var damage *config.DamageError
	require.ErrorAs(t, err, &damage)
	require.Equal(t, before, golden.Snapshot(t, h.dir))
}

// After a gap in the log, the redo log still counts: ended transactions stay ended. A transaction without its message
// is not open.
func TestEndedTransactionsStayEndedWhenAGapTakesTheirEnds(t *testing.T) {
	for _, clean := range []bool{true, false} {
		o := small()
		o.Dialect, o.SegmentSize = "3.1", 4096
		dir := golden.TempDir(t)
		s := open(t, dir, o)
		put := prepare(t, s, 90)
		commit(t, s, put[:20]...)
		_, end := s.Bounds()
		require.NoError(t, s.WaitDispatched(t.Context(), end))
		open1 := openSet(t, s)
		commit(t, s, put[20:40]...)
		_, end = s.Bounds()
		require.NoError(t, s.WaitDispatched(t.Context(), end))
		wantOpen := openSet(t, s)
		require.Len(t, open1, 70)
		require.Len(t, wantOpen, 50)
		require.NoError(t, s.Close(t.Context()))
		segments, err := os.ReadDir(filepath.Join(dir, "commitlog"))
		require.NoError(t, err)
		require.Greater(t, len(segments), 4)
		for _, i := range []int{1, len(segments) - 2} { // prepared messages, and ends
			lost, ok := mappedfile.ParseSegmentName(segments[i].Name())
			require.True(t, ok)
			remove(t, filepath.Join(dir, "commitlog", segments[i].Name()))
			wantOpen = slices.DeleteFunc(wantOpen, func(tx golden.OpenTransaction) bool {
				return lost <= tx.PhysicalOffset && tx.PhysicalOffset < lost+o.SegmentSize
			})
		}
		remove(t, filepath.Join(dir, "config/rocketstore.json"))
		if !clean {
			require.NoError(t, os.WriteFile(filepath.Join(dir, "abort"), nil, 0o600))
		}
		for range 2 {
			s = open(t, dir, o)
			require.Equal(t, wantOpen, openSet(t, s), "clean %v", clean)
			require.NoError(t, s.Close(t.Context()))
		}
	}
}

// An impossible state table record is rebuilt even after a clean stop. RocketMQ would end the table there and reuse
// later numbers.
func TestARecordOfTheStateTableThatCannotBeRightIsRebuilt(t *testing.T) {
	h := newHarmed(t, "3.1", true)
	remove(t, h.path("config/rocketstore.json"))
	file := h.path("transaction/statetable/00000000000000000000")
	whole, err := os.ReadFile(file)
	require.NoError(t, err)
	writeAt(t, file, 24, make([]byte, 24)) // the second is the one that is ended
	s := open(t, h.dir, &h.opts)
	require.Len(t, openSet(t, s), 2)
	require.NoError(t, s.Close(t.Context()))
	repaired, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, whole, repaired)
}

// A commit or rollback that names no message makes no transaction, and a wild number does not fill the disk.
func TestEndsOfNoMessageAndWildNumbersDoNoHarm(t *testing.T) {
	h := newHarmed(t, "3.1", false)
	h.raw(t, commitlog.Record{Topic: []byte("T"), SysFlag: message.FlagRollback, QueueOffset: 1, PreparedTransactionOffset: -1, Properties: []byte("PGROUP\x01g\x02")})
	h.raw(t, commitlog.Record{Topic: []byte("T"), SysFlag: message.FlagPrepared, QueueOffset: 1_000_000, Properties: []byte("PGROUP\x01g\x02")})
	h.opts.StateSegmentSize = 240
	remove(t, h.path("transaction/statetable"))
	remove(t, h.path("config/rocketstore.json"))
	s := open(t, h.dir, &h.opts)
	require.Len(t, openSet(t, s), 3)
	info, ok := (*assembly.Store)(s).StateTableInfo()
	require.True(t, ok)
	require.EqualValues(t, 4, info.Next)
	require.NoError(t, s.Close(t.Context()))
}

// An index file whose header is damaged is rebuilt, whatever the header says, after a clean stop as after a kill.
func TestAnIndexWithADamagedHeaderIsRebuilt(t *testing.T) {
	for _, clean := range []bool{true, false} {
		h := newHarmed(t, "4.9", clean)
		remove(t, h.path("config/rocketstore.json"))
		files, err := os.ReadDir(h.path("index"))
		require.NoError(t, err)
		require.Len(t, files, 1)
		name := h.path("index/" + files[0].Name())
		whole, err := os.ReadFile(name)
		require.NoError(t, err)
		writeAt(t, name, 0, bytes.Repeat([]byte{0xF7}, 40))
		s := open(t, h.dir, &h.opts)
		require.NoError(t, s.Close(t.Context()))
		repaired, err := os.ReadFile(name)
		require.NoError(t, err)
		require.Equal(t, whole, repaired, "clean %v", clean)
	}
}

// Only the preallocated segment may follow a gap. On request, the log and its queues continue after the gap. No offset
// is reused, even after another kill.
func TestTheLogContinuesAfterAGapWithNothingAfterIt(t *testing.T) {
	for _, clean := range []bool{true, false} {
		dir, _ := filled(t, true)
		remove(t, filepath.Join(dir, "config/rocketstore.json"))
		segments, err := os.ReadDir(filepath.Join(dir, "commitlog"))
		require.NoError(t, err)
		last, _ := mappedfile.ParseSegmentName(segments[len(segments)-1].Name())
		remove(t, filepath.Join(dir, "commitlog", mappedfile.SegmentName(last)))
		ahead := filepath.Join(dir, "commitlog", mappedfile.SegmentName(last+4096))
		require.NoError(t, os.WriteFile(ahead, make([]byte, 4096), 0o600))
		for range 3 {
			if !clean {
				require.NoError(t, os.WriteFile(filepath.Join(dir, "abort"), nil, 0o600))
				remove(t, filepath.Join(dir, "config/rocketstore.json"))
			}
			s := open(t, dir, &rocketstore.Options{SegmentSize: 4096, IndexSlots: 50, IndexEntries: 40, Recovery: recovery.Options{OnDamage: recovery.Skip}})
			_, end := s.Bounds()
			require.Equal(t, last+4096, end)
			for q, err := range s.Queues(t.Context()) {
				require.NoError(t, err)
				if q.Topic == "Busy" {
					require.EqualValues(t, 110, q.Max)
				}
			}
			require.NoError(t, s.Close(t.Context()))
		}
		s := open(t, dir, nil)
		r, err := s.Put(t.Context(), msg("Busy", 0, "next", "", ""))
		require.NoError(t, err)
		require.EqualValues(t, 110, r.QueueOffset)
		require.Equal(t, last+4096, r.PhysicalOffset)
		require.NoError(t, s.Close(t.Context()))
	}
}
