package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// matchesOf returns each match of a pattern, as its groups separated by spaces.
func matchesOf(pattern, text string) (all []string) {
	for _, m := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, strings.Join(m[1:], " "))
	}
	return all
}

func TestVerbsAreRightOnTheNewestStores(t *testing.T) {
	t.Parallel()
	modes := map[string][]string{
		"timers-rocksdb": {"rocksdbstore timers"},
		"rocksdbstore":   {"rocksdbstore timers, transactions and key index"},
		"pop-kv":         {"kvStore POP state"},
		"lite-config2":   {"consumequeue queues", "config/rdb settings"},
		"config-single":  {"consumequeue queues", "config/metadata settings"},
		"queues-separate": {
			"consumequeue_rocksdb queues", "config/topics topics", "config/subscriptionGroups subscription groups", "config/consumerOffsets consumer offsets",
		},
	}
	for _, name := range longtest.Size(longtest.EveryNth(2, golden.Newest[1:]), golden.Newest) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := golden.UnpackNewest(t, name)
			out := succeed(t, "identify", dir)
			require.Equal(t, modes[name], matchesOf(`^mode +(\S+): (.*) in RocksDB$`, out))
			require.NotRegexp(t, "not read|unknown|deleted|compacted", out)
			requireNewestTraffic(t, name, dir)
			requireNewestReasons(t, name, dir)
			requireNewestPages(t, name, dir)
		})
	}
}

func TestTheNewestStoresConvertWithNothingMissing(t *testing.T) {
	t.Parallel()
	for _, name := range longtest.Size(longtest.EveryNth(2, golden.Newest), golden.Newest) {
		for _, stop := range longtest.Size([]string{"clean"}, []string{"clean", "killed"}) {
			t.Run(name+"/"+stop, func(t *testing.T) {
				t.Parallel()
				dir, to := golden.UnpackNewest(t, name), newPath(t)
				if stop == "killed" {
					require.NoError(t, os.WriteFile(filepath.Join(dir, "abort"), nil, 0o600))
				}
				require.Contains(t, succeed(t, "convert", dir, "--to", to, "--queue-segment-size", "6000"), "nothing is missing")
				require.NotContains(t, succeed(t, "identify", to), "in RocksDB")
				requireNewestTraffic(t, name, to)
			})
		}
	}
}

func TestABrokerRefusesTheNewestDatabasesAndNamesConvert(t *testing.T) {
	t.Parallel()
	for name, folder := range map[string]string{"pop-kv": "kvStore", "queues-separate": "consumequeue_rocksdb"} {
		dir := golden.UnpackNewest(t, name)
		status, _, errOut := call(t, "broker", "--store", dir, "--port", "0")
		require.Equal(t, cli.StatusTrouble, status)
		require.Contains(t, errOut, folder)
		require.Contains(t, errOut, "storectl convert "+dir+" --to")
		require.NoFileExists(t, filepath.Join(dir, layout.Marker))
	}
}

// requireNewestTraffic checks the lists and sums against the README of testdata/newest.
func requireNewestTraffic(t *testing.T, name, dir string) {
	t.Helper()
	requireNoWarning(t, dir)
	require.Len(t, matchesOf(`open +shop +Pay `, succeed(t, "tx", dir)), 2)
	want := []string{"unacknowledged job1", "unacknowledged job3", "unacknowledged job4", "transaction open0", "transaction open1"}
	for _, key := range golden.LoadNewest(t, name).Served["billing pulls Timers, sorted"] {
		if strings.HasPrefix(key, "waiting") {
			want = append(want, "timer "+key)
		}
	}
	require.ElementsMatch(t, want, matchesOf(`^([a-z]+) .* (\S+)$`, succeed(t, "pending", dir)))
	lags := []string{"workers Jobs 6", "billing Orders 2", "billing Orders 2"}
	if strings.HasPrefix(name, "lite") {
		lags = append(lags, "billing %LMQ%$Chat$room0 2", "%LMQ%reader %LMQ%all 4")
	}
	require.ElementsMatch(t, lags, matchesOf(`"group":"(workers|billing|%LMQ%reader)","topic":"(.*?)".*?"lag":(\d+)`, succeed(t, "stat", dir, "--json")))
}

