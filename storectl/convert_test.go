package main

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

func TestVerbsWorkInEveryMode(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, name := range golden.Modes() {
		t.Run(name, func(t *testing.T) {
			dir, want := golden.UnpackMode(t, name), golden.LoadMode(t, name)
			records := want.Raw.CommitLog.Records
			require.Equal(t, len(records), strings.Count(mustWork(t, "cat", dir, "--json"), `"physicalOffset"`))
			require.Equal(t, len(records), strings.Count(mustWork(t, "export", dir, "--removed"), `"physicalOffset"`))
			require.Contains(t, mustWork(t, "queues", dir), records[len(records)-1].Topic)
			mustWork(t, "stat", dir)
			mustWork(t, "snapshot", dir, "--to", dir+".copy")
			mustWork(t, "diff", dir, dir+".copy")
			require.Equal(t, mustWork(t, "queues", dir), mustWork(t, "queues", dir+".copy"))
			require.Equal(t, mustWork(t, "cat", dir), mustWork(t, "cat", dir+".copy"))
			for _, q := range want.Opened.AfterStart.Queues {
				if n := len(q.Entries); n > 0 {
					status, out, errOut := call(t, "why", dir, q.Topic, strconv.Itoa(int(q.QueueID)), strconv.FormatInt(q.Entries[n-1][0], 10))
					require.Less(t, status, cli.StatusTrouble, errOut)
					require.Contains(t, out, strconv.FormatInt(q.Entries[n-1][1], 10))
				}
			}
		})
	}
}

func TestConvertExplainsItsChoiceAndKeepsOldIDs(t *testing.T) {
	t.Parallel()
	const name = "dledger-killed-4.9.7"
	to := filepath.Join(golden.TempDir(t), "plain")
	out := mustWork(t, "convert", golden.UnpackMode(t, name), "--to", to)
	require.Contains(t, out, "entries kept: 13")
	require.Contains(t, out, "--uncommitted drop")
	r := golden.LoadMode(t, name).Raw.CommitLog.Records[7]
	require.Contains(t, mustWork(t, "get", to, "--id", r.MsgID, "--json"), r.Properties["UNIQ_KEY"])
	_, out, _ = call(t, "why", to, r.MsgID)
	require.Contains(t, out, r.Topic)
	mustWork(t, "check", to)
}

func TestConvertExitStatus(t *testing.T) {
	t.Parallel()
	dir := golden.UnpackMode(t, "pop-kv-5.3.3")
	for _, tt := range []struct {
		args   []string
		status int
		text   string
	}{
		{[]string{"--dialect", "3.1"}, cli.StatusTrouble, "want 4.9 or 5.3"},
		{[]string{"--uncommitted", "yes"}, cli.StatusTrouble, "want keep or drop"},
		{[]string{"--to", filepath.Join(dir, "new")}, cli.StatusTrouble, "inside the source"},
		{[]string{"--dialect", "4.9"}, cli.StatusFindings, "lost: messages that POP consumers have not acknowledged"},
		{nil, cli.StatusTrouble, "already exists"},
	} {
		status, out, errOut := call(t, append([]string{"convert", dir, "--to", dir + ".new"}, tt.args...)...)
		require.Contains(t, out+errOut, tt.text)
		require.Equal(t, tt.status, status, tt.args)
	}
}

func TestWhyKnowsPoppedAndRecalledMessages(t *testing.T) {
	t.Parallel()
	_, out, _ := call(t, "why", golden.UnpackMode(t, "pop-kv-5.3.3"), "AmberTasks", "0", "5")
	require.Contains(t, out, "not acknowledged")
	_, out, _ = call(t, "why", golden.UnpackMode(t, "timer-waiting-5.3.3"), "rmq_sys_wheel_timer", "0", "3")
	require.Contains(t, out, "recalled")
}
