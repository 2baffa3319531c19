package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// The tests of this file use the stores in testdata/stores/deleted-topics, whose README has their history.

// afterDeletions is what those stores serve.
const afterDeletions = "%DLQ%Stays/0:failed %RETRY%Stays/0:failed Kept/0:first Kept/0:last Reborn/0:new"

func withDeletions(t *testing.T, name string) string { return golden.Unpack(t, "deleted-topics/"+name) }

// servedAfterOpening opens a store, and returns the messages of its users' queues and the topics that it reports as deleted.
func servedAfterOpening(t *testing.T, dir string, o rocketstore.Options) (messages string, deleted []string) {
	t.Helper()
	o.HoldDelayed = true
	s, err := rocketstore.Open(dir, &o)
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	var all []string
	for q, err := range s.Queues(t.Context()) {
		require.NoError(t, err)
		for r, err := range s.Messages(q.Topic, q.QueueID, q.Min) {
			require.NoError(t, err)
			if !names.IsSystem(q.Topic) {
				all = append(all, fmt.Sprintf("%s/%d:%s", q.Topic, q.QueueID, r.Body))
			}
		}
	}
	for _, w := range s.Report().Warnings {
		if w.Kind == kinds.DeletedTopic {
			deleted = append(deleted, path.Base(w.File))
		}
	}
	slices.Sort(all)
	return strings.Join(all, " "), deleted
}

func requireServes(t *testing.T, dir, want string) {
	t.Helper()
	got, _ := servedAfterOpening(t, dir, rocketstore.Options{})
	require.Equal(t, want, got)
}

// afterOurRun opens a store, lets work use it, and kills it.
func afterOurRun(t *testing.T, dir string, work func(*rocketstore.Store)) {
	t.Helper()
	s, err := rocketstore.Open(dir, &rocketstore.Options{HoldDelayed: true})
	require.NoError(t, err)
	work(s)
	require.NoError(t, errors.Join(s.Sync(), s.Abandon()))
}

func findingsOfCheck(t *testing.T, dir string) string {
	t.Helper()
	return mustWork(t, "check", dir, "--all")
}

func putBody(t *testing.T, s *rocketstore.Store, topic, body string) {
	t.Helper()
	_, err := s.Put(t.Context(), &message.Message{Topic: topic, Body: []byte(body)})
	require.NoError(t, err)
}

func removeIn(t *testing.T, dir string, parts ...string) {
	t.Helper()
	for _, name := range parts {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
	}
}

func TestStoreAndToolsAgreeOnTopicsThatRocketMQDeleted(t *testing.T) {
	t.Parallel()
	all := []string{"4.9.7-clean", "4.9.7-kill", "5.3.3-clean", "5.3.3-kill"}
	for _, name := range longtest.Size([]string{"4.9.7-kill"}, all) {
		t.Run(name, func(t *testing.T) {
			dir := withDeletions(t, name)
			for range 2 { // as RocketMQ has left it, and as we do
				require.Regexp(t, `deleted topic.*Gone`, findingsOfCheck(t, dir))
				for _, f := range faultsOf(t, dir) {
					require.NotContains(t, f.File, "consumequeue/Gone", f)
					require.NotContains(t, f.File, "consumequeue/Reborn/1", f)
				}
				require.Contains(t, mustWork(t, "why", dir, recordRows(t, "cat", dir, "--topic", "Gone")[0].MsgID), "RocketMQ has deleted its topic")
				require.NotContains(t, mustWork(t, "pending", dir), "Left")
				imported, _ := importText(t, mustWork(t, "export", dir))
				requireServes(t, imported, afterDeletions)
				if !exists(filepath.Join(dir, layout.Marker)) {
					plan := mustWork(t, "plan", dir)
					require.Contains(t, plan, "--undelete Gone")
					require.Contains(t, plan, layout.DeletedTopics)
					got, deleted := servedAfterOpening(t, dir, rocketstore.Options{ReadOnly: true})
					require.Equal(t, afterDeletions, got)
					require.Equal(t, []string{"%DLQ%Left", "%RETRY%Left", "Gone", "Reborn"}, deleted)
					require.Contains(t, mustWork(t, "recover", dir), "RocketMQ has deleted topic Gone, so no queue gets its 3 records")
				}
				requireServes(t, dir, afterDeletions)
			}
		})
	}
}

