package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/report"
)

// removedStore has the topics Cut (trimmed to 3), Empty (trimmed whole), Gone (deleted) and Back (deleted and made again), and values.
type removedStore struct {
	t        *testing.T
	dir      string
	removals int64 // physical offset of the first
	timer    int64 // physical offset of a waiting timer of Gone
}

func newRemovedStore(t *testing.T, dialect string, beforeRemovals ...func(*removedStore)) *removedStore {
	r := &removedStore{t: t, dir: filepath.Join(golden.TempDir(t), "store")}
	s := openAt(t, r.dir, time.Now().UnixMilli(), rocketstore.Options{
		Dialect: dialect, SegmentSize: 1 << 14, QueueSegmentSize: 1000, IndexSlots: 100, IndexEntries: 400, StateSegmentSize: 240, RedoSegmentSize: 200,
	})
	for _, topic := range []string{"Cut", "Empty", "Gone", "Back"} {
		r.put(s, topic, 5, "KEYS\x01k\x02")
		s.SetConsumerOffset(topic, "G", 0, 1)
	}
	due := fmt.Sprintf("%s\x01%d\x02", message.PropertyTimerDeliverMillis, time.Now().UnixMilli()+hour)
	require.NoError(t, s.CancelTimer(t.Context(), r.put(s, "Gone", 1, due).PhysicalOffset))
	r.timer = r.put(s, "Gone", 1, due).PhysicalOffset
	r.put(s, "Cut", 1, due)
	r.set(s, "a", "old", "b", "\xff", "c", "dropped")
	require.NoError(t, s.Close(t.Context()))
	for _, f := range beforeRemovals {
		f(r)
	}
	r.with(func(s *rocketstore.Store) {
		_, r.removals = s.Bounds()
		ctx := t.Context()
		require.NoError(t, errors.Join(s.Trim(ctx, "Cut", 0, 3), s.Trim(ctx, "Empty", 0, 5), s.DeleteTopic(ctx, "Gone"), s.DeleteTopic(ctx, "Back")))
		r.put(s, "Back", 1, "KEYS\x01k\x02")
		r.set(s, "a", "new", "c", "")
	})
	return r
}

func (r *removedStore) with(f func(*rocketstore.Store)) {
	s := openAt(r.t, r.dir, time.Now().UnixMilli(), rocketstore.Options{})
	f(s)
	require.NoError(r.t, s.Close(r.t.Context()))
}

func (r *removedStore) put(s *rocketstore.Store, topic string, n int, properties string) (last rocketstore.PutResult) {
	for range n {
		var err error
		last, err = s.Put(r.t.Context(), &message.Message{Topic: topic, Body: []byte("body"), Properties: message.Properties(properties)})
		require.NoError(r.t, err)
	}
	return last
}

// set stores pairs of keys and values. An empty value deletes its key.
func (r *removedStore) set(s *rocketstore.Store, pairs ...string) {
	b := s.NewBatch()
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] == "" {
			b.DeleteValue(pair[0])
		} else {
			b.SetValue(pair[0], []byte(pair[1]))
		}
	}
	_, err := b.Commit(r.t.Context())
	require.NoError(r.t, err)
}

func (r *removedStore) remove(names ...string) {
	for _, name := range names {
		require.NoError(r.t, os.RemoveAll(filepath.Join(r.dir, name)))
	}
}

// damage changes the body of the record at a physical offset in the first segment.
func (r *removedStore) damage(at int64) {
	name := filepath.Join(r.dir, planted.Log0)
	b, err := os.ReadFile(name)
	require.NoError(r.t, err)
	b[at+89]++
	require.NoError(r.t, os.WriteFile(name, b, 0o600))
}

// expire deletes the segments with the records of newRemovedStore.
func (r *removedStore) expire() {
	r.with(func(s *rocketstore.Store) { r.put(s, "Other", 400, "") })
	succeed(r.t, "expire", r.dir, "--max-bytes", "17000", "--force", "--queues")
}

