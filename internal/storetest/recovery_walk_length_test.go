package storetest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/golden"
)

// shortWalk returns options that compare only the last segment with the queues.
func shortWalk() *rocketstore.Options {
	o := small()
	o.SegmentSize, o.QueueSegmentSize, o.NoIndex, o.Recovery.VerifyBytes = 4096, 400, true, 1
	return o
}

// putRun puts n messages into a topic and returns the end of the log.
func putRun(t *testing.T, s *rocketstore.Store, topic string, n int) int64 {
	t.Helper()
	for range n {
		_, err := s.Put(t.Context(), msg(topic, 0, "body", "tag", "key"))
		require.NoError(t, err)
	}
	_, end := s.Bounds()
	return end
}

func TestAnIdleQueueWithAFullFileIsCheckedFromItsLastRecord(t *testing.T) {
	dir := golden.TempDir(t)
	s := open(t, dir, shortWalk())
	putRun(t, s, "Busy", 101)
	idleSince := putRun(t, s, "Idle", 20)
	putRun(t, s, "Busy", 101)
	require.NoError(t, s.Close(t.Context()))
	remove(t, filepath.Join(dir, config.MarkerFile))

	s = open(t, dir, shortWalk())
	require.Equal(t, idleSince, s.Report().Start, s.Report().Reason)
	require.Len(t, bodies(t, s, "Idle", 0), 20)
}

func TestAQueueThatBeginsWithFillersDoesNotLengthenTheWalk(t *testing.T) {
	dir := golden.TempDir(t)
	s := open(t, dir, shortWalk())
	putRun(t, s, "Late", 1)
	putRun(t, s, "Busy", 201)
	end := putRun(t, s, "Late", 1)
	require.NoError(t, s.Close(t.Context()))
	// A slave that joined late has neither the first segment nor its units.
	remove(t, filepath.Join(dir, config.MarkerFile))
	remove(t, filepath.Join(dir, "commitlog/00000000000000000000"))
	units, err := os.ReadFile(queueFile(dir, "Late/0", 0))
	require.NoError(t, err)
	copy(units, consumequeue.Filler().AppendTo(nil))
	require.NoError(t, os.WriteFile(queueFile(dir, "Late/0", 0), units, 0o600))

	s = open(t, dir, shortWalk())
	require.Equal(t, end-end%4096, s.Report().Start, s.Report().Reason)
	require.Len(t, bodies(t, s, "Late", 0), 1)
}
