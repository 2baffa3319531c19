package main

import (
	"encoding/csv"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

const shopStore = "shop-4.9.7/orders"

func TestThePageOnQueriesShowsWhatCommandsPrint(t *testing.T) {
	require.Positive(t, runPage(t, "tools/queries.md"))
}

// csvColumn returns the cells under a heading, separated by spaces.
func csvColumn(t *testing.T, text, head string) string {
	t.Helper()
	text, marked := strings.CutPrefix(text, "\ufeff")
	require.True(t, marked)
	table, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	require.NoError(t, err)
	var cells []string
	for _, row := range table[1:] {
		cells = append(cells, row[slices.Index(table[0], head)])
	}
	return strings.Join(cells, " ")
}

func TestEveryListingVerbWritesCSVAndBodies(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, shopStore)
	for _, verb := range []string{"cat", "export", "tail", "get"} {
		out := succeed(t, verb, dir, "--topic=Reviews", "--key=9007199254740993", "--format=csv")
		for head, want := range map[string]string{"tag": "'@all", "keys": "'9007199254740993", "body": "'=1+1"} {
			require.Equal(t, want, csvColumn(t, out, head), verb)
		}
		require.JSONEq(t, `{"id":9007199254740996,"customer":"张三","amount":320}`, succeed(t, verb, dir, "--topic=Orders", "--key=order-4", "--format=body", "--charset=gbk"))
		require.NotContains(t, succeed(t, verb, dir, "--topic=Orders", "--key=order-0", "--format=csv", "--body=redacted"), "Ann")
	}
	require.Empty(t, csvColumn(t, succeed(t, "cat", dir, "--where=false", "--format=csv"), "keys"))
	require.Equal(t, 4, strings.Count(succeed(t, "export", dir, `--where=tag == "paid" && body.amount > 100`, "--charset=gbk"), "\n"))
	for _, wrong := range []string{"cat --where=", "cat --where=true --where=false", "cat --format=csv --json", "top --by=lag --where=true"} {
		exits(t, cli.StatusTrouble, append(strings.Fields(wrong), dir)...)
	}
}

func TestTailCountsMatchesAcrossSegments(t *testing.T) {
	t.Parallel()
	_, out, errOut := call(t, "tail", golden.Unpack(t, shopStore), "-n3", "--where=body.amount > 150", "--format=csv", "--charset=gbk")
	require.Equal(t, "order-2 order-4 order-7", csvColumn(t, out, "keys"))
	require.Contains(t, errOut, "skipped 9 messages whose body has no fields", "each is counted once")
}

func TestWhereSeesEachMessageOfABatch(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-5.3.3/batchcq")
	const some = `--where=offset == 37599 && "bcq39_4" not in keys`
	require.Equal(t, "bcq39_3 bcq39_5", csvColumn(t, succeed(t, "tail", dir, some, "-n2", "--format=csv"), "keys"))
	require.Equal(t, "bcq39_0 bcq39_1", csvColumn(t, succeed(t, "cat", dir, some, "--limit=2", "--format=csv", "--body=text"), "keys"))
	require.Empty(t, succeed(t, "export", dir, "--where=offset == 37599 && len(keys) == 0"), "the batch itself is not a message")
	shares, _, _ := rows[stat.Share](t, "top", dir, some, "--by=key")
	require.Len(t, shares, 5)
}

func TestConsumeCountsMatchesAndWarnsAGroup(t *testing.T) {
	t.Parallel()
	args := []string{"-n", exchanged(t, 5), "-t", "T", "--from", "first", "--count", "1", "--where", `body == "m4"`}
	status, out, log := consumeVerb(t, append(args, "--format", "csv")...)
	require.Equal(t, cli.StatusFine, status, log)
	require.Equal(t, "m4", csvColumn(t, out, "body"))
	status, out, log = consumeVerb(t, append(args, "--format", "body", "-g", "CG")...)
	require.Equal(t, cli.StatusFine, status, log)
	require.Equal(t, "m4\n", out)
	require.Regexp(t, "^storectl: warning: the group CG also consumes", log)
}
