package storetest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/workqueue"
)

// In golden.Tiered, queue 0 of these topics has 17 and 74 uploaded messages. Only the second has some in the commit log.
const coldTopic, warmTopic = "AmberAudit", "AmberOrders"

type tieredStore struct {
	*rocketstore.Store
	t    testing.TB
	harm *planted.Harm
	opts rocketstore.Options
}

func newTieredStore(t testing.TB) *tieredStore {
	s := &tieredStore{t: t, harm: planted.New(t, golden.Unpack(t, golden.Tiered))}
	s.opts.HoldDelayed, s.opts.Retention.Interval = true, 1
	t.Cleanup(s.close)
	return s
}

func (s *tieredStore) close() {
	if s.Store != nil {
		require.NoError(s.t, s.Close(context.Background()))
	}
	s.Store = nil
}

func (s *tieredStore) reopen() *tieredStore {
	s.close()
	var err error
	s.Store, err = rocketstore.Open(s.harm.Dir, &s.opts)
	require.NoError(s.t, err)
	return s
}

func (s *tieredStore) put(topic string) int64 {
	res, err := s.Put(s.t.Context(), &message.Message{Topic: topic, Body: make([]byte, 9000)})
	require.NoError(s.t, err)
	return res.QueueOffset
}

// expireAll deletes all segments that exist so far, if it may.
func (s *tieredStore) expireAll(force bool) (rocketstore.Expired, error) {
	s.put("Other")
	s.put("Other")
	return s.Expire(s.t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Force: force})
}

// has requires that queue 0 has the offsets of some ranges, given as pairs of first and end.
func (s *tieredStore) has(topic string, ranges ...int64) {
	s.t.Helper()
	var want, listed, got []int64
	for r := range slices.Chunk(ranges, 2) {
		for at := r[0]; at < r[1]; at++ {
			want = append(want, at)
		}
	}
	for r, err := range s.Messages(topic, 0, 0) {
		require.NoError(s.t, err)
		listed = append(listed, r.QueueOffset)
	}
	info, _ := s.Queue(topic, 0)
	for at := int64(0); at < info.Max; {
		res, err := s.Get(s.t.Context(), rocketstore.GetRequest{Topic: topic, Offset: at})
		require.NoError(s.t, err)
		got, at = append(got, res.Offsets...), res.Next
		res.Release()
	}
	require.Equal(s.t, want, listed)
	require.Equal(s.t, want, got)
	require.Equal(s.t, []int64{ranges[0], ranges[len(ranges)-1]}, []int64{info.Min, info.Max})
}

func (s *tieredStore) find(topic, key string, most int) (times []int64) {
	for r, err := range s.Query(s.t.Context(), rocketstore.QueryRequest{Topic: topic, Key: key, Max: most}) {
		require.NoError(s.t, err)
		times = append(times, r.StoreTimestamp)
	}
	return times
}

func (s *tieredStore) warnings() string { return fmt.Sprint(s.Report().Warnings) }

func (s *tieredStore) moveOut() string {
	dir := filepath.Join(filepath.Dir(s.harm.Dir), "cold")
	require.NoError(s.t, os.Rename(s.harm.Path("tiered"), dir))
	return dir
}

func TestTieredMessagesAreFoundOnceByKey(t *testing.T) {
	s, want := newTieredStore(t).reopen(), map[string][]int64{}
	require.Empty(t, s.Report().Warnings)
	for id := range int32(2) {
		for r, err := range s.Messages(warmTopic, id, 0) {
			require.NoError(t, err)
			for key := range strings.FieldsSeq(r.Message().Property("KEYS")) {
				want[key] = append(want[key], r.StoreTimestamp)
			}
		}
	}
	for key, times := range want {
		slices.Sort(times)
		slices.Reverse(times)
		require.Equal(t, times, s.find(warmTopic, key, 0))
		most := max(1, len(times)-1)
		require.Equal(t, times[:most], s.find(warmTopic, key, most))
	}
}

func TestAQueueThatIsOnlyTieredContinues(t *testing.T) {
	s := newTieredStore(t)
	s.harm.Remove("consumequeue/" + coldTopic)
	for _, s.opts.ReadOnly = range []bool{true, false} {
		s.reopen().has(coldTopic, 0, 17)
	}
	require.EqualValues(t, 17, s.put(coldTopic))
	s.reopen().has(coldTopic, 0, 18)
}

func TestTieredStorageReplacesALostEndOfTheLog(t *testing.T) {
	s := newTieredStore(t).reopen()
	r, err := s.Message(t.Context(), warmTopic, 0, 70)
	require.NoError(t, err)
	s.close()
	s.harm.Zero("commitlog/00000000000000032768", r.PhysicalOffset-32768, 49152-r.PhysicalOffset)
	for _, name := range []string{"commitlog/00000000000000049152", "consumequeue", "index", "checkpoint", "config/rocketstore.json"} {
		s.harm.Remove(name)
	}
	s.reopen().has(warmTopic, 0, 74)
	require.Contains(t, s.warnings(), "from offset 70 to 73")
	require.EqualValues(t, 74, s.put(warmTopic))
	s.reopen().has(warmTopic, 0, 75)
}