func TestADeletionByRocketMQLasts(t *testing.T) {
	t.Parallel()
	copyBy := func(verb string) func(*testing.T, string) string {
		return func(t *testing.T, dir string) string {
			mustWork(t, verb, dir, "--to", dir+".copy")
			return dir + ".copy"
		}
	}
	for way, carry := range map[string]func(t *testing.T, dir string) string{
		"crash":    func(_ *testing.T, dir string) string { return dir },
		"snapshot": copyBy("snapshot"),
		"convert":  copyBy("convert"),
		"swap": func(t *testing.T, dir string) string {
			mustWork(t, "rebuild", dir, "--to", dir+".new")
			mustWork(t, "swap", dir, "--from", dir+".new")
			return dir
		},
	} {
		for _, opened := range longtest.Size([]bool{false}, []bool{false, true}) {
			t.Run(fmt.Sprint(way, opened), func(t *testing.T) {
				dir := withDeletions(t, "4.9.7-clean")
				if opened {
					requireServes(t, dir, afterDeletions)
				}
				dir = carry(t, dir)
				afterOurRun(t, dir, func(s *rocketstore.Store) { putBody(t, s, "Gone", "again") })
				removeIn(t, dir, layout.Queues, layout.Checkpoint)
				requireServes(t, dir, strings.Replace(afterDeletions, "Kept", "Gone/0:again Kept", 1))
			})
		}
	}
}

func TestADeletionByRocketMQLastsThroughACrashOfTheFirstOpening(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	files := os.DirFS(withDeletions(t, "4.9.7-clean"))
	for _, failing := range []struct {
		op   crashfs.Op
		name string
	}{
		{crashfs.OpSync, layout.DeletedTopics + "*"}, {crashfs.OpCreate, layout.Abort}, {crashfs.OpSync, layout.Checkpoint}, {crashfs.OpCreate, layout.Marker + "*"},
	} {
		memory := memfs.New()
		require.NoError(t, fs.WalkDir(files, ".", func(name string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return cmp.Or(err, memory.MkdirAll(name, 0o750))
			}
			b, err := fs.ReadFile(files, name)
			return cmp.Or(err, safefile.Replace[mappedfile.File](memory, name, b, 0o640))
		}))
		disk := crashfs.New(memory)
		disk.Fail(failing.op, failing.name, errors.New("the power is gone"))
		_, err := rocketstore.Open("", &rocketstore.Options{FS: disk})
		require.ErrorContains(t, err, "the power is gone", failing.name)
		for image := range uint64(4) {
			got, _ := servedAfterOpening(t, "", rocketstore.Options{FS: disk.Image(image)})
			require.Equal(t, afterDeletions, got, "%s, image %d", failing.name, image)
		}
	}
}

func TestADeletedTopicBeforeTheWalkStaysDeleted(t *testing.T) {
	t.Parallel()
	dir := withDeletions(t, "4.9.7-clean")
	table, err := os.ReadFile(filepath.Join(dir, layout.Topics))
	require.NoError(t, err)
	s, err := rocketstore.Open(dir, &rocketstore.Options{HoldDelayed: true})
	require.NoError(t, err)
	for range 6 { // as if RocketMQ had gone on to a third segment
		putBody(t, s, names.BenchmarkTopic, strings.Repeat("x", 100_000))
	}
	require.NoError(t, errors.Join(s.Close(t.Context()), os.WriteFile(filepath.Join(dir, layout.Topics), table, 0o600)))
	removeIn(t, dir, layout.Marker, layout.DeletedTopics, layout.Ends)
	_, deleted := servedAfterOpening(t, dir, rocketstore.Options{Recovery: recovery.Options{VerifyBytes: 1}})
	require.Empty(t, deleted, "the walk has not met them")
	removeIn(t, dir, layout.Queues+"/Kept")
	got, _ := servedAfterOpening(t, dir, rocketstore.Options{})
	require.NotContains(t, got, "Gone")
	require.Contains(t, got, "Kept/0:first")
}

func TestNoDeletionIsInferredWithoutItsEvidence(t *testing.T) {
	t.Parallel()
	edit := func(change func(*config.Topics)) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			require.NoError(t, newdir.In(dir, func(fsys mappedfile.FS) error {
				var topics config.Topics
				_, err := config.Load(fsys, &topics)
				change(&topics)
				return errors.Join(err, config.Save(fsys, &topics))
			}))
		}
	}
	for name, change := range map[string]func(*testing.T, string){
		"the topic is listed": edit(func(all *config.Topics) { all.Table.Set("Gone", config.NewTopic("Gone")) }),
		"no broker's table":   edit(func(all *config.Topics) { all.Table.Delete(names.SelfTestTopic) }),
		"no table":            func(t *testing.T, dir string) { removeIn(t, dir, layout.Topics, layout.Topics+layout.Backup) },
		"a torn table": func(t *testing.T, dir string) {
			require.NoError(t, os.Truncate(filepath.Join(dir, layout.Topics), 100))
		},
		"an older table after a crash": func(t *testing.T, dir string) {
			edit(func(all *config.Topics) { all.Version.Timestamp = 1 })(t, dir)
			require.NoError(t, os.WriteFile(filepath.Join(dir, layout.Abort), nil, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := withDeletions(t, "4.9.7-clean")
			change(t, dir)
			require.NotRegexp(t, `deleted topic.*Gone`, findingsOfCheck(t, dir))
			got, _ := servedAfterOpening(t, dir, rocketstore.Options{})
			require.Contains(t, got, "Gone/0:old0 Gone/0:old1 Gone/1:old2")
		})
	}
}

