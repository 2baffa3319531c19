package pending_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
)

func listWithFindings(t testing.TB, dir string, q pending.Query) (items []pending.Item, findings []finding.Finding) {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for it, err := range pending.List(t.Context(), d, q, func(f finding.Finding) { findings = append(findings, f) }) {
		require.NoError(t, err)
		items = append(items, it)
	}
	return items, findings
}

func list(t testing.TB, dir string, q pending.Query) []pending.Item {
	t.Helper()
	items, findings := listWithFindings(t, dir, q)
	require.Empty(t, findings)
	return items
}

// lines returns the kind, topic, group and keys of each item.
func lines(items []pending.Item) (all []string) {
	for _, it := range items {
		all = append(all, strings.Join(append(strings.Fields(it.Kind+" "+it.Topic+" "+it.Group), it.Keys...), " "))
	}
	return all
}

func only(kinds ...string) pending.Query { return pending.Query{Kinds: kinds} }

func TestTimersAndTransactionsAreThoseThatRocketMQLeftOpen(t *testing.T) {
	for _, name := range []string{"timer-waiting-5.3.3", "default-5.5.0", "rocksdbstore-5.5.0"} {
		packed, err := os.ReadFile(strings.Replace(golden.ModeBundle(name), ".tar.", ".expected.json.", 1))
		require.NoError(t, err)
		text, err := gzip.NewReader(bytes.NewReader(packed))
		require.NoError(t, err)
		var expected struct {
			Facts struct {
				Sent, Transactions []struct {
					Key, State              string
					DeliveryTime, AskedTime int64
				}
			}
		}
		require.NoError(t, json.NewDecoder(text).Decode(&expected))
		want, got := map[string]int64{}, map[string]int64{}
		for _, m := range slices.Concat(expected.Facts.Sent, expected.Facts.Transactions) {
			if m.State == "waiting" || m.State == "open" {
				want[m.Key] = cmp.Or(m.DeliveryTime, m.AskedTime)
			}
		}
		for _, it := range list(t, golden.UnpackMode(t, name), only(pending.Timer, pending.Transaction)) {
			require.NotContains(t, got, it.Keys[0])
			got[it.Keys[0]] = it.Due
		}
		require.NotEmpty(t, want)
		require.InDeltaMapValues(t, want, got, 1000, name) // the wheel has whole seconds
	}
}

func TestPoppedMessagesAreThoseThatRocketMQMustStillDeliver(t *testing.T) {
	for _, name := range []string{"pop-5.3.3", "pop-kv-5.3.3"} {
		var want []string
		for _, m := range golden.LoadMode(t, name).Owed.Messages {
			if kind := map[any]string{"owed": pending.Unacknowledged, "in retry topic": pending.Retry}[m[3]]; kind != "" {
				want = append(want, fmt.Sprint(kind, " AmberTasks AmberWorkers ", m[2]))
			}
		}
		dir := golden.UnpackMode(t, name)
		require.ElementsMatch(t, want, lines(list(t, dir, pending.Query{})), name)
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "consumequeue")))
		require.ElementsMatch(t, want, lines(list(t, dir, pending.Query{})), "without queues")
	}
}

func write(t *testing.T, dir, file, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
}

func TestOrderedPopsAndUnreadableState(t *testing.T) {
	dir, fifo := golden.UnpackMode(t, "pop-kv-5.3.3"), pending.Query{Groups: []string{"fifo"}}
	write(t, dir, revive.OrderFile, `{"table":{"AmberTasks@fifo":{0:{"cm":2,"i":50,"o":[5,1,2,900],"ot":{7:2000},"popTime":1000}}}}`)
	require.Empty(t, list(t, dir, fifo), "the group's offset was set back")
	write(t, dir, "config/consumerOffset.json", `{"offsetTable":{"AmberTasks@fifo":{0:5}}}`)
	items, findings := listWithFindings(t, dir, fifo)
	require.Equal(t, []string{"unacknowledged AmberTasks fifo task10", "unacknowledged AmberTasks fifo task14"}, lines(items))
	require.Equal(t, []int64{1050, 2000}, []int64{items[0].Due, items[1].Due})
	require.Contains(t, fmt.Sprint(findings), "AmberTasks/0/905 is not acknowledged by fifo")

	write(t, dir, revive.OrderFile, `{"table":`)
	write(t, dir, revive.OrderFile+".bak", "")
	write(t, dir, "kvStore/CURRENT", "nonsense")
	items, findings = listWithFindings(t, dir, pending.Query{})
	require.NotEmpty(t, items, "the retries")
	require.Regexp(t, "consumerOrderInfo.*kvStore", fmt.Sprint(findings))
}

func TestOpenTransactionsOfVersion3(t *testing.T) {
	for _, name := range []string{"clean", "mid-transaction", "missing-statetable", "rebuilt-continued"} {
		var want, got []int64
		for _, open := range golden.Load(t, "rocketmq-3.1.4/"+name).Derived().OpenTransactions {
			want = append(want, open.PhysicalOffset)
		}
		for _, it := range list(t, golden.Unpack(t, "rocketmq-3.1.4/"+name), only(pending.Transaction)) {
			got = append(got, it.PhysicalOffset)
		}
		require.ElementsMatch(t, want, got, name)
	}
}

func TestDelaysRetriesAndDeadLettersOfRealStores(t *testing.T) {
	for _, name := range []string{"rocketmq-4.9.7/clean", "rocketmq-5.3.3/clean"} {
		dir := golden.Unpack(t, name)
		want, got := map[int64]int64{}, map[int64]int64{}
		for _, q := range golden.Load(t, name).Queues() {
			for _, u := range q.Units {
				if q.Topic == names.ScheduleTopic && q.QueueID >= 16 { // an hour or more
					want[u.PhysicalOffset] = u.TagsCode
				}
			}
		}
		for _, it := range list(t, dir, only(pending.Delay)) {
			got[it.PhysicalOffset] = it.Due
		}
		require.Equal(t, want, got)

		matching := func(f find.Filter) []string { return lines(list(t, dir, pending.Query{Filter: f})) }
		dead := []string{"dead GoldenRetry GoldenRetryGroup retry2", "dead GoldenRetry GoldenRetryGroup retry3"}
		require.Equal(t, dead, matching(find.Filter{Topic: "GoldenRetry"}))
		require.Equal(t, dead, matching(find.Filter{Topic: "%DLQ%GoldenRetryGroup"}))
		require.Equal(t, []string{"transaction GoldenTx GoldenTxGroup tx3"}, matching(find.Filter{Key: "tx3"}))

		// RocketMQ deletes a topic by removing its queues and its entry.
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "consumequeue", "%DLQ%GoldenRetryGroup")))
		require.Equal(t, dead, matching(find.Filter{Topic: "GoldenRetry"}))
		write(t, dir, "config/topics.json", `{"topicConfigTable":{"SELF_TEST_TOPIC":{}}}`)
		require.Empty(t, matching(find.Filter{Topic: "GoldenRetry"}))
	}
}
