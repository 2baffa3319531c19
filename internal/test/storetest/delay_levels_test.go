package storetest

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// ownLevels is a messageDelayLevel whose level 3 is 24 h; by default it is 10 s.
const ownLevels = "1s 5s 1d 30s"

// withOwnLevels creates a store without a marker, in which three messages wait for 24 h. It returns their delivery times.
func withOwnLevels(t *testing.T, line string, clean bool) (dir string, due []int64) {
	t.Helper()
	dir = golden.TempDir(t)
	o := small()
	o.Dialect, o.DelayLevels, o.HoldDelayed, o.NoIndex = line, ownLevels, true, true
	s := open(t, dir, o)
	for _, body := range []string{"one", "two", "three"} {
		r, err := s.Put(t.Context(), delayed(t, body, "3"))
		require.NoError(t, err)
		due = append(due, r.StoreTimestamp+24*time.Hour.Milliseconds())
	}
	require.NoError(t, s.WaitDispatched(t.Context(), 1))
	if clean {
		require.NoError(t, s.Close(t.Context()))
	} else {
		require.NoError(t, s.Checkpoint(t.Context()))
		require.NoError(t, s.Abandon())
	}
	require.NoError(t, os.Remove(filepath.Join(dir, filepath.FromSlash(layout.Marker))))
	return dir, due
}

func levelFile(dir string) string {
	return filepath.Join(dir, "consumequeue", names.ScheduleTopic, "2", mappedfile.SegmentName(0))
}

// dueTimes opens a store as a tool does, and returns the delivery times in the queue of level 3.
func dueTimes(t *testing.T, dir string, o rocketstore.Options) (due []int64, warned bool) {
	t.Helper()
	o.HoldDelayed, o.NoIndex = true, true
	s := open(t, dir, &o)
	for _, w := range s.Report().Warnings {
		warned = warned || w.Kind == kinds.DelayLevels
	}
	require.NoError(t, s.Close(t.Context()))
	b, err := os.ReadFile(levelFile(dir))
	require.NoError(t, err)
	return timesIn(t, b), warned
}

// timesIn returns the delivery times of a queue file's units.
func timesIn(t *testing.T, b []byte) (due []int64) {
	t.Helper()
	for u, err := range consumequeue.Scan("", 0, bytes.NewReader(b), int64(len(b))) {
		require.NoError(t, err)
		due = append(due, u.TagsCode)
	}
	return due
}

// Opening a store without knowing the broker's delay levels keeps all delivery times.
func TestOpeningKeepsTheDeliveryTimesOfOwnLevels(t *testing.T) {
	for _, line := range []string{"3.1", "4.9", "5.3"} {
		for _, clean := range []bool{true, false} {
			dir, want := withOwnLevels(t, line, clean)
			due, warned := dueTimes(t, dir, rocketstore.Options{})
			require.Equal(t, want, due)
			require.False(t, warned)
		}
	}
}

// A missing unit gets its delivery time from the options, the store's marker or other units of its level, in that order.
// The defaults come last, with a warning.
func TestMissingUnitsGetTheLevelsThatTheStoreShows(t *testing.T) {
	dropLast := func(t *testing.T, dir string) {
		b, err := os.ReadFile(levelFile(dir))
		require.NoError(t, err)
		clear(b[20:])
		require.NoError(t, os.WriteFile(levelFile(dir), b, 0o600))
	}
	dropAll := func(t *testing.T, dir string) {
		require.NoError(t, os.RemoveAll(filepath.Dir(levelFile(dir))))
	}
	saveLevels := func(t *testing.T, dir string) {
		dueTimes(t, dir, rocketstore.Options{DelayLevels: ownLevels})
		dropAll(t, dir)
	}
	for name, tt := range map[string]struct {
		drop   func(*testing.T, string)
		o      rocketstore.Options
		wrong  bool
		warned bool
	}{
		"other units":     {drop: dropLast},
		"given":           {drop: dropAll, o: rocketstore.Options{Recovery: recovery.Options{DelayLevels: ownLevels}}},
		"the broker's":    {drop: dropAll, o: rocketstore.Options{DelayLevels: ownLevels}},
		"the marker":      {drop: saveLevels},
		"nothing is left": {drop: dropAll, wrong: true, warned: true},
	} {
		for _, clean := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				dir, want := withOwnLevels(t, "4.9", clean)
				tt.drop(t, dir)
				if tt.wrong { // 10 s
					for i := range want {
						want[i] -= 24*time.Hour.Milliseconds() - 10_000
					}
				}
				due, warned := dueTimes(t, dir, tt.o)
				require.Equal(t, want, due)
				require.Equal(t, tt.warned, warned)
			})
		}
	}
}

// Levels that contradict the waiting messages are refused. Nothing changes, and the error says what to do.
func TestGivenLevelsThatWaitingMessagesContradictAreRefused(t *testing.T) {
	dir, want := withOwnLevels(t, "4.9", false)
	_, err := rocketstore.Open(dir, &rocketstore.Options{HoldDelayed: true, NoIndex: true, Recovery: recovery.Options{DelayLevels: "1s 5s 2h"}})
	require.ErrorIs(t, err, rocketstore.ErrOptions)
	require.ErrorContains(t, err, "consumequeue/SCHEDULE_TOPIC_XXXX/2: offset 40: the message at ")
	require.ErrorContains(t, err, "waits for 1d, but level 3 of DelayLevels is 2h")
	_, err = os.Stat(filepath.Join(dir, "abort"))
	require.NoError(t, err, "still as the killed writer left it")
	due, _ := dueTimes(t, dir, rocketstore.Options{Recovery: recovery.Options{DelayLevels: ownLevels}})
	require.Equal(t, want, due)
}

// A broker may change or remove delay levels. Waiting messages keep their times. New messages get the new levels, which
// the store remembers.
func TestChangedLevelsAreForNewMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.New()
		reopen := func(levels string) *rocketstore.Store {
			o := small()
			o.FS, o.DelayLevels = fsys, levels
			return open(t, "", o)
		}
		put := func(s *rocketstore.Store, body, level string) {
			_, err := s.Put(t.Context(), delayed(t, body, level))
			require.NoError(t, err)
		}
		s := reopen("1s 1m 1h")
		put(s, "a minute", "2")
		put(s, "an hour", "3")
		require.NoError(t, s.Close(t.Context()))
		s = reopen("1s 20s")
		put(s, "20 s", "3") // there are two levels
		pass(21 * time.Second)
		require.Equal(t, []string{"20 s"}, bodies(t, s, "T", 3), "it does not wait for the one of a minute")
		require.NoError(t, s.Close(t.Context()))
		s = reopen("")
		put(s, "20 s again", "2")
		pass(21 * time.Second)
		require.Equal(t, []string{"20 s", "20 s again"}, bodies(t, s, "T", 3))
		pass(time.Hour)
		require.Equal(t, []string{"20 s", "20 s again", "a minute", "an hour"}, bodies(t, s, "T", 3))
		require.NoError(t, s.Close(t.Context()))
	})
}
