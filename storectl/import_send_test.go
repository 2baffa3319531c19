package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// importedRow is the JSON output of an import into brokers.
type importedRow struct {
	Sent, Failed, Unsafe int64
	LeftOut              map[string]int64
	Seconds              float64
}

// exportOf exports a store into a file.
func exportOf(t *testing.T, dir string, more ...string) string {
	t.Helper()
	status, out, errOut := call(t, append([]string{"export", dir}, more...)...)
	require.Zero(t, status, errOut)
	file := filepath.Join(golden.TempDir(t), "lines")
	require.NoError(t, os.WriteFile(file, []byte(out), 0o600))
	return file
}

// recordsOf reads the queued records of the given topics, or of all topics, from the log.
func recordsOf(t *testing.T, dir string, topics ...string) (all []commitlog.Record) {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for r, err := range d.Log(t.Context(), read.LogRange{}, func(finding.Finding) {}) {
		require.NoError(t, err)
		if (len(topics) == 0 || slices.Contains(topics, string(r.Topic))) && r.SysFlag.Queued() {
			r.Body, r.Topic, r.Properties = bytes.Clone(r.Body), bytes.Clone(r.Topic), bytes.Clone(r.Properties)
			all = append(all, r.Record)
		}
	}
	return all
}

// Messages keep their topic, queue, order, properties, flag, born time and body.
func TestImportSendsWhatABrokerCanKeep(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, name := range []string{"rocketmq-3.1.4/clean", "rocketmq-4.9.7/clean", "rocketmq-5.3.3/crc"} {
		t.Run(name, func(t *testing.T) {
			from, to := golden.Unpack(t, name), filepath.Join(golden.TempDir(t), "to")
			before := golden.Snapshot(t, from)
			ns := startBroker(t, "--store", to)
			imported, problems, status := rows[importedRow](t, "import", "-n", ns, exportOf(t, from, "--where", `topic != "`+names.ScheduleTopic+`"`), "--keep-going")
			require.Len(t, imported, 1)
			require.Equal(t, before, golden.Snapshot(t, from))
			require.Equal(t, imported[0].Failed > 0, status == cli.StatusFindings, problems)
			open := strings.Count(succeed(t, "pending", from, "--kind", "transaction", "--json"), "\n")
			require.EqualValues(t, imported[0].Failed, open+strings.Count(problems, "\n")-strings.Count(problems, "open transactions"), problems)

			topics := map[string]bool{}
			for _, r := range recordsOf(t, to) {
				topics[string(r.Topic)] = true
			}
			sent := int64(0)
			for topic := range topics {
				sent += compareSent(t, recordsOf(t, from, topic), recordsOf(t, to, topic))
			}
			require.Equal(t, imported[0].Sent, sent)
			require.Positive(t, sent)

			lines := succeed(t, "export", from, "--topic", names.ScheduleTopic)
			waiting := strings.Count(lines, "\n") - strings.Count(lines, `"delay":"finished"`)
			require.Contains(t, succeed(t, "import", "-n", ns, tempFile(t, lines), "--json"), `"sent":`+itoa(int64(waiting))+`,"failed":0`)
		})
	}
}

// compareSent compares the records of one topic by queue and returns their number. An empty body needs a key to be sent.
func compareSent(t *testing.T, from, to []commitlog.Record) int64 {
	t.Helper()
	byQueue := func(all []commitlog.Record) map[int32][]commitlog.Record {
		out := map[int32][]commitlog.Record{}
		for _, r := range all {
			if len(r.Body)+len(message.Lookup(r.Properties, message.PropertyKeys)) > 0 {
				out[r.QueueID] = append(out[r.QueueID], r)
			}
		}
		return out
	}
	want, got := byQueue(from), byQueue(to)
	n := int64(0)
	for queue, records := range want {
		require.Len(t, got[queue], len(records))
		for i, w := range records {
			g := got[queue][i]
			n++
			plain, err := read.PlainBody(&w)
			require.NoError(t, err)
			there, err := read.PlainBody(&g)
			require.NoError(t, err)
			require.Equal(t, plain, there)
			require.Equal(t, w.Flag, g.Flag)
			require.Equal(t, w.BornTimestamp, g.BornTimestamp)
			require.EqualValues(t, i, g.QueueOffset)
			require.Zero(t, g.SysFlag.Transaction())
			compareProperties(t, &w, message.Properties(w.Properties).Map(), message.Properties(g.Properties).Map())
		}
	}
	return n
}

