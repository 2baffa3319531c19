package transfer

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func small() *rocketstore.Options {
	return &rocketstore.Options{
		SegmentSize: 1 << 16, QueueSegmentSize: 4000, IndexSlots: 20, IndexEntries: 400,
		Compaction: rocketstore.Compaction{SegmentSize: 1 << 16, QueueSegmentSize: 4600},
	}
}

// using opens a store for the time of a call.
func using(t *testing.T, dir string, use func(s *rocketstore.Store)) {
	t.Helper()
	s, err := rocketstore.Open(dir, small())
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(context.Background())) }()
	use(s)
}

func put(t *testing.T, s *rocketstore.Store, topic string, bodies ...string) (last rocketstore.PutResult) {
	t.Helper()
	for _, body := range bodies {
		var err error
		last, err = s.Put(t.Context(), &message.Message{Topic: topic, Body: []byte(body)})
		require.NoError(t, err)
	}
	return last
}

// served returns "offset=body" for each message in queue 0.
func served(t *testing.T, s *rocketstore.Store, topic string) (list []string) {
	t.Helper()
	q, _ := s.Queue(topic, 0)
	for r, err := range s.Messages(topic, 0, q.Min) {
		require.NoError(t, err)
		list = append(list, fmt.Sprintf("%d=%s", r.QueueOffset, r.Body))
	}
	return list
}

func exportOf(t *testing.T, dir string, state bool) (lines []string, lacks Omissions) {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	var text bytes.Buffer
	out := json.NewEncoder(&text)
	w := &Writer{Line: func(l Line) error { return out.Encode(l) }, Warn: func(err error) { t.Error(err) }}
	if state {
		w.State = func(l StateLine) error { return out.Encode(l) }
	}
	lacks, err = Export(t.Context(), d, w, func(finding.Finding) {})
	require.NoError(t, err)
	return slices.Collect(strings.Lines(text.String())), lacks
}

func importInto(t *testing.T, dir string, lines []string) (Result, error) {
	t.Helper()
	records, err := NewSpool(t.Context(), strings.NewReader(strings.Join(lines, "")), golden.TempDir(t))
	if err != nil {
		return Result{}, err
	}
	defer func() { require.NoError(t, records.Close()) }()
	return Import(t.Context(), dir, small(), records, rocketstore.OpenContext)
}

// imported imports lines twice, as after a kill at the very end, and checks the new store.
func imported(t *testing.T, lines []string) string {
	t.Helper()
	dir := golden.TempDir(t)
	for range 2 {
		done, err := importInto(t, dir, lines)
		require.NoError(t, err)
		require.Zero(t, done.Renumbered)
		d, err := read.Open(os.DirFS(dir))
		require.NoError(t, err)
		for f, err := range check.Run(t.Context(), d, check.Options{}) {
			require.NoError(t, err)
			require.NotEqual(t, finding.Error, f.Severity, "%v", f)
		}
	}
	return dir
}

func copyWithState(t *testing.T, dir string) string {
	t.Helper()
	lines, _ := exportOf(t, dir, true)
	return imported(t, lines)
}

