package convert_test

import (
	"context"
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/identify"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

func open(t *testing.T, dir string) *read.Dir {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	return d
}

func run(t *testing.T, source string, o convert.Options) (string, *convert.Report) {
	t.Helper()
	o.QueueSegmentSize = 2000
	dir := filepath.Join(golden.TempDir(t), "plain")
	report, err := convert.Store(t.Context(), open(t, source), dir, &o)
	require.NoError(t, err)
	return dir, report
}

func openStore(t *testing.T, dir string) *rocketstore.Store {
	t.Helper()
	s, err := rocketstore.Open(dir, &rocketstore.Options{HoldDelayed: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close(context.Background())) })
	return s
}

func load(t *testing.T, dir string, tables ...config.Table) {
	t.Helper()
	for _, table := range tables {
		_, err := config.Load(mappedfile.IOFS(os.DirFS(dir)), table)
		require.NoError(t, err)
	}
}

func overwrite(t *testing.T, file string, offset int64, b []byte) {
	t.Helper()
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(b, offset)
	require.NoError(t, errors.Join(err, f.Close()))
}

// requireMessages compares what the store in dir serves with what the real broker served.
func requireMessages(t *testing.T, dir string, want *golden.Mode) {
	t.Helper()
	s, now := openStore(t, dir), make(map[int64]int64)
	for _, r := range want.Raw.CommitLog.Records {
		m, offset, err := s.Lookup(r.MsgID)
		require.NoError(t, err)
		require.Equal(t, []string{r.Topic, r.BodyMD5}, []string{m.Topic, fmt.Sprintf("%x", md5.Sum(m.Body))})
		now[r.PhysicalOffset] = offset
	}
	units := 0
	for _, q := range want.Opened.AfterStart.Queues {
		for _, e := range q.Entries {
			got, err := s.Get(t.Context(), rocketstore.GetRequest{
				Topic: q.Topic, QueueID: q.QueueID, Offset: e[0], Max: 1, Filter: func(code int64) bool { return code == e[3] },
			})
			require.NoError(t, err)
			require.Len(t, got.Records, 1, q.Topic)
			require.Equal(t, []int64{now[e[1]], q.MaxOffset}, []int64{got.Records[0].PhysicalOffset, got.Max})
			got.Release()
			units++
		}
	}
	for q, err := range s.Queues(t.Context()) {
		require.NoError(t, err)
		units -= int(q.Max - q.Min)
	}
	require.Zero(t, units, "no other message is served")
}

func requireSettings(t *testing.T, source, dir string, want *golden.Mode) {
	t.Helper()
	var topics config.Topics
	var groups config.SubscriptionGroups
	var offsets config.ConsumerOffsets
	load(t, dir, &topics, &groups, &offsets)
	for name, w := range want.Settings.Topics {
		if strings.HasPrefix(name, "Amber") { // a starting broker adds its own
			got, ok := topics.Table.Get(name)
			require.True(t, ok, name)
			require.Equal(t, []int32{w.ReadQueueNums, w.WriteQueueNums, w.Perm}, []int32{got.ReadQueues, got.WriteQueues, got.Perm})
		}
	}
	for name := range want.Settings.Groups {
		_, ok := groups.Table.Get(name)
		require.True(t, ok || !strings.HasPrefix(name, "Amber"), name)
	}
	for key, w := range want.Settings.Offsets {
		got, ok := offsets.Table.Get(key)
		require.True(t, ok, key)
		require.Equal(t, w, maps.Collect(got.All()))
	}
	for _, name := range []string{"config/consumerOffset.json", "config/delayOffset.json", "config/subscriptionGroup.json"} {
		if before, err := os.ReadFile(filepath.Join(source, name)); err == nil {
			text := string(before)
			if strings.Contains(t.Name(), "rocksdb-killed") && name == "config/delayOffset.json" { // the log has a delivery that the file lacks
				text = strings.Replace(text, "{1:0", "{1:1", 1)
			}
			require.Equal(t, text, golden.ReadFile(t, mappedfile.IOFS(os.DirFS(dir)), name))
		}
	}
}