func compareProperties(t *testing.T, w *commitlog.Record, want, got map[string]string) {
	t.Helper()
	if _, ok := want[message.PropertyUniqueKey]; !ok {
		require.Equal(t, w.ID(), got[message.PropertyUniqueKey], "the old message id")
	}
	for name := range strings.FieldsSeq(`DELAY TRAN_MSG REAL_TOPIC REAL_QID TRANSACTION_CHECK_TIMES TRAN_PREPARED_QUEUE_OFFSET __CRC32#
		TIMER_DELAY_MS TIMER_DELAY_SEC TIMER_DELIVER_MS TIMER_OUT_MS TIMER_ENQUEUE_MS TIMER_DEQUEUE_MS TIMER_ROLL_TIMES TIMER_ORIGIN
		INNER_MULTI_QUEUE_OFFSET`) {
		require.NotContains(t, got, name)
		delete(want, name)
	}
	for _, name := range []string{message.PropertyCluster, property.Region, property.TraceSwitch, message.PropertyWait} { // set by the broker
		delete(want, name)
	}
	for name, value := range want {
		require.Equal(t, value, got[name], name)
	}
}

// source creates a store with messages in four queues and returns its directory.
func source(t *testing.T, messages int) string {
	t.Helper()
	dir := filepath.Join(golden.TempDir(t), "from")
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 1 << 20})
	require.NoError(t, err)
	for i := range messages {
		m := &message.Message{Topic: "T", QueueID: int32(i % 4), Body: []byte{byte(i), byte(i >> 8)}, BornTimestamp: 1700000000000 + int64(i)}
		require.NoError(t, m.SetKeys("k"))
		_, err := s.Put(t.Context(), m)
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(t.Context()))
	return dir
}

func TestAnImportIntoABrokerThatIsStoppedGoesOnFromItsCursor(t *testing.T) {
	t.Parallel()
	from, to := source(t, 700), filepath.Join(golden.TempDir(t), "to")
	ns := startBroker(t, "--store", to)
	input, cursor := exportOf(t, from), filepath.Join(golden.TempDir(t), "cursor")
	stops := 0
	for status := cli.StatusTrouble; status != cli.StatusFine; stops++ {
		require.Less(t, stops, 20)
		ctx := newCountdown(t.Context(), 300)
		var out, problems bytes.Buffer
		status = run(ctx, []string{"import", "-n", ns, input, "--cursor", cursor, "--json"}, &out, &problems)
		if status != cli.StatusFine {
			require.Contains(t, problems.String(), "stopped before the end")
		}
	}
	require.Greater(t, stops, 1)
	require.EqualValues(t, 700, compareSent(t, recordsOf(t, from, "T"), recordsOf(t, to, "T")), "none is there twice")
	again, _, _ := rows[importedRow](t, "import", "-n", ns, input, "--cursor", cursor)
	require.Zero(t, again[0].Sent)
	status, _, errOut := call(t, "import", "-n", ns, exportOf(t, source(t, 701), "--from", "100"), "--cursor", cursor)
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "belongs to another input")
}

func TestAnImportNamesTheRecordThatNoBrokerTakes(t *testing.T) {
	t.Parallel()
	from, to := source(t, 4), filepath.Join(golden.TempDir(t), "to")
	ns := startBroker(t, "--store", to)
	input := exportOf(t, from)
	status, out, errOut := call(t, "import", "-n", ns, input, "--queues", "2", "--json", "--keep-going")
	require.Equal(t, cli.StatusFindings, status, errOut)
	require.Contains(t, errOut, "record 3 (T/2/0 at ")
	require.Contains(t, errOut, "topic T has no queue 2, only 2 queues: add queues to the topic, or use --any-queue")
	require.Contains(t, errOut, "record 4 (T/3/0 at ")
	var row importedRow
	require.NoError(t, json.Unmarshal([]byte(out), &row))
	require.EqualValues(t, 2, row.Sent)
	require.EqualValues(t, 2, row.Failed)
	status, _, errOut = call(t, "import", "-n", ns, input)
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "T has no queue")
	status, out, errOut = call(t, "import", "-n", ns, input, "--any-queue", "--rate", "1000")
	require.Zero(t, status, errOut)
	require.Regexp(t, `(?m)^ +4 +0 +0 `, out)
	status, _, errOut = call(t, "import", "-n", ns, input, "--broker", "other")
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "no writable queue on broker other")
	torn := filepath.Join(golden.TempDir(t), "torn")
	require.NoError(t, os.WriteFile(torn, []byte(`{"topic":"T","record":"AAAA"}`), 0o600))
	status, _, errOut = call(t, "import", "-n", ns, torn)
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "record 1: ")
}

