package storetest

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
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

// lastSegment returns the start of the last segment of a store with the options of shortWalk.
func lastSegment(s *rocketstore.Store) int64 {
	_, end := s.Bounds()
	return end - end%4096
}

// idleStore returns a store as RocketMQ leaves it. The queue Idle has a full file, then more units, and no later ones.
func idleStore(t *testing.T, more int) (dir string, fullSince int64) {
	t.Helper()
	dir = golden.TempDir(t)
	s := open(t, dir, shortWalk())
	putRun(t, s, "Busy", 101)
	fullSince = putRun(t, s, "Idle", 20)
	putRun(t, s, "Other", 50)
	putRun(t, s, "Idle", more)
	putRun(t, s, "Busy", 301)
	require.NoError(t, s.Close(t.Context()))
	remove(t, filepath.Join(dir, layout.Marker))
	return dir, fullSince
}

func TestAnIdleQueueThatLostItsLastFileIsCheckedFromItsLastRecord(t *testing.T) {
	dir, fullSince := idleStore(t, 1)
	remove(t, queueFile(dir, "Idle/0", 1))
	s := open(t, dir, shortWalk())
	require.Equal(t, fullSince, s.Report().Start, s.Report().Reason)
	require.Len(t, bodies(t, s, "Idle", 0), 21)
}

func TestAnIdleQueueWithAFullFileDoesNotLengthenTheWalk(t *testing.T) {
	dir, _ := idleStore(t, 0)
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "consumequeue/Empty/0"), 0o750))
	s, work := openCounting(t, dir, shortWalk())
	require.Equal(t, lastSegment(s), s.Report().Start, s.Report().Reason)
	require.Equal(t, 4, work.mappedIn("commitlog"), "every opening samples the last four segments")
	require.Len(t, bodies(t, s, "Idle", 0), 20)
}

func TestRecordsOfADeletedTopicAreNotTakenForThoseOfALostFile(t *testing.T) {
	dir, _ := idleStore(t, 0)
	remove(t, filepath.Join(dir, "consumequeue/Other"))
	s := open(t, dir, shortWalk())
	require.Equal(t, lastSegment(s), s.Report().Start, s.Report().Reason)
}

func TestAQueueWhoseFirstFileExpiredDoesNotLengthenTheWalk(t *testing.T) {
	dir, fullSince := idleStore(t, 1)
	for at := int64(0); at < fullSince; at += 4096 {
		remove(t, filepath.Join(dir, "commitlog", mappedfile.SegmentName(at)))
	}
	remove(t, queueFile(dir, "Idle/0", 0))
	s := open(t, dir, shortWalk())
	require.Equal(t, lastSegment(s), s.Report().Start, s.Report().Reason)
	require.Len(t, bodies(t, s, "Idle", 0), 1)
}

func TestAPreparedSegmentDoesNotHideTheEndOfTheLog(t *testing.T) {
	dir := golden.TempDir(t)
	s := open(t, dir, shortWalk())
	end := putRun(t, s, "Busy", 101)
	next := filepath.Join(dir, "commitlog", mappedfile.SegmentName(lastSegment(s)+4096))
	require.NoError(t, s.Close(t.Context()))
	remove(t, filepath.Join(dir, layout.Marker))
	require.NoError(t, os.WriteFile(next, make([]byte, 4096), 0o600))
	require.Equal(t, end, open(t, dir, shortWalk()).Report().LogEnd)
}

// shortWalkWithIndex is shortWalk with an index, and a clock that soon leaves the checkpoint's margin behind.
func shortWalkWithIndex() *rocketstore.Options {
	var now atomic.Int64
	o := shortWalk()
	o.NoIndex, o.IndexEntries, o.HoldDelayed, o.Now = false, 10, true, func() int64 { return now.Add(1000) }
	return o
}

// checkpointWithoutKeys fills many segments with messages without keys, writes a checkpoint and returns the end of the log.
func checkpointWithoutKeys(t *testing.T, s *rocketstore.Store) int64 {
	t.Helper()
	for range 500 {
		_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("no key")})
		require.NoError(t, err)
	}
	_, end := s.Bounds()
	require.NoError(t, s.WaitDispatched(t.Context(), end))
	require.NoError(t, s.Checkpoint(t.Context()))
	return end
}

// countKeyed returns how many messages of putRun the index finds in the topic T.
func countKeyed(t *testing.T, s *rocketstore.Store) (n int) {
	t.Helper()
	for _, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: "T", Key: "key"}) {
		require.NoError(t, err)
		n++
	}
	return n
}

func TestAKillDoesNotCauseASearchOfTheWholeLogForKeys(t *testing.T) {
	for _, early := range []int{0, 1, 9} { // messages with a key before the checkpoint; 9 fill an index file
		dir, o := golden.TempDir(t), shortWalkWithIndex()
		s := open(t, dir, o)
		putRun(t, s, "T", early)
		end := checkpointWithoutKeys(t, s)
		putRun(t, s, "T", 1)
		require.NoError(t, s.Abandon())

		s = open(t, dir, o)
		require.Greater(t, s.Report().Start, end-2*4096, s.Report().Reason)
		require.Equal(t, early+1, countKeyed(t, s))
	}
}

func TestAnEmptyIndexFileDoesNotVouchForAMissingOneBeforeIt(t *testing.T) {
	for full := 1; full <= 2; full++ {
		dir, o := golden.TempDir(t), shortWalkWithIndex()
		s := open(t, dir, o)
		keys := full * int(o.IndexEntries-1)
		putRun(t, s, "T", keys)
		checkpointWithoutKeys(t, s)
		require.NoError(t, s.Abandon())
		remove(t, indexFiles(t, dir)[full-1])
		require.Equal(t, keys, countKeyed(t, open(t, dir, o)))
	}
}

func TestAQueueThatBeginsWithFillersDoesNotLengthenTheWalk(t *testing.T) {
	dir := golden.TempDir(t)
	s := open(t, dir, shortWalk())
	putRun(t, s, "Late", 1)
	putRun(t, s, "Busy", 201)
	end := putRun(t, s, "Late", 1)
	require.NoError(t, s.Close(t.Context()))
	// A slave that joined late has neither the first segment nor its units.
	remove(t, filepath.Join(dir, layout.Marker))
	remove(t, filepath.Join(dir, "commitlog/00000000000000000000"))
	units, err := os.ReadFile(queueFile(dir, "Late/0", 0))
	require.NoError(t, err)
	copy(units, consumequeue.Filler().AppendTo(nil))
	require.NoError(t, os.WriteFile(queueFile(dir, "Late/0", 0), units, 0o600))

	s = open(t, dir, shortWalk())
	require.Equal(t, end-end%4096, s.Report().Start, s.Report().Reason)
	require.Len(t, bodies(t, s, "Late", 0), 1)
}
