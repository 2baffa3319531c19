package main

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// auditLines is how many messages of the topic Audit are written between those of a deleted topic.
const auditLines = 12

// sparseStore is a closed store whose first segments hold few live messages.
type sparseStore struct {
	*testing.T
	dir string
	ids []string // of the messages of Audit
}

func (k *sparseStore) open(r rocketstore.Retention) *rocketstore.Store {
	s, err := rocketstore.Open(k.dir, &rocketstore.Options{
		SegmentSize: 16384, QueueSegmentSize: 100, IndexSlots: 10, IndexEntries: 6, Retention: r,
	})
	require.NoError(k, err)
	return s
}

// newSparseStore writes Audit, a timer, a delayed message, an open transaction and an open job, between messages of Clicks.
// It deletes Clicks, and then writes one more line of Audit. If keeps is set, a pass replaces the first segments by a kept file.
func newSparseStore(t *testing.T, keeps bool) *sparseStore {
	k := &sparseStore{T: t, dir: filepath.Join(golden.TempDir(t), "store")}
	s := k.open(rocketstore.Retention{NoKeptFiles: true})
	put := func(topic, body string, properties ...string) rocketstore.PutResult {
		p, err := message.NewProperties(properties...)
		require.NoError(t, err)
		res, err := s.Put(t.Context(), &message.Message{Topic: topic, Body: []byte(body), Properties: p})
		require.NoError(t, err)
		return res
	}
	audit := func(i int) {
		res := put("Audit", fmt.Sprintf("line-%02d", i), "KEYS", fmt.Sprintf("user-%02d all", i), "UNIQ_KEY", fmt.Sprintf("AB%02d", i), "TAGS", "red")
		k.ids = append(k.ids, res.MessageID())
	}
	put("Later", "t", "KEYS", "a-timer", "TIMER_DELIVER_MS", strconv.FormatInt(time.Now().Add(24*time.Hour).UnixMilli(), 10))
	put("Later", "d", "KEYS", "a-delay", "DELAY", "18")
	put("Later", "h", "KEYS", "a-half", "TRAN_MSG", "true", "PGROUP", "shop")
	put("Jobs", "j", "KEYS", "a-job")
	jobs, err := workqueue.Open(s, "Jobs", "crew", &workqueue.Options{Invisible: time.Hour})
	require.NoError(t, err)
	got, err := jobs.Receive(t.Context(), 1)
	require.NoError(t, err)
	require.NoError(t, got[0].Retry(t.Context(), time.Hour))
	require.NoError(t, jobs.Close(t.Context()))
	for i := range auditLines + 4 {
		if i < auditLines {
			audit(i)
		}
		put("Clicks", strings.Repeat("x", 7000))
	}
	require.NoError(t, s.Trim(t.Context(), "Audit", 0, 1))
	require.NoError(t, s.DeleteTopic(t.Context(), "Clicks"))
	audit(auditLines)
	s.SetConsumerOffset("Audit", "slow", 0, 3)
	require.NoError(t, s.Close(t.Context()))
	if keeps {
		s = k.open(rocketstore.Retention{})
		_, err = s.Expire(t.Context(), rocketstore.ExpireOptions{})
		require.NoError(t, err)
		require.NoError(t, s.Close(t.Context()))
		require.Len(t, k.files(), 1)
	}
	return k
}

func (k *sparseStore) files() []string {
	files, err := filepath.Glob(filepath.Join(k.dir, "commitlog", "kept-*"))
	require.NoError(k, err)
	return files
}

// run runs a verb on the store.
func (k *sparseStore) run(status int, verb string, args ...string) string {
	k.Helper()
	return exits(k.T, status, append([]string{verb, k.dir}, args...)...)
}

// change rewrites the kept file.
func (k *sparseStore) change(edit func([]byte) []byte) {
	b, err := os.ReadFile(k.files()[0])
	require.NoError(k, err)
	require.NoError(k, os.WriteFile(k.files()[0], edit(b), 0o600))
}

// served returns the bodies that an open store serves of Audit.
func (k *sparseStore) served() (bodies []string) {
	s := k.open(rocketstore.Retention{})
	for r, err := range s.Messages("Audit", 0, rocketstore.FromOldest) {
		require.NoError(k, err)
		bodies = append(bodies, string(r.Body))
	}
	require.NoError(k, s.Close(k.Context()))
	return bodies
}

