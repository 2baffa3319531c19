package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

const ownLevels = "1s 5s 1d"

// waitingStore creates a store without our marker, in which two messages wait at level 3. That level is one day.
func waitingStore(t *testing.T) (dir string, due []int64) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "store")
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 64 << 10, QueueSegmentSize: 1000, NoIndex: true, HoldDelayed: true, DelayLevels: ownLevels})
	require.NoError(t, err)
	for range 2 {
		r, err := s.Put(t.Context(), &message.Message{Topic: "T", Properties: "DELAY\x013\x02"})
		require.NoError(t, err)
		due = append(due, r.StoreTimestamp+24*time.Hour.Milliseconds())
	}
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, os.Remove(filepath.Join(dir, filepath.FromSlash(layout.Marker))))
	return dir, due
}

const levelFolder = "consumequeue/SCHEDULE_TOPIC_XXXX/2"

// dueIn returns the delivery times in the queue of level 3.
func dueIn(t *testing.T, dir string) (due []int64) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, filepath.FromSlash(levelFolder), mappedfile.SegmentName(0)))
	require.NoError(t, err)
	for u, err := range consumequeue.Scan("", 0, bytes.NewReader(b), int64(len(b))) {
		require.NoError(t, err)
		due = append(due, u.TagsCode)
	}
	return due
}

// No verb changes a waiting message's delivery time, even without knowing the delay levels. With --delay-levels, each
// verb can rebuild missing units, and refuses levels that contradict the store.
func TestVerbsKeepDeliveryTimes(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for name, args := range map[string]func(dir string) []string{
		"recover": func(dir string) []string { return []string{"recover", dir} },
		"put":     func(dir string) []string { return []string{"put", dir, "--topic", "T"} },
		"expire":  func(dir string) []string { return []string{"expire", dir} },
		"rebuild": func(dir string) []string { return []string{"rebuild", dir, "--to", dir + ".new", "queues"} },
	} {
		t.Run(name, func(t *testing.T) {
			dir, want := waitingStore(t)
			made := dir
			if name == "rebuild" {
				made += ".new"
			}
			wrong := append(args(dir), "--delay-levels", "1s 5s 2h")
			status, out, errOut := call(t, wrong...)
			require.NotZero(t, status)
			require.Contains(t, out+errOut, "level 3 of --delay-levels is 2h")
			require.NoError(t, os.RemoveAll(dir+".new"))

			status, out, errOut = call(t, args(dir)...)
			require.Zero(t, status, out+errOut)
			require.Equal(t, want, dueIn(t, made))
			require.NotContains(t, out+errOut, "--delay-levels")

			require.NoError(t, os.RemoveAll(made+".new"))
			require.NoError(t, os.RemoveAll(filepath.Join(dir, filepath.FromSlash(levelFolder))))
			require.NoError(t, os.RemoveAll(dir+".new"))
			status, out, errOut = call(t, append(args(dir), "--delay-levels", ownLevels)...)
			require.Zero(t, status, out+errOut)
			require.Equal(t, want, dueIn(t, made))
		})
	}
}

// A verb warns when it must compute a delivery time from the default levels.
func TestGuessedDeliveryTimesAreToldOf(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"plan", "recover", "rebuild"} {
		dir, _ := waitingStore(t)
		require.NoError(t, os.RemoveAll(filepath.Join(dir, filepath.FromSlash(levelFolder))))
		args := []string{verb, dir}
		if verb == "rebuild" {
			args = append(args, "--to", dir+".new", "queues")
		}
		_, out, errOut := call(t, args...)
		require.Contains(t, out+errOut, levelFolder)
		require.Contains(t, out+errOut, "are computed with the default delay of 10s", verb)
		require.Contains(t, out+errOut, "run this again with --delay-levels")
	}
}

func TestImportKeepsDelaysOrPointsOutTheDefaults(t *testing.T) {
	t.Parallel()
	from, due := waitingStore(t)
	_, status, errOut := importSmall(t, exportedLines(t, from))
	require.Zero(t, status, errOut)
	require.Contains(t, errOut, "import again with --delay-levels")
	to, status, errOut := importSmall(t, exportedLines(t, from), "--delay-levels", ownLevels)
	require.Zero(t, status, errOut)
	require.NotContains(t, errOut, "--delay-levels")
	require.Equal(t, due, dueIn(t, to))
}
