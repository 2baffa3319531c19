package main

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
)

// uploaded backs up a store into a new folder, and returns the URL.
func uploaded(t *testing.T, dir string) string {
	t.Helper()
	url := "file://" + golden.TempDir(t)
	mustWork(t, "backup", dir, url)
	return url
}

func listedRows(t *testing.T, args ...string) (rows []records.Row) {
	t.Helper()
	for line := range strings.Lines(mustWork(t, append(args, "--json")...)) {
		rows = append(rows, records.Row{})
		require.NoError(t, json.Unmarshal([]byte(line), &rows[len(rows)-1]))
	}
	return rows
}

func timeOfRow(r records.Row) string {
	return time.UnixMilli(r.StoreTimestamp).UTC().Format(time.RFC3339Nano)
}

// questionsAbout returns command lines that select a record in each way.
func questionsAbout(r records.Row) []string {
	queue, at := fmt.Sprintf("--topic %s --queue %d", r.Topic, r.QueueID), timeOfRow(r)
	lines := []string{
		"cat DIR " + queue, "export DIR --topic " + r.Topic, fmt.Sprintf("get DIR %s --queue-offset %d", queue, r.QueueOffset),
		"get DIR --time " + at, "cat DIR --until " + at, "export DIR --limit 9 --since " + at,
	}
	if r.PhysicalOffset >= 0 {
		lines = append(lines, "get DIR --id "+r.MsgID, "cat DIR --id "+r.MsgID, "get DIR --offset "+itoa(r.PhysicalOffset),
			fmt.Sprintf("cat DIR --from %d --to %d", r.PhysicalOffset+1, r.PhysicalOffset+3000))
	}
	for key := range strings.FieldsSeq(r.Properties["KEYS"] + " " + r.Properties["UNIQ_KEY"]) {
		lines = append(lines, "export DIR --key "+key, "get DIR --topic "+r.Topic+" --key "+key, "get DIR --id "+key)
	}
	if light, _, _ := strings.Cut(r.Properties[message.PropertyMultiDispatch], ","); light != "" {
		lines = append(lines, "cat DIR --queue 0 --topic "+light, "get DIR --queue 0 --queue-offset 1 --topic "+light)
	}
	return lines
}

func requireSameAnswers(t *testing.T, dir, url string, samples int) {
	t.Helper()
	lines, rows := []string{"cat DIR", "export DIR", "export DIR --removed", "cat DIR --where queue==1"}, listedRows(t, "cat", dir)
	for i := range samples {
		lines = append(lines, questionsAbout(rows[(i+1)*(len(rows)-1)/samples])...)
	}
	slices.Sort(lines)
	for _, line := range slices.Compact(lines) {
		wantStatus, want, _ := call(t, onStore(t, line+" --json", dir)...)
		status, got, errOut := call(t, onStore(t, line+" --json", url)...)
		require.Equal(t, want, got, "%s: %s", line, errOut)
		require.Equal(t, wantStatus, status, "%s: %s", line, errOut)
	}
}

func TestABackupAnswersLikeItsStore(t *testing.T) {
	t.Parallel()
	samples := longtest.Size(1, 5)
	for _, name := range longtest.Size([]string{"rocketmq-4.9.7/lmq"}, []string{
		"rocketmq-3.1.4/clean", "rocketmq-4.9.7/clean", "rocketmq-4.9.7/lmq", "rocketmq-5.3.3/lmq", "rocketmq-5.3.3/ipv6",
		"rocketmq-5.3.3/crc", "rocketmq-5.3.3/timer", "shop-4.9.7/orders", "gaps-43fdf86/skip",
		"rocketstore-c1eb98c2/features/4.9-format7-clean", "rocketstore-c1eb98c2/features/5.3-format7-killed", golden.Compacted, golden.Tiered,
		"rocketstore-2b2160f4/features/4.9-format7-clean", "rocketstore-2b2160f4/features/5.3-format7-killed",
	}) {
		t.Run(name, func(t *testing.T) {
			dir := golden.Unpack(t, name)
			requireSameAnswers(t, dir, uploaded(t, dir), samples)
		})
	}
}

func TestABackupKnowsTheTopicsThatRocketMQHasDeleted(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "deleted-topics/5.3.3-clean")
	url := uploaded(t, dir)
	for _, line := range []string{"cat DIR", "export DIR --topic Gone", "export DIR --removed", "get DIR --topic Reborn --queue 0 --queue-offset 0"} {
		require.Equal(t, mustWork(t, onStore(t, line, dir)...), mustWork(t, onStore(t, line, url)...), line)
	}
}

