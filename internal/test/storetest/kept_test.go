package storetest

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// line is a message with the three names by which a program finds it.
type line struct {
	rocketstore.PutResult
	topic, key string
}

func putLine(t testing.TB, s *rocketstore.Store, topic string, size int) line {
	_, end := s.Bounds()
	l := line{topic: topic, key: fmt.Sprint("k", end)}
	m := &message.Message{Topic: topic, Body: fmt.Appendf(nil, "%-*s", size, l.key)}
	require.NoError(t, m.SetKeys(l.key))
	var err error
	l.PutResult, err = s.Put(t.Context(), m)
	require.NoError(t, err)
	return l
}

// found returns how many of its three names lead to the line.
func (l line) found(t testing.TB, s *rocketstore.Store) (n int) {
	count := func(body []byte, err error) {
		if err == nil && string(bytes.TrimSpace(body)) == l.key {
			n++
		}
	}
	r, err := s.Message(t.Context(), l.topic, 0, l.QueueOffset)
	count(r.Body, err)
	if m, _, err := s.Lookup(l.MessageID()); err == nil {
		count(m.Body, nil)
	}
	for r, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: l.topic, Key: l.key}) {
		count(r.Body, err)
	}
	return n
}

// requireLines checks that some lines are found, and that others are not, also after a kill.
func (d *depot) requireLines(live, dead []line) {
	for range 2 {
		for _, l := range live {
			require.Equal(d, 3, l.found(d, d.Store), "%+v", l)
		}
		for _, l := range dead {
			require.Zero(d, l.found(d, d.Store), "%+v", l)
		}
		d.restart()
	}
}

func (d *depot) keptList() *kept.List { return (*assembly.Store)(d.Store).Kept().List() }

func (d *depot) applyRules() rocketstore.Expired {
	done, err := d.Expire(d.Context(), rocketstore.ExpireOptions{})
	require.NoError(d, err)
	return done
}

// sprinkle puts one line into each of some segments of the topic Busy.
func (d *depot) sprinkle(topic string, segments, size int) (lines []line) {
	for range segments {
		lines = append(lines, putLine(d, d.Store, topic, size))
		d.fill(1)
	}
	return lines
}

func (d *depot) dropBusy() {
	require.NoError(d, d.DeleteTopic(d.Context(), "Busy"))
	d.applyRules()
}

// requireBound checks the promise about the disk, for the files of the log.
func (d *depot) requireBound(live []line) {
	most, taken := int64(4*depotSegment), int64(0)
	for _, l := range live {
		most += 2 * (int64(l.Size) + 100)
	}
	entries, err := d.disk.ReadDir(layout.CommitLog)
	require.NoError(d, err)
	for _, e := range entries {
		info, err := e.Info()
		require.NoError(d, err)
		taken += info.Size()
	}
	require.LessOrEqual(d, taken, most)
}

func anHourForBusy(topic string) time.Duration {
	if topic == "Busy" {
		return time.Hour
	}
	return 0
}

