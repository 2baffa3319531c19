package storetest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

func requireWrongOptions(t *testing.T, err error, texts ...string) {
	t.Helper()
	require.ErrorIs(t, err, rocketstore.ErrOptions)
	require.NotErrorIs(t, err, rocketstore.ErrCorrupt)
	for _, text := range texts {
		require.ErrorContains(t, err, text)
	}
}

// openEachWay returns the errors of a plan, and of opening for reading and for writing.
func openEachWay(t *testing.T, dir string, o rocketstore.Options) []error {
	t.Helper()
	_, _, err := rocketstore.Plan(t.Context(), dir, &o)
	errs := []error{err}
	for _, o.ReadOnly = range []bool{true, false} {
		s, err := rocketstore.Open(dir, &o)
		if err == nil {
			require.NoError(t, s.Abandon())
		}
		errs = append(errs, err)
	}
	return errs
}

// storeOfEachFile returns a closed store with a state table, a delayed message, and further messages in two queues.
func storeOfEachFile(t *testing.T, messages int) string {
	t.Helper()
	dir, o := golden.TempDir(t), small()
	o.Dialect, o.StateSegmentSize, o.RedoSegmentSize, o.HoldDelayed = "3.1", 240, 200, true
	s := open(t, dir, o)
	prepared := &message.Message{Topic: "T", Body: []byte("p"), SysFlag: message.FlagPrepared, Properties: "PGROUP\x01p\x02"}
	delayed := msg("T", 0, "later", "tag", "k")
	delayed.SetDelayLevel(2)
	all := []*message.Message{prepared, delayed}
	for i := range messages {
		all = append(all, msg("T", int32(i%2), "body", "tag", fmt.Sprint("key-", i)))
	}
	for _, m := range all {
		_, err := s.Put(t.Context(), m)
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(t.Context()))
	return dir
}

func TestAnOptionThatContradictsAHealthyStoreIsNoDamage(t *testing.T) {
	cases := []struct {
		o          rocketstore.Options
		asked, has string
	}{
		{rocketstore.Options{SegmentSize: 4096}, "SegmentSize 4096", "8192"},
		{rocketstore.Options{SegmentSize: 1 << 20}, "SegmentSize 1048576", "8192"},
		{rocketstore.Options{QueueSegmentSize: 200}, "QueueSegmentSize 200", "400"},
		{rocketstore.Options{QueueSegmentSize: 6_000_000}, "QueueSegmentSize 6000000", "400"},
		{rocketstore.Options{StateSegmentSize: 480}, "StateSegmentSize 480", "240"},
		{rocketstore.Options{RedoSegmentSize: 400}, "RedoSegmentSize 400", "200"},
		{rocketstore.Options{IndexSlots: 7}, "IndexSlots 7", "50"},
		{rocketstore.Options{IndexEntries: 70}, "IndexEntries 70", "40"},
		{rocketstore.Options{Dialect: "5.3"}, "Dialect 5.3", "3.1"},
		{rocketstore.Options{Transactions: rocketstore.HalfTopic}, "Transactions halfTopic", "stateTable"},
		{rocketstore.Options{Recovery: recovery.Options{DelayLevels: "1s 2h"}}, "DelayLevels is 2h", "5s"},
	}
	for _, messages := range []int{2, 200} { // one file of each kind, and many
		dir := storeOfEachFile(t, messages)
		for _, withMarker := range []bool{true, false} {
			if !withMarker {
				require.NoError(t, os.Remove(filepath.Join(dir, layout.Marker)))
			}
			before := golden.Snapshot(t, dir)
			for _, c := range cases {
				t.Run(fmt.Sprint(c.asked, "/", messages, "/", withMarker), func(t *testing.T) {
					for _, err := range openEachWay(t, dir, c.o) {
						requireWrongOptions(t, err, c.asked, c.has, "eave ")
					}
				})
			}
			require.Equal(t, before, golden.Snapshot(t, dir))
		}
	}
}