// served describes what a program gets from the store: each topic's offsets and its next one, the values and the timers.
func (r *removedStore) served() string {
	var text strings.Builder
	r.with(func(s *rocketstore.Store) {
		for _, topic := range []string{"Cut", "Empty", "Gone", "Back"} {
			var offsets []int64
			info, _ := s.Queue(topic, 0)
			for m, err := range s.Messages(topic, 0, info.Min) {
				require.NoError(r.t, err)
				offsets = append(offsets, m.QueueOffset)
			}
			fmt.Fprintf(&text, "%s%v%d ", topic, offsets, info.Max)
		}
		values, err := s.Values(r.t.Context(), "")
		require.NoError(r.t, err)
		fmt.Fprintf(&text, "%s", values)
	})
	return fmt.Sprint(text.String(), " timers:", waitingTimers(r.t, r.dir))
}

const (
	servedBefore  = "Cut[0 1 2 3 4]5 Empty[0 1 2 3 4]5 Gone[0 1 2 3 4]5 Back[0 1 2 3 4]5 map[a:old b:\xff c:dropped] timers:2"
	servedAfter   = "Cut[3 4]5 Empty[]5 Gone[]5 Back[5]6 map[a:new b:\xff] timers:1"
	servedExpired = "Cut[]5 Empty[]5 Gone[]5 Back[]6 map[a:new b:\xff] timers:0"
)

func (r *removedStore) imported(parts ...string) *removedStore {
	dir, status, errOut := importSmall(r.t, parts)
	require.Zero(r.t, status, errOut)
	requireNoWarning(r.t, dir)
	return &removedStore{t: r.t, dir: dir}
}

func TestReadingVerbsAgreeWithTheStoreAboutRemovals(t *testing.T) {
	t.Parallel()
	for _, lost := range [][]string{{}, {catalog.CacheFile}, {catalog.CacheFile, "consumequeue/" + names.CatalogTopic}} {
		r := newRemovedStore(t, "4.9")
		require.Equal(t, servedAfter, r.served())
		r.remove(lost...)
		for topic, live := range map[string]int{"Cut": 2, "Back": 1} {
			require.Len(t, recordRows(t, "get", r.dir, "--topic", topic, "--key", "k"), live)
		}
		require.EqualValues(t, 3, recordRows(t, "get", r.dir, "--topic", "Cut", "--time", "1h ago")[0].QueueOffset)
		exits(t, 1, "get", r.dir, "--offset", "0")
		exits(t, 1, "get", r.dir, "--topic", "Gone", "--queue", "0", "--queue-offset", "4")
		require.Equal(t, 18, strings.Count(succeed(t, "queues", r.dir), "removed"))
		require.Regexp(t, `Back +0 +6 +6 +5 +6\nCut +0 +5 +5 +3 +5\nEmpty +0 +5 +5 +5 +5\nGone +0 +5 +5 +5 +5 deleted\n`, succeed(t, "identify", r.dir))
		require.Regexp(t, `(?s)trimmed or deleted.*G +Cut +0 +1 +5 +2\nG +Empty +0 +1 +5 +0\n$`, succeed(t, "stat", r.dir))
		require.Regexp(t, `^KEY.*\na +\d+ +3 new\nb +\d+ +1 \\xff\n$`, succeed(t, "values", r.dir))
		require.Regexp(t, `^{"key":"b".*"valueBase64":"/w=="}\n$`, succeed(t, "values", r.dir, "b", "--json"))

		at := recordRows(t, "cat", r.dir)[0].RemovedAt
		removal := fmt.Sprintf("removed by the record at %d: Cut/0 trimmed to 3", at)
		require.Contains(t, exits(t, 1, "why", r.dir, "Cut", "0", "2"), removal)
		require.Contains(t, exits(t, 1, "why", r.dir, "Cut", "0", "4"), "has 1 message to finish")
		require.Contains(t, exits(t, 1, "why", r.dir, recordRows(t, "cat", r.dir, "--from", offsetText(r.timer))[0].MsgID), "topic Gone deleted")
		require.Contains(t, succeed(t, "explain", r.dir, planted.Log0, "0"), removal)
		require.Contains(t, succeed(t, "explain", r.dir, planted.Log0, offsetText(at)), "Cut/0 trimmed to 3")
		require.Contains(t, succeed(t, "cat", r.dir), `value "a" set to 3 bytes, value "c" deleted`)
	}
}