// askedStore writes 20 queues with random bodies, in atomic batches of five. Each batch has its own store time.
func askedStore(t *testing.T, segmentSize int64, messages, size int, finish func(*rocketstore.Store) error) string {
	t.Helper()
	dir, random := golden.TempDir(t), rand.NewChaCha8([32]byte{})
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: segmentSize, QueueSegmentSize: 2000, IndexSlots: 100, IndexEntries: 2000})
	require.NoError(t, err)
	for i := 0; i < messages; time.Sleep(time.Millisecond) {
		batch := s.NewBatch()
		for end := i + 5; i < end; i++ {
			m := &message.Message{Topic: "T", QueueID: int32(i % 20), Body: make([]byte, size), Properties: message.Properties(fmt.Sprint("KEYS\x01k", i))}
			_, _ = random.Read(m.Body)
			batch.Put(m)
		}
		_, err := batch.Commit(t.Context())
		require.NoError(t, err)
	}
	if finish != nil {
		require.NoError(t, finish(s))
	}
	require.NoError(t, s.Close(t.Context()))
	return dir
}

// overwriteLog changes bytes in the first segment.
func overwriteLog(t *testing.T, dir string, at int64, b []byte) {
	t.Helper()
	f, err := os.OpenFile(filepath.Join(dir, "commitlog", strings.Repeat("0", 20)), os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(b, at)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}

// hideDamage renews the seal of a changed record in the first segment. Nothing then shows the change, as in a record of RocketMQ.
func hideDamage(t *testing.T, dir string, at int64) {
	t.Helper()
	log, err := os.ReadFile(filepath.Join(dir, "commitlog", strings.Repeat("0", 20)))
	require.NoError(t, err)
	overwriteLog(t, dir, at, resealed(t, log[at:]))
}

// resealed returns the first record of b with a new seal.
func resealed(t *testing.T, b []byte) []byte {
	t.Helper()
	r, err := commitlog.Decode(b)
	require.NoError(t, err)
	commitlog.Reseal(b[:r.Size], commitlog.Sealed)
	return b[:r.Size]
}

func TestABackupShowsBatchesTrimsAndDamageLikeItsStore(t *testing.T) {
	t.Parallel()
	dir := askedStore(t, 4096, 60, 150, func(s *rocketstore.Store) error { return s.Trim(t.Context(), "T", 3, 2) })
	rows := listedRows(t, "cat", dir)
	overwriteLog(t, dir, rows[2].PhysicalOffset+63, []byte{1}) // another store time breaks the batch
	hideDamage(t, dir, rows[2].PhysicalOffset)
	requireSameAnswers(t, dir, uploaded(t, dir), longtest.Size(1, 15))

	overwriteLog(t, dir, rows[8].PhysicalOffset+100, []byte("body"))
	overwriteLog(t, dir, rows[10].PhysicalOffset, []byte("a header"))
	requireSameAnswers(t, dir, uploaded(t, dir), 0)
}

func TestARecordWhoseQueueOffsetDiffersFromItsUnitIsUploadedAndRead(t *testing.T) {
	t.Parallel()
	dir := askedStore(t, 1<<16, 100, 10, nil)
	queue := listedRows(t, "cat", dir, "--topic", "T", "--queue", "7")
	overwriteLog(t, dir, queue[2].PhysicalOffset+20, binary.BigEndian.AppendUint64(nil, 1))
	overwriteLog(t, dir, queue[3].PhysicalOffset+20, binary.BigEndian.AppendUint64(nil, 1<<50))
	url := uploaded(t, dir)
	requireSameAnswers(t, dir, url, 0)
	for _, offset := range []int64{0, 1, 2, 3, 4, 1 << 50} {
		line := "get DIR --topic T --queue 7 --queue-offset " + itoa(offset)
		require.Equal(t, listedRows(t, onStore(t, line, dir)...), listedRows(t, onStore(t, line, url)...), line)
	}
}

func TestABackupFindsExpiredMessagesAndNamesWhatItLacks(t *testing.T) {
	t.Parallel()
	dir := askedStore(t, 4096, 60, 150, nil)
	url, all := uploaded(t, dir), listedRows(t, "cat", dir)
	mustWork(t, "expire", dir, "--max-bytes", "8192", "--force")
	mustWork(t, "backup", dir, url)
	require.Empty(t, listedRows(t, "get", dir, "--topic", "T", "--key", "k0"))
	require.Equal(t, all[1:2], listedRows(t, "get", url, "--topic", "T", "--key", "k0"))
	inParts := []string{"cat", url, "--limit", "50", "--cursor", filepath.Join(t.TempDir(), "cursor")}
	require.Equal(t, all, append(listedRows(t, inParts...), listedRows(t, inParts...)...))

	packs, err := filepath.Glob(strings.TrimPrefix(url, "file://") + "/log/*")
	require.NoError(t, err)
	require.NoError(t, os.Truncate(packs[1], 10))
	status, out, errOut := call(t, "cat", url)
	require.NotZero(t, status)
	require.Equal(t, 1, strings.Count(errOut, filepath.Base(packs[1])), errOut)
	require.Contains(t, out, "k59")
	require.NoError(t, os.Remove(packs[1]))
	status, out, errOut = call(t, "cat", url)
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, errOut, "the backup lacks the log from 4096 to 8192")
	require.Contains(t, out, "k59")
}