func TestAnOptionThatContradictsOnlyTheMarkerIsNoDamage(t *testing.T) {
	dir := storeOfEachFile(t, 2)
	require.NoError(t, os.RemoveAll(filepath.Join(dir, recovery.QueueDir)))
	require.NoError(t, os.RemoveAll(filepath.Join(dir, recovery.IndexDir)))
	for want, o := range map[string]rocketstore.Options{"set it to 400": {QueueSegmentSize: 200}, "set it to 50": {IndexSlots: 7}} {
		for _, err := range openEachWay(t, dir, o) {
			requireWrongOptions(t, err, layout.Marker, want)
		}
	}
}

// A file without keys does not show its shape, but its length shows the default one.
func TestAnIndexShapeThatContradictsAFileWithoutKeysIsNoDamage(t *testing.T) {
	dir := storeOfEachFile(t, 2)
	require.NoError(t, os.Remove(filepath.Join(dir, layout.Marker)))
	files, err := filepath.Glob(filepath.Join(dir, recovery.IndexDir, "*"))
	require.NoError(t, err)
	require.NoError(t, os.Truncate(files[0], 0))
	require.NoError(t, os.Truncate(files[0], index.Shape{Slots: index.DefaultSlots, Entries: index.DefaultEntries}.Size()))
	_, _, err = rocketstore.Plan(t.Context(), dir, &rocketstore.Options{IndexSlots: 7})
	requireWrongOptions(t, err, "IndexSlots 7", "set it to 5000000")
}

func TestOptionsThatContradictARealStoreAreNoDamage(t *testing.T) {
	for _, name := range longtest.Size([]string{"rocketmq-4.9.7/clean"}, golden.Names()) {
		if name == "rocketmq-5.3.3/batchcq" {
			continue // no options open it for writing
		}
		t.Run(name, func(t *testing.T) {
			dir := golden.Unpack(t, name)
			_, _, err := rocketstore.Plan(t.Context(), dir, nil)
			require.NoError(t, err)
			for _, o := range []rocketstore.Options{
				{SegmentSize: 3 << 20}, {SegmentSize: 12288}, {QueueSegmentSize: 140}, {QueueSegmentSize: 7_000_000}, {IndexSlots: 3}, {IndexEntries: 33},
			} {
				if _, _, err := rocketstore.Plan(t.Context(), dir, &o); err != nil { // a store may lack that kind of file
					requireWrongOptions(t, err, "asked for")
				}
			}
		})
	}
}

func TestAFileOfAWrongLengthIsDamageUnderTheRightOptions(t *testing.T) {
	for _, c := range []struct {
		name, files string
		messages    int
		withMarker  bool
		length      int64 // of the last of the files
	}{
		{"the only segment has grown", "commitlog/*", 2, true, 16384},
		{"the only segment has grown, without a marker", "commitlog/*", 2, false, 8193},
		{"the only segment is cut, without a marker", "commitlog/*", 2, false, 8100},
		{"the first segment is cut", "commitlog/00000000000000000000", 200, true, 4096},
		{"the first segment has grown", "commitlog/00000000000000000000", 200, false, 16384},
		{"one queue has grown", "consumequeue/T/1/*", 2, true, 800},
		{"the state table has grown", "transaction/statetable/*", 2, true, 480},
		{"the only index file has grown", "index/*", 2, true, 1240},
		{"the last index file has grown, without a marker", "index/*", 200, false, 1240},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, o := storeOfEachFile(t, c.messages), small()
			o.StateSegmentSize = 240
			files, err := filepath.Glob(filepath.Join(dir, c.files))
			require.NoError(t, err)
			if c.files == "commitlog/*" { // the log creates a segment ahead
				for _, spare := range files[1:] {
					require.NoError(t, os.Remove(spare))
				}
				files = files[:1]
			}
			require.NoError(t, os.Truncate(files[len(files)-1], c.length))
			if !c.withMarker {
				require.NoError(t, os.Remove(filepath.Join(dir, layout.Marker)))
			}
			_, err = rocketstore.Open(dir, o)
			require.ErrorIs(t, err, rocketstore.ErrCorrupt)
			require.NotErrorIs(t, err, rocketstore.ErrOptions)
		})
	}
}