func TestAGroupOfTheCopyGetsTheOpenJobsOfTheOriginal(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			o, from := &workqueue.Options{Invisible: time.Minute, Ordered: ordered}, golden.TempDir(t)
			using(t, from, func(s *rocketstore.Store) {
				put(t, s, "Jobs", "done", "retried", "held", "late", "unread")
				q, err := workqueue.Open(s, "Jobs", "g", o)
				require.NoError(t, err)
				for range map[bool]int{false: 4, true: 2}[ordered] {
					jobs, err := q.Receive(t.Context(), 1)
					require.NoError(t, err)
					switch string(jobs[0].Message.Body) {
					case "done", "late":
						require.NoError(t, jobs[0].Ack(t.Context()))
					case "retried":
						require.NoError(t, jobs[0].Retry(t.Context(), time.Second))
					}
				}
				time.Sleep(5 * time.Second)
				require.NoError(t, q.Close(t.Context()))
			})
			to := copyWithState(t, from)
			drain := func(dir string) (got []string) {
				using(t, dir, func(s *rocketstore.Store) {
					q, err := workqueue.Open(s, "Jobs", "g", o)
					require.NoError(t, err)
					ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
					defer cancel()
					for j, err := range q.Jobs(ctx) {
						if err != nil {
							break
						}
						got = append(got, fmt.Sprint(string(j.Message.Body), j.Attempt))
						require.NoError(t, j.Ack(ctx))
					}
					require.NoError(t, q.Close(t.Context()))
				})
				return got
			}
			want := map[bool][]string{false: {"retried2", "held2", "unread1"}, true: {"retried2", "held1", "late1", "unread1"}}[ordered]
			require.ElementsMatch(t, want, drain(to))
			require.ElementsMatch(t, want, drain(from))
		})
	}
}

func TestTheStateKeepsPoliciesOffsetsIDsAndTheEndsOfQueues(t *testing.T) {
	from := golden.TempDir(t)
	commit := func(s *rocketstore.Store) error {
		b := s.NewBatch()
		b.IfNew("order-1")
		b.SetOffset("Live", "batch", 0, 1)
		_, err := b.Commit(t.Context())
		return err
	}
	using(t, from, func(s *rocketstore.Store) {
		require.NoError(t, s.SetCompacted("Prices"))
		put(t, s, "Read", "a", "b", "c")
		put(t, s, "Unread", "a", "b")
		put(t, s, "Big", strings.Repeat("x", 40000), strings.Repeat("x", 40000))
		s.SetConsumerOffset("Read", "g", 0, 3)
		_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
		put(t, s, "Live", "a", "b")
		require.NoError(t, commit(s))
	})
	_, lacks := exportOf(t, from, false)
	require.Equal(t, []string{"Prices"}, lacks.Compacted)

	to := copyWithState(t, from)
	require.DirExists(t, to+"/consumequeue/Read/0", "RocketMQ reads the end only from the files")
	using(t, to, func(s *rocketstore.Store) {
		_, _, err := s.Last(t.Context(), "Prices", 0, "EUR")
		require.NoError(t, err)
		require.Subset(t, (*assembly.Store)(s).ConsumerOffsets(), []progress.Offset{
			{Topic: "Read", Group: "g", Offset: 3}, {Topic: "Live", Group: "batch", Offset: 1},
		})
		require.ErrorIs(t, commit(s), rocketstore.ErrDuplicate)
		put(t, s, "Read", "d")
		put(t, s, "Unread", "c")
		require.Equal(t, []string{"3=d"}, served(t, s, "Read"))
		require.Equal(t, []string{"2=c"}, served(t, s, "Unread"))
	})
}

// timerOf returns a waiting timer for T/0, with more properties.
func timerOf(n int64, more string) *commitlog.Record {
	r := sample(n)
	r.Topic, r.Properties = []byte(names.TimerTopic), []byte("REAL_TOPIC\x01T\x02REAL_QID\x010\x02TIMER_OUT_MS\x019000000000000\x02"+more)
	return r
}

func TestANewTimedJobGetsNoIDOfTheInput(t *testing.T) {
	with := func(properties string) string {
		r := sample(0)
		r.Properties = []byte(properties)
		return lineOf(t, r)
	}
	for name, lines := range map[string][]string{
		"finished timer": {with(""), edit(lineOf(t, timerOf(40, "")), `"timer":"finished"`)},
		"arrived job":    {with("_SYS_JOB_ID\x010:-42")},
		"copy":           {with("_SYS_JOB_ORIGINAL\x010:-42\x02_SYS_JOB_ID\x010:-9223372036854775808")},
		"expired timers": withState(1, with(""), `{"state":"queue","topic":"rmq_sys_wheel_timer","queueId":0,"offset":41}`),
	} {
		to := imported(t, lines)
		require.DirExists(t, filepath.Join(to, layout.Queues, names.TimerTopic, "0"), "%s: RocketMQ reads the end only from the files", name)
		using(t, to, func(s *rocketstore.Store) {
			m := &message.Message{Topic: "T"}
			m.SetDeliverAt(time.Now().Add(time.Hour))
			stored, err := s.Put(t.Context(), m)
			require.NoError(t, err)
			require.EqualValues(t, -43, stored.QueueOffset, name)
		})
	}
}