// requireAllThere asks the reading verbs for the kept messages.
func (k *sparseStore) requireAllThere() {
	k.Helper()
	require.Equal(k, fmt.Sprintln(auditLines), k.run(0, "cat", "--topic=Audit", "--count"))
	require.Equal(k, fmt.Sprintln(auditLines), k.run(0, "cat", "--key=all", "--count"))
	for _, args := range [][]string{{"--id", k.ids[5]}, {"--id=AB05"}, {"--key=user-05"}, {"--topic=Audit", "--queue=0", "--queue-offset=5"}} {
		require.Contains(k, k.run(0, "get", append(args, "--format=body")...), "line-05", args)
	}
	require.Equal(k, auditLines, strings.Count(k.run(0, "get", "--key=all", "--topic=Audit"), "user-"))
	k.requirePending()
}

func (k *sparseStore) requirePending() {
	k.Helper()
	pending := k.run(0, "pending")
	for _, key := range []string{"a-timer", "a-delay", "a-half", "a-job"} {
		require.Equal(k, 1, strings.Count(pending, key), pending)
	}
}

func TestTheReadingVerbsSeeKeptRecords(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, true)
	k.requireAllThere()
	require.Len(t, k.served(), auditLines)
	k.run(1, "get", "--id", k.ids[0]) // it was trimmed before the pass
	require.Equal(t, 3, strings.Count(k.run(0, "tail", "--topic=Audit", "-n3"), "user-"))
	require.Contains(t, k.run(0, "why", "--id", k.ids[2], "--group=slow"), "it is past the message")
	require.Contains(t, k.run(1, "why", "--id", k.ids[5], "--group=slow"), "2 messages to finish before this one")
	require.Contains(t, k.run(0, "tx"), "shop")

	info, err := os.Stat(k.files()[0])
	require.NoError(t, err)
	stat := k.run(0, "stat")
	require.Regexp(t, fmt.Sprintf(`kept files +1 files, %d bytes`, info.Size()), stat)
	require.Regexp(t, `slow +Audit +0 +3 +13 +10\n`, stat)
	require.Regexp(t, `"topic":"Audit","queueId":0,"records":12,"units":\d+,"min":1,"max":13`, k.run(0, "identify", "--json"))

	check := k.run(0, "check")
	require.Contains(t, check, "RocketMQ needs `storectl convert` first")
	require.Contains(t, check, "healthy: 0 errors, 0 warnings")
	require.Contains(t, k.run(0, "explain", "commitlog/"+info.Name(), "10"), "record of a kept file")
}

func TestTheBrowserShowsKeptRecords(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, true)
	v := visitStore(t, k.dir)
	_, physical, err := message.ParseOffsetID(k.ids[5])
	require.NoError(t, err)
	for _, target := range []string{"/messages?topic=Audit", "/messages?key=user-05", fmt.Sprint("/record?offset=", physical)} {
		require.Contains(t, v.get(target), "line-05", target)
	}
	require.Contains(t, v.get("/queue?topic=Audit&id=0&from=1"), fmt.Sprint("offset=", physical))
	require.Contains(t, v.get("/pending"), "a-timer")
}

func TestKeptRecordsAreReadFromABundle(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, true)
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	require.NoError(t, os.RemoveAll(filepath.Join(k.dir, "timerwheel"))) // it is large, and nothing here needs it
	require.NoError(t, w.AddFS(os.DirFS(k.dir)))
	require.NoError(t, w.Close())
	k.dir += ".zip"
	require.NoError(t, os.WriteFile(k.dir, b.Bytes(), 0o600))
	k.requireAllThere()
}

func TestAnExportAndADiffHaveTheKeptRecords(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, true)
	imported, lines := &sparseStore{T: t, dir: k.dir + ".new"}, k.dir+".jsonl"
	require.NoError(t, os.WriteFile(lines, []byte(k.run(0, "export", "--state")), 0o600))
	imported.run(0, "import", lines, "--segment-size=16384", "--queue-segment-size=100", "--index-slots=10", "--index-entries=6")
	require.Equal(t, k.served(), imported.served())
	imported.requirePending()

	copied := &sparseStore{T: t, dir: k.dir + ".copy"}
	require.NoError(t, os.CopyFS(copied.dir, os.DirFS(k.dir)))
	k.run(0, "diff", copied.dir)
	require.NoError(t, os.Remove(copied.files()[0]))
	require.Contains(t, printed(t, 1, "diff", k.dir, copied.dir), "kept file damaged or missing")
}

