//go:build interop

package interop_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// pull returns the physical offsets of the messages that a consumer gets from a queue of the real store.
func (j *jvm) pull(t *testing.T, topic string, queue int32) []int64 {
	t.Helper()
	var a struct{ Offsets []int64 }
	j.call(t, map[string]any{"cmd": "pull", "topic": topic, "queueId": queue}, &a)
	return a.Offsets
}

// An incomplete copy truncated the log, and our store continued without the lost messages. The real store must serve
// every message before and after the gap, and accept new ones.
func TestRealStoreReadsOverLostMessages(t *testing.T) {
	for _, l := range lines() {
		t.Run(l.version, func(t *testing.T) {
			t.Parallel()
			for _, after := range []int{0, 3} {
				for _, kill := range []bool{false, true} {
					t.Run(fmt.Sprintf("%d more killed %v", after, kill), func(t *testing.T) { lostMessages(t, l, after, kill) })
				}
			}
		})
	}
}

func lostMessages(t *testing.T, l line, after int, kill bool) {
	small := small
	small.queue = 6000 // all units in one file, so that a consumer gets messages from both sides of the gap at once
	dir := filepath.Join(t.TempDir(), "store")
	o := &rocketstore.Options{Dialect: l.dialect, SegmentSize: small.segment, QueueSegmentSize: small.queue, IndexSlots: small.indexSlots, IndexEntries: small.indexKeys}
	put := func(s *rocketstore.Store, n int) (offsets []int64) {
		for i := range n {
			r, err := s.Put(t.Context(), &message.Message{Topic: "Orders", Body: fmt.Append(nil, "body ", i)})
			require.NoError(t, err)
			offsets = append(offsets, r.PhysicalOffset)
		}
		return offsets
	}
	s, err := rocketstore.Open(dir, o)
	require.NoError(t, err)
	want := put(s, 40)
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, os.Truncate(filepath.Join(dir, "commitlog", mappedfile.SegmentName(0)), want[25]+20))

	o.Recovery.OnDamage = recovery.CutAndKeep
	s, err = rocketstore.Open(dir, o)
	require.NoError(t, err)
	want = append(want[:25:25], put(s, after)...)
	if kill {
		_, end := s.Bounds()
		require.NoError(t, s.WaitDispatched(t.Context(), end))
		require.NoError(t, s.Abandon())
	} else {
		require.NoError(t, s.Close(t.Context()))
	}

	continueInJava(t, l, dir, small, want)
}

// RocketMQ takes a filler at the end of a queue for a record that ends at 2 GiB, and queues no message before that offset.
func TestRealStoreContinuesAQueueWhoseLastMessageWasSkipped(t *testing.T) {
	for _, l := range lines() {
		t.Run(l.version, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "store")
			o := &rocketstore.Options{Dialect: l.dialect, SegmentSize: small.segment, QueueSegmentSize: small.queue, IndexSlots: small.indexSlots, IndexEntries: small.indexKeys}
			s, err := rocketstore.Open(dir, o)
			require.NoError(t, err)
			var offsets []int64
			for _, topic := range []string{"Orders", "Orders", "Other"} {
				r, err := s.Put(t.Context(), &message.Message{Topic: topic, Body: make([]byte, 100)})
				require.NoError(t, err)
				offsets = append(offsets, r.PhysicalOffset)
			}
			require.NoError(t, s.WaitDispatched(t.Context(), offsets[2]))
			require.NoError(t, s.Abandon())
			segment := filepath.Join(dir, "commitlog", mappedfile.SegmentName(0))
			b, err := os.ReadFile(segment)
			require.NoError(t, err)
			b[offsets[1]+100]++ // inside the body
			require.NoError(t, os.WriteFile(segment, b, 0o600))
			if everything() {
				continueInJava(t, l, repairedCopy(t, dir), small, offsets[:1])
			}

			o.Recovery.OnDamage = recovery.Skip
			s, err = rocketstore.Open(dir, o)
			require.NoError(t, err)
			require.NoError(t, s.Close(t.Context()))
			continueInJava(t, l, dir, small, offsets[:1])
		})
	}
}

// repairedCopy returns a copy of a store whose damage was skipped by a repair alone, without opening it.
func repairedCopy(t *testing.T, dir string) string {
	to := filepath.Join(t.TempDir(), "store")
	require.NoError(t, os.CopyFS(to, os.DirFS(dir)))
	fsys, err := mappedfile.OpenDir(to, nil)
	require.NoError(t, err)
	r, err := repair.Open(fsys)
	require.NoError(t, err)
	_, err = r.Skip(t.Context())
	require.NoError(t, err)
	require.NoError(t, r.Close())
	return to
}

// continueInJava checks that the real store serves the records at want from queue 0 of Orders, and then its own new ones.
func continueInJava(t *testing.T, l line, dir string, small shape, want []int64) {
	j := startJVM(t, l)
	j.open(t, dir, small, nil)
	require.Equal(t, want, j.pull(t, "Orders", 0))
	for _, m := range j.put(t, workload("java", 40, kind{uniqueKeys: true})) {
		if m.Topic == "Orders" && m.QueueID == 0 {
			want = append(want, m.PhysicalOffset)
		}
	}
	require.Equal(t, want, j.pull(t, "Orders", 0))
	j.shutdown(t)
	j.halt(t)
}