func TestATimerWithoutRoomForItsIDGetsANewOne(t *testing.T) {
	manyProperties, large := timerOf(1, "p\x01"+strings.Repeat("x", 32690)), timerOf(2, "")
	large.Body = make([]byte, int(small().SegmentSize)-commitlog.BlankSize-large.EncodedSize())
	large.BodyCRC = message.CRC(large.Body)
	to := imported(t, withState(0, lineOf(t, timerOf(0, "")), lineOf(t, manyProperties), lineOf(t, large)))
	using(t, to, func(s *rocketstore.Store) {
		q, err := workqueue.Open(s, "T", "g", nil)
		require.NoError(t, err)
		var ids []string
		for job, err := range q.List(t.Context(), workqueue.Scheduled) {
			require.NoError(t, err)
			ids = append(ids, job.ID.String())
		}
		require.Equal(t, []string{"0:-2", "0:-6", "0:-7"}, ids)
	})
}

func TestTheJobsOfTwoStoresDoNotShareAnID(t *testing.T) {
	a, b := sample(0), sample(0)
	a.Properties, b.Properties = []byte("_SYS_JOB_ID\x010:-2"), []byte("_SYS_JOB_ID\x010:-2\x02KEYS\x01b")
	to := golden.TempDir(t)
	_, err := importInto(t, to, []string{lineOf(t, a), lineOf(t, b)})
	require.NoError(t, err)
	using(t, to, func(s *rocketstore.Store) {
		q, err := workqueue.Open(s, "T", "g", nil)
		require.NoError(t, err)
		jobs, err := q.Receive(t.Context(), 2)
		require.NoError(t, err)
		require.NotEqual(t, jobs[0].ID(), jobs[1].ID())
	})
}

// withState encloses lines in the state of a store whose queue T/0 has an end.
func withState(end int64, lines ...string) []string {
	return slices.Concat([]string{`{"state":"begin","dialect":"4.9","delayLevels":"1s","file":"config/consumerOffset.json"}`}, lines,
		[]string{fmt.Sprintf(`{"state":"queue","topic":"T","queueId":0,"offset":%d}`, end), `{"state":"end"}`})
}

func TestTheStateKeepsOffsetsAcrossLostMessages(t *testing.T) {
	to := imported(t, withState(3005, lineOf(t, sample(0)), lineOf(t, sample(3000))))
	using(t, to, func(s *rocketstore.Store) {
		put(t, s, "T", "new")
		require.Equal(t, []string{"0=m0", "3000=m3000", "3005=new"}, served(t, s, "T"))
	})
}

func TestStateThatCannotHoldIsRefused(t *testing.T) {
	whole, other := withState(2, lineOf(t, sample(0)), lineOf(t, sample(1))), sample(2)
	other.QueueOffset = 1
	for want, lines := range map[string][]string{
		`lacks its line {"state":"end"}`:   whole[:3],
		`lacks its line {"state":"begin"}`: whole[1:],
		"the state of two exports":         slices.Concat(whole, whole),
		"the state refers to the old":      append(whole[:5:5], lineOf(t, other)),
		"offsets after its last message":   withState(1<<30, lineOf(t, sample(0))),
		`unknown "state"`:                  {`{"state":"later"}`},
		"does not write the file":          {`{"state":"file","file":"../x","text":"{}"}`},
		`"text" of config/topics.json`:     {`{"state":"file","file":"config/topics.json","text":"{"}`},
		`needs "queueId" and "offset"`:     {`{"state":"offset","topic":"T","group":"g"}`},
	} {
		_, err := importInto(t, golden.TempDir(t), lines)
		require.ErrorContains(t, err, want)
	}
	_, err := readAll(strings.NewReader(strings.Join(whole, "")))
	require.ErrorIs(t, err, ErrHasState)
}

