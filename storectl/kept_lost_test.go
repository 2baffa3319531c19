package main

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
)

// loseFile moves the kept file away, and returns the function that puts it back.
func (k *sparseStore) loseFile() (putBack func()) {
	file, away := k.files()[0], k.dir+".away"
	require.NoError(k, os.Rename(file, away))
	return func() { require.NoError(k, os.Rename(away, file)) }
}

func TestCheckDoesNotBlameTheTimerFilesForALostKeptFile(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, true)
	k.loseFile()
	out := printed(t, 1, "check", k.dir)
	require.Contains(t, out, "kept file damaged or missing")
	require.NotContains(t, out, "timer file")
}

func TestSnapshotCallsALostKeptFileMissing(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, true)
	k.loseFile()
	out := printed(t, 1, "snapshot", k.dir, "--to", k.dir+".copy")
	require.Contains(t, out, "kept file damaged or missing")
	require.NotContains(t, out, "foreign")
}

func TestRecoverReportsALostKeptFileAsALoss(t *testing.T) {
	t.Parallel()
	k := newSparseStore(t, true)
	putBack := k.loseFile()
	require.Contains(t, printed(t, 1, "plan", k.dir), "messages missing: commitlog/kept-")
	require.Regexp(t, `lost +Audit/0: queue offsets 1 to 11, the next one is 12\n`, printed(t, 1, "recover", k.dir))
	putBack()
	require.NotContains(t, k.run(0, "recover"), "lost")
}

func TestTimersArriveOnceTheirKeptFileIsBack(t *testing.T) {
	t.Parallel()
	for _, newestIsInLog := range []bool{false, true} { // the cache of the waiting timers is tied to the newest one
		k := newSparseStore(t, true)
		want := []string{"t", "d"}
		if newestIsInLog {
			s := k.open(rocketstore.Retention{})
			p, err := message.NewProperties("TIMER_DELAY_SEC", "3600")
			require.NoError(t, err)
			_, err = s.Put(t.Context(), &message.Message{Topic: "Later", Body: []byte("newest"), Properties: p})
			require.NoError(t, err)
			require.NoError(t, s.Close(t.Context()))
			want = append(want, "newest")
		}
		putBack := k.loseFile()
		printed(t, 1, "recover", k.dir)
		putBack()

		tomorrow := func() int64 { return time.Now().Add(25 * time.Hour).UnixMilli() }
		s, err := rocketstore.Open(k.dir, &rocketstore.Options{Now: tomorrow})
		require.NoError(t, err)
		var got []string
		require.Eventually(t, func() bool {
			got = nil
			for r, err := range s.Messages("Later", 0, 0) {
				if err == nil {
					got = append(got, string(r.Body))
				}
			}
			return len(got) >= len(want)
		}, time.Minute, time.Millisecond)
		require.NoError(t, s.Close(t.Context()))
		require.ElementsMatch(t, want, got)
	}
}