func TestImportSaysWhichFlagsDoNotGoTogether(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"missing DIR":                       {"import"},
		"with --namesrv there is no DIR":    {"import", "-n", brokenServer(t), "a", "b"},
		"--rate is for brokers":             {"import", "--rate", "1", "a"},
		"--segment-size is for a new store": {"import", "-n", brokenServer(t), "--segment-size", "5", "a"},
		"no name server":                    {"import", "-n", brokenServer(t), "--timeout", "1s", exportOf(t, source(t, 1))},
		"cursor":                            {"import", "-n", brokenServer(t), "--cursor", os.Args[0]},
		"--queues must be at least 1":       {"import", "-n", brokenServer(t), "--queues", "0"},
	} {
		status, _, errOut := call(t, args...)
		require.Equal(t, cli.StatusTrouble, status, want)
		require.Contains(t, errOut, want)
	}
}

func TestAnImportSendsWaitingMessagesWithTheirTime(t *testing.T) {
	t.Parallel()
	stored := time.Now().Add(-30 * time.Minute).Truncate(time.Second)
	for levels, wait := range map[string]time.Duration{"": 2 * time.Hour, "1s 5h": 5 * time.Hour} {
		dir, to := filepath.Join(golden.TempDir(t), "from"), filepath.Join(golden.TempDir(t), "to")
		s, err := rocketstore.Open(dir, &rocketstore.Options{
			SegmentSize: 1 << 20, NoIndex: true, HoldDelayed: true, DelayLevels: levels, Now: stored.UnixMilli,
		})
		require.NoError(t, err)
		due := itoa(stored.Add(wait).UnixMilli())
		for _, property := range []string{"DELAY\x011", "DELAY\x0118", "TIMER_DELIVER_MS\x01" + due} {
			_, err = s.Put(t.Context(), &message.Message{Topic: "T", QueueID: 1, Body: []byte("later"), Properties: message.Properties(property + "\x02")})
			require.NoError(t, err)
		}
		require.NoError(t, s.Close(t.Context()))
		ns, input := startBroker(t, "--store", to), exportOf(t, dir)
		require.Contains(t, succeed(t, "import", "-n", ns, input, "--json"), `"sent":3,"failed":0`)
		require.Len(t, recordsOf(t, to, "T"), 1, "the overdue one")
		require.Equal(t, 2, strings.Count(succeed(t, "cat", to, "--property", "TIMER_DELIVER_MS="+due, "--property", "REAL_TOPIC=T", "--json"), "\n"))
		succeed(t, "import", "-n", ns, input, "--delayed")
		require.Len(t, recordsOf(t, to, names.ScheduleTopic), 2)
	}
}

func TestAnImportEndsWithOneIfItCannotSendWhatMatters(t *testing.T) {
	t.Parallel()
	ns := startBroker(t)
	for _, line := range []string{"3.1", "5.3"} {
		dir := filepath.Join(golden.TempDir(t), "from")
		s, err := rocketstore.Open(dir, &rocketstore.Options{Dialect: line, SegmentSize: 1 << 20, NoIndex: true, HoldDelayed: true})
		require.NoError(t, err)
		_, err = s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("open"), Properties: "TRAN_MSG\x01true\x02PGROUP\x01P\x02"})
		require.NoError(t, err)
		b := s.NewBatch()
		b.SetValue("key", []byte("value"))
		_, err = b.Commit(t.Context())
		require.NoError(t, err)
		require.NoError(t, s.Close(t.Context()))
		imported, problems, status := rows[importedRow](t, "import", "-n", ns, exportOf(t, dir))
		require.Equal(t, cli.StatusFindings, status, problems)
		require.EqualValues(t, 2, imported[0].Failed)
		require.Contains(t, problems, "not sent: 1 of open transactions")
		require.Contains(t, problems, "not sent: 1 of values")
	}
}
