package main

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/erase"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
)

// choosingVerbs maps each verb that chooses messages to the flags that make it print all their keys.
var choosingVerbs = map[string]string{
	"cat": "", "tail": "-n=99", "export": "", "get": "", "why": "", "trace": "", "pending": "",
	"resend": "--dry-run", "top": "--by=key", "erase": "--json",
}

// ownMeanings lists the flags that a verb had with another meaning before it could choose messages.
var ownMeanings = map[string]string{
	"trace --topic": "the topic of the traces",
	"trace --since": "a period for brokers; it chooses in DIR only together with another filter",
}

// sixMessages returns a store whose message N has the key m-N. The topics are PREFIXA and PREFIXB.
func sixMessages(t *testing.T, prefix string) (dir string, all []records.Row) {
	s := openTiny(t)
	for i := range 6 {
		n := strconv.Itoa(i)
		p, err := message.NewProperties("KEYS", "m-"+n, "TAGS", "t"+strconv.Itoa(i%3), "UNIQ_KEY", "id"+n, "rank", n)
		require.NoError(t, err)
		body := fmt.Appendf(nil, `{"amount":%d,"name":"\u738b%[1]d"}`, i)
		_, err = s.Put(t.Context(), &message.Message{Topic: prefix + string("AB"[i/4]), QueueID: int32(i % 2), Properties: p, Body: body})
		require.NoError(t, err)
	}
	s.stop()
	return s.dir, recordRows(t, "cat", s.dir)
}

func listFile(t *testing.T, text string) string {
	name := filepath.Join(golden.TempDir(t), "keys.txt")
	require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	return name
}

func absentKeys() string {
	var b strings.Builder
	for i := range 2 * selection.FewKeys {
		fmt.Fprintf(&b, "absent%d\n", i)
	}
	return b.String()
}

// chosenBy returns the numbers of the messages of sixMessages that a verb chooses.
func chosenBy(t *testing.T, verb, dir string, all []records.Row, args ...string) (numbers, errOut string) {
	status, out, errOut := call(t, slices.Concat([]string{verb, dir}, strings.Fields(choosingVerbs[verb]), args)...)
	require.Less(t, status, cli.StatusTrouble, "%s %s: %s", verb, args, errOut)
	var receipt erase.Receipt
	if verb == "erase" {
		require.NoError(t, json.Unmarshal([]byte(out), &receipt))
	}
	var digits []byte
	for i, r := range all {
		if strings.Contains(out, r.Properties["KEYS"]) || slices.ContainsFunc(receipt.Records, func(c erase.Copy) bool { return c.Offset == r.PhysicalOffset }) {
			digits = append(digits, byte('0'+i))
		}
	}
	return string(digits), errOut
}

func choosingFlags() (all []string) {
	cmd := new(cobra.Command)
	new(flags.Choice).AddTo(cmd)
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "charset" && !strings.HasPrefix(f.Name, "proto") {
			all = append(all, "--"+f.Name)
		}
	})
	return all
}

