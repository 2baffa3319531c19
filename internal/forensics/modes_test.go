package forensics_test

import (
	"crypto/md5"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/explain"
	finder "github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/identify"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	reasons "github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// onlyRecord returns the physical offset of the single record of a search.
func onlyRecord(t *testing.T, records iter.Seq2[read.LogRecord, error]) int64 {
	t.Helper()
	var offsets []int64
	for r, err := range records {
		require.NoError(t, err)
		offsets = append(offsets, r.PhysicalOffset)
	}
	require.Len(t, offsets, 1)
	return offsets[0]
}

func TestEveryModeReadsAsTheRealBrokerReadsIt(t *testing.T) {
	t.Parallel()
	for _, name := range longtest.Size(longtest.EveryNth(12, golden.Modes()), golden.Modes()) {
		t.Run(name, func(t *testing.T) {
			want, d := golden.LoadMode(t, name), open(t, golden.UnpackMode(t, name))
			fail := func(f finding.Finding) { t.Error(f) }
			n := 0
			for r, err := range d.Log(t.Context(), read.LogRange{}, fail) {
				require.NoError(t, err)
				record := want.Raw.CommitLog.Records[n]
				require.Equal(t, record.RecordMD5, fmt.Sprintf("%x", md5.Sum(r.AppendTo(nil))))
				require.Equal(t, record.PhysicalOffset, onlyRecord(t, finder.InLog(t.Context(), d, finder.Filter{ID: record.MsgID}, finder.Options{}, fail)))
				why, err := reasons.Run(t.Context(), d, reasons.Request{ID: record.MsgID}, fail)
				require.NoError(t, err)
				place := fmt.Sprintf(` at %d\b`, record.PhysicalOffset)
				if record.Topic == names.HalfTopic { // each check stores it again, and Why shows the last copy
					place = "for " + record.Properties["REAL_TOPIC"]
				}
				require.Regexp(t, place, fmt.Sprint(why.Steps))
				n++
			}
			require.Len(t, want.Raw.CommitLog.Records, n)

			units := make(map[string][][4]int64)
			for u, err := range d.Queues(t.Context(), read.QueueFilter{}, fail) {
				require.NoError(t, err)
				key := ownfile.IdleKey(u.Topic, u.QueueID)
				units[key] = append(units[key], [4]int64{u.Index, u.PhysicalOffset, int64(u.Size), u.TagsCode})
			}
			for _, q := range want.Opened.AfterStart.Queues {
				if len(q.Entries) > 0 {
					require.Equal(t, q.Entries, units[ownfile.IdleKey(q.Topic, q.QueueID)], q.Topic)
					delete(units, ownfile.IdleKey(q.Topic, q.QueueID))
				}
			}
			require.Empty(t, units)

			for _, f := range check(t, d, checker.Options{}) {
				lagsAfterKill := f.Kind == finding.WrongDelay && name == "rocksdb-killed-5.3.3" // it had not saved its last delivery
				if f.Kind == finding.ForeignFile || f.Severity != finding.Info && !lagsAfterKill {
					t.Error(f)
				}
			}
		})
	}
}

func TestDamageInTheRarerModesIsNamed(t *testing.T) {
	longtest.Only(t)
	const first, last = "dledger-n0/data/00000000000000000000", "dledger-n0/data/00000000000000065536"
	for _, tt := range []struct {
		name, store, file string
		offset            int64
		want              string
		lostRecords       int64
	}{
		{"entry magic", "dledger-4.9.7", first, 279, first + ": offset 279", 0},
		{"entry index", "dledger-4.9.7", first, 279 + 14, "follows entry 0", 0},
		{"body", "dledger-4.9.7", first, 48 + 90, "CRC", 0},
		{"last entry", "dledger-4.9.7", last, 0, "181 were committed", 1},
		{"index", "dledger-4.9.7", "dledger-n0/index/00000000000000000000", 40, "does not match entry 1", 0},
		{"queue table", "rocksdb-5.3.3", "consumequeue/000011.sst", 100, "000011.sst", 0},
		{"second copy", "rocksdb-double-5.3.3", "consumequeue/000011.sst", 100, "000011.sst", 0},
		{"settings", "rocksdb-config2-5.3.3", "config/rdb/000009.sst", 100, "000009.sst", 0},
		{"POP state", "pop-kv-5.3.3", "kvStore/000011.sst", 100, "000011.sst", 0},
		{"epochs", "controller-5.3.3", "epochFileCheckpoint", 20, "epochs do not match", 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := golden.UnpackMode(t, tt.store)
			f, err := os.OpenFile(filepath.Join(dir, tt.file), os.O_WRONLY, 0)
			require.NoError(t, err)
			_, err = f.WriteAt([]byte("~"), tt.offset)
			require.NoError(t, errors.Join(err, f.Close()))
			var stats checker.Stats
			var found []string
			for f, err := range checker.Run(t.Context(), open(t, dir), checker.Options{Stats: &stats}) {
				if err != nil {
					require.ErrorContains(t, err, tt.file)
				}
				if f.Severity == finding.Error {
					found = append(found, f.String())
				}
			}
			require.Contains(t, strings.Join(found, "\n"), tt.want)
			require.Len(t, golden.LoadMode(t, tt.store).Raw.CommitLog.Records, int(stats.Records+tt.lostRecords))
		})
	}
}

