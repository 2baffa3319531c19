package recovery_test

import (
	"fmt"
	"iter"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// unitsOf returns all units of a queue that begins at 0.
func unitsOf(t *testing.T, q *consumequeue.Queue) (units []consumequeue.Unit) {
	t.Helper()
	_, end := q.Bounds()
	for at := range end {
		u, err := q.Get(at)
		require.NoError(t, err)
		units = append(units, u)
	}
	return units
}

// interruptions yields the disks that a recovery of fsys leaves when the power fails at any step, or not at all.
func interruptions(t *testing.T, fsys mappedfile.FS, o *recovery.Options) iter.Seq2[string, mappedfile.FS] {
	before := crashfs.New(fsys).Snapshot()
	return func(yield func(string, mappedfile.FS) bool) {
		for steps, done := 0, false; !done; steps++ {
			disk := crashfs.New(before.Image(1))
			p := partsOf(t, disk)
			disk.CrashAfter(disk.Steps() + steps)
			_, err := recovery.Start(t.Context(), p, o)
			done = err == nil
			if !done {
				require.ErrorIs(t, err, crashfs.ErrCrashed)
			}
			for image := range uint64(3) {
				if !yield(fmt.Sprintf("%d steps, image %d", steps, image), disk.Image(image)) {
					return
				}
			}
		}
	}
}

// The queue has 60 units in three files, and its last message is lost. Only a filler shows that it continues at 60.
func TestAnInterruptedRebuildKeepsTheEndOfTheQueue(t *testing.T) {
	for name, file := range map[string]int64{"first file": 0, "middle file": 400} {
		t.Run(name, func(t *testing.T) {
			fsys := memfs.New()
			p, s := startSession(t, fsys)
			require.NoError(t, appendMessages(t, p, 59))
			require.NoError(t, s.Dispatch(t.Context()))
			q := p.Queues.Lookup("T", 0)
			want := unitsOf(t, q)
			require.NoError(t, q.Append(59, consumequeue.FillerAt(want[58].PhysicalOffset, want[58].Size)))
			require.NoError(t, s.Close(t.Context()))
			require.NoError(t, p.Close())
			require.NoError(t, fsys.Remove("consumequeue/T/0/"+mappedfile.SegmentName(file)))

			for when, image := range interruptions(t, fsys, nil) {
				p, _ := startSession(t, image)
				q := p.Queues.Lookup("T", 0)
				require.Equal(t, want, unitsOf(t, q)[:59], when)
				require.EqualValues(t, 60, q.NextOffset(), when)
			}
		})
	}
}

// Only its unit holds the delivery time of a message that was stored under other delay levels.
func TestAnInterruptedSkipKeepsDeliveryTimes(t *testing.T) {
	fsys := memfs.New()
	p := partsOf(t, fsys)
	s, err := recovery.Start(t.Context(), p, &recovery.Options{DelayLevels: "7h"})
	require.NoError(t, err)
	q, err := p.Queues.Ensure(names.ScheduleTopic, 0)
	require.NoError(t, err)
	m := &message.Message{Topic: names.ScheduleTopic, Body: []byte("a delayed message")}
	m.SetDelayLevel(1)
	for range 5 {
		require.NoError(t, p.Log.Put(t.Context(), m, p.Derive.Dialect, &m.StoreHost, q, false, new(commitlog.Result)))
	}
	require.NoError(t, s.Dispatch(t.Context()))
	want := unitsOf(t, q)
	for at := range want[:4] {
		want[at].TagsCode += 60_000 // the level was a minute longer then
		require.NoError(t, q.Set(int64(at), want[at]))
	}
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, p.Close())
	require.NoError(t, recovery.MarkOpen(fsys, p.Derive.Dialect, 0o640))
	log, err := fsys.OpenFile("commitlog/"+mappedfile.SegmentName(0), os.O_RDWR, 0)
	require.NoError(t, err)
	const inBody = 90
	_, err = log.WriteAt([]byte{0xff}, want[1].PhysicalOffset+inBody)
	require.NoError(t, err)
	require.NoError(t, log.Close())

	skip := &recovery.Options{OnDamage: recovery.Skip}
	for when, image := range interruptions(t, fsys, skip) {
		p := partsOf(t, image)
		_, err := recovery.Start(t.Context(), p, skip)
		require.NoError(t, err, when)
		got := unitsOf(t, p.Queues.Lookup(names.ScheduleTopic, 0))
		require.True(t, got[1].IsFiller(), when)
		require.Equal(t, want[2:], got[2:], when)
	}
}