func TestTheLogWinsAfterAnInterruptedPass(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, false)
	segments := filepath.Join(golden.TempDir(t), "segments")
	require.NoError(t, os.CopyFS(segments, os.DirFS(k.dir)))
	s := k.open(rocketstore.Retention{})
	_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{})
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	for _, file := range append(k.files(), filepath.Join(k.dir, "commitlog", "kept.list")) {
		require.NoError(t, os.Rename(file, filepath.Join(segments, "commitlog", filepath.Base(file))))
	}
	k.dir = segments
	require.NoError(t, os.Remove(filepath.Join(k.dir, "commitlog", "00000000000000000000")))
	k.requireAllThere()
	k.run(0, "check")
	k.run(1, "repair", "cut", "32768")
	k.run(0, "recover")
	require.Equal(t, fmt.Sprintln(len(k.served())), k.run(0, "cat", "--topic=Audit", "--count"))
	require.Regexp(t, `slow +Audit +0 +3 +\d+ +[0-2]\n`, k.run(0, "stat"))
}

func TestCheckReportsLostKeptMessages(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		harm func(*sparseStore)
		want string
	}{
		"a record": {func(k *sparseStore) {
			k.change(func(b []byte) []byte { return bytes.Replace(b, []byte("user-05"), []byte("user-XX"), 1) })
		}, "topic Audit: 1 (queue 0: offset 5)"},
		"the table of keys": {func(k *sparseStore) {
			k.change(func(b []byte) []byte { b[len(b)-1]++; return b })
		}, "an entry of its tables has a wrong checksum"},
		"the end of the file": {func(k *sparseStore) {
			k.change(func(b []byte) []byte { return b[:100] })
		}, "topic Audit: 11 (queue 0: offsets 1 to 11)"},
		"the file": {func(k *sparseStore) { require.NoError(k, os.Remove(k.files()[0])) }, "topic Audit: 11 (queue 0: offsets 1 to 11)"},
		"the list": {func(k *sparseStore) {
			require.NoError(k, os.Remove(filepath.Join(k.dir, "commitlog", "kept.list")))
		}, "the list of the kept files cannot be read"},
	} {
		t.Run(name, func(t *testing.T) {
			k := newSparseStore(t, true)
			tc.harm(k)
			status, out, _ := call(t, "check", k.dir)
			require.NotZero(t, status)
			out = strings.Join(strings.Fields(out), " ")
			require.Contains(t, out, tc.want)
			require.Contains(t, out, "put the file back from a backup")
			require.NotContains(t, out, "foreign")
			if name == "the table of keys" {
				return
			}
			for _, args := range [][]string{{"export", k.dir}, {"why", k.dir, "--id", k.ids[5]}, {"get", k.dir, "--id", k.ids[5]}} {
				status, out, errOut := call(t, args...)
				require.NotZero(t, status, args)
				require.Contains(t, errOut, "commitlog/kept", args)
				require.NotContains(t, out, "removed", args)
				require.NotContains(t, out, `"keys":["user-XX"`, args)
			}
		})
	}
}

func TestAnUnlistedKeptFileIsHarmless(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, true)
	b, err := os.ReadFile(k.files()[0])
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(k.dir, "commitlog", "kept-00000099"), b, 0o600))
	k.requireAllThere()
	require.Contains(t, k.run(0, "check"), "left-over kept data")
}

func TestKeptRecordsOutliveTheLossOfDerivedFiles(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, true)
	want := k.served()
	k.run(0, "rebuild", "--to", k.dir+".new")
	k.run(0, "swap", "--from", k.dir+".new")
	k.requireAllThere()
	k.run(0, "check")
	for _, folder := range []string{"consumequeue", "index"} {
		require.NoError(t, os.RemoveAll(filepath.Join(k.dir, folder)))
	}
	k.requireAllThere()
	k.run(0, "recover")
	k.requireAllThere()
	k.run(0, "check")
	require.Equal(t, want, k.served())
}

