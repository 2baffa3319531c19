//go:build interop

package interop_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

const (
	sealedTopic, forwardedTopic = "Sealed", "Forwarded"
	sealedLevels                = "1s 1s 1s 1h" // a message is retried once
)

// sealedMessages returns the properties of each body. The Java consumer fails those that begin with "bad".
func sealedMessages(l wireLine) map[string]message.Properties {
	const prepared = "TRAN_MSG\x01true\x02PGROUP\x01Payers\x02"
	all := map[string]message.Properties{
		"bare":        "",
		"closed":      "KEYS\x01k\x02price\x01EUR 100\x02",
		"open":        "KEYS\x01k\x02price\x01EUR 100",
		"bad-bare":    "",
		"bad-open":    "price\x01EUR 100",
		"later-bare":  "DELAY\x011",
		"later-keyed": "KEYS\x01k\x02DELAY\x011\x02",
		"tx-ended":    prepared + "price\x01EUR 100", // before the kill
		"tx-open":     prepared,                      // ends after it
	}
	if l.version != "3.1.4" { // its first check comes after a minute
		all["tx-asked"] = prepared
	}
	if l.version[0] == '5' {
		all["timer"] = "TIMER_DELAY_SEC\x011"
	}
	return all
}

// addedProperties are those that brokers and clients add or remove by themselves.
const addedProperties = `MIN_OFFSET MAX_OFFSET CONSUME_START_TIME UNIQ_KEY CLUSTER MSG_REGION TRACE_ON WAIT DELAY REAL_TOPIC REAL_QID
	RETRY_TOPIC ORIGIN_MESSAGE_ID TRAN_MSG TRANSACTION_CHECK_TIMES TRAN_PREPARED_QUEUE_OFFSET
	TIMER_OUT_MS TIMER_ENQUEUE_MS TIMER_DEQUEUE_MS TIMER_SERVED _SYS_JOB_ID`

func sealLines() []wireLine { return append(wireLines(), wire55()) }

// showsSeal reports whether a name or a value has the first byte of a seal.
func showsSeal(properties map[string]string) bool {
	for name, value := range properties {
		if strings.ContainsAny(name+value, "~!") {
			return true
		}
	}
	return false
}

// A real broker or ours recovers a killed store, serves it and adds to it.
func TestNoClientSeesTheSeal(t *testing.T) {
	for _, l := range sealLines() {
		for _, who := range []string{"real", "ours"} {
			inShifts(t, l, who, func(t *testing.T, s *shifts) {
				open, end := s.leaveSealed(false)
				if who == "real" {
					s.beginReal(nil)
				} else {
					s.beginOurs()
				}
				for _, d := range s.consumeAndCopy(open) {
					s.requireOnlyPut(d.body, d.properties)
				}
				if who == "ours" || l.version != "3.1.4" { // the Go client gets nothing from 3.1.4, whoever wrote the store
					s.goSeesOnlyPut()
				}
				s.end(true)

				sizes, added := map[int]bool{}, map[string]bool{}
				for _, r := range s.soundRecords() {
					want := commitlog.Sealed
					if r.PhysicalOffset < end {
						sizes[r.SealBytes()] = true
					} else {
						added[string(r.Topic)+" "+string(r.Body)] = true
						if who == "real" {
							want = commitlog.Unsealed
						}
					}
					require.Equal(t, want, r.Seal, "%s in %s: %q", r.Body, r.Topic, r.Properties)
					require.NotRegexp(t, "[~!]", string(r.Properties), "nobody copies a seal")
				}
				require.Equal(t, map[int]bool{commitlog.SealSize: true, commitlog.SealSize + 1: true}, sizes)
				require.True(t, added["Sealed java"] && added["%RETRY%Readers bad-open"], added)
			})
		}
	}
}

// A broker that does not write the CRC property copies it. STALE_CRC=DIR keeps the stores, for testdata/stores/stale-crc.
func TestCopiesWithAStaleCRCAreSound(t *testing.T) {
	for _, l := range sealLines() {
		inShifts(t, l, "kill", func(t *testing.T, s *shifts) {
			open, _ := s.leaveSealed(true)
			s.beginReal(nil)
			s.consumeAndCopy(open)
			s.end(true)
			if keep := os.Getenv("STALE_CRC"); keep != "" {
				require.NoError(t, os.CopyFS(filepath.Join(keep, l.version, "store"), os.DirFS(s.masterDir)))
			}
			s.soundRecords()
		})
	}
}