func TestAnUnlistedTopicOfOurOwnIsRebuilt(t *testing.T) {
	t.Parallel()
	for _, clean := range []bool{false, true} {
		dir := withDeletions(t, "4.9.7-clean")
		afterOurRun(t, dir, func(s *rocketstore.Store) { putBody(t, s, "Unlisted", "ours") })
		if clean {
			mustWork(t, "recover", dir)
		}
		removeIn(t, dir, layout.Queues+"/Unlisted")
		require.Regexp(t, `Unlisted/0, but the queue has no files`, findingsOfCheck(t, dir))
		requireServes(t, dir, afterDeletions+" Unlisted/0:ours")
	}
}

func TestCheckNamesTheQueueOfARecreatedTopicThatOpeningRebuilds(t *testing.T) {
	t.Parallel()
	dir := withDeletions(t, "4.9.7-clean")
	afterOurRun(t, dir, func(*rocketstore.Store) {})
	removeIn(t, dir, layout.DeletedTopics, layout.Checkpoint)
	require.Contains(t, output(t, cli.StatusFine, "check", dir, "--all"), "Reborn/1, but the queue has no files")
	got, _ := servedAfterOpening(t, dir, rocketstore.Options{})
	require.Contains(t, got, "Reborn/1:")
}

func TestUndeleteBringsTheMessagesBack(t *testing.T) {
	t.Parallel()
	for _, opened := range []bool{false, true} {
		dir := withDeletions(t, "4.9.7-clean")
		if opened {
			requireServes(t, dir, afterDeletions)
		}
		require.Regexp(t, `refused.*Reborn.*export .*--removed --topic Reborn`, output(t, cli.StatusFindings, "recover", dir, "--undelete", "Reborn"))
		require.Contains(t, mustWork(t, "recover", dir, "--undelete", "Gone,Never"), "RocketMQ has deleted topic Never")
		want := strings.Replace(afterDeletions, "Kept", "Gone/0:old0 Gone/0:old1 Gone/1:old2 Kept", 1)
		requireServes(t, dir, want)
		removeIn(t, dir, layout.Queues)
		requireServes(t, dir, want)
		require.Equal(t, 4, strings.Count(mustWork(t, "export", dir, "--removed", "--topic", "Reborn"), "\n"))
	}
}

func TestADelayedMessageOutlivesADeletionAsInRocketMQ(t *testing.T) {
	t.Parallel()
	dir := withDeletions(t, "4.9.7-clean")
	s, err := rocketstore.Open(dir, &rocketstore.Options{Now: func() int64 { return 4_000_000_000_000 }})
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		q, _ := s.Queue("Gone", 0)
		return q.Max > q.Min
	}, time.Minute, time.Millisecond)
	require.NoError(t, s.Close(t.Context()))
	removeIn(t, dir, layout.Queues+"/Gone")
	requireServes(t, dir, strings.Replace(afterDeletions, "Kept", "Gone/0:delayed Kept", 1))
}

func TestADeletedTopicBeginsAgainAtZeroForItsGroups(t *testing.T) {
	t.Parallel()
	dir := withDeletions(t, "4.9.7-clean") // 4.9 has kept offset 1 of Readers
	afterOurRun(t, dir, func(s *rocketstore.Store) {
		res, err := s.Put(t.Context(), &message.Message{Topic: "Gone", Body: []byte("again")})
		require.NoError(t, err)
		require.Zero(t, res.QueueOffset)
	})
	afterOurRun(t, dir, func(s *rocketstore.Store) {
		require.Equal(t, map[int32]int64{0: 0}, (*assembly.Store)(s).GroupOffsets("Gone", "Readers"))
	})
}

func TestACutKeepsNewMessagesOutOfADeletion(t *testing.T) {
	t.Parallel()
	dir := withDeletions(t, "4.9.7-clean")
	s, err := rocketstore.Open(dir, &rocketstore.Options{HoldDelayed: true, Now: func() int64 { return 1 }})
	require.NoError(t, err)
	require.NoError(t, s.Truncate(t.Context(), 0))
	putBody(t, s, "Gone", "again")
	require.NoError(t, errors.Join(s.Sync(), s.Abandon()))
	removeIn(t, dir, layout.Queues)
	requireServes(t, dir, "Gone/0:again")
}

func TestADroppedQueueStaysDropped(t *testing.T) {
	t.Parallel()
	dir := withDeletions(t, "4.9.7-clean")
	afterOurRun(t, dir, func(s *rocketstore.Store) {
		_, end := s.Bounds()
		require.NoError(t, (*assembly.Store)(s).DropQueue(t.Context(), "Kept", 0, end))
	})
	requireServes(t, dir, strings.Replace(afterDeletions, "Kept/0:first Kept/0:last ", "", 1))
}
