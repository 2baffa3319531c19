package inspect_test

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/inspect"
	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

func open(t *testing.T, path string) *inspect.Dir {
	t.Helper()
	d, err := inspect.OpenDir(path, nil)
	require.NoError(t, err)
	return d
}

// each returns one value for each item of a list that must not fail.
func each[T, V any](t *testing.T, list iter.Seq2[T, error], value func(T) V) (values []V) {
	t.Helper()
	for item, err := range list {
		require.NoError(t, err)
		values = append(values, value(item))
	}
	return values
}

func idOf(r inspect.LogRecord) string { return r.ID() }

func TestTheLogHasTheRecordsThatRocketMQRead(t *testing.T) {
	for _, name := range []string{"rocketmq-3.1.4/clean", "rocketmq-4.9.7/clean", "rocketmq-5.3.3/clean"} {
		path, records := golden.Unpack(t, name), golden.Load(t, name).Records()
		before := golden.Snapshot(t, path)
		var want []string
		for _, r := range records {
			want = append(want, r.MsgID)
		}
		d, fail := open(t, path), func(f inspect.Finding) { t.Error(f) }
		require.True(t, d.Clean())
		require.Equal(t, want, each(t, d.Log(t.Context(), inspect.LogRange{}, fail), idOf), name)
		part := inspect.LogRange{From: records[2].PhysicalOffset, To: records[5].PhysicalOffset}
		require.Equal(t, want[2:5], each(t, d.Log(t.Context(), part, fail), idOf), name)
		require.Equal(t, want[3:4], each(t, d.Find(t.Context(), inspect.Filter{ID: want[3]}, fail), idOf), name)
		require.Equal(t, before, golden.Snapshot(t, path))
	}
}

func TestABodyIsFoundByItsKeyAndDecompressed(t *testing.T) {
	d := open(t, golden.Unpack(t, "shop-4.9.7/orders"))
	valid := each(t, d.Find(t.Context(), inspect.Filter{Topic: "Orders", Key: "order-6"}, nil), func(r inspect.LogRecord) bool {
		require.False(t, json.Valid(r.Body))
		return json.Valid(must(inspect.PlainBody(&r.Record)))
	})
	require.Equal(t, []bool{true}, valid)
	require.Empty(t, each(t, d.Find(t.Context(), inspect.Filter{Topic: "Logs", Key: "order-6"}, nil), idOf))
}

func TestACheckReportsWhatStorectlDoes(t *testing.T) {
	for _, name := range []string{"rocketmq-4.9.7/abort-badcrc", "rocketmq-4.9.7/missing-cq", "rocketmq-3.1.4/missing-statetable"} {
		files := os.DirFS(golden.Unpack(t, name))
		var want []string
		var figures checker.Stats
		for f, err := range checker.Run(t.Context(), must(read.Open(files)), checker.Options{Stats: &figures}) {
			require.NoError(t, err)
			want = append(want, f.String()+string(must(json.Marshal(f))))
		}
		var stats inspect.CheckStats
		got := each(t, must(inspect.Open(files)).Check(t.Context(), inspect.CheckOptions{Stats: &stats}), func(f inspect.Finding) string {
			return f.String() + string(must(json.Marshal(f)))
		})
		require.NotEmpty(t, got, name)
		require.Equal(t, want, got, name)
		require.Equal(t, []int64{figures.Records, figures.Damaged, figures.LogEnd}, []int64{stats.Records, stats.Damaged, stats.LogEnd}, name)
		require.Len(t, stats.Loss.Topics, len(figures.Loss.Topics), name)
	}
}

func TestAdviceNamesTheStore(t *testing.T) {
	path := golden.Unpack(t, "rocketmq-4.9.7/missing-cq")
	advice := each(t, open(t, path).Check(t.Context(), inspect.CheckOptions{}), func(f inspect.Finding) string { return fmt.Sprint(f.Advice()) })
	require.Contains(t, fmt.Sprint(advice), path)
}

