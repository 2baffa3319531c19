package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
)

// gbk is a word in an encoding other than UTF-8.
const gbk = "\xb6\xa9\xb5\xa5"

// storeWithText returns a store with one message of topic Text, whose body, key and tag are text.
func storeWithText(t *testing.T, text string) string {
	t.Helper()
	s := openTiny(t)
	s.stop()
	output(t, cli.StatusFine, "put", s.dir, "--topic", "Text", "--body", text, "--key", text, "--tag", text)
	return s.dir
}

func TestNoVerbChangesOtherEncodingsSilently(t *testing.T) {
	t.Parallel()
	const log = "commitlog/00000000000000000000"
	dir := storeWithText(t, gbk)
	for _, args := range [][]string{
		{"cat", dir},
		{"tail", dir},
		{"get", dir, "--topic", "Text", "--key", gbk},
		{"carve", filepath.Join(dir, log)},
		{"stat", dir},
		{"top", dir, "--by", "tag"},
		{"explain", dir, log, "0"},
	} {
		require.Contains(t, output(t, cli.StatusFine, args...), `\xb6\xa9\xb5\xa5`, args)
		_, _, errOut := call(t, append(args, "--json")...)
		require.Equal(t, 1, strings.Count(errOut, "not UTF-8"), args)
	}
}

func TestJSONAndReportKeepTheBytesOfARecord(t *testing.T) {
	t.Parallel()
	_, lines, errOut := call(t, "export", storeWithText(t, gbk))
	require.Contains(t, errOut, "not UTF-8")
	dir, status, errOut := importSmall(t, []string{lines})
	require.Zero(t, status, errOut)
	log := filepath.Join(dir, "commitlog", "00000000000000000000")
	b, err := os.ReadFile(log)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(log, bytes.Replace(b, []byte("Text"), []byte(gbk), 1), 0o600))
	found, _, _ := rows[records.Row](t, "cat", dir, "--body", "plain")
	require.Equal(t, gbk, string(found[0].BodyBase64))
	require.Equal(t, gbk, string(found[0].TopicBase64))
	require.Equal(t, gbk, string(message.Lookup(found[0].PropertiesBase64, message.PropertyTags)))
	_, page, _ := call(t, "report", dir, "-o", "-")
	require.Contains(t, page, `\xb6\xa9\xb5\xa5`)
	require.NotContains(t, page, "\ufffd")
}

func TestARealReplacementCharacterNeedsNoRemark(t *testing.T) {
	t.Parallel()
	found, errOut, _ := rows[records.Row](t, "cat", storeWithText(t, "\ufffd"+`\ufffd`), "--body", "text")
	require.Nil(t, found[0].BodyBase64)
	require.Empty(t, errOut)
}

func TestTheNetworkVerbsReportPropertiesThatAreNotUTF8(t *testing.T) {
	t.Parallel()
	names := startBroker(t)
	succeeds(t, "send", "-n", names, "-t", "Text", gbk)
	status, _, errOut := call(t, "send", "-n", names, "-t", "Text", "--tag", gbk, "x")
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "must be UTF-8")
	status, _, errOut = call(t, "import", "-n", names, exportOf(t, storeWithText(t, gbk)))
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, errOut, "record 1 (Text/0/0 at 0): its properties are not UTF-8")
}

func TestConsumeKeepsTheBytesOfAMessage(t *testing.T) {
	t.Parallel()
	names := startBroker(t, "--store", storeWithText(t, gbk), "--set", "mappedFileSizeCommitLog="+itoa(tinySegment), "--set", "maxHashSlotNum=10", "--set", "maxIndexNum=40")
	succeeds(t, "send", "-n", names, "-t", "Text", "creates the route")
	var out string
	retryUntil(t, func() (bool, string) {
		status, text, errOut := call(t, "consume", "-n", names, "-t", "Text", "--from", "first", "--count", "2", "--json")
		out = text + errOut
		return status == cli.StatusFine, errOut
	})
	require.Contains(t, out, `"bytes":"tqm1pQ==","propertiesBase64":"S0VZUwG2qbWl`)
	require.Contains(t, out, "not UTF-8")
}