func TestEachFlagChoosesTheSameMessagesInEachVerb(t *testing.T) {
	t.Parallel()
	short, long := listFile(t, "\ufeffm-1\r\n\r\nm-4\r\n"), listFile(t, absentKeys()+"m-2\nid5")
	every := longtest.Size(3, 1) // a verb gets every nth flag, and the verbs take turns
	for turn, verb := range slices.Sorted(maps.Keys(choosingVerbs)) {
		prefix := map[string]string{"pending": names.DeadLetterPrefix}[verb]
		dir, all := sixMessages(t, prefix)
		first, last := all[0].StoreTimestamp, all[5].StoreTimestamp
		cases := map[string]map[string]string{
			"--topic": {prefix + "B": "45", "b": ""}, "--queue": {"1": "135"}, "--key": {"m-4": "4", "m-": ""},
			"--keys-from": {short: "14", long: "25"}, "--tag": {"t0": "03", "t1 || t2": "1245", "*": "012345"},
			"--id": {"id2": "2", all[3].MsgID: "3"}, "--property": {"rank=1": "1", "rank": "012345", "other": ""},
			"--transaction": {"none": "012345", "commit": ""}, "--text": {"王3": "3"},
			"--where": {"body.amount > 3": "45"}, "--selector": {"rank < 2": "01"},
			"--since": {itoa(first): "012345", itoa(last + 1): ""}, "--until": {itoa(last): "012345", itoa(first - 1): ""},
			"--from": {itoa(all[4].PhysicalOffset): "45"}, "--to": {itoa(all[2].PhysicalOffset): "01"},
			"--from-queue-offset": {"1": "23"}, "--to-queue-offset": {"1": "0145"},
		}
		for i, flag := range choosingFlags() {
			require.NotEmpty(t, cases[flag], flag)
			if (i+turn)%every != 0 {
				continue
			}
			status, out, errOut := call(t, verb, dir, "--key=m-1", flag+"=")
			require.Equal(t, cli.StatusTrouble, status, "%s %s with an empty value", verb, flag)
			require.Contains(t, errOut, flag)
			require.Empty(t, out)
			if ownMeanings[verb+" "+flag] != "" {
				continue
			}
			for value, want := range cases[flag] {
				got, errOut := chosenBy(t, verb, dir, all, flag, value)
				require.Equal(t, want, got, "%s %s %s", verb, flag, value)
				require.Equal(t, want == "", strings.Contains(errOut, "the store covers"), "%s %s %s: %s", verb, flag, value, errOut)
				if !strings.HasPrefix(flag, "--key") && longtest.Size(verb == "get", true) { // the flag also narrows what the index finds
					got, _ = chosenBy(t, verb, dir, all, flag, value, "--key=m-1", "--key=m-3", "--key=m-4")
					require.Equal(t, regexp.MustCompile("[025]").ReplaceAllString(want, ""), got, "%s %s %s with keys", verb, flag, value)
				}
			}
		}
	}
}

func TestAnEmptyAnswerExplainsItself(t *testing.T) {
	t.Parallel()
	dir, _ := sixMessages(t, "Orders")
	for flag, want := range map[string]string{
		"--topic=ordersb": `no such topic: "ordersb"; the nearest name is "OrdersB"`, "--topic=OrdersA,OrdersB": "may be repeated",
		"--key=m-1\r": "invisible", "--tag=T1": `nearest name is "t1"`, "--tag=t1,t2": "with ||", "--tag=||": "names no tag",
		"--where=body.amont > 1":         `no message has the field body.amont; the nearest name is "amount"`,
		`--where=properties.Rank == "1"`: `nearest name is "rank"`, "--where=queue == 1 AND size > 0": `write "and" for "AND"`,
		"--property=rank=": "is empty", "--keys-from=" + listFile(t, "\r\n"): "the list is empty", "--from=99999": "the log ends at",
	} {
		for _, verb := range longtest.Size([]string{"cat", "erase"}, []string{"cat", "get", "why", "tail", "top", "pending", "erase"}) {
			_, _, errOut := call(t, verb, dir, flag)
			require.Contains(t, errOut, want, "%s %s", verb, flag)
		}
	}
	_, _, errOut := call(t, "why", dir, "ordersa", "0", "0")
	require.Contains(t, errOut, `"OrdersA"`)
	_, _, errOut = call(t, "cat", dir, "--topic=OrdersA", "--topic=OrderB")
	require.Contains(t, errOut, `no such topic: "OrderB"`)
	for range 2 {
		_, _, errOut = call(t, "cat", dir, "--cursor", filepath.Join(dir, "cursor"))
		require.Empty(t, errOut, "nothing new needs no reason")
	}
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "consumequeue")))
	_, _, errOut = call(t, "cat", dir, "--topic=OrdersA", "--key=m-5")
	require.NotContains(t, errOut, "no such topic")
}

func TestAnEmptyAnswerSaysThatTheMessageMayBeDestroyed(t *testing.T) {
	t.Parallel()
	dir, all := sixMessages(t, "Orders")
	_, _, errOut := call(t, "why", dir, "--key=m-9")
	require.NotContains(t, errOut, "destroyed")

	segment := filepath.Join(dir, "commitlog", "00000000000000000000")
	log, err := os.ReadFile(segment)
	require.NoError(t, err)
	clear(log[all[2].PhysicalOffset : all[3].PhysicalOffset-1])
	require.NoError(t, os.WriteFile(segment, log, 0o600))
	_, _, errOut = call(t, "why", dir, "--key=m-2")
	require.Contains(t, errOut, "damage in the log may have destroyed such a message")

	_, out, _ := call(t, "repair", dir, "skip")
	require.Contains(t, out, "--on-damage skip", "the next step is the one that check has named")
	_, _, errOut = call(t, "why", dir, "--key=m-2")
	require.Contains(t, errOut, "a repair has skipped damage")
}