func FuzzState(f *testing.F) {
	for _, line := range withState(1, `{"state":"file","file":"config/topics.json","text":"{}"}`) {
		f.Add([]byte(line))
	}
	f.Fuzz(func(t *testing.T, object []byte) {
		var s sourceState
		if s.add(object) == nil {
			require.True(t, s.present())
			require.Error(t, s.checkComplete(), "one line is never a whole state")
		}
	})
}

func TestACompactedQueueKeepsItsOffsetsAcrossLargeGaps(t *testing.T) {
	var lines, want []string
	for i, at := range []int64{5, 6, 5000, 5003, 1 << 40, 1<<40 + 2} {
		r := sample(int64(i))
		r.QueueOffset, r.Properties = at, fmt.Appendf(nil, "KEYS\x01k%d\x02", i)
		if i < 5 {
			r.PhysicalOffset = -1
		}
		lines, want = append(lines, edit(lineOf(t, r), `"compacted":true`)), append(want, fmt.Sprintf("%d=m%d", at, i))
	}
	first := imported(t, lines)
	for _, dir := range []string{copyWithState(t, first), first} {
		using(t, dir, func(s *rocketstore.Store) {
			require.Equal(t, want, served(t, s, "T"))
			require.NoError(t, s.Compact(t.Context(), "T"))
			require.Equal(t, want, served(t, s, "T"))
			r, found, err := s.Last(t.Context(), "T", 0, "k1")
			require.NoError(t, err)
			require.True(t, found)
			require.EqualValues(t, 6, r.QueueOffset)
		})
	}
}

func TestBatchRecordsOf5xBecomeOrdinaryMessages(t *testing.T) {
	from := golden.Unpack(t, "rocketmq-5.3.3/batchcq")
	d, err := read.Open(os.DirFS(from))
	require.NoError(t, err)
	want, unpacked := map[names.Queue][]string{}, 0
	for r, err := range d.Log(t.Context(), read.LogRange{}, func(finding.Finding) {}) {
		require.NoError(t, err)
		for _, m := range find.Messages(d, &find.Filter{}, &r) {
			q := names.Queue{Topic: string(m.Topic), ID: m.QueueID}
			want[q] = append(want[q], fmt.Sprintf("%d %q %q", m.QueueOffset, m.Body, m.Properties))
			if m.InBatch {
				unpacked++
			}
		}
	}
	require.Greater(t, unpacked, 34)
	to := copyWithState(t, from)
	var topics config.Topics
	_, err = config.Load(mappedfile.IOFS(os.DirFS(to)), &topics)
	require.NoError(t, err)
	for _, topic := range topics.Table.All() {
		kind, _ := topic.Attributes.Get(queueTypeAttribute)
		require.NotEqual(t, batchQueueType, kind)
	}
	using(t, to, func(s *rocketstore.Store) {
		for q, messages := range want {
			var got []string
			for m, err := range s.Messages(q.Topic, q.ID, 0) {
				require.NoError(t, err)
				require.False(t, m.SysFlag.Has(message.FlagNeedUnwrap))
				got = append(got, fmt.Sprintf("%d %q %q", m.QueueOffset, m.Body, m.Properties))
			}
			require.Equal(t, messages, got)
			_, err := s.Put(t.Context(), &message.Message{Topic: q.Topic, QueueID: q.ID, Body: []byte("more")})
			require.NoError(t, err)
		}
	})
}

// countdown is a context that ends after a number of looks at its error.
type countdown struct {
	context.Context
	left atomic.Int64
}