func TestToolsSeeTheRemovalsOfARunningStore(t *testing.T) {
	t.Parallel()
	r := newRemovedStore(t, "5.3")
	r.with(func(s *rocketstore.Store) {
		require.NoError(t, s.DeleteTopic(t.Context(), "Cut"))
		exits(t, 1, "get", r.dir, "--topic", "Cut", "--key", "k")
		requireNoWarning(t, r.dir)
		waiting, err := timers.Rebuild(t.Context(), inspected(t, r.dir), memfs.New(), func(finding.Finding) {})
		require.NoError(t, err)
		require.Zero(t, waiting)
	})
}

func TestExportAndImportKeepRemovalsAndValues(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	cursor, early := newPath(t), ""
	r := newRemovedStore(t, "4.9", func(r *removedStore) { early = succeed(t, "export", r.dir, "--cursor", cursor) })
	require.Equal(t, servedBefore, r.imported(early).served())
	for name, export := range map[string]string{
		"lines": succeed(t, "export", r.dir),
		"raw":   succeed(t, "export", r.dir, "--format", "raw"),
		"parts": succeed(t, "export", r.dir, "--cursor", cursor) + early,
		"carve": succeed(t, "carve", filepath.Join(r.dir, planted.Log0), "--export", "lines"),
	} {
		copied := r.imported(export)
		require.Equal(t, servedAfter, copied.served(), name)
		require.Equal(t, servedAfter, r.imported(succeed(t, "export", copied.dir)).served(), name)
	}
	require.Equal(t, "Cut[0 1 2 3 4]5 Empty[0 1 2 3 4]5 Gone[0 1 2 3 4]5 Back[0 1 2 3 4 5]6 map[a:new b:\xff] timers:2",
		r.imported(succeed(t, "export", r.dir, "--removed")).served())
	for _, flag := range []string{"--topic=Cut", "--body=redacted"} {
		_, out, errOut := call(t, "export", r.dir, flag)
		require.Contains(t, errOut, "--removed exports them")
		require.Contains(t, errOut, `values that were left out: 2, such as "a"`)
		require.Contains(t, r.imported(out).served(), "map[]")
	}
	moved := strings.ReplaceAll(succeed(t, "export", r.dir), `"topic":"Cut"`, `"topic":"Gone"`)
	require.Contains(t, r.imported(moved).served(), "Gone[5 6]7")
}

func TestImportDoesNotDeliverATrimmedMessageAgain(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	r := newRemovedStore(t, "3.1")
	r.with(func(s *rocketstore.Store) {
		r.put(s, "Cut", 1, "DELAY\x011\x02")
		put, err := s.Put(t.Context(), &message.Message{Topic: "Cut", Body: []byte("x"), SysFlag: message.FlagPrepared, Properties: "TRAN_MSG\x01true\x02PGROUP\x01G"})
		require.NoError(t, err)
		_, err = s.EndTransaction(t.Context(), rocketstore.TransactionEnd{ProducerGroup: "G", PreparedOffset: put.PhysicalOffset, Number: put.QueueOffset, Commit: true})
		require.NoError(t, err)
	})
	s := openAt(t, r.dir, time.Now().UnixMilli()+2*hour, rocketstore.Options{})
	require.Eventually(t, func() bool { return s.Trim(t.Context(), "Cut", 0, 8) == nil }, time.Minute, 5*time.Millisecond)
	require.NoError(t, s.Close(t.Context()))
	for _, format := range []string{"lines", "raw"} {
		dir, status, errOut := importSmall(t, []string{succeed(t, "export", r.dir, "--format", format)}, "--dialect=3.1", "--state-segment-size=240", "--redo-segment-size=200")
		require.Zero(t, status, errOut)
		requireNoWarning(t, dir)
		require.Zero(t, waitingTimers(t, dir))
		require.Empty(t, recordRows(t, "cat", dir, "--topic", names.ScheduleTopic))
		require.Contains(t, succeed(t, "identify", dir), "1 records, 0 still prepared")
	}
}

