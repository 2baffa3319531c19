package storetest

import (
	"errors"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/workqueue"
)

// use gives a topic one job, which is retried once. It returns the open work queue.
func (s alarms) use(topic string) *workqueue.Queue {
	t, ctx := s.t, s.t.Context()
	s.put(msg(topic, 0, "job", "", ""))
	q, err := workqueue.Open(s.Store, topic, "g", nil)
	require.NoError(t, err)
	for attempt := range 2 {
		jobs, err := q.Receive(ctx, 1)
		require.NoError(t, err)
		if attempt == 0 {
			require.NoError(t, jobs[0].Retry(ctx, 0))
		} else {
			require.NoError(t, jobs[0].Ack(ctx))
		}
	}
	return q
}

// useAndDelete uses and deletes some topics whose names begin with Inbox.
func (s alarms) useAndDelete(from, to int) {
	for i := from; i < to; i++ {
		topic := "Inbox" + strconv.Itoa(i)
		require.NoError(s.t, errors.Join(s.use(topic).Close(s.t.Context()), s.DeleteTopic(s.t.Context(), topic)))
	}
}

// outliveRecords lets the store delete all records so far by itself.
func (s alarms) outliveRecords() {
	pass(3 * time.Second)
	s.fill("Busy", 0, int(2*s.opts.SegmentSize/900))
	require.NoError(s.t, s.DeleteTopic(s.t.Context(), "Busy"))
	pass(3 * time.Second)
}

func (s alarms) topicTable() string {
	text, err := safefile.Read(s.disk, layout.Topics, 1<<20)
	require.NoError(s.t, err)
	return string(text)
}

// traces counts the folders and the queues in memory of the topics Inbox.
func (s alarms) traces() (folders, queues int) {
	var walk func(dir string)
	walk = func(dir string) {
		entries, _ := s.disk.ReadDir(dir) // a file has none
		for _, e := range entries {
			folders += strings.Count(e.Name(), "Inbox")
			walk(strings.TrimPrefix(dir+"/"+e.Name(), "./"))
		}
	}
	walk(".")
	for q := range (*assembly.Store)(s.Store).Queues().All() {
		queues += strings.Count(q.Topic(), "Inbox")
	}
	return folders, queues
}

func TestADeletedTopicHoldsNoDescriptorAndNoLineWhileItsRecordsStay(t *testing.T) {
	var files atomic.Int64 // a mapping keeps its file open
	count := func(o *rocketstore.Options) {
		o.FS = faultfs.Wrap(o.FS, func(c faultfs.Call) error {
			err := c.Do()
			if err == nil && strings.Contains(c.Name, "Inbox") {
				files.Add(map[faultfs.Op]int64{faultfs.Open: 1, faultfs.Close: -1}[c.Op])
			}
			return err
		})
	}
	withAlarms(t, func(t *testing.T, s alarms) {
		require.NoError(t, s.use("Kept").Close(t.Context()))
		s.useAndDelete(0, 3)
		s.useAndDelete(0, 1)
		s.eachOpening(func() {
			require.NoError(t, s.Checkpoint(t.Context()))
			_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{})
			require.NoError(t, err)
			for q, err := range s.Queues(t.Context()) {
				require.NoError(t, err)
				require.NotContains(t, q.Topic, "Inbox")
			}
			require.Zero(t, files.Load())
			require.NotContains(t, s.topicTable(), "Inbox")
			require.Contains(t, s.topicTable(), "%RETRY%g_Kept")
		})
	}, count)
}