func TestGetNamesTheListedKeysWithoutAMatch(t *testing.T) {
	t.Parallel()
	dir, _ := sixMessages(t, "")
	status, _, errOut := call(t, "get", dir, "--keys-from", listFile(t, absentKeys()+"m-2\nid5"))
	require.Equal(t, cli.StatusFindings, status)
	require.Equal(t, 2*selection.FewKeys, strings.Count(errOut, "no such record"))
}

func TestEachVerbNamesTheKeysWithoutAMatch(t *testing.T) {
	t.Parallel()
	for verb := range choosingVerbs {
		dir, all := sixMessages(t, map[string]string{"pending": names.DeadLetterPrefix}[verb])
		for _, more := range [][]string{nil, {"--id=id1", "--id=id4"}, {"--keys-from", listFile(t, absentKeys())}} {
			chosen, errOut := chosenBy(t, verb, dir, all, append(more, "--key=m-1", "--key=typo", "--key=id4")...)
			require.Equal(t, "14", chosen, "%s %s", verb, more)
			require.Equal(t, 1, strings.Count(errOut, "typo"), "%s %s: %s", verb, more, errOut)
			require.NotRegexp(t, "m-1|id4", errOut, "%s %s", verb, more)
		}
	}
}

func TestAVerbThatStopsEarlyCallsNoKeyUnmatched(t *testing.T) {
	t.Parallel()
	dir, _ := sixMessages(t, "")
	cursor := filepath.Join(golden.TempDir(t), "cursor")
	for _, line := range []string{"tail -n=1", "get --limit=1 --id=id1 --id=id4", "resend --in-place --limit=1 --cursor=CURSOR", "resend --in-place --cursor=CURSOR"} {
		args := strings.Fields(line)
		args[len(args)-1] = strings.Replace(args[len(args)-1], "CURSOR", cursor, 1)
		require.NotContains(t, printed(t, cli.StatusFine, append(args, dir, "--key=m-1", "--key=m-4")...), "match no", line)
	}
}

func TestAProducersIDInABatchCountsAsAMatchedKey(t *testing.T) {
	t.Parallel()
	s := openTiny(t).add("T", 1, "UNIQ_KEY\x01own\x02UNIQ_KEY\x01batch\x02")
	s.stop()
	require.Equal(t, "1\n", printed(t, cli.StatusFine, "cat", s.dir, "--count", "--key=own", "--key=batch"))
}

func TestCatCountsWhatItWouldList(t *testing.T) {
	t.Parallel()
	dir, _ := sixMessages(t, "")
	require.Equal(t, "4\n", mustWork(t, "cat", dir, "--count", "--topic=A"))
	require.JSONEq(t, `{"count":0}`, mustWork(t, "cat", dir, "--count", "--key=none", "--json"))
}

func TestPendingHasTheFormatsOfCat(t *testing.T) {
	t.Parallel()
	dir, _ := sixMessages(t, names.DeadLetterPrefix)
	sheet, err := csv.NewReader(strings.NewReader(mustWork(t, "pending", dir, "--format=csv", "--group=B"))).ReadAll()
	require.NoError(t, err)
	require.Len(t, sheet, 3)
	require.Equal(t, []string{"dead", "", "B"}, sheet[1][:3])
	require.Contains(t, sheet[1][len(sheet[1])-1], `"amount":4`)
	require.Equal(t, mustWork(t, "cat", dir, "--format=body"), mustWork(t, "pending", dir, "--format=body"))
	require.Contains(t, mustWork(t, "pending", dir, "--body=text"), `"amount":4`)
	require.Contains(t, mustWork(t, "pending", dir, "--body=text", "--json"), `"body":"{\"amount\":4`)
}

