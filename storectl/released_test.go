package main

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/released"
)

// releasedCalls lists, by golden store, commands whose exit status scripts may rely on. STORE is a fresh copy of the
// store, URL is the backup beside it, and NEW is a path that does not exist.
var releasedCalls = map[string][]string{
	"rocketmq-4.9.7/clean": {
		"help", "no-such-verb", "check", "check STORE", "check STORE --json", "check STORE --no-such-flag", "check NEW",
		"identify STORE", "identify NEW", "diff STORE STORE", "diff STORE NEW", "explain STORE commitlog/00000000000000000000 30",
		"explain STORE commitlog/00000000000000000000", "index STORE", "index NEW", "queues STORE", "queues NEW", "stat STORE", "stat NEW",
		"top STORE --number 1", "top NEW", "tx STORE", "tx NEW", "plan STORE", "report STORE -o NEW", "report NEW",
		"cat STORE --limit 1", "cat STORE --id none", "cat NEW", "get STORE --offset 0", "get STORE --offset 1", "get STORE", "get NEW --offset 0",
		"tail STORE", "tail NEW", "trace STORE none", "why STORE GoldenNormal 0 1", "why STORE NoTopic 0 1",
		"export STORE --limit 1", "export NEW", "import NEW STORE/lock", "carve STORE/commitlog/00000000000000000000", "carve NEW",
		"snapshot STORE --to NEW", "snapshot STORE", "rebuild STORE --to NEW", "rebuild STORE", "swap STORE", "swap STORE --from NEW",
		"repair STORE --list", "repair STORE --undo", "repair STORE no-such-repair", "recover STORE", "expire STORE", "expire STORE --max-bytes 1 --dry-run",
		"put NEW --topic T --body x --segment-size 65536", "put NEW --body x", "put STORE --topic T --body x --segment-size 65536",
		"broker", "broker --print", "broker --print --port x", "namesrv --print", "namesrv --print --log-level x", "send", "consume", "bench --no-such-flag",
	},
	"rocketstore-c1eb98c2/features/5.3-format7-clean": {
		"check STORE", "rebuild STORE --to NEW", "values STORE", "values NEW", "pending STORE", "pending STORE --kind x", "pending NEW",
		"cat STORE --where true", "cat STORE --where (", "cat STORE --selector (", "cat STORE --format csv", "cat STORE --format x",
		"export STORE --removed", "erase STORE", "erase STORE --where topic=='Gaps'", "erase STORE --where topic=='Gaps' --yes",
		"resend STORE", "resend STORE --topic Gaps --in-place --dry-run", "resend STORE --topic Gaps --in-place",
	},
	"rocketstore-c1eb98c2/features/5.3-format7-killed": {"check STORE", "recover STORE", "values STORE", "pending STORE"},
	"rocketstore-2b2160f4/features/4.9-format7-killed": {
		"check STORE", "recover STORE", "cat STORE --count", "export STORE --state",
		"group list STORE", "group list NEW", "group status STORE -g workersA", "group status STORE",
		"group reset STORE -g workersA -t JobsA --to start", "group reset STORE -g workersA -t JobsA --to x",
		"group pause STORE -g workersA", "group resume STORE -g pausedA", "group rate STORE -g workersA --per-second 5",
		"group redrive STORE -g workersA", "group delete STORE -g workersA",
		"backup STORE", "backup STORE URL", "backup list URL", "backup list file://NEW", "backup verify URL --store STORE",
		"backup verify file://NEW", "backup prune URL", "backup prune URL --older-than 30d --dry-run",
		"restore URL NEW", "restore URL STORE", "restore URL", "cat URL --topic Gaps", "get URL --topic PricesA --key EUR",
	},
	"rocketstore-2b2160f4/features/5.3-format7-killed": {"backup verify URL", "restore URL NEW"}, // the backup needs a key
	"rocketmq-4.9.7/abort-badcrc": {
		"check STORE", "cat STORE", "export STORE", "plan STORE", "recover STORE", "recover STORE --on-damage skip", "recover STORE --on-damage x",
	},
	"rocketmq-3.1.4/mid-transaction": {"check STORE", "recover STORE", "tx STORE"},
	"rocketmq-4.9.7/abort":           {"check STORE", "recover STORE"},
}

func TestReleasedExitStatusesAreKept(t *testing.T) {
	t.Parallel()
	var today []string
	for name, calls := range releasedCalls {
		for _, words := range calls {
			store, fresh := "", filepath.Join(golden.TempDir(t), "new")
			if strings.Contains(words, "STORE") || strings.Contains(words, "URL") {
				store = golden.Unpack(t, name)
			}
			url := "file://" + filepath.Join(filepath.Dir(store), "bucket")
			args := strings.Fields(strings.NewReplacer("STORE", store, "URL", url, "NEW", fresh).Replace(words))
			status := run(t.Context(), args, io.Discard, io.Discard)
			today = append(today, fmt.Sprintf("%s, storectl %s: exit status %d", name, words, status))
		}
	}
	released.Check(t, filepath.Join("testdata", "released", "exits.txt"), today, *update)
}