func TestAQueueThatRestartedHidesItsTieredPast(t *testing.T) {
	s := newTieredStore(t)
	dir := s.moveOut()
	s.harm.Remove("config")
	s.harm.Remove(tiered.IndexDir)
	s.harm.Remove("consumequeue/" + coldTopic)
	require.Zero(t, s.reopen().put(coldTopic))
	s.opts.TieredDir = dir
	s.reopen().has(coldTopic, 0, 1)
	require.Contains(t, s.warnings(), "begun again")
	require.Empty(t, s.find(coldTopic, "a0", 0))
	require.EqualValues(t, 1, s.put(coldTopic))

	s.opts.Retention.IgnoreUploads = true
	_, err := s.reopen().expireAll(false)
	require.NoError(t, err)
	for range 2 {
		info, _ := s.Queue(coldTopic, 0)
		require.Equal(t, []int64{2, 2}, []int64{info.Min, info.Max})
		require.Empty(t, s.find(coldTopic, "a0", 0))
		s.reopen()
	}
	require.EqualValues(t, 2, s.put(coldTopic))
	s.has(coldTopic, 2, 3)
}

// refuses requires that a writer and its plan are refused, and that a reader is not.
func (s *tieredStore) refuses(text string) {
	s.t.Helper()
	s.close()
	_, err := rocketstore.Open(s.harm.Dir, &s.opts)
	var refused *recovery.RefusedError
	require.ErrorAs(s.t, err, &refused)
	require.Regexp(s.t, text, refused.Text)
	plan, _, err := rocketstore.Plan(s.t.Context(), s.harm.Dir, &s.opts)
	require.NoError(s.t, err)
	require.Equal(s.t, refused.Text, plan.Refused.Text)
	s.opts.ReadOnly = true
	require.Contains(s.t, s.reopen().warnings(), "missing")
	s.opts.ReadOnly = false
	s.close()
}

func TestAWriterIsRefusedWhileTieredStorageIsNotFound(t *testing.T) {
	s := newTieredStore(t)
	dir := s.moveOut()
	s.refuses("AmberAudit, AmberOrders may be missing.*--tiered or Options.TieredDir")
	require.NoError(t, os.Mkdir(s.harm.Path("tiered"), 0o750)) // a volume that is not mounted
	s.refuses("is not found")
	_, err := rocketstore.Open(s.harm.Dir, &rocketstore.Options{TieredDir: s.harm.Path("tiered")})
	require.ErrorContains(t, err, "tiered storage is not found")
	s.opts.TieredDir = dir
	s.reopen().has(warmTopic, 0, 78)
}

func TestTieredStorageCanBeGivenUp(t *testing.T) {
	s := newTieredStore(t)
	s.moveOut()
	s.harm.Remove(tiered.MetadataFile)
	s.refuses("remove config/tieredStoreMetadata.json, its .bak and tiered_index_file/")
	s.harm.Remove(tiered.MetadataFile + ".bak")
	s.refuses("is not found")
	s.harm.Remove(tiered.IndexDir)
	require.Empty(t, s.reopen().Report().Warnings)
	require.EqualValues(t, 17, s.put(coldTopic))
}

func TestAWriterIsRefusedWhileATieredQueueLacksItsFolder(t *testing.T) {
	const topic = "tiered/1cfb8c9b_GoldenCluster/golden-broker/" + coldTopic
	s := newTieredStore(t)
	s.harm.Remove(topic + "/0")
	s.refuses(topic + "/0/COMMIT_LOG is missing.*create it as an empty folder")
	require.NoError(t, os.MkdirAll(s.harm.Path(topic+"/0/COMMIT_LOG"), 0o750))
	require.Contains(t, s.reopen().warnings(), "are missing")
}

func TestTieredStorageIsNotNeededOnceItsMessagesAreRemoved(t *testing.T) {
	s := newTieredStore(t).reopen()
	require.NoError(t, errors.Join(s.DeleteTopic(t.Context(), coldTopic), s.DeleteTopic(t.Context(), warmTopic)))
	s.close()
	s.moveOut()
	require.EqualValues(t, 17, s.reopen().put(coldTopic))
}

func TestRemovalsFromTieredStorageOutliveTheirRecords(t *testing.T) {
	s := newTieredStore(t).reopen()
	before := golden.Snapshot(t, s.harm.Path("tiered"))
	warm, _ := s.Queue(warmTopic, 0)
	require.NoError(t, s.Trim(t.Context(), coldTopic, 0, 5))
	require.NoError(t, s.DeleteTopic(t.Context(), warmTopic))
	for range 2 {
		s.has(coldTopic, 5, 17)
		s.has(warmTopic, warm.Max, warm.Max)
		require.Empty(t, s.find(coldTopic, "a0", 0))
		_, err := s.expireAll(false)
		require.NoError(t, err)
		s.reopen()
	}
	s.put(warmTopic)
	s.has(warmTopic, warm.Max, warm.Max+1)
	require.Equal(t, before, golden.Snapshot(t, s.harm.Path("tiered")))

	s.harm.Write(tiered.FloorsFile, `{"AmberAudit/0":{"offset":5,"time":1}}`) // of an earlier queue with that name
	s.reopen().has(coldTopic, 0, 17)
}