func TestTheDiskFollowsTheLiveMessages(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		rules    rocketstore.Retention
		endRound func(d *depot)
	}{
		"a short topic":   {rocketstore.Retention{MaxAge: 30 * day, TopicAge: anHourForBusy}, func(*depot) { time.Sleep(2 * time.Hour) }},
		"a deleted topic": {rocketstore.Retention{}, func(d *depot) { require.NoError(d, d.DeleteTopic(d.Context(), "Busy")) }},
		"a trimmed topic": {rocketstore.Retention{}, func(d *depot) {
			q, _ := d.Queue("Busy", 0)
			require.NoError(d, d.Trim(d.Context(), "Busy", 0, q.Max))
		}},
		"an idle group": {rocketstore.Retention{MaxAge: time.Hour, Hours: rocketstore.EveryHour(), KeepUnconsumed: true}, func(d *depot) {
			d.SetConsumerOffset("Audit", "idle", 0, 0)
			time.Sleep(2 * time.Hour)
		}},
		"dead bytes under a limit": {rocketstore.Retention{MaxBytes: 8 * depotSegment}, func(d *depot) {
			require.NoError(d, d.DeleteTopic(d.Context(), "Busy"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c.rules.Every = time.Hour
			inDepot(t, func(o *rocketstore.Options) { o.Retention, o.HoldDelayed = c.rules, c.rules.MaxAge > 0 }, func(d *depot) {
				var lines []line
				for range 6 {
					lines = append(lines, d.sprinkle("Audit", 5, 150)...)
					c.endRound(d)
				}
				time.Sleep(time.Hour + time.Minute) // no call starts a pass
				d.requireBound(lines)
				require.Len(d, d.arrived("Audit"), len(lines))
				d.requireLines(lines, nil)
			})
		})
	}
}

func TestALimitTakesDeadBytesFirstAndThenTheOldestMessages(t *testing.T) {
	rules := rocketstore.Retention{MaxBytes: 8 * depotSegment, TopicAge: anHourForBusy, Every: 1000 * time.Hour}
	inDepot(t, func(o *rocketstore.Options) { o.Retention, o.HoldDelayed = rules, true }, func(d *depot) {
		d.SetConsumerOffset("Audit", "g", 0, 0)
		var lines []line
		for range 30 {
			lines = append(lines, d.sprinkle("Audit", 1, 150)...)
			time.Sleep(time.Hour + time.Minute)
		}
		d.requireLines(lines, nil)

		var later []line
		for range 9 * 16 {
			later = append(later, putLine(d, d.Store, "Audit", 4000))
		}
		time.Sleep(time.Second)
		q, _ := d.Queue("Audit", 0)
		require.Equal(d, q.Min, d.status("Audit", "g").Missed)
		require.True(d, d.keptList().IsEmpty())
		d.requireLines(later[3*16:], lines)
	})
}

func TestALogWithOneAgeNeverHasAKeptFile(t *testing.T) {
	rules := rocketstore.Retention{
		MaxAge: 5 * time.Minute, MaxBytes: 12 * depotSegment,
		OnDelete: func(names []string) { require.NotContains(t, names[0], "kept") },
	}
	inDepot(t, func(o *rocketstore.Options) { o.Retention = rules }, func(d *depot) {
		for round := range 40 {
			for at := range int64(200) { // mostly heads and trailers, which are dead at once
				require.NoError(d, d.commit(func(b *rocketstore.Batch) { b.Put(&message.Message{Topic: "T"}); b.SetOffset("T", "g", 0, at) }))
			}
			time.Sleep(time.Duration(round/20) * time.Minute)
			require.True(d, d.keptList().IsEmpty())
		}
		require.Positive(d, d.start())
	})
}

func TestKeptFilesShrinkWithTheirMessagesAndFinallyGo(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		lines := d.sprinkle("Audit", 24, 8000)
		d.dropBusy()
		whole := d.keptList().Bytes()
		require.Greater(d, len(d.keptList().Files), 1)

		require.NoError(d, d.Trim(d.Context(), "Audit", 0, 1))
		d.applyRules()
		require.Equal(d, whole, d.keptList().Bytes(), "a copy would write more than it frees")
		d.requireLines(lines[1:], lines[:1])

		require.NoError(d, d.Trim(d.Context(), "Audit", 0, 20))
		d.applyRules()
		require.Less(d, d.keptList().Bytes(), whole/3)
		d.fill(4)
		d.dropBusy() // the trims go with their segments
		d.requireLines(lines[20:], lines[:20])
		res, err := d.Get(d.Context(), rocketstore.GetRequest{Topic: "Audit", Offset: 3})
		require.NoError(d, err)
		require.Equal(d, []any{rocketstore.OffsetTooSmall, int64(20)}, []any{res.Status, res.Next})

		require.NoError(d, d.DeleteTopic(d.Context(), "Audit"))
		d.applyRules()
		entries, err := d.disk.ReadDir(layout.CommitLog)
		require.NoError(d, err)
		require.False(d, layout.IsKept(layout.CommitLog+"/"+entries[len(entries)-1].Name()), "RocketMQ can open the store again")
		require.EqualValues(d, 24, putLine(d, d.Store, "Audit", 10).QueueOffset)
	})
}

func TestKeptMessagesAgeOneByOne(t *testing.T) {
	rules := rocketstore.Retention{MaxAge: 10 * time.Hour, Hours: rocketstore.EveryHour(), Every: 10 * time.Minute}
	inDepot(t, func(o *rocketstore.Options) { o.Retention, o.HoldDelayed = rules, true }, func(d *depot) {
		d.SetConsumerOffset("Audit", "g", 0, 1)
		var lines []line
		for range 8 {
			lines = append(lines, d.sprinkle("Audit", 1, 10)...)
			time.Sleep(time.Hour)
		}
		d.dropBusy()
		require.Len(d, d.keptList().Files, 1)
		at, err := d.OffsetAt(d.Context(), "Audit", 0, time.Now().Add(-330*time.Minute).UnixMilli())
		require.NoError(d, err)
		require.EqualValues(d, 3, at)
		time.Sleep(270 * time.Minute)
		require.EqualValues(d, 2, d.status("Audit", "g").Missed)
		d.requireLines(lines[3:], lines[:3])
	})
}

