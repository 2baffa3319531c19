package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestManualOfErase(t *testing.T) { require.Positive(t, runPage(t, "tools/erase.md")) }

func TestEraseChangesNothingUnlessItMay(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	refused := func(dir, want string, flags ...string) {
		status, _, errOut := call(t, append([]string{"erase", dir, "--yes"}, flags...)...)
		require.Equal(t, cli.StatusTrouble, status)
		require.Contains(t, errOut, want)
	}
	before := golden.Snapshot(t, dir)
	status, out, _ := call(t, "erase", dir, "--where", `"retry2" in keys`, "--json")
	require.Equal(t, cli.StatusFindings, status, "other bodies have that word")
	require.Contains(t, out, `"kind":"dead letter"`)
	require.NotContains(t, out, "retry2")
	_, out, _ = call(t, "erase", dir, "--where", `topic == "GoldenZip" && body.id == 1`, "--json")
	require.Contains(t, out, `"skipped":9,`)
	refused(dir, "want --where")
	refused(dir, "no limit", "--topic=GoldenZip", "--to-queue-offset=0")
	refused(dir, "no limit", "--from=-1")
	refused(dir, "--where: ", "--where=")
	require.Equal(t, before, golden.Snapshot(t, dir))

	s, err := rocketstore.Open(dir, nil)
	require.NoError(t, err)
	refused(dir, "stop its broker", "--where=true")
	require.NoError(t, s.Close(t.Context()))

	require.NoError(t, os.Mkdir(filepath.Join(dir, "raft"), 0o750))
	require.NoError(t, os.WriteFile(filepath.Join(dir, layout.MemberIdentity), nil, 0o600))
	refused(dir, "members recover DIR --plain", "--where=true")
	refused(golden.UnpackMode(t, "dledger-4.9.7"), "convert DIR", "--where=true")
}

func TestEraseEndsWithOneIfItMayHaveMissedMessages(t *testing.T) {
	t.Parallel()
	s := openTiny(t)
	s.stop()
	put := func(topic, body string) { mustWork(t, "put", s.dir, "--topic", topic, "--body", body) }
	erase := func(want int, condition string, more ...string) {
		t.Helper()
		output(t, want, append([]string{"erase", s.dir, "--yes", "--where", condition}, more...)...)
	}
	put("T", `{"customer":"Ann","email":"a@b"}`)
	put("T", `{"customer":"Bob","note":null,"items":[{"sku":1}]}`)
	erase(1, `body.unknown == "Ann"`)
	erase(1, `any(body.items, .code == 1)`)
	erase(1, `queue == 7 && body.unknown == "Ann"`)
	erase(0, `body.note == "x"`)
	erase(0, `body.customer != "Ann" && body.email == "x"`)
	erase(0, `body.email == "a@b"`)
	erase(0, `body.email == "a@b"`) // the field went with the message
	erase(1, `body.custmer == "Bob"`)
	put("Other", `{"customer":"Bob"`)
	erase(1, `body.customer == "Bob"`)
	out := output(t, cli.StatusFindings, "erase", s.dir, "--yes", "--where", `body.customer == "Bob"`, "--topic=T")
	require.Contains(t, out, "stays")
	require.NotContains(t, out, "skipped")
	require.Equal(t, "1\n", mustWork(t, "cat", s.dir, "--count", "--text=customer"))
}

func TestEraseCountsArchivedMessagesThatItCannotJudge(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, golden.Tiered)
	id := recordRows(t, "cat", dir, "--limit=1")[0].Properties["UNIQ_KEY"]
	require.Contains(t, output(t, cli.StatusFindings, "erase", dir, "--id", id, "--where=body > 1", "--json"), `"skipped":1,`)
}

func TestRepeatingAnEraseOfCompressedMessagesEndsWithZero(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	mustWork(t, "erase", dir, "--topic=GoldenZip", "--yes")
	mustWork(t, "erase", dir, "--topic=GoldenZip", "--where=body.id == 1", "--yes")
}

func TestEraseNamesWhereAListedKeyStays(t *testing.T) {
	t.Parallel()
	for _, others := range []string{"", absentKeys()} {
		dir := storeWithText(t, "order-17") // it is also the tag, which stays
		require.Contains(t, mustWork(t, "erase", dir, "--json", "--keys-from", listFile(t, others+"order-17")), `"places":1,`)
	}
}

func TestEraseRefusesToChooseByTheLackOfAnUnknownField(t *testing.T) {
	t.Parallel()
	s := openTiny(t)
	s.stop()
	mustWork(t, "put", s.dir, "--topic=T", `--body={"name": "Ann", "consent": true}`)
	mustWork(t, "put", s.dir, "--topic=T", `--body={"name": "Bob"}`)
	for _, condition := range []string{
		`body.consnet == nil`, `nil == body?.agreed`, `!(body.consnet ?? false)`, `body.user.consent == nil`, `properties.consent == nil`,
		`"consnet" not in body`, `!("consent" in properties)`,
	} {
		status, out, errOut := call(t, "erase", s.dir, "--yes", "--json", "--where", condition)
		require.Equal(t, cli.StatusFindings, status, condition)
		require.Contains(t, out, `"done":false`, condition)
		require.Contains(t, errOut, "nothing was erased")
	}
	output(t, cli.StatusTrouble, "erase", s.dir, "--yes", "--text", " ")
	output(t, cli.StatusTrouble, "erase", s.dir, "--yes", "--where", `text contains ""`)
	require.Equal(t, "2\n", mustWork(t, "cat", s.dir, "--count", "--text=name"))
	for range 2 {
		mustWork(t, "erase", s.dir, "--yes", "--where", `body.consent == nil`)
	}
	require.Equal(t, "1\n", mustWork(t, "cat", s.dir, "--count", "--text=name"))
	_, _, errOut := call(t, "erase", s.dir, "--where", `body.customer == "Ann"`)
	require.NotContains(t, errOut, "nothing is left")
}

