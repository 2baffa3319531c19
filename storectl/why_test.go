package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
)

func TestEveryMessageOfABatchQueueIsFound(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-5.3.3/batchcq")
	for offset := range int64(9) { // three batches, a single message, and the start of another batch
		found, _, _ := rows[records.Row](t, "get", dir, "--topic", "GoldenBcq", "--queue", "1", "--queue-offset", itoa(offset), "--scan", "1")
		require.Len(t, found, 1)
		m := found[0]
		require.Equal(t, offset, m.QueueOffset)
		require.Equal(t, offset != 5, m.InBatch)
		id := m.Properties["UNIQ_KEY"]
		for _, filter := range []string{"--id=" + id, "--key=" + cmp.Or(m.Properties["KEYS"], id)} {
			again, _, _ := rows[records.Row](t, "get", dir, "--topic", "GoldenBcq", filter)
			require.Equal(t, found, again)
			listed, _, _ := rows[records.Row](t, "cat", dir, filter, "--tag", m.Properties["TAGS"], "--from-queue-offset", itoa(offset))
			require.Len(t, listed, 1)
			require.Equal(t, m.PhysicalOffset, listed[0].PhysicalOffset)
		}
		for _, args := range [][]string{{"why", dir, id}, {"why", dir, "GoldenBcq", "1", itoa(offset)}, {"trace", dir, id}} {
			_, out, _ := call(t, args...)
			require.Contains(t, out, fmt.Sprintf("GoldenBcq/1/%d at %d", offset, m.PhysicalOffset))
			require.NotContains(t, out, "broken")
		}
	}
	require.Contains(t, output(t, cli.StatusFindings, "why", dir, "GoldenBcq", "1", "9999"), "the queue ends at")
	require.Empty(t, output(t, cli.StatusFine, "cat", dir, "--key", "bcq0_0", "--from-queue-offset", "1"), "one message must match all filters")
}

func TestAHitInTheIndexDoesNotHideAMessageInsideABatch(t *testing.T) {
	t.Parallel()
	const single, inner = "7F00000176A95FFD2B2794A02DB10015", "7F00000176A95FFD2B2794A02D560001"
	dir := golden.Unpack(t, "rocketmq-5.3.3/batchcq")
	log := filepath.Join(dir, "commitlog", "00000000000000000000")
	b, err := os.ReadFile(log)
	require.NoError(t, err)
	b = bytes.Replace(b, []byte(inner), []byte(single), 1)
	r, err := commitlog.Decode(b)
	require.NoError(t, err)
	copy(b, read.WithPlainBody(&r, r.Body))
	require.NoError(t, os.WriteFile(log, b, 0o600))
	found, _, _ := rows[records.Row](t, "get", dir, "--id", single)
	require.Len(t, found, 2)
}

func TestAMessageOfAClientBatchIsFoundByItsOwnID(t *testing.T) {
	t.Parallel()
	const id = "7F0000013E565FFD2B27949CCCEA00F0" // the first of two
	dir := golden.Unpack(t, "rocketmq-5.3.3/clean")
	found, _, _ := rows[records.Row](t, "get", dir, "--id", id)
	require.Len(t, found, 1)
	_, out, _ := call(t, "why", dir, id)
	require.Contains(t, out, fmt.Sprintf("/%d at %d,", found[0].QueueOffset, found[0].PhysicalOffset))
	require.Equal(t, 1, strings.Count(output(t, cli.StatusFine, "trace", dir, id), " stored "))
}

func TestWhyFollowsARetryOfARealPOPGroup(t *testing.T) {
	t.Parallel()
	dir := golden.UnpackMode(t, "pop-5.3.3")
	for _, group := range []string{"--scan=0", "--group=AmberWorkers"} {
		out := output(t, cli.StatusFindings, "why", dir, "AmberTasks", "1", "1", group)
		require.Contains(t, out, "group AmberWorkers did not acknowledge it (1 times): %RETRY%AmberWorkers_AmberTasks/0/")
	}
}

func TestWhyFindsTheGroupInEachFormOfRetryTopic(t *testing.T) {
	t.Parallel()
	const id = "UNIQ_KEY\x01id\x02"
	for _, tt := range []struct {
		name, group, other string
		mark               message.Properties
	}{
		{"a_b_c_d", "a_b", "a_b_c_d", "1ST_POP_TIME\x011\x02"},
		{"a_b+c_d", "a_b", "a", "1ST_POP_TIME\x011\x02"},
		{"a_b_c_d", "a_b_c_d", "a_b", "RETRY_TOPIC\x01c_d\x02"},
	} {
		s := openTiny(t).add("c_d", 1, id).add("%RETRY%1234567", 1, id+tt.mark)
		s.stop()
		raw := []byte(strings.Replace(output(t, cli.StatusFine, "export", s.dir, "--format", "raw"), "%1234567", "%"+tt.name, 1)) // a put refuses "+"
		resealed(t, raw[s.at[1]:])
		dir, status, errOut := importSmall(t, []string{string(raw)})
		require.Zero(t, status, errOut)
		for next, status := range []int{cli.StatusFindings, cli.StatusFine} {
			offsets := fmt.Appendf(nil, `{"offsetTable":{"c_d@%s":{0:1},"c_d@%s":{0:1},"%%RETRY%%%s@%[1]s":{0:%[4]d}}}`, tt.group, tt.other, tt.name, next)
			require.NoError(t, os.WriteFile(filepath.Join(dir, "config", "consumerOffset.json"), offsets, 0o600))
			require.Contains(t, output(t, status, "why", dir, "id"), "group "+tt.group+" ")
			require.Contains(t, output(t, status, "why", dir, "c_d", "0", "0", "--group", tt.group), tt.name+"/0/0")
			require.NotContains(t, output(t, cli.StatusFine, "why", dir, "id", "--group", tt.other), "RETRY")
		}
		require.Regexp(t, "retried +%RETRY%", output(t, cli.StatusFine, "trace", dir, "id"))
	}
}