func TestWritingVerbsKeepRemovalsAndValues(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, want := range []string{servedAfter, servedExpired} {
		r := newRemovedStore(t, "5.3")
		if want == servedExpired {
			r.expire()
			require.NotContains(t, succeed(t, "check", r.dir, "--all"), finding.OffsetBeyond)
			require.Regexp(t, `Gone\[\]5 .* map\[a:new b:`, r.imported(succeed(t, "export", r.dir)).served())
		}
		converted, rebuilt := &removedStore{t: t, dir: newPath(t)}, newPath(t)
		succeed(t, "convert", r.dir, "--to", converted.dir)
		require.NotContains(t, mustWork(t, "diff", r.dir, converted.dir), catalog.BaseFile)
		require.True(t, markerOf(t, converted.dir).HasCatalog)
		require.Equal(t, want, converted.served())

		r.remove(catalog.CacheFile)
		succeed(t, "rebuild", r.dir, "--to", rebuilt, "all")
		succeed(t, "swap", r.dir, "--from", rebuilt)
		requireNoWarning(t, r.dir)
		require.Equal(t, want, r.served())

		r.remove(catalog.CacheFile, "consumequeue", "index")
		mustWork(t, "recover", r.dir)
		require.Equal(t, want, r.served())
		r.with(func(s *rocketstore.Store) { r.set(s, "a", "newer") })
		require.Contains(t, succeed(t, "values", r.dir), "newer")
		require.Contains(t, mustWork(t, "diff", r.dir, converted.dir), catalog.BaseFile+": 1 value differs")
	}
}

func TestAConversionThatMovesRecordsKeepsRemovalsOrNamesThem(t *testing.T) {
	t.Parallel()
	r := newRemovedStore(t, "5.3")
	rows := recordRows(t, "cat", r.dir)
	r.damage(rows[1].PhysicalOffset)
	converted := &removedStore{t: t, dir: newPath(t)}
	exits(t, 1, "convert", r.dir, "--to", converted.dir)
	require.Equal(t, servedAfter, converted.served())
	r.damage(rows[0].RemovedAt)
	require.Contains(t, mustWork(t, "convert", r.dir, "--to", newPath(t)), "Cut/0 trimmed to 3: its messages are served again")
}

func TestCheckOfTheCatalog(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	r := newRemovedStore(t, "4.9")
	const readable = `{"perm":6,"readQueueNums":1,"writeQueueNums":1}`
	require.NoError(t, os.WriteFile(filepath.Join(r.dir, "config/topics.json"),
		[]byte(`{"topicConfigTable":{"TBW102":`+readable+`,"Cut":`+readable+`,"Back":`+readable+`}}`), 0o600))
	requireNoWarning(t, r.dir)

	first := recordRows(t, "cat", r.dir, "--topic", names.CatalogTopic)[0].PhysicalOffset
	invalid, _, err := inspected(t, r.dir).RecordAt(first, func(finding.Finding) {})
	require.NoError(t, err)
	name := filepath.Join(r.dir, planted.Log0)
	log, err := os.ReadFile(name)
	require.NoError(t, err)
	invalid.Body[0] = 9
	copy(log[first:], read.WithPlainBody(&invalid.Record, invalid.Body))
	require.NoError(t, os.WriteFile(name, log, 0o600))
	require.Contains(t, exits(t, 1, "check", r.dir), finding.BadCatalogRecord)
	exits(t, 1, "export", r.dir)

	r = newRemovedStore(t, "4.9")
	r.expire()
	for _, file := range []string{catalog.BaseFile, catalog.CacheFile} {
		require.Contains(t, succeed(t, "identify", r.dir), file+": ")
		require.Contains(t, succeed(t, "explain", r.dir, file, "3"), "2 values")
	}
	require.NoError(t, os.Truncate(filepath.Join(r.dir, catalog.BaseFile), 9))
	require.Contains(t, exits(t, 1, "check", r.dir), finding.BadCatalogFile)
	r.remove(catalog.CacheFile)
	exits(t, 1, "values", r.dir)
}