// leaveSealed puts sealedMessages, kills the store, and returns the put of "tx-open" and the end of the log.
func (s *shifts) leaveSealed(recordCRC bool) (open rocketstore.PutResult, end int64) {
	t := s.t
	maps.Copy(s.settings, map[string]string{
		"messageDelayLevel": sealedLevels, "transactionCheckInterval": "1000", "transactionTimeOut": "1000", "transactionCheckMax": "1000",
		"mappedFileSizeTimerLog": "1048576", "mapedFileSizeCommitLog": strconv.Itoa(pairSegment), "mapedFileSizeConsumeQueue": "60000",
		"tranStateTableMapedFileSize": "2400", "tranRedoLogMapedFileSize": "2000",
	})
	store, err := rocketstore.Open(s.masterDir, &rocketstore.Options{
		Dialect: s.dialect(), RecordCRC: recordCRC, DelayLevels: sealedLevels, HoldDelayed: true,
		SegmentSize: pairSegment, QueueSegmentSize: 60000, IndexSlots: 1000, IndexEntries: 4000, StateSegmentSize: 2400, RedoSegmentSize: 2000,
	})
	require.NoError(t, err)
	var topics config.Topics
	for _, name := range []string{sealedTopic, forwardedTopic} {
		topic := config.NewTopic(name)
		topic.ReadQueues, topic.WriteQueues = 1, 1
		topics.Table.Set(name, topic)
	}
	require.NoError(t, store.SaveTable(&topics))
	all := sealedMessages(s.line)
	for _, body := range slices.Sorted(maps.Keys(all)) {
		put, err := store.Put(t.Context(), &message.Message{Topic: sealedTopic, Body: []byte(body), Properties: all[body]})
		require.NoError(t, err)
		switch body {
		case "tx-open":
			open = put
		case "tx-ended":
			_, err = store.EndTransaction(t.Context(), rocketstore.TransactionEnd{
				ProducerGroup: "Payers", PreparedOffset: put.PhysicalOffset, Number: put.QueueOffset, Commit: true,
			})
			require.NoError(t, err)
		}
	}
	_, end = store.Bounds()
	require.NoError(t, store.Abandon())
	return open, end
}

// consumeAndCopy makes the broker copy messages in every way, and returns what the Java client saw.
func (s *shifts) consumeAndCopy(open rocketstore.PutResult) []tried {
	t := s.t
	s.must(remoting.EndTransaction, fmt.Sprintf("producerGroup=Payers tranStateTableOffset=%d commitLogOffset=%d commitOrRollback=8 "+
		"fromTransactionCheck=false msgId=none", open.QueueOffset, open.PhysicalOffset))
	const popped = 4 // and never acknowledged
	if s.line.version[0] == '5' {
		for range popped {
			popOne(t, sealedTopic, "Poppers", 5*time.Second)
		}
	}
	client := s.line.startJava(t, t.TempDir(), true, "rocketstore.interop.SystemDriver")
	s.awaitRoute(sealedTopic)
	client.do(t, "push", "c", s.namesrv, "Readers", sealedTopic, "cluster", "-1")
	client.do(t, "producer", s.namesrv, "Senders")
	client.do(t, "delay", sealedTopic, "java", "0")
	client.do(t, "tx", "p", s.namesrv, "Payers", "commit")
	client.do(t, "half", "p", sealedTopic, "java-tx", "commit") // now the broker knows whom to ask
	await := func(consumer, body string, retries int) {
		eventually(t, answerTime, s.master, body, func() bool {
			return slices.ContainsFunc(of(deliveries(t, client, consumer), body), func(d tried) bool { return d.retries == retries })
		})
	}
	await("c", "java", 0)
	for body := range sealedMessages(s.line) {
		await("c", body, strings.Count(body, "bad"))
	}
	client.do(t, "push", "f", s.namesrv, "Next", forwardedTopic, "cluster", "-1")
	for _, body := range []string{"bare", "closed", "open"} {
		client.do(t, "forward", body, forwardedTopic)
		await("f", body, 0)
	}
	if s.line.version[0] == '5' && s.ours == nil {
		eventually(t, answerTime, s.master, "the POP retries", func() bool {
			return s.must(remoting.GetMaxOffset, "topic=%RETRY%Poppers_Sealed queueId=0").Fields.Get("offset") == strconv.Itoa(popped)
		})
	}
	return append(deliveries(t, client, "c"), deliveries(t, client, "f")...)
}

func (s *shifts) goSeesOnlyPut() {
	rlog.SetLogLevel("fatal")
	seen, c := startGoConsumer(s.t, "go", s.namesrv, "Gophers", sealedTopic, "*")
	eventually(s.t, patience, s.master, "the Go client", func() bool { return len(seen.all()) >= len(sealedMessages(s.line)) })
	require.NoError(s.t, c.Shutdown())
	for i, row := range seen.all() {
		s.requireOnlyPut(strings.Fields(row)[0], seen.allProperties()[i])
	}
}

// requireOnlyPut compares the properties that a client saw with those of sealedMessages, apart from addedProperties.
func (s *shifts) requireOnlyPut(body string, seen map[string]string) {
	require.False(s.t, showsSeal(seen), "%s: %q", body, seen)
	if strings.HasPrefix(body, "java") {
		return
	}
	want, got := sealedMessages(s.line)[body].Map(), maps.Clone(seen)
	for name := range strings.FieldsSeq(addedProperties) {
		delete(want, name)
		delete(got, name)
	}
	require.Equal(s.t, want, got, body)
}

// soundRecords recovers the store, checks it, and returns its records.
func (s *shifts) soundRecords() (records []commitlog.Record) {
	t := s.t
	store, err := rocketstore.Open(s.masterDir, &rocketstore.Options{HoldDelayed: true})
	require.NoError(t, err)
	require.EqualValues(t, -1, store.Report().TruncatedAt)
	for r, err := range (*assembly.Store)(store).Records(0) {
		require.NoError(t, err)
		records = append(records, r.Clone())
	}
	require.NoError(t, store.Close(t.Context()))
	d, err := read.Open(os.DirFS(s.masterDir))
	require.NoError(t, err)
	for f, err := range check.Run(t.Context(), d, check.Options{DelayLevels: sealedLevels}) {
		require.NoError(t, err)
		require.Equal(t, finding.Info, f.Severity, "%+v", f)
	}
	return records
}