func TestOtherCompactionSizesAreNoDamage(t *testing.T) {
	dir, o := golden.TempDir(t), small()
	o.Compaction = rocketstore.Compaction{SegmentSize: 3400, QueueSegmentSize: 560}
	s := open(t, dir, o)
	require.NoError(t, s.SetCompacted("T"))
	_, err := s.Put(t.Context(), msg("T", 0, "body", "tag", "k"))
	require.NoError(t, err)
	require.NoError(t, s.Compact(t.Context(), "T"))
	require.NoError(t, s.Close(t.Context()))
	for _, err := range openEachWay(t, dir, rocketstore.Options{Compaction: rocketstore.Compaction{SegmentSize: 34000, QueueSegmentSize: 560}}) {
		requireWrongOptions(t, err, "Compaction.SegmentSize", "3312 and 552 bytes", "leave both sizes out")
	}
}

func TestWrongDirectoriesAreNoDamage(t *testing.T) {
	dir, other := storeOfEachFile(t, 2), golden.TempDir(t)
	for want, o := range map[string]rocketstore.Options{
		"name it too (LogDirs)": {LogDirs: []string{other}},
		"ReadOnlyLogDirs":       {ReadOnlyLogDirs: []string{filepath.Join(other, "missing")}},
		"TieredDir":             {TieredDir: filepath.Join(other, "missing")},
	} {
		for _, err := range openEachWay(t, dir, o) {
			requireWrongOptions(t, err, want)
		}
	}
}

func TestALimitBelowTheStoresFilesIsAWrongOption(t *testing.T) {
	dir := storeOfEachFile(t, 2)
	_, err := rocketstore.Open(dir, &rocketstore.Options{Retention: rocketstore.Retention{MaxDisk: 1}})
	requireWrongOptions(t, err, "Retention.MaxDisk")
	s := open(t, dir, nil)
	requireWrongOptions(t, s.SetRetention(t.Context(), rocketstore.Retention{MaxDisk: 1}), "Retention.MaxDisk")
	requireWrongOptions(t, s.SetRetention(t.Context(), rocketstore.Retention{MaxAge: -1}), "Retention.MaxAge")
}

func TestAnInvalidOptionIsNamed(t *testing.T) {
	for _, c := range []struct {
		name string
		o    rocketstore.Options
	}{
		{"SegmentSize", rocketstore.Options{SegmentSize: -1}},
		{"SegmentSize", rocketstore.Options{SegmentSize: 100}},
		{"QueueSegmentSize", rocketstore.Options{QueueSegmentSize: 1 << 50}},
		{"StateSegmentSize", rocketstore.Options{Dialect: "3.1", StateSegmentSize: 25}},
		{"RedoSegmentSize", rocketstore.Options{Dialect: "3.1", RedoSegmentSize: 25}},
		{"IndexEntries", rocketstore.Options{IndexEntries: 1}},
		{"IndexSlots", rocketstore.Options{IndexSlots: 1 << 30}},
		{"Dialect", rocketstore.Options{Dialect: "6"}},
		{"DelayLevels", rocketstore.Options{DelayLevels: "soon"}},
		{"DelayLevels", rocketstore.Options{Recovery: recovery.Options{DelayLevels: "soon"}}},
		{"Transactions", rocketstore.Options{Transactions: 3}},
		{"Sync", rocketstore.Options{Sync: 2}},
		{"Write", rocketstore.Options{Write: 3}},
		{"OnDamage", rocketstore.Options{Recovery: recovery.Options{OnDamage: -1}}},
		{"SyncTimeout", rocketstore.Options{SyncTimeout: -1}},
		{"LockWait", rocketstore.Options{LockWait: -1}},
		{"LogDirs", rocketstore.Options{LogDirs: []string{"log"}}},
		{"ConsumerOffsetsFile", rocketstore.Options{ConsumerOffsetsFile: "offsets"}},
		{"Compaction.QueueSegmentSize", rocketstore.Options{Compaction: rocketstore.Compaction{QueueSegmentSize: 1}}},
		{"Retention.Hours", rocketstore.Options{Retention: rocketstore.Retention{Hours: []int{24}}}},
		{"Checks.Every", rocketstore.Options{Checks: rocketstore.Checks{Every: -1}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.o.FS = memfs.New()
			for _, err := range openEachWay(t, "", c.o) {
				requireWrongOptions(t, err, c.name)
			}
		})
	}
}