func TestADryRunForeseesAPass(t *testing.T) {
	inDepot(t, func(o *rocketstore.Options) { o.Retention.Every = time.Hour }, func(d *depot) {
		d.sprinkle("Audit", 6, 8000)
		d.dropBusy()
		d.sprinkle("Other", 6, 10)
		require.NoError(d, d.DeleteTopic(d.Context(), "Busy"))
		require.NoError(d, d.DeleteTopic(d.Context(), "Audit"))
		foreseen, err := d.Expire(d.Context(), rocketstore.ExpireOptions{DryRun: true})
		require.NoError(d, err)
		done := d.applyRules()
		require.ElementsMatch(d, foreseen.Files, done.Files)
		foreseen.Files = done.Files
		require.Equal(d, foreseen, done)
	})
}

func TestAQueueThatHasLostItsFilesContinuesAfterItsKeptMessages(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.fill("Audit", 0, 3)
		s.fill("Busy", 0, 60)
		require.NoError(t, s.DeleteTopic(t.Context(), "Busy"))
		pass(2 * time.Second)
		require.Positive(t, s.logStart())
		s.offline(func() { s.removeAll(layout.Queues, layout.Ends, layout.Ends+layout.Backup) })
		require.EqualValues(t, 3, s.fill("Audit", 0, 1)[0].QueueOffset)
		s.eachOpening(func() { require.Len(t, bodies(t, s.Store, "Audit", 0), 4) })
	})
}

func TestALightQueueAndACompactedTopicUseKeptMessages(t *testing.T) {
	inDepot(t, func(o *rocketstore.Options) { o.Dialect = "5.3" }, func(d *depot) {
		const room = "%LMQ%$T$room"
		d.put(inLight("hello", room))
		d.put(msg("Prices", 0, "old", "tag", "key"))
		d.put(msg("Prices", 0, "new", "tag", "key"))
		d.fill(4)
		d.dropBusy()
		require.Positive(d, d.start())
		require.Equal(d, []string{"hello"}, d.arrived(room))
		require.NoError(d, d.SetCompacted("Prices"))
		for range 2 {
			r, ok, err := d.Last(d.Context(), "Prices", 0, "key")
			require.NoError(d, err)
			require.Equal(d, []any{true, "new"}, []any{ok, string(r.Body)})
			d.fill(4)
			d.dropBusy()
			d.restart()
		}
	})
}

func TestADamagedOrMissingKeptFileIsALoss(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		lines := d.sprinkle("Audit", 6, 100)
		d.dropBusy()
		name := d.keptList().Files[0].Name()
		flipBit(d.T, d.disk, name, 120)
		_, err := d.Message(d.Context(), "Audit", 0, 0)
		require.ErrorIs(d, err, rocketstore.ErrCorrupt)
		require.ErrorContains(d, err, name)
		_, _, err = d.Lookup(lines[0].MessageID())
		require.ErrorIs(d, err, rocketstore.ErrCorrupt)

		lines = append(lines, d.sprinkle("Audit", 6, 100)...)
		d.dropBusy()
		d.requireBound(lines) // the small file would have joined the next one
		flipBit(d.T, d.disk, name, 120)
		d.requireLines(lines, nil)

		require.NoError(d, d.disk.Rename(name, "aside"))
		d.restart()
		require.Equal(d, []string{kinds.Missing, name}, []string{d.Report().Warnings[0].Kind, d.Report().Warnings[0].File})
		_, err = d.Get(d.Context(), rocketstore.GetRequest{Topic: "Audit"})
		require.ErrorIs(d, err, rocketstore.ErrCorrupt)
		d.fill(4)
		d.dropBusy()
		require.NoError(d, d.disk.Rename("aside", name))
		d.requireLines(lines, nil)

		require.NoError(d, d.Close(d.Context()))
		require.NoError(d, d.disk.Remove(layout.KeptList))
		_, err = rocketstore.Open("", &d.opts)
		require.ErrorContains(d, err, "the list is missing")
	})
}

