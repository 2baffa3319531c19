package convert_test

import (
	"encoding/binary"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/ordertest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// popTime is when the group workers popped five jobs in the store pop-kv, in ms.
const popTime = 1798564102086

// receiveAll returns the attempts by key, as a work queue gets them long after all deadlines.
func receiveAll(t *testing.T, dir, topic, group string) map[string]int {
	t.Helper()
	attempts := map[string]int{}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.UnixMilli(popTime).Add(time.Hour)))
		s, err := rocketstore.Open(dir, nil)
		require.NoError(t, err)
		defer func() { require.NoError(t, s.Close(t.Context())) }()
		q, err := workqueue.Open(s, topic, group, nil)
		require.NoError(t, err)
		time.Sleep(2 * time.Second)
		jobs, err := q.Receive(t.Context(), 100)
		require.NoError(t, err)
		for _, j := range jobs {
			attempts[j.Message.Keys()[0]] = j.Attempt
		}
		require.Len(t, jobs, len(attempts))
	})
	return attempts
}

func TestExactlyTheOpenJobsOfKVStoreComeAgain(t *testing.T) {
	source := golden.UnpackNewest(t, "pop-kv")
	dir, report := run(t, source, convert.Options{})
	require.Empty(t, report.Lost)
	require.NoDirExists(t, filepath.Join(dir, layout.PopDatabase))
	before, err := timers.ReadWaiting(t.Context(), open(t, source))
	require.NoError(t, err)
	after, err := timers.ReadWaiting(t.Context(), open(t, dir))
	require.NoError(t, err)
	require.Equal(t, before, after, "the deadlines stay")
	require.Equal(t, map[string]int{"job1": 2, "job3": 2, "job4": 2, "job5": 1, "job6": 1, "job7": 1}, receiveAll(t, dir, "Jobs", "workers"))
}

func TestRetriesInKVStoreKeepTheirAttempts(t *testing.T) {
	want := map[string]int{}
	for _, m := range golden.LoadMode(t, "pop-kv-5.3.3").Owed.Messages {
		if attempt := map[any]int{"not popped": 1, "in retry topic": 2, "owed": 2}[m[3]]; attempt > 0 {
			want[m[2].(string)] = attempt
		}
	}
	dir, report := run(t, golden.UnpackMode(t, "pop-kv-5.3.3"), convert.Options{})
	require.Empty(t, report.Lost)
	require.Contains(t, fmt.Sprint(report.Notes), "brokerClusterName=GoldenCluster and brokerName=golden-broker")
	require.Equal(t, want, receiveAll(t, dir, "AmberTasks", "AmberWorkers"))
}

// popKeys returns the keys of one pop from a queue offset on: o is open, s is suspended, x is deleted, and - is missing.
func popKeys(ms, from int64, states string) (all []change) {
	for i, state := range states {
		key := append(binary.BigEndian.AppendUint64(nil, uint64(ms+5000)), "workers@Jobs@\x00\x00\x00\x00@"...)
		c := change{"popState", string(binary.BigEndian.AppendUint64(key, uint64(from)+uint64(i))), ""}
		if state != 'x' {
			c.value = fmt.Sprintf(`{"popTime":%d,"suspend":%t}`, ms, state == 's')
		}
		if state != '-' {
			all = append(all, c)
		}
	}
	return all
}

func TestJobsThatOnlyTheWriteAheadLogHasSurviveAMoveOfTheLog(t *testing.T) {
	source := golden.UnpackNewest(t, "pop-kv")
	write(t, source, layout.Abort, "")
	writeKilledDatabase(t, source, layout.PopDatabase, append(popKeys(popTime, 0, "xoxsx"), popKeys(popTime+60_000, 5, "xoxo")...)) // the log lacks the last
	overwrite(t, filepath.Join(source, "commitlog", "00000000000000000000"), 88, []byte("~~"))
	dir, report := run(t, source, convert.Options{})
	require.True(t, report.Moved)
	require.NotContains(t, fmt.Sprint(report.Lost), "the result")
	requireOffset(t, dir, "Jobs", "workers", 8)
	require.Equal(t, map[string]int{"job1": 2, "job3": 1, "job6": 2}, receiveAll(t, dir, "Jobs", "workers"))
}