// requireNewestReasons checks where why stops for the last record with each key.
func requireNewestReasons(t *testing.T, name, dir string) {
	t.Helper()
	ids := map[string]string{}
	for _, m := range matchesOf(`"msgId":"(\w+)".*"KEYS":"([^"]+)"`, succeed(t, "cat", dir, "--json")) {
		id, key, _ := strings.Cut(m, " ")
		ids[key] = id
	}
	for key, want := range map[string]string{
		"order0": "nothing holds it up", "order10": "=> waiting +group offset of billing", "job0": "nothing holds it up",
		"job1": "=> waiting .*not acknowledged", "job7": "=> waiting +group offset of workers",
		"open0": "=> waiting +end of the transaction", "rolledback0": "rolled back", "waiting0": "=> waiting +timer",
	} {
		require.Regexp(t, want, mustWork(t, "why", dir, ids[key]), key)
	}
	if strings.HasPrefix(name, "lite") {
		require.Regexp(t, "waiting +group offset of %LMQ%reader", mustWork(t, "why", dir, "%LMQ%all", "0", "3"))
	}
}

func requireNewestPages(t *testing.T, name, dir string) {
	t.Helper()
	pages := map[string]string{
		"/":                        `Healthy\. .*Open transactions 2 .*Findings None`,
		"/topics":                  "Orders 12 .*Jobs 8 ",
		"/groups":                  "billing .*Orders [46] [23] of ",
		"/group?name=workers":      `Jobs 0 [05] 8 6 `,
		"/pending":                 "timer [1-9] delay 0 unacknowledged 3 retry 0 dead 0 transaction 2",
		"/transactions":            "Pay shop .*Pay shop",
		"/queue?topic=Orders&id=1": `bytes 5 \d+ 246 `,
	}
	if strings.HasPrefix(name, "lite") {
		pages["/messages?topic=%25LMQ%25all"] = "Mqtt"
	}
	server, markup := reporttest.Server(t, dir), regexp.MustCompile(`(?s)(<style.*?</style>|<script.*?</script>|<[^>]*>|\s)+`)
	for path, want := range pages {
		w := httptest.NewRecorder()
		server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, reporttest.Address(server, path), nil))
		text := markup.ReplaceAllString(w.Body.String(), " ")
		require.Equal(t, http.StatusOK, w.Code, path)
		require.Regexp(t, want, text, path)
		require.NotContains(t, text, "were not read", path)
	}
}

func TestNoVerbLosesTheJobsInKVStore(t *testing.T) {
	t.Parallel()
	dir := golden.UnpackNewest(t, "pop-kv")
	s, err := rocketstore.Open(dir, &rocketstore.Options{HoldDelayed: true})
	require.NoError(t, err)
	for range 5 { // more segments
		_, err := s.Put(t.Context(), &message.Message{Topic: "Filler", Body: make([]byte, 500<<10)})
		require.NoError(t, err)
	}
	require.ErrorContains(t, s.Truncate(t.Context(), 0), "kvStore")
	require.NoError(t, s.Close(t.Context()))
	for _, args := range [][]string{
		{"repair", dir, "cut", "0"}, {"group", "reset", dir, "--group", "workers", "--topic", "Jobs", "--to", "start"}, {"expire", dir, "--older-than", "1ms"},
	} {
		status, _, errOut := call(t, args...)
		require.NotZero(t, status, args)
		require.Contains(t, errOut, "storectl convert", args)
	}
}

func TestAnExportSaysThatItLacksTheUsers(t *testing.T) {
	t.Parallel()
	_, _, errOut := call(t, "export", golden.UnpackNewest(t, "users-snapshot"), "--state")
	require.Contains(t, errOut, "the export lacks the users")
}