func TestEveryModeBecomesAPlainStoreOfEitherLine(t *testing.T) {
	longtest.Only(t)
	lost := map[string]string{
		"timer-waiting-5.3.3 4.9": "wait in the timer", "default-5.5.0 4.9": "wait in the timer: 3",
		"pop-5.3.3 4.9": "POP", "pop-kv-5.3.3 4.9": "POP",
		"rocksdbstore-5.5.0 4.9": "wait in the timer: 3",
	}
	for _, name := range golden.Modes() {
		source, want := golden.UnpackMode(t, name), golden.LoadMode(t, name)
		for _, line := range []string{"4.9", "5.3"} {
			t.Run(name+"/"+line, func(t *testing.T) {
				dir, report := run(t, source, convert.Options{Dialect: line})
				if text := lost[name+" "+line]; text != "" {
					require.Contains(t, fmt.Sprint(report.Lost), text)
				} else {
					require.Empty(t, report.Lost)
				}
				require.Equal(t, want.Raw.DLedger != nil, report.Moved)
				id, err := identify.Run(t.Context(), open(t, dir))
				require.NoError(t, err)
				require.Equal(t, line, id.Dialect, id.Why)
				require.Len(t, want.Raw.CommitLog.Records, int(report.Records))
				if name == "pop-kv-5.3.3" || name == "rocksdbstore-5.5.0" {
					return // they get new records for their jobs and transactions
				}
				require.Equal(t, report.Records, id.CommitLog.Records)
				requireSettings(t, source, dir, want)
				requireMessages(t, dir, want)
			})
		}
	}
}

func TestACopyOfAConvertedStoreKeepsDeletedTopicsDeleted(t *testing.T) {
	const name = "rocksdb-aged-5.3.3"
	dir, _ := run(t, golden.UnpackMode(t, name), convert.Options{})
	earlier := time.Now().Add(-time.Hour) // the marker was copied long before the queues
	require.NoError(t, os.Chtimes(filepath.Join(dir, layout.Marker), earlier, earlier))
	requireMessages(t, dir, golden.LoadMode(t, name))
}

func TestDroppingUncommittedEntriesLowersGroupOffsets(t *testing.T) {
	source, records := golden.UnpackMode(t, "dledger-killed-4.9.7"), golden.LoadMode(t, "dledger-killed-4.9.7").Raw.CommitLog.Records
	first := records[182]
	text := fmt.Appendf(nil, `{"offsetTable":{"%s@g":{%d:%d}}}`, first.Topic, first.QueueID, first.QueueOffset+1)
	require.NoError(t, os.WriteFile(filepath.Join(source, "config", "consumerOffset.json"), text, 0o600))
	dir, report := run(t, source, convert.Options{DropUncommitted: true})
	require.Empty(t, report.Lost)
	require.EqualValues(t, 182, report.Records)
	var offsets config.ConsumerOffsets
	load(t, dir, &offsets)
	next, _ := offsets.At(first.Topic, "g", first.QueueID)
	require.Equal(t, first.QueueOffset, next)
	_, _, err := openStore(t, dir).Lookup(first.MsgID)
	require.ErrorIs(t, err, rocketstore.ErrNotFound)
}

func TestExpiredQueuesKeepTheirOffsets(t *testing.T) {
	source := golden.UnpackMode(t, "dledger-4.9.7")
	for i := range int64(4) {
		require.NoError(t, os.Remove(filepath.Join(source, "dledger-n0", "data", mappedfile.SegmentName(i*16384))))
	}
	dir, report := run(t, source, convert.Options{})
	require.Empty(t, report.Lost)
	s := openStore(t, dir)
	for _, q := range golden.LoadMode(t, "dledger-4.9.7").Opened.AfterStart.Queues {
		got, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: q.Topic, QueueID: q.QueueID, Offset: q.MaxOffset})
		require.NoError(t, err)
		require.Equal(t, q.MaxOffset, got.Max, q.Topic)
	}
}

func TestDamagedRecordIsListedAndTheTimerFollowsTheMove(t *testing.T) {
	source, records := golden.UnpackMode(t, "timer-waiting-5.3.3"), golden.LoadMode(t, "timer-waiting-5.3.3").Raw.CommitLog.Records
	bad := records[slices.IndexFunc(records, func(r golden.ModeRecord) bool { return r.Topic != names.TimerTopic })]
	overwrite(t, filepath.Join(source, "commitlog", mappedfile.SegmentName(0)), bad.PhysicalOffset+88, []byte("~~"))
	dir, report := run(t, source, convert.Options{})
	require.Contains(t, fmt.Sprint(report.Lost), "CRC")
	require.True(t, report.Moved)
	require.EqualValues(t, len(records)-1, report.Records)
	units, err := os.ReadFile(filepath.Join(dir, "timerlog", mappedfile.SegmentName(0)))
	require.NoError(t, err)
	for i := range 9 {
		r, _, err := open(t, dir).RecordAt(int64(binary.BigEndian.Uint64(units[i*52+28:])), func(finding.Finding) {})
		require.NoError(t, err)
		require.Equal(t, names.TimerTopic, string(r.Topic))
	}
}