func TestOpenTransactionsAreThoseThatRocketMQLeft(t *testing.T) {
	for _, name := range []string{"rocketmq-3.1.4/mid-transaction", "rocketmq-3.1.4/missing-statetable"} {
		var want, got []int64
		for _, tx := range golden.Load(t, name).Derived().OpenTransactions {
			want = append(want, tx.PhysicalOffset)
		}
		for tx, err := range open(t, golden.Unpack(t, name)).Transactions(t.Context(), nil) {
			require.NoError(t, err)
			require.False(t, tx.Half)
			if tx.Open() {
				got = append(got, tx.CommitOffset)
			}
		}
		require.NotEmpty(t, got, name)
		require.ElementsMatch(t, want, got, name)
	}
}

func TestHalfMessagesAreTransactionsAndPending(t *testing.T) {
	d := open(t, golden.UnpackMode(t, "default-5.5.0"))
	var halves []int64
	for tx, err := range d.Transactions(t.Context(), nil) {
		require.NoError(t, err)
		require.True(t, tx.Half)
		if tx.Open() {
			halves = append(halves, tx.CommitOffset)
		}
	}
	query := inspect.PendingQuery{Kinds: []string{inspect.PendingTransaction}}
	require.NotEmpty(t, halves)
	require.ElementsMatch(t, halves, each(t, d.Pending(t.Context(), query, nil), func(p inspect.Pending) int64 { return p.Record.PhysicalOffset }))
}

func TestPendingJobsAreThoseThatRocketMQMustStillDeliver(t *testing.T) {
	const name = "pop-kv-5.3.3"
	var want []string
	for _, m := range golden.LoadMode(t, name).Owed.Messages {
		if kind := map[any]string{"owed": inspect.PendingUnacknowledged, "in retry topic": inspect.PendingRetry}[m[3]]; kind != "" {
			want = append(want, fmt.Sprint(kind, " AmberTasks ", m[2]))
		}
	}
	d, line := open(t, golden.UnpackMode(t, name)), func(p inspect.Pending) string { return p.Kind + " " + p.Topic + " " + p.Keys[0] }
	require.ElementsMatch(t, want, each(t, d.Pending(t.Context(), inspect.PendingQuery{Groups: []string{"AmberWorkers"}}, nil), line))
	require.Empty(t, each(t, d.Pending(t.Context(), inspect.PendingQuery{Filter: inspect.Filter{Topic: "Other"}}, nil), line))
	for _, err := range d.Pending(t.Context(), inspect.PendingQuery{Kinds: []string{"late"}}, nil) {
		require.ErrorContains(t, err, `unknown kind "late"`)
		return
	}
	t.Error("an unknown kind is accepted")
}

func TestALogInAnotherDirectoryIsMissedUntilItIsNamed(t *testing.T) {
	const name = "rocketmq-4.9.7/clean"
	path, log := golden.Unpack(t, name), filepath.Join(golden.TempDir(t), "log")
	require.NoError(t, os.Rename(filepath.Join(path, "commitlog"), log))
	var kinds []inspect.Kind
	report := func(f inspect.Finding) { kinds = append(kinds, f.Kind) }
	require.Empty(t, each(t, open(t, path).Log(t.Context(), inspect.LogRange{}, report), idOf))
	require.Contains(t, kinds, inspect.EmptyLog)

	d, err := inspect.OpenDir(path, &inspect.Options{LogDirs: []string{log}})
	require.NoError(t, err)
	require.Len(t, each(t, d.Log(t.Context(), inspect.LogRange{}, nil), idOf), len(golden.Load(t, name).Records()))
}

func TestADirectoryWithoutAStoreIsNamed(t *testing.T) {
	path := t.TempDir()
	_, err := inspect.OpenDir(path, nil)
	require.ErrorIs(t, err, inspect.ErrNoStore)
	require.ErrorContains(t, err, path)
	_, err = inspect.OpenDir(filepath.Join(path, "absent"), nil)
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestAWalkEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var last error
	for _, err := range open(t, golden.Unpack(t, "rocketmq-4.9.7/clean")).Log(ctx, inspect.LogRange{}, nil) {
		last = err
	}
	require.ErrorIs(t, last, context.Canceled)
}
