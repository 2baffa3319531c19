package main

import (
	"bytes"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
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
	hideDamage(t, dir, 0)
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

// korean is 한글 in EUC-KR. It is also valid GBK.
const korean = "\xc7\xd1\xb1\xdb"

func TestABodyThatIsNotUTF8IsShownAsBytesWithAHint(t *testing.T) {
	t.Parallel()
	dir := storeWithText(t, "k")
	printed(t, cli.StatusFine, "put", dir, "-t", "Text", "--key", "id-7", "--body", "id-7 "+korean)
	for _, args := range [][]string{{"cat", dir}, {"tail", dir}, {"get", dir, "--topic", "Text", "--key", "id-7"}} {
		for flag, status := range map[string]int{"--body=decoded": cli.StatusFindings, "--format=csv": cli.StatusFindings, "--body=text": cli.StatusFine} {
			text := printed(t, status, append(args, flag)...)
			require.Contains(t, text, `id-7 \xc7\xd1\xb1\xdb`, "two of these bytes are a letter in UTF-8")
			require.Contains(t, text, "--charset")
		}
		require.Contains(t, printed(t, cli.StatusFine, append(args, "--charset=euc-kr")...), "id-7 한글")
	}
	browser := visitStore(t, dir)
	require.Regexp(t, `--charset.*id-7 \\xc7\\xd1\\xb1\\xdb`, browser.get("/messages"))
	require.Contains(t, browser.get("/messages?text="+url.QueryEscape("한글")), "--text skipped")
	for _, filter := range []string{"--text=7 ", `--where=text contains "id-7"`} {
		require.Equal(t, "1\n", printed(t, cli.StatusFine, "cat", dir, "--count", filter), "all those sets have ASCII")
	}
}

func TestEraseNamesTheBodiesThatItCannotSearch(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{"--text=한글", `--where=text contains "한글"`, `--where=text contains "\ud55c"`, `--where=body.name == "한글"`} {
		dir := storeWithText(t, "{}")
		printed(t, cli.StatusFine, "put", dir, "-t", "Text", "--body", `{"name":"`+korean+`"}`)
		require.Contains(t, printed(t, cli.StatusFine, "cat", dir, filter), "--charset")
		require.Regexp(t, "could not judge, and that stay: 1; .*--charset", printed(t, cli.StatusFindings, "erase", dir, filter, "--yes"))
		require.Contains(t, printed(t, cli.StatusFine, "erase", dir, filter, "--yes", "--charset=euc-kr"), "messages: 1,")
	}
}

func TestAllVerbsAgreeOnUTF16(t *testing.T) {
	t.Parallel()
	dir, names := storeWithText(t, "k"), startBroker(t)
	for text, verb := range map[string]func(file string) []string{
		succeed(t, "export", dir): func(file string) []string { return []string{"import", "-n", names, file} },
		"k\n":                     func(file string) []string { return []string{"erase", dir, "--keys-from", file} },
		"a line\n":                func(file string) []string { return []string{"send", "-n", names, "-t", "Text", "--file", file} },
		"burst=2\ntopic.a.share=1\ntopic.a.queues=1\ntopic.a.bodies=9\n": func(file string) []string {
			return []string{"bench", golden.TempDir(t), "--workload", file, "--save-workload", file + ".new"}
		},
		"brokerName=b\n": func(file string) []string { return []string{"broker", "-c", file, "--print"} },
	} {
		wide := strings.Join(strings.Split(text, ""), "\x00") + "\x00"
		printed(t, cli.StatusFine, verb(listFile(t, "\xff\xfe"+wide))...)
		require.Contains(t, printed(t, cli.StatusTrouble, verb(listFile(t, wide))...), "UTF-16 without a byte order mark")
	}
}

func TestATableInUTF16IsNeitherIgnoredNorReplacedByItsBackup(t *testing.T) {
	t.Parallel()
	for _, mark := range []string{"\xff\xfe", ""} {
		dir := storeWithText(t, "k")
		table := filepath.Join(dir, "config", "topics.json")
		require.NoError(t, os.WriteFile(table+".bak", []byte(`{"topicConfigTable":{}}`), 0o600))
		require.NoError(t, os.WriteFile(table, []byte(mark+"{\x00}\x00"), 0o600))
		status, out, errOut := call(t, "put", dir, "-t", "Text", "--body", "b")
		require.NotZero(t, status)
		require.Regexp(t, "topics.json.*save it as UTF-8", out+errOut)
	}
}