// A failed start of a segment leaves the writer without one, so no transaction may be added after the job that failed.
func TestAFullDiskWhileJobsAreAddedEndsTheConversion(t *testing.T) {
	source := golden.UnpackNewest(t, "pop-kv")
	d := open(t, source)
	sizes, err := d.Sizes()
	require.NoError(t, err)
	var last read.LogRecord
	for r, err := range d.Log(t.Context(), read.LogRange{}, func(finding.Finding) {}) {
		require.NoError(t, err)
		last = r
	}

	// An open transaction of transRocksDBEnable fills the last segment, so the first job needs a new one.
	half := last.Record
	half.PhysicalOffset += int64(last.Size)
	half.Topic, half.QueueID, half.QueueOffset, half.Body = []byte(names.RocksDBHalfTopic), 0, 0, nil
	half.Properties = []byte("REAL_TOPIC\x01Pay\x02REAL_QID\x010\x02UNIQ_KEY\x01A1")
	at := half.PhysicalOffset % sizes.CommitLog
	half.Body = make([]byte, sizes.CommitLog-at-int64(half.EncodedSize())-commitlog.BlankSize)
	half.BodyCRC = message.CRC(half.Body)
	overwrite(t, filepath.Join(source, last.File), at, half.AppendTo(nil))

	next := path.Join(layout.CommitLog, mappedfile.SegmentName(half.PhysicalOffset-at+sizes.CommitLog))
	dir := filepath.Join(t.TempDir(), "result")
	_, err = convert.StoreThrough(t.Context(), open(t, source), dir, func(fsys mappedfile.FS) mappedfile.FS {
		return faultfs.On(fsys, faultfs.Open, func(c faultfs.Call) error {
			if c.Name == next {
				return syscall.ENOSPC
			}
			return c.Do()
		})
	})
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.NoDirExists(t, dir+".partial")
}

func TestWhichMessagesKVStoreShowsAsReceived(t *testing.T) {
	const (
		old, recent = popTime - 3_600_000, popTime + 60_000
		at0         = `"offsetTable":{"Jobs@workers":{0:0}}`
		pulled3     = at0 + `,"pullOffsetTable":{"Jobs@workers":{0:3}}`
	)
	source := golden.UnpackNewest(t, "pop-kv")
	for name, tt := range map[string]struct {
		offsets string
		keys    []change
		killed  bool
		want    int64
	}{
		"the last pop":                 {at0, popKeys(old, 0, "xox"), false, 3},
		"with a filter":                {pulled3, popKeys(old, 0, "-ox"), false, 3},
		"a reset":                      {at0, append(popKeys(old, 0, "xx"), popKeys(old+1, 2, "xx")...), false, 0},
		"a reset in 5.5":               {at0 + `,"pullOffsetTable":{}`, popKeys(old, 0, "xxx"), false, 0},
		"a pop after a reset":          {pulled3, append(popKeys(old, 0, "xxxxxx"), popKeys(recent, 0, "xox")...), true, 3},
		"a deleted group":              {`"offsetTable":{}`, popKeys(recent, 0, "xx"), false, 0},
		"a group that was never saved": {`"offsetTable":{}`, popKeys(recent, 0, "xo"), true, 2},
		"a pop that was never saved":   {at0, append(popKeys(old, 0, "xx"), popKeys(recent, 2, "ox")...), true, 4},
		"a key that a crash has taken": {pulled3, popKeys(recent, 0, "x-x"), true, 1},
	} {
		write(t, source, layout.Abort, "")
		if !tt.killed {
			require.NoError(t, os.Remove(filepath.Join(source, layout.Abort)))
		}
		write(t, source, layout.ConsumerOffsets, "{"+tt.offsets+"}")
		writeKilledDatabase(t, source, layout.PopDatabase, tt.keys)
		jobs, err := timers.Jobs(t.Context(), open(t, source), pops.InQueues)
		require.NoError(t, err)
		require.Empty(t, jobs.Unreadable)
		require.Equal(t, tt.want, jobs.Queues[pops.QueueKeyOf("Jobs", "workers", 0)].Popped, name)
	}
}

func TestMessagesBehindAKeyAreListedAsLostFor49(t *testing.T) {
	source := golden.TempDir(t)
	synctest.Test(t, func(t *testing.T) {
		s, err := rocketstore.Open(source, &rocketstore.Options{Dialect: "5.3", SegmentSize: 1 << 16, QueueSegmentSize: 2000, NoIndex: true})
		require.NoError(t, err)
		rules := &workqueue.Options{OrderByKey: true}
		for _, m := range ordertest.Messages("Jobs", rules, 2, 0, 4) {
			_, err = s.Put(t.Context(), m)
			require.NoError(t, err)
		}
		q, err := workqueue.Open(s, "Jobs", "workers", rules)
		require.NoError(t, err)
		jobs, err := q.Receive(t.Context(), 8)
		require.NoError(t, err)
		require.Len(t, jobs, 2)
		require.NoError(t, s.Close(t.Context()))
	})
	_, report := run(t, source, convert.Options{Dialect: "4.9"})
	require.Contains(t, fmt.Sprint(report.Lost), "have not acknowledged: 2;")
	require.Contains(t, fmt.Sprint(report.Lost), "wait behind a key of a work queue: 6;")
}