func TestTopicAgeTrimsTieredStorage(t *testing.T) {
	s := newTieredStore(t).reopen()
	r, err := s.Message(t.Context(), coldTopic, 0, 4)
	require.NoError(t, err)
	s.opts.Now = func() int64 { return r.StoreTimestamp + time.Hour.Milliseconds() }
	s.opts.Retention.TopicAge = func(string) time.Duration { return time.Hour }
	for range 2 {
		_, err = s.reopen().expireAll(true)
		require.NoError(t, err)
	}
	s.reopen().has(coldTopic, 5, 17)
}

func TestRetentionWaitsForUploadsToTieredStorage(t *testing.T) {
	s := newTieredStore(t).reopen()
	_, err := s.expireAll(false)
	require.ErrorContains(t, err, "AmberOrders/0 from offset 74 on are not uploaded")
	s.opts.Retention.IgnoreUploads = true
	done, err := s.reopen().expireAll(false)
	require.NoError(t, err)
	require.Empty(t, done.Queues)
	require.EqualValues(t, 7+3, done.Messages, "those that are not uploaded")

	next := s.put(warmTopic)
	s.has(warmTopic, 0, 74, next, next+1)
	var gaps []int64
	for r, err := range s.Tail(t.Context(), warmTopic, 0, 73) {
		if gap, ok := errors.AsType[*rocketstore.OffsetError](err); ok {
			gaps = append(gaps, gap.Offset, gap.Min)
		} else if r.QueueOffset != 73 {
			break
		}
	}
	require.Equal(t, []int64{74, next}, gaps)

	s.opts.Retention.IgnoreUploads = false
	_, err = s.reopen().expireAll(false)
	require.NoError(t, err, "after a hole there is nothing to wait for")
}

func TestReadersChangeToTieredStorageWhileTheLogExpires(t *testing.T) {
	s := newTieredStore(t)
	read := func([]string) {
		for at := range int64(74) {
			if _, err := s.Message(t.Context(), warmTopic, 0, at); err != nil {
				t.Error(err)
			}
		}
	}
	s.opts.Retention.OnDelete = read // first called before the minima rise
	s.reopen()
	var readers sync.WaitGroup
	defer readers.Wait()
	for range 4 {
		readers.Go(func() { read(nil) })
	}
	_, err := s.expireAll(true)
	require.NoError(t, err)
}

func TestDamageInTieredStorageIsNotServed(t *testing.T) {
	s := newTieredStore(t)
	s.harm.Xor("tiered/1cfb8c9b_GoldenCluster/golden-broker/AmberAudit/0/COMMIT_LOG/"+tiered.FileName(0), 90)
	res, err := s.reopen().Get(t.Context(), rocketstore.GetRequest{Topic: coldTopic})
	require.ErrorIs(t, err, rocketstore.ErrCorrupt)
	require.EqualValues(t, 1, res.Next)
}

func TestJobsAndCompactionRefuseToSkipTieredMessages(t *testing.T) {
	s := newTieredStore(t).reopen()
	const refusal = "before offset 17 are in tiered storage"
	require.ErrorContains(t, s.SetCompacted(coldTopic), refusal)
	_, err := workqueue.Open(s.Store, coldTopic, "Workers", nil)
	require.ErrorContains(t, err, refusal)
	s.SetConsumerOffset(coldTopic, "Workers", 0, 17)
	q, err := workqueue.Open(s.Store, coldTopic, "Workers", nil)
	require.NoError(t, err)
	require.NoError(t, q.Close(t.Context()))
}

// Tiered storage would bring back the keys that compaction has deleted.
func TestACompactedTopicIgnoresTieredStorage(t *testing.T) {
	s := newTieredStore(t)
	s.harm.Write("config/topics.json", `{"topicConfigTable":{"AmberAudit":{"topicName":"AmberAudit","attributes":{"cleanup.policy":"COMPACTION"}}}}`)
	s.reopen().has(coldTopic, 17, 17)
	require.Empty(t, s.find(coldTopic, "a0", 0))
}

func BenchmarkGetTiered(b *testing.B) {
	s := newTieredStore(b).reopen()
	b.ReportAllocs()
	for b.Loop() {
		res, err := s.Get(b.Context(), rocketstore.GetRequest{Topic: coldTopic})
		if err != nil || len(res.Records) != 17 {
			b.Fatal(res, err)
		}
		res.Release()
	}
}