func TestADeletedTopicLeavesOnlyItsEndsOnceItsRecordsAreGone(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.useAndDelete(0, 3)
		require.NoError(t, s.SetCompacted("InboxOfKeys"))
		s.fill("InboxOfKeys", 0, 2)
		pass(2 * time.Second)
		require.NoError(t, s.DeleteTopic(t.Context(), "InboxOfKeys"))
		s.outliveRecords()
		for _, reopen := range []func(){func() {}, s.kill, s.restart} {
			require.NoError(t, s.Checkpoint(t.Context()))
			reopen()
			require.Empty(t, s.Report().Warnings)
			pass(2 * time.Minute)
			folders, queues := s.traces()
			require.Equal(t, []int{0, 0}, []int{folders, queues})
			require.EqualValues(t, 1, (*assembly.Store)(s.Store).State().Next["Inbox2"][0])
			info, ok := s.Queue("Inbox1", 0)
			require.False(t, ok)
			require.Equal(t, rocketstore.QueueInfo{Topic: "Inbox1", Min: 1, Max: 1}, info)
		}
		require.NoError(t, s.SetCompacted("InboxOfKeys"))
		s.fill("InboxOfKeys", 0, 1)
		s.fill("Inbox0", 0, 1)
		s.eachOpening(func() {
			s.requireServes("Inbox0", 1, 2)
			info, _ := s.Queue("InboxOfKeys", 0)
			require.Equal(t, rocketstore.QueueInfo{Topic: "InboxOfKeys", Min: 2, Max: 3}, info)
			require.Len(t, bodies(t, s.Store, "InboxOfKeys", 0), 1)
		})
	}, func(o *rocketstore.Options) {
		o.Dialect, o.Compaction = "5.3", rocketstore.Compaction{SegmentSize: 64 << 10, QueueSegmentSize: 10_000}
	})
}

func TestAnOpenWorkQueueListsItsTopicOnlyWhileThatHasMessages(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		q := s.use("Inbox")
		pass(time.Second)
		require.NoError(t, s.DeleteTopic(t.Context(), "Inbox"))
		s.put(msg("Inbox", 0, "back", "", ""))
		pass(time.Second)
		require.Contains(t, s.topicTable(), `"Inbox"`)
		require.Contains(t, s.topicTable(), "%RETRY%g_Inbox")
		require.NoError(t, s.DeleteTopic(t.Context(), "Inbox"))
		pass(time.Second)
		require.NoError(t, q.Close(t.Context()))
		s.restart()
		require.NotContains(t, s.topicTable(), "Inbox")
	})
}

func TestADeletedTopicLeavesTheTableOnceThatCanBeSaved(t *testing.T) {
	var full atomic.Bool
	withAlarms(t, func(t *testing.T, s alarms) {
		require.NoError(t, s.use("Inbox").Close(t.Context()))
		full.Store(true)
		require.NoError(t, s.DeleteTopic(t.Context(), "Inbox"))
		pass(5 * time.Second)
		require.Contains(t, s.topicTable(), "Inbox")
		full.Store(false)
		pass(5 * time.Second)
		require.NotContains(t, s.topicTable(), "Inbox")
	}, func(o *rocketstore.Options) {
		o.FS = faultfs.On(o.FS, faultfs.Open, func(c faultfs.Call) error {
			if full.Load() && strings.Contains(c.Name, "topics.json") && c.Flag != 0 {
				return syscall.ENOSPC
			}
			return c.Do()
		})
	})
}

func TestDeletedTopicsTakeLittleMemory(t *testing.T) {
	longtest.Only(t)
	withAlarms(t, func(t *testing.T, s alarms) {
		const topics = 1000
		var heap [2]runtime.MemStats
		for round := range heap {
			for i := round * topics; i < (round+1)*topics; i += 100 {
				s.useAndDelete(i, i+100)
				s.outliveRecords()
			}
			require.NoError(t, s.Checkpoint(t.Context()))
			runtime.GC()
			runtime.GC() // it empties the pools
			runtime.ReadMemStats(&heap[round])
		}
		each := (int64(heap[1].HeapAlloc) - int64(heap[0].HeapAlloc)) / (2 * topics) // with the retry topics
		t.Logf("%d bytes for each topic, including the files", each)
		require.Less(t, each, int64(700), "maps grow in steps")
	}, func(o *rocketstore.Options) { o.SegmentSize = 256 << 10 })
}