func TestMessagesSurviveDamagedDatabases(t *testing.T) {
	source := golden.UnpackMode(t, "rocksdb-5.3.3")
	overwrite(t, filepath.Join(source, "consumequeue", "000011.sst"), 100, []byte("~~"))
	overwrite(t, filepath.Join(source, "config", "consumerOffsets", "000013.sst"), 10, []byte("~~"))
	dir, report := run(t, source, convert.Options{})
	require.Contains(t, fmt.Sprint(report.Lost), "000011.sst")
	require.Contains(t, fmt.Sprint(report.Lost), "000013.sst")
	requireMessages(t, dir, golden.LoadMode(t, "rocksdb-5.3.3"))
}

func TestMissingLogDirectoryIsListed(t *testing.T) {
	source := golden.UnpackMode(t, "paths-4.9.7")
	require.NoError(t, os.RemoveAll(filepath.Join(source, "commitlog2")))
	_, report := run(t, source, convert.Options{})
	require.Contains(t, fmt.Sprint(report.Lost), "--commitlog")
}

func TestFailedConversionLeavesNothing(t *testing.T) {
	parent := t.TempDir()
	source := open(t, golden.UnpackMode(t, "dledger-cut-4.9.7"))
	_, err := convert.Store(t.Context(), source, filepath.Join(parent, "plain"), &convert.Options{QueueSegmentSize: -100})
	require.Error(t, err)
	left, err := os.ReadDir(parent)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestTopicThatWasCreatedAgainServesOnlyItsNewMessages(t *testing.T) {
	var log, units []byte
	for i, offset := range []int64{0, 1, 2, 0, 1} {
		r := commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte("T"), Flag: int32(i), QueueOffset: offset, PhysicalOffset: int64(len(log))}
		r.Size, r.BornTimestamp, r.StoreTimestamp = int32(r.EncodedSize()), 1.7e12, 1.7e12
		log = r.AppendTo(log)
		if i >= 3 {
			units = consumequeue.Unit{PhysicalOffset: r.PhysicalOffset, Size: r.Size}.AppendTo(units)
		}
	}
	source := t.TempDir()
	for dir, b := range map[string][]byte{"commitlog": log, "consumequeue/T/0": units} {
		require.NoError(t, os.MkdirAll(filepath.Join(source, dir), 0o750))
		require.NoError(t, os.WriteFile(filepath.Join(source, dir, mappedfile.SegmentName(0)), append(b, make([]byte, 20480-len(b))...), 0o600))
	}
	dir, report := run(t, source, convert.Options{})
	require.Empty(t, report.Lost)
	got, err := openStore(t, dir).Get(t.Context(), rocketstore.GetRequest{Topic: "T"})
	require.NoError(t, err)
	defer got.Release()
	require.Len(t, got.Records, 2)
	require.EqualValues(t, 3, got.Records[0].Flag)
}

func TestADeliveryThatACrashKeptOutOfTheProgressIsNotRepeated(t *testing.T) {
	source := golden.TempDir(t)
	synctest.Test(t, func(t *testing.T) {
		s, err := rocketstore.Open(source, &rocketstore.Options{SegmentSize: 1 << 16, QueueSegmentSize: 2000, IndexSlots: 20, IndexEntries: 40})
		require.NoError(t, err)
		m := &message.Message{Topic: "T", Body: []byte("once")}
		m.SetDelayLevel(1)
		_, err = s.Put(t.Context(), m)
		require.NoError(t, err)
		time.Sleep(2 * time.Second)
		require.NoError(t, s.Abandon())
	})
	var before, after config.DelayOffsets
	dir, _ := run(t, source, convert.Options{})
	load(t, source, &before)
	load(t, dir, &after)
	require.Zero(t, before.Table.Len())
	require.Equal(t, map[int32]int64{1: 1}, maps.Collect(after.Table.All()))
}