func TestRepairsSayWhatTheyTakeBack(t *testing.T) {
	t.Parallel()
	r := newRemovedStore(t, "4.9")
	out := output(t, 1, "repair", r.dir, "cut", offsetText(r.removals))
	for _, text := range []string{"Cut/0 trimmed to 3", "topic Gone deleted", `value "a" goes back`, `value "c" goes back`} {
		require.Regexp(t, "takes back +"+text, out)
	}
	require.NotRegexp(t, `value "b"|unreadable`, out)
	require.Equal(t, servedBefore, r.served())

	r = newRemovedStore(t, "4.9")
	r.with(func(s *rocketstore.Store) { r.put(s, "Other", 1, "") })
	r.damage(recordRows(t, "tail", r.dir, "-n", "1", "--topic", names.CatalogTopic)[0].PhysicalOffset)
	out = output(t, 1, "repair", r.dir, "skip")
	require.Regexp(t, `(?s)value "a" goes back.*unreadable records of the catalog: 1`, out)
	require.NotContains(t, out, "trimmed")
	require.Contains(t, r.served(), "Cut[3 4]5 Empty[]5 Gone[]5 Back[5]6 map[a:old")
}

func TestACutDoesNotRestartAResumedQueue(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	r := newRemovedStore(t, "4.9")
	r.expire()
	var put rocketstore.PutResult
	r.with(func(s *rocketstore.Store) { put = r.put(s, "Gone", 1, "") })
	succeed(t, "expire", r.dir, "--queues")
	output(t, 1, "repair", r.dir, "cut", offsetText(put.PhysicalOffset))
	mustWork(t, "recover", r.dir)
	r.with(func(s *rocketstore.Store) { require.EqualValues(t, 5, r.put(s, "Gone", 1, "").QueueOffset) })
	requireNoWarning(t, r.dir)
}

func TestCuttingBackADeletionBringsItsTimersBack(t *testing.T) {
	t.Parallel()
	r := newRemovedStore(t, "5.3")
	s := openAt(t, r.dir, time.Now().UnixMilli(), rocketstore.Options{HoldDelayed: true})
	require.NoError(t, errors.Join(s.Truncate(t.Context(), r.removals), s.Close(t.Context())))
	requireNoWarning(t, r.dir)
	require.Equal(t, servedBefore, r.served())
}

func TestExportBringsBackATimerThatANoteHasEndedAfterTheDeletion(t *testing.T) {
	t.Parallel()
	r := newRemovedStore(t, "5.3")
	deliverUntil(t, r.dir, time.Now().UnixMilli()+2*hour, 0)
	require.Equal(t, 1, waitingTimers(t, r.imported(succeed(t, "export", r.dir, "--removed")).dir))
}

func TestServeMarksRemovedMessages(t *testing.T) {
	t.Parallel()
	r := newRemovedStore(t, "4.9")
	opened, err := inspect.OpenDir(r.dir, nil)
	require.NoError(t, err)
	server, err := report.NewServer(opened, r.dir)
	require.NoError(t, err)
	for page, want := range map[string]int{"/records?topic=Cut": 3, "/queue?topic=Cut&id=0": 3, "/record?offset=0": 1} {
		w := httptest.NewRecorder()
		server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+server.Path()+page[1:], nil))
		require.Equal(t, want, strings.Count(strings.ToLower(w.Body.String()), ">removed<"), page)
	}
}