func TestDLedgerLogThatIsNotThereDoesNotPassForEmpty(t *testing.T) {
	dir := golden.UnpackMode(t, "dledger-4.9.7")
	elsewhere := filepath.Join(filepath.Dir(dir), "data")
	require.NoError(t, os.Rename(filepath.Join(dir, "dledger-n0", "data"), elsewhere))
	_, _, err := open(t, dir).Segments(func(finding.Finding) {})
	require.ErrorContains(t, err, "--commitlog")

	d, err := read.Open(storefs.WithLog(os.DirFS(dir), os.DirFS(elsewhere)))
	require.NoError(t, err)
	id, err := identify.Run(t.Context(), d)
	require.NoError(t, err)
	require.Empty(t, id.Findings)
	require.EqualValues(t, 182, id.CommitLog.Records)

	zeros := newTree()
	zeros.put("dledger-a/data/00000000000000000000", make([]byte, 4096))
	d, err = read.Open(zeros)
	require.NoError(t, err)
	id, err = identify.Run(t.Context(), d)
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(id.Findings), "no readable entry")
}

func TestExplainKnowsDLedgerSegments(t *testing.T) {
	d := open(t, golden.UnpackMode(t, "dledger-4.9.7"))
	for offset, want := range map[int64]string{279 + 16: "header of a DLedger entry", 279 + 48: "record", 16383: "end mark"} {
		x, err := explain.Byte(d, "dledger-n0/data/00000000000000000000", offset)
		require.NoError(t, err)
		require.Contains(t, x.What, want)
	}
}

func TestWaitingMatchesWhatTheRealBrokerDelivered(t *testing.T) {
	for _, name := range []string{"pop-5.3.3", "pop-kv-5.3.3"} {
		d := open(t, golden.UnpackMode(t, name))
		waiting, err := timers.ReadWaiting(t.Context(), d)
		require.NoError(t, err)
		require.NotEmpty(t, waiting.Popped)
		for _, m := range golden.LoadMode(t, name).Owed.Messages {
			_, popped := waiting.Popped[timers.PoppedMessage{
				Group: "AmberWorkers", Topic: "AmberTasks", QueueID: int32(m[0].(float64)), QueueOffset: int64(m[1].(float64)),
			}]
			require.Equal(t, m[3] == "owed", popped, "%s %v", name, m)
		}
	}
	waiting, err := timers.ReadWaiting(t.Context(), open(t, golden.UnpackMode(t, "timer-waiting-5.3.3")))
	require.NoError(t, err)
	require.Equal(t, strings.Count(fmt.Sprint(golden.LoadMode(t, "timer-waiting-5.3.3").Facts.Sent), "waiting"), waiting.Timers)

	waiting, err = timers.ReadWaiting(t.Context(), open(t, golden.UnpackMode(t, "rocksdbstore-5.5.0")))
	require.NoError(t, err)
	require.Equal(t, []int{3, 2}, []int{waiting.Timers, waiting.RocksDBTransactions})
}