func TestEraseFindsABatchByItsOwnID(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--id", "--key"} {
		dir := golden.Unpack(t, "rocketmq-5.3.3/batchcq")
		id := recordRows(t, "cat", dir, "--limit=2")[1].Properties["UNIQ_KEY"]
		require.Contains(t, mustWork(t, "erase", dir, flag, id, "--queue=0"), "messages: 0,")
		require.Contains(t, mustWork(t, "erase", dir, flag, id, "--yes"), "messages: 2,")
		require.Equal(t, "2\n", mustWork(t, "cat", dir, "--count", "--where", `text matches "^[*]+$"`))
		mustWork(t, "check", dir)
	}
}

const address = "ann@example.com"

// storeAfter returns a stopped store that has a message with the address, and what write adds.
func storeAfter(t *testing.T, write func(*rocketstore.Store)) string {
	t.Helper()
	dir := filepath.Join(golden.TempDir(t), "store")
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 1 << 16, QueueSegmentSize: 2000, IndexSlots: 16, IndexEntries: 100})
	require.NoError(t, err)
	_, err = s.Put(t.Context(), &message.Message{Topic: "Jobs", Body: []byte("to " + address), Properties: "KEYS\x01job-1\x02"})
	require.NoError(t, err)
	write(s)
	require.NoError(t, s.Close(t.Context()))
	return dir
}

func TestEraseBlanksTheLastErrorsOfAJob(t *testing.T) {
	t.Parallel()
	ctx, cause := t.Context(), errors.New(`550 "`+address+`" has no mailbox`)
	dir := storeAfter(t, func(s *rocketstore.Store) {
		for group, o := range map[string]workqueue.Options{"rejects": {}, "retries": {}, "ordered": {OrderByKey: true}} {
			q, err := workqueue.Open(s, "Jobs", group, &o)
			require.NoError(t, err)
			jobs, err := q.Receive(ctx, 1)
			require.NoError(t, err)
			if group == "rejects" {
				require.NoError(t, jobs[0].RejectFor(ctx, cause))
			} else {
				require.NoError(t, jobs[0].Fail(ctx, cause, time.Hour))
			}
			require.NoError(t, q.Close(ctx))
		}
	})
	require.Equal(t, 3, strings.Count(succeed(t, "pending", dir, "--json"), `"lastError":"550`))
	require.Contains(t, succeed(t, "erase", dir, "--key", "job-1", "--yes"), "last error")
	for name, content := range contents(t, dir) {
		require.NotContains(t, content, address, name)
	}
	require.Equal(t, 3, strings.Count(succeed(t, "pending", dir, "--json"), `"lastError":"***`), "the jobs stay")
	requireNoWarning(t, dir)
}

func TestEraseEndsWithOneAndSaysWhereTheTextStays(t *testing.T) {
	t.Parallel()
	other := func(properties string) func(*rocketstore.Batch) {
		return func(b *rocketstore.Batch) {
			b.Put(&message.Message{Topic: "Jobs", Body: []byte("other"), Properties: message.Properties(properties)})
		}
	}
	for _, tt := range []struct {
		place string
		add   func(*rocketstore.Batch)
	}{
		{"a value", func(b *rocketstore.Batch) { b.SetValue("session", []byte(address)) }},
		{"a value or its name", func(b *rocketstore.Batch) { b.SetValue("session/"+address, nil) }},
		{"the id", func(b *rocketstore.Batch) { b.IfNew(address); other("")(b) }},
		{"a tag", other("TAGS\x01" + address + "\x02")},
		{"a key", other("KEYS\x01" + address + "\x02")},
		{"a property", other("to\x01jo" + address + "\x02")},
	} {
		dir := storeAfter(t, func(s *rocketstore.Store) {
			b := s.NewBatch()
			tt.add(b)
			_, err := b.Commit(t.Context())
			require.NoError(t, err)
		})
		for range 2 { // the second run finds no message
			out := output(t, cli.StatusFindings, "erase", dir, "--where", `topic == "Jobs" && text contains "`+address+`"`, "--yes")
			require.Regexp(t, "stays +commitlog/0+: .*in "+tt.place, out)
			require.NotContains(t, out, "topic's name")
		}
	}
}

func TestEraseTakesNoLongerKeyForItsText(t *testing.T) {
	t.Parallel()
	dir := storeAfter(t, func(s *rocketstore.Store) {
		_, err := s.Put(t.Context(), &message.Message{Topic: "Jobs", Body: []byte("other"), Properties: "KEYS\x01job-10\x02"})
		require.NoError(t, err)
	})
	require.NotContains(t, succeed(t, "erase", dir, "--key", "job-1", "--yes"), "stays")
}