func TestAQuestionFetchesOnlyWhatItNeeds(t *testing.T) {
	t.Parallel()
	objects := s3mem.New()
	require.NoError(t, objects.CreateBucket("bucket"))
	var gets, fetched atomic.Int64
	handler := gofakes3.New(objects).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && (strings.Contains(r.URL.Path, "/log/") || strings.Contains(r.URL.Path, "/tail/")) {
			answer := httptest.NewRecorder()
			handler.ServeHTTP(answer, r)
			gets.Add(1)
			fetched.Add(int64(answer.Body.Len()))
		}
		handler.ServeHTTP(w, r)
	}))
	defer server.Close()
	key := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(key, []byte(strings.Repeat("7", 64)), 0o600))
	access := " --s3-access-key a --s3-secret-key b --s3-region r --s3-endpoint " + server.URL + " --backup-key-file " + key
	dir := askedStore(t, 1<<20, 360, 8000, nil)
	mustWork(t, onStore(t, "backup DIR s3://bucket/p"+access, dir)...)

	const packs, block = 3, 64 << 10 // a pack with a hit costs one more request, for the heads of its batches
	r := listedRows(t, "cat", dir, "--key", "k182")[0]
	for line, most := range map[string][2]int64{
		"cat DIR --topic T --queue 2":                  {3 * packs, packs * block},
		"export DIR --topic T --queue 2":               {3 * packs, packs * block},
		"get DIR --topic T --queue 2 --queue-offset 9": {packs + 3, block},
		"get DIR --topic T --key k182":                 {2*packs + 3, block},
		"export DIR --key k182":                        {2*packs + 3, block},
		"cat DIR --topic None":                         {packs, 4096},
		"get DIR --id " + r.MsgID:                      {6, block},
		"get DIR --time " + timeOfRow(r):               {5, 17 * block},
		"export DIR --until 2020-01-01":                {0, 0},
	} {
		gets.Store(0)
		fetched.Store(0)
		require.Equal(t, mustWork(t, onStore(t, line, dir)...), mustWork(t, onStore(t, line+access, "s3://bucket/p")...), line)
		require.LessOrEqual(t, gets.Load(), most[0], line)
		require.LessOrEqual(t, fetched.Load(), most[1], line)
	}
}

func TestWhatCannotWorkOnAURLIsRefusedByName(t *testing.T) {
	t.Parallel()
	url := "file://" + t.TempDir()
	for line, want := range map[string]string{
		"export DIR --state": "--state does not", "get DIR --offset 0 --scan 5": "--scan does not", "cat DIR --tiered NEW": "--tiered does not",
		"cat DIR --commitlog NEW": "--commitlog does not", "cat NEW --history a": "--history goes", "cat NEW --s3-region r": "--s3-region goes",
		"tail DIR": "tail does not take a URL", "put DIR --topic T --body b": "put does not take a URL", "diff NEW DIR": "URL as DIR2",
		"snapshot NEW --to DIR": "URL as --to", "trace DIR id": "trace does not take a URL", "cat DIR": url,
	} {
		status, _, errOut := call(t, onStore(t, line, url)...)
		require.Equal(t, cli.StatusTrouble, status, line)
		require.Contains(t, errOut, want, line)
	}
}