func (c *countdown) Err() error {
	if c.left.Add(-1) < 0 {
		return context.Canceled
	}
	return nil
}

func TestAnImportWithStateResumesAfterAKillAtEachStep(t *testing.T) {
	var lines []string
	for i, at := range []int64{1, 3000, 6000, 6001} {
		r := sample(int64(i))
		r.QueueOffset = at
		lines = append(lines, lineOf(t, r))
		r.Topic, r.PhysicalOffset = []byte("Prices"), r.PhysicalOffset+500
		r.Properties = fmt.Appendf(nil, "KEYS\x01k%d\x02", i)
		lines = append(lines, edit(lineOf(t, r), `"compacted":true`))
	}
	lines = withState(6005, append(lines, `{"state":"queue","topic":"Idle","queueId":0,"offset":7}`,
		`{"state":"offset","topic":"Idle","queueId":0,"group":"g","offset":7}`)...)
	records, err := NewSpool(t.Context(), strings.NewReader(strings.Join(lines, "")), golden.TempDir(t))
	require.NoError(t, err)
	defer func() { require.NoError(t, records.Close()) }()
	for step, stride, stopped := int64(0), longtest.Size[int64](7, 1), true; stopped; step += stride {
		dir, ctx := golden.TempDir(t), &countdown{Context: t.Context()}
		ctx.left.Store(step)
		s, err := rocketstore.Open(dir, &rocketstore.Options{
			SegmentSize: 1 << 16, QueueSegmentSize: 4000, IndexSlots: 20, IndexEntries: 400, Compaction: small().Compaction, HoldDelayed: true,
		})
		require.NoError(t, err)
		_, err = Build(ctx, s, 1<<16, records)
		stopped = err != nil
		require.NoError(t, s.Abandon())
		_, err = Import(t.Context(), dir, small(), records, rocketstore.OpenContext)
		require.NoError(t, err, "step %d", step)
		using(t, dir, func(s *rocketstore.Store) {
			for _, topic := range []string{"T", "Prices"} {
				require.Equal(t, []string{"1=m0", "3000=m1", "6000=m2", "6001=m3"}, served(t, s, topic), "step %d", step)
			}
			require.Equal(t, [2]int64{6005, 7}, [2]int64{put(t, s, "T", "x").QueueOffset, put(t, s, "Idle", "x").QueueOffset}, "step %d", step)
		})
	}
}

func TestTheStateLeavesOutATopicThatRocketMQHasDeleted(t *testing.T) {
	from := golden.TempDir(t)
	using(t, from, func(s *rocketstore.Store) {
		for _, topic := range []string{"Gone", "Anew"} {
			put(t, s, topic, "old", "old")
			_, end := s.Bounds()
			require.NoError(t, (*assembly.Store)(s).DropQueue(t.Context(), topic, 0, end))
		}
		put(t, s, "Anew", "new")
	})
	using(t, copyWithState(t, from), func(s *rocketstore.Store) {
		require.Empty(t, served(t, s, "Gone"))
		require.Equal(t, []string{"0=new"}, served(t, s, "Anew"))
	})
}

func TestTheStateOfAHalfRepairedStoreIsReported(t *testing.T) {
	dir := golden.TempDir(t)
	using(t, dir, func(*rocketstore.Store) {})
	journal := filepath.Join(dir, layout.LostAndFound, derive.JournalPrefix+"1")
	require.NoError(t, os.MkdirAll(journal, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(journal, derive.JournalFile), []byte(`{"state": "begun"}`), 0o600))
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	var kinds []finding.Kind
	w := &Writer{Line: func(Line) error { return nil }, State: func(StateLine) error { return nil }, Warn: func(err error) { t.Error(err) }}
	_, err = Export(t.Context(), d, w, func(f finding.Finding) { kinds = append(kinds, f.Kind) })
	require.NoError(t, err)
	require.Equal(t, []finding.Kind{finding.HalfRepaired}, kinds)
}