func TestAPassKeepsTheRecordOfADamagedUnitAndTheBytesOfADamagedRecord(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		lines := d.sprinkle("Audit", 6, 100)
		units, err := d.disk.OpenFile("consumequeue/Audit/0/"+mappedfile.SegmentName(0), os.O_RDWR, 0)
		require.NoError(d, err)
		_, err = units.WriteAt(consumequeue.Unit{PhysicalOffset: 1 << 40, Size: 200}.AppendTo(nil), 3*consumequeue.UnitSize)
		require.NoError(d, err)
		require.NoError(d, units.Close())
		damaged := lines[1].PhysicalOffset
		flipBit(d.T, d.disk, layout.CommitLog+"/"+mappedfile.SegmentName(damaged-damaged%depotSegment), damaged%depotSegment+100)
		d.dropBusy()
		require.Greater(d, d.start(), lines[4].PhysicalOffset)
		_, err = d.Message(d.Context(), "Audit", 0, 1)
		require.ErrorIs(d, err, rocketstore.ErrCorrupt)
		d.requireLines(append(lines[:1], lines[2:]...), nil)
	})
}

// The readers of the writer, and a store that only reads, must never take a message that a pass copies for a deleted one.
func TestReadersMissNothingDuringPasses(t *testing.T) {
	dir, o := t.TempDir(), &rocketstore.Options{SegmentSize: depotSegment, QueueSegmentSize: 200, Sync: rocketstore.SyncInterval}
	o.Retention.Interval = 1
	s := open(t, dir, o)
	var lines atomic.Pointer[[]line]
	lines.Store(&[]line{putLine(t, s, "Audit", 10)})
	var stop atomic.Bool
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop.Store(true)
	readers.Go(func() {
		for !stop.Load() {
			all := *lines.Load()
			if l := all[len(all)-1]; l.found(t, s) != 3 || len(bodies(t, s, "Audit", 0)) < len(all) {
				t.Errorf("%+v or an earlier line is not found", l)
				return
			}
		}
	})
	var early *rocketstore.Store
	for round := range 30 {
		all := *lines.Load()
		for range 4 {
			all = append(all, putLine(t, s, "Audit", 10))
			putLine(t, s, "Busy", depotSegment-2000)
		}
		lines.Store(&all)
		require.NoError(t, s.DeleteTopic(t.Context(), "Busy"))
		_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{})
		require.NoError(t, err)
		if round == 0 {
			early = open(t, dir, &rocketstore.Options{ReadOnly: true})
		}
	}
	require.Equal(t, 3, (*lines.Load())[0].found(t, early), "its first file is gone")
	require.NoError(t, early.Close(t.Context()))
}

func TestReadingKeptMessagesAllocatesNothing(t *testing.T) {
	longtest.SkipUnderRace(t)
	s := open(t, t.TempDir(), &rocketstore.Options{SegmentSize: depotSegment, Sync: rocketstore.SyncInterval})
	for range 64 {
		putLine(t, s, "Audit", 100)
		putLine(t, s, "Busy", 8000)
	}
	require.NoError(t, s.DeleteTopic(t.Context(), "Busy"))
	_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{})
	require.NoError(t, err)
	require.True(t, (*assembly.Store)(s).KeptAt((*assembly.Store)(s).Queues().Lookup("Audit", 0), 31))
	allocs := testing.AllocsPerRun(100, func() {
		res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "Audit"})
		if err != nil || len(res.Records) != 32 || !strings.HasPrefix(string(res.Records[0].Topic), "Audit") {
			t.Error(res.Status, err)
		}
		res.Release()
	})
	require.LessOrEqual(t, allocs, 1.0)
}

func TestARedrivenLetterStaysEndedOnceKeptFilesAreForbidden(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.put(&message.Message{Topic: "Jobs"})
		d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
			require.NoError(d, receive()[0].Reject(d.Context()))
		})
		d.fill(4)
		d.dropBusy()
		require.NoError(d, d.SetRetention(d.Context(), rocketstore.Retention{NoKeptFiles: true}))
		for _, want := range []int64{1, 0} {
			n, err := d.ConsumerGroup("g").Redrive(d.Context(), "Jobs")
			require.NoError(d, err)
			require.Equal(d, want, n)
			d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) { d.finishAll(receive, 1, d.ack) })
			_, end := d.Bounds()
			d.fill(4)
			d.dropBusy()
			require.Greater(d, d.start(), end)
			d.restart()
		}
	})
}