func TestKeptFilesWithoutTheirLogAreReadButNeverOverwritten(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, true)
	require.NoError(t, fs.WalkDir(os.DirFS(k.dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || strings.HasPrefix(name, "commitlog/kept") {
			return err
		}
		return os.Remove(filepath.Join(k.dir, name))
	}))
	require.Contains(t, k.run(1, "check"), "the log is missing")
	require.Contains(t, k.run(1, "cat", "--topic=Audit"), "user-11")
	_, err := rocketstore.Open(k.dir, nil)
	require.ErrorContains(t, err, "moving commitlog/kept* away")
	require.Contains(t, printed(t, 1, "recover", k.dir, "--start-anew"), "moving commitlog/kept* away")
	require.Len(t, k.files(), 1)
}

func TestEraseReplacesAKeptFile(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, true)
	want, old := k.served(), k.files()
	k.run(0, "erase", "--id", k.ids[5], "--yes")
	require.NotEqual(t, old, k.files())
	want[4] = "*******"
	require.Equal(t, want, k.served())
	k.run(1, "get", "--key=user-05")
	require.Contains(t, k.run(0, "get", "--key=user-06"), "user-06")
	k.run(0, "check")
}

func TestNoVerbGivesAStoreItsFirstKeptFile(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, false)
	marker := filepath.Join(k.dir, "config", "rocketstore.json")
	recorded, err := os.ReadFile(marker)
	require.NoError(t, err)
	require.Contains(t, string(recorded), "noKeptFiles")
	for _, programForbids := range []bool{true, false} {
		for _, flags := range [][]string{{"--dry-run"}, nil} {
			out := k.run(0, "expire", flags...)
			require.Contains(t, out, "the log begins at 0")
			require.Equal(t, !programForbids, strings.Contains(out, "its first kept file"), out)
		}
		k.run(0, "recover")
		require.Empty(t, k.files())
		now, err := os.ReadFile(marker)
		require.NoError(t, err)
		require.Equal(t, programForbids, bytes.Contains(now, []byte("noKeptFiles")))
		require.NoError(t, os.WriteFile(marker, bytes.ReplaceAll(now, []byte("noKeptFiles"), []byte("anotherName")), 0o600))
	}
}

func TestExpireAddsKeptFilesToAStoreThatHasSome(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, true)
	s := k.open(rocketstore.Retention{})
	for range 16 {
		_, err := s.Put(t.Context(), &message.Message{Topic: "Clicks", Body: make([]byte, 7000)})
		require.NoError(t, err)
	}
	_, end := s.Bounds()
	require.NoError(t, s.Close(t.Context()))
	s = k.open(rocketstore.Retention{})
	require.NoError(t, s.DeleteTopic(t.Context(), "Clicks"))
	require.NoError(t, s.Close(t.Context()))
	require.NotContains(t, k.run(0, "expire"), "its first kept file")
	require.Contains(t, k.run(0, "expire"), fmt.Sprint("the log begins at ", end-end%16384))
	k.requireAllThere()
}

func TestExpireTakesNothingByAgeUnaskedFromAProgramWithRulesForTopics(t *testing.T) {
	t.Parallel()
	k := &sparseStore{T: t, dir: filepath.Join(golden.TempDir(t), "store")}
	s := k.open(rocketstore.Retention{Topic: func(string) rocketstore.TopicRules { return rocketstore.TopicRules{MaxAge: rocketstore.Forever} }})
	for range 6 {
		_, err := s.Put(t.Context(), &message.Message{Topic: "Audit", Body: make([]byte, 7000)})
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(t.Context()))
	k.run(0, "recover") // a tool keeps the note
	for _, flag := range []string{"--dry-run", "--force", "--queues"} {
		status, _, refusal := call(t, "expire", k.dir, "--older-than=1ns", flag)
		require.Equal(t, 2, status)
		require.Contains(t, refusal, "--all-topics")
	}
	require.Contains(t, k.run(0, "expire"), "the log begins at 0")
	require.Contains(t, k.run(0, "expire", "--older-than=1ns", "--all-topics"), "the log begins at 32768")
	k.run(2, "expire", "--older-than=1ns")
	require.NoError(t, k.open(rocketstore.Retention{}).Close(t.Context()))
	k.run(0, "expire", "--older-than=1ns")
}
