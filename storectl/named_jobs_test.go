package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/jobtest"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/workqueue"
)

const (
	sceneSegment = 64 << 10
	exportScene  = "export DIR --state; import NEW FILE --segment-size 65536 --queue-segment-size 2000 --index-slots 100 --index-entries 400"
)

func withSceneStore(t *testing.T, dir string, use func(*rocketstore.Store)) {
	o := &rocketstore.Options{SegmentSize: sceneSegment, QueueSegmentSize: 2000, IndexSlots: 100, IndexEntries: 400, Sync: rocketstore.SyncInterval}
	o.Retention.TopicAge = func(string) time.Duration { return 0 }
	store, err := rocketstore.Open(dir, o)
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close(t.Context())) }()
	use(store)
}

// storeWithScene returns a closed store. With kept, retention has moved the records of the scene to kept files.
func storeWithScene(t *testing.T, kept bool) (dir string, scene *jobtest.Scene) {
	dir, scene = golden.TempDir(t), &jobtest.Scene{Pause: time.Hour}
	withSceneStore(t, dir, func(store *rocketstore.Store) {
		scene.Fill(t, jobtest.Open(t, store))
		if !kept {
			return
		}
		for range 16 {
			_, err := store.Put(t.Context(), &message.Message{Topic: "Filler", Body: make([]byte, sceneSegment/3)})
			require.NoError(t, err)
		}
		require.NoError(t, store.DeleteTopic(t.Context(), "Filler"))
		_, err := store.Expire(t.Context(), rocketstore.ExpireOptions{})
		require.NoError(t, err)
		require.FileExists(t, filepath.Join(dir, layout.KeptList))
	})
	return dir, scene
}

// copyWith runs commands that copy DIR to NEW, and returns NEW. FILE has the output of the command before.
func copyWith(t *testing.T, dir, commands string) string {
	copied := filepath.Join(golden.TempDir(t), "new")
	file := copied + ".jsonl"
	paths := strings.NewReplacer("DIR", dir, "NEW", copied, "FILE", file)
	for command := range strings.SplitSeq(commands, "; ") {
		args := strings.Fields(command)
		for i := range args {
			args[i] = paths.Replace(args[i])
		}
		require.NoError(t, os.WriteFile(file, []byte(succeed(t, args...)), 0o600))
	}
	return copied
}

func TestNamedJobsSurviveEachCopyOfTheirStore(t *testing.T) {
	t.Parallel()
	type way struct {
		name, commands    string
		kept, lacksTimers bool
	}
	ways := []way{
		{"export", exportScene, false, true},
		{"export of kept files", exportScene, true, true},
		{"two exports", strings.ReplaceAll(exportScene, "NEW", "NEW-1") + "; " + strings.ReplaceAll(exportScene, "DIR", "NEW-1"), false, true},
		{"backup", "backup DIR file://NEW-1; restore file://NEW-1 NEW", false, false},
		{"snapshot", "snapshot DIR --to NEW", false, false},
		{"convert", "convert DIR --to NEW", false, false},
		{"convert of kept files", "convert DIR --to NEW", true, true},
		{"rebuild", "snapshot DIR --to NEW; rebuild NEW --to NEW-1; swap NEW --from NEW-1", false, false},
	}
	for _, w := range longtest.Size(ways[:1], ways) {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			dir, scene := storeWithScene(t, w.kept)
			copied := copyWith(t, dir, w.commands)
			requireNoWarning(t, copied)
			requirePendingIDs(t, copied, scene)
			withSceneStore(t, copied, func(store *rocketstore.Store) {
				queues := jobtest.Open(t, store)
				scene.Repeat(t, queues)
				scene.Require(t, queues, w.lacksTimers)
			})
			requireNoWarning(t, copied)
		})
	}
}

// requirePendingIDs checks that pending lists each job that waits for something other than a worker, under its id.
func requirePendingIDs(t *testing.T, dir string, scene *jobtest.Scene) {
	want, got := map[string]string{}, map[string]string{}
	for _, job := range scene.Jobs {
		if job.State != workqueue.Finished && job.State != workqueue.Unread && job.Topic == jobtest.Tasks {
			want[job.Body] = job.ID.String()
		}
	}
	found, _, _ := rows[listing.PendingRow](t, "pending", dir, "--body=text")
	for _, row := range found {
		got[*row.Body] = row.JobID
	}
	require.Equal(t, want, got)
}

func TestWhyAndDiffUnderstandNamedJobs(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	dir, _ := storeWithScene(t, false)
	for place, want := range map[string]string{
		"Mail 0 0":  "gave up on it: Letters/0/0",
		"Mail 0 1":  "gave up on it: Letters/0/1",
		"Tasks 0 6": "waits for an older job of its queue or of its name",
	} {
		text := output(t, cli.StatusFindings, append([]string{"why", dir}, strings.Fields(place)...)...)
		require.Contains(t, text, want)
		require.NotContains(t, text, "acknowledged it")
	}
	copied := copyWith(t, dir, exportScene)
	require.NotContains(t, output(t, cli.StatusFindings, "diff", dir, copied, "--topic", names.TimerTopic), "changed")
}