func TestWaitingMessagesGetARemarkAndAreNotSent(t *testing.T) {
	t.Parallel()
	for kind, store := range map[string]string{"timer": "rocketmq-5.3.3/timer", "delay": "rocketmq-4.9.7/clean", "transaction": "rocketmq-4.9.7/clean"} {
		dir := golden.Unpack(t, store)
		waiting, _, _ := rows[listing.PendingRow](t, "pending", dir, "--kind", kind)
		m := waiting[0]
		for _, verb := range []string{"cat", "get", "tail", "export", "why", "top", "resend"} {
			_, out, errOut := call(t, append([]string{verb, dir, "--topic", m.Topic, "--key", m.Keys[0]}, strings.Fields(choosingVerbs[verb])...)...)
			require.Empty(t, out, verb)
			require.Contains(t, errOut, fmt.Sprintf("in %s: 1, the first at offset %d", m.StoredTopic, m.PhysicalOffset), verb)
		}
		_, _, errOut := call(t, "cat", dir, "--topic", m.Topic, "--count")
		require.Contains(t, errOut, fmt.Sprintf("in %s: %d,", m.StoredTopic, len(waiting)), "finished ones do not count")
	}
}

func TestWhyTellsAMessageWithCopiesOnce(t *testing.T) {
	t.Parallel()
	_, out, _ := call(t, "why", golden.Unpack(t, "rocketmq-4.9.7/clean"), "--key=retry2", "--json")
	require.Equal(t, 1, strings.Count(out, "\n"))
}

func TestEachSearchFindsAnArchivedMessage(t *testing.T) {
	t.Parallel()
	for store, topic := range archivedTopics {
		dir := golden.Unpack(t, store)
		m := recordRows(t, "cat", dir, "--topic", topic, "--limit=1")[0]
		require.NotEmpty(t, m.Archive)
		key := strings.Fields(m.Properties["KEYS"])[0]
		for _, verb := range []string{"get", "tail", "why", "trace", "erase"} {
			_, out, _ := call(t, verb, dir, "--key", key, "--json")
			require.Contains(t, out, m.File, verb)
		}
		var parts []string
		cursor := filepath.Join(golden.TempDir(t), "cursor")
		for range 6 {
			parts = append(parts, places(t, "tail DIR -n 1000 --limit 30 --cursor "+cursor, dir)...)
		}
		require.ElementsMatch(t, places(t, "cat DIR", dir), parts)

		s, err := rocketstore.Open(dir, nil)
		require.NoError(t, err)
		var offsets []int64
		for r, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: topic, Key: m.Properties["UNIQ_KEY"]}) {
			require.NoError(t, err)
			offsets = append(offsets, r.QueueOffset)
		}
		require.NoError(t, s.Close(t.Context()))
		require.Equal(t, []int64{m.QueueOffset}, offsets, store)
	}
}

func TestArchivedDeadLettersAreListedAndSentOnce(t *testing.T) {
	t.Parallel()
	const old, dead = "AmberOrders", "%DLQ%Orders" // of equal length
	from, dir := os.DirFS(golden.Unpack(t, golden.Tiered)), golden.TempDir(t)
	require.NoError(t, fs.WalkDir(from, ".", func(name string, e fs.DirEntry, err error) error {
		require.NoError(t, err)
		to := filepath.Join(dir, strings.ReplaceAll(name, old, dead))
		if e.IsDir() {
			return os.MkdirAll(to, 0o750)
		}
		b, err := fs.ReadFile(from, name)
		return errors.Join(err, os.WriteFile(to, bytes.ReplaceAll(b, []byte(old), []byte(dead)), 0o600))
	}))
	letters, before := places(t, "cat DIR --topic "+dead, dir), places(t, "cat DIR", dir)
	require.Len(t, letters, 118)
	require.Equal(t, letters, places(t, "pending DIR", dir))
	cursor := filepath.Join(golden.TempDir(t), "cursor")
	for range 4 {
		mustWork(t, onStore(t, "resend DIR --in-place --group Orders --to-topic AmberAudit --limit 35 --cursor "+cursor, dir)...)
	}
	require.Len(t, places(t, "cat DIR", dir), len(before)+len(letters))
}

func TestALightQueueIsATopic(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/lmq")
	for _, verb := range []string{"cat", "export", "get"} {
		require.Len(t, places(t, verb+" DIR --topic %LMQ%one", dir), 60, verb)
	}
}
