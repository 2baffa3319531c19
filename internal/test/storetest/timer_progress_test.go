package storetest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/timerlog"
)

// timersInTools returns the queue offsets of the waiting timers, as the tools see them.
func timersInTools(t *testing.T, dir string) []int64 {
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	index, err := timers.Index(t.Context(), d)
	require.NoError(t, err)
	return slices.Collect(index.Waiting(timerindex.Any).All())
}

// editTimerCheckpoint changes the checkpoint as RocketMQ would: without our mark.
func editTimerCheckpoint(t *testing.T, dir string, edit func(*timerlog.Checkpoint)) {
	fsys := ostest.OpenDir(t, dir, nil)
	c, err := timerlog.ReadCheckpoint(fsys)
	require.NoError(t, err)
	c.Own, c.Carried = false, false
	edit(&c)
	require.NoError(t, timerlog.WriteCheckpoint(fsys, c))
}

func TestCheckCountsTheTimersThatRocketMQWouldSkipOrRepeat(t *testing.T) {
	for name, tt := range map[string]struct {
		edit  func(*timerlog.Checkpoint)
		found string
	}{
		"read time too high":      {func(c *timerlog.Checkpoint) { c.ReadTime += 86_400_000 }, "RocketMQ would skip 4 timers"},
		"read time too low":       {func(c *timerlog.Checkpoint) { c.ReadTime -= 600_000 }, "timers once too often"},
		"master's offset too low": {func(c *timerlog.Checkpoint) { c.MasterQueueOffset = 1 }, "timers once too often"},
		"both offsets too low":    {func(c *timerlog.Checkpoint) { c.QueueOffset, c.MasterQueueOffset = 1, 1 }, "timers once too often"},
		"all lost":                {func(c *timerlog.Checkpoint) { *c = timerlog.Checkpoint{} }, "timers once too often"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := golden.Unpack(t, "rocketmq-5.3.3/timer")
			waiting := timersInTools(t, dir)
			require.Len(t, waiting, 4)
			require.Empty(t, faultsOfFile(t, dir, timerlog.CheckpointFile))

			editTimerCheckpoint(t, dir, tt.edit)
			require.Contains(t, faultsOfFile(t, dir, timerlog.CheckpointFile), tt.found)
			require.Equal(t, waiting, timersInTools(t, dir))

			d, err := read.Open(os.DirFS(dir))
			require.NoError(t, err)
			_, err = timers.Rebuild(t.Context(), d, ostest.OpenDir(t, dir, nil), finding.Ignore)
			require.NoError(t, err)
			require.Empty(t, faultsOfFile(t, dir, timerlog.CheckpointFile))
			require.Equal(t, waiting, timersInTools(t, dir))
		})
	}
}

func TestATimerWithoutADeliveryWaitsAlthoughTheCheckpointHasPassedIt(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		timer := &message.Message{Topic: "T", Body: []byte("a")}
		timer.SetDeliverAt(time.Now().Add(2 * time.Second))
		w.put(timer)
		w.stop()
		w.reopen(holding)
		time.Sleep(time.Minute)
		w.put(&message.Message{Topic: "Later"})
		w.stop()
		editTimerCheckpoint(w.T, w.dir, func(c *timerlog.Checkpoint) { c.ReadTime = time.Now().UnixMilli() })

		require.Contains(w, faultsOfFile(w.T, w.dir, timerlog.CheckpointFile), "RocketMQ would skip 1 timer")
		w.reopen(holding)
		w.stop()
		require.Len(w, timersInTools(w.T, w.dir), 1)
		w.reopen(running)
		require.Equal(w, []string{"a"}, w.arrived())
	})
}

func TestALostCheckpointRepeatsNoTimerThatRocketMQDeliveredAfterUs(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		var waiting rocketstore.PutResult
		for i, body := range []string{"ours", "theirs"} {
			timer := &message.Message{Topic: "T", Body: []byte(body)}
			timer.SetDeliverAt(time.Now().Add(time.Duration(1+9*i) * time.Second))
			waiting = w.put(timer)
		}
		require.Len(w, w.arrived(), 1)
		w.stop()
		time.Sleep(10 * time.Second)
		w.reopen(holding)
		w.deliverAsRocketMQ(waiting.PhysicalOffset)
		w.stop()
		require.NoError(w, os.Remove(filepath.Join(w.dir, timerlog.CheckpointFile)))

		require.Empty(w, timersInTools(w.T, w.dir))
		w.reopen(running)
		require.Equal(w, []string{"ours", "theirs"}, w.arrived())
	})
}

// deliverAsRocketMQ stores the copy of a timer without a done list.
func (w *workshop) deliverAsRocketMQ(physical int64) {
	r, ok, err := w.inspect().RecordAt(physical, finding.Ignore)
	require.NoError(w, err)
	require.True(w, ok)
	copied := &message.Message{Topic: "T", Body: r.Body}
	for _, name := range []string{message.PropertyUniqueKey, message.PropertyRealTopic, timerindex.PropertyOut} {
		copied.Properties += message.Properties(name + "\x01" + string(message.Lookup(r.Properties, name)) + "\x02")
	}
	w.put(copied)
}

func TestALongOverdueTimerIsNoFaultOfTheFiles(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		for _, wait := range []time.Duration{time.Hour, time.Second} {
			timer := &message.Message{Topic: "T"}
			timer.SetDeliverAt(time.Now().Add(wait))
			w.put(timer)
		}
		require.Len(w, w.arrived(), 1)
		w.stop()
		time.Sleep(8 * 24 * time.Hour)
		w.reopen(holding)
		w.stop()
		var found []string
		require.NoError(w, timers.Check(w.Context(), w.inspect(), func(f finding.Finding) { found = append(found, f.String()) }))
		require.Contains(w, found, "info: config/timercheck: offset 0: waiting message overtaken: RocketMQ would deliver 1 timer once too often")
		require.Empty(w, faultsOfFile(w.T, w.dir, timerlog.CheckpointFile))
	})
}
