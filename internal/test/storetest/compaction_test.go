package storetest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// prices is a store with the compacted topic Prices, and the values that it must have.
type prices struct {
	*batcher
	want map[string]string
	puts int
}

func smallCompaction(o *rocketstore.Options) {
	o.Compaction = rocketstore.Compaction{SegmentSize: 3400, QueueSegmentSize: 560}
}

func newPrices(t *testing.T, changes ...func(*rocketstore.Options)) *prices {
	p := &prices{batcher: newBatcher(t, append([]func(*rocketstore.Options){smallCompaction}, changes...)...), want: map[string]string{}}
	require.NoError(t, p.SetCompacted("Prices"))
	return p
}

func (p *prices) set(key, value string) rocketstore.PutResult {
	p.clock.Add(1)
	res, err := p.Put(p.t.Context(), msg("Prices", 0, value, "tag"+key, key))
	require.NoError(p.t, err)
	p.want[key] = value
	return res
}

// update makes n puts to seven keys. Every fifth one is a deletion.
func (p *prices) update(n int) {
	for range n {
		p.puts++
		p.set("k"+strconv.Itoa(p.puts%7), strings.Repeat(strconv.Itoa(p.puts), p.puts%5))
	}
}

// pushOut puts other messages until no price lies in the last segment.
func (p *prices) pushOut() {
	for range 5 {
		_, err := p.Put(p.t.Context(), msg("Other", 0, strings.Repeat("x", int(p.opts.SegmentSize/4)), "", ""))
		require.NoError(p.t, err)
	}
}

func (p *prices) expireAll() {
	p.pushOut()
	_, err := p.Expire(p.t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(p.t, err)
}

func (p *prices) compact() { require.NoError(p.t, p.Compact(p.t.Context(), "Prices")) }

// check compares a replay of the queue, and Last, with the model. It returns the queue offsets.
func (p *prices) check() (offsets []int64) {
	p.t.Helper()
	got := map[string]string{}
	for r, err := range p.Messages("Prices", 0, 0) {
		require.NoError(p.t, err)
		got[string(compactlog.Key(&r))], offsets = string(r.Body), append(offsets, r.QueueOffset)
	}
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(got)), maps.Keys(p.want)) {
		r, ok, err := p.Last(p.t.Context(), "Prices", 0, key)
		require.NoError(p.t, err)
		require.Equal(p.t, []any{p.want[key], p.want[key], p.want[key] != ""}, []any{got[key], string(r.Body), ok}, key)
	}
	return offsets
}

func TestEveryReaderGetsTheLastValuesAfterTheLogHasExpired(t *testing.T) {
	p, ctx := newPrices(t), t.Context()
	p.update(3)
	old := p.set("old key", "kept")
	p.update(60)
	require.Len(t, p.check(), 64)
	p.compact()
	p.expireAll()
	p.update(1)
	for range 2 {
		want := []int64{3, 57, 58, 59, 61, 62, 63, 64}
		require.Equal(t, want, p.check())
		info, _ := p.Queue("Prices", 0)
		require.EqualValues(t, 3, info.Min)
		at, err := p.OffsetAt(ctx, "Prices", 0, old.StoreTimestamp+1)
		require.NoError(t, err)
		require.EqualValues(t, 57, at)

		polled, err := p.Poll(ctx, []rocketstore.GetRequest{{Topic: "Prices"}})
		require.NoError(t, err)
		require.NoError(t, polled[0].Err)
		require.Equal(t, want, polled[0].Offsets)
		require.Contains(t, string(polled[0].Raw(0)), "kept")
		polled[0].Release()
		res, err := p.Get(ctx, rocketstore.GetRequest{Topic: "Prices", Filter: func(code int64) bool { return code == message.TagsCode("tagk1") }})
		require.NoError(t, err)
		require.Equal(t, []int64{57, 64}, res.Offsets)
		res.Release()
		_, err = p.Message(ctx, "Prices", 0, 4)
		require.ErrorIs(t, err, rocketstore.ErrNotFound)

		p.SetConsumerOffset("Prices", "G", 0, 1)
		for _, err := range p.Cursor("Prices", "G", 0).Messages() {
			require.NoError(t, err)
		}
		for r, err := range p.Tail(ctx, "Prices", 0, 0) {
			require.NoError(t, err)
			require.Equal(t, want[0], r.QueueOffset)
			if want = want[1:]; len(want) == 0 {
				break
			}
		}
		p.kill()
	}
}

func TestRoundsRunByThemselvesEvenIfNothingRemains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPrices(t, func(o *rocketstore.Options) { o.Compaction.Every, o.Compaction.KeepDeletions = 3*time.Second, -1 })
		for i := range 11 {
			p.set(strconv.Itoa(i), "x")
			p.set(strconv.Itoa(i), "")
		}
		p.set("newest", "1")
		p.set("newest", "2")
		time.Sleep(4 * time.Second)
		require.Equal(t, []int64{22, 23}, p.check())
	})
}

func TestWhatCannotBeCompactedIsRefused(t *testing.T) {
	p, ctx := newPrices(t), t.Context()
	_, err := p.Put(ctx, msg("Prices", 0, strings.Repeat("x", 3300), "tag", "k"))
	require.ErrorIs(t, err, rocketstore.ErrMessageIllegal)
	_, err = workqueue.Open(p.Store, "Prices", "G", nil)
	require.ErrorContains(t, err, "a compacted topic cannot hold jobs")
	require.ErrorContains(t, p.SetCompacted("%RETRY%G"), "belongs to the store or to a group")

	for _, key := range []string{"", "k"} {
		_, err = p.Put(ctx, msg("Plain", 5, "x", "tag", key))
		require.NoError(t, err)
	}
	_, _, err = p.Last(ctx, "Plain", 5, "k")
	require.ErrorContains(t, err, "call SetCompacted first")
	require.ErrorContains(t, p.SetCompacted("Plain"), "queue 5, offset 0: want a key")
	require.NoError(t, p.Trim(ctx, "Plain", 5, 1))
	require.NoError(t, p.SetCompacted("Plain"))
	p.expireAll()
	p.kill()
	require.Equal(t, []string{"x"}, bodies(t, p.Store, "Plain", 5))
	require.Contains(t, string(fileBytes(t, p.disk, "config/topics.json")), `"readQueueNums":6`)

	require.NoError(t, p.Close(ctx))
	p.opts.Compaction.SegmentSize *= 2
	_, err = rocketstore.Open("", p.opts)
	require.ErrorContains(t, err, "its files have 3312 and 552 bytes")
}

func TestRemovalsFromACompactedTopicOutliveTheirRecords(t *testing.T) {
	p, ctx := newPrices(t), t.Context()
	p.set("trimmed", "x")
	p.update(30)
	p.expireAll()
	require.NoError(t, p.Trim(ctx, "Prices", 0, 15))
	p.want["trimmed"] = ""
	for _, step := range []func(){func() {}, p.kill, p.expireAll, p.kill} {
		step()
		require.EqualValues(t, 15, p.check()[0])
	}

	p.compact()
	require.NoError(t, p.DeleteTopic(ctx, "Prices"))
	files, err := diskContents(p.disk)
	require.NoError(t, err)
	for name, content := range files {
		if strings.HasPrefix(name, compactlog.Root) || name == "config/topics.json" {
			require.NotContains(t, name+content, "Prices")
		}
	}
	require.NoError(t, p.SetCompacted("Prices"))
	clear(p.want)
	p.set("new", "x")
	for _, step := range []func(){p.expireAll, p.kill} {
		step()
		require.Equal(t, []int64{31}, p.check())
	}
}

func TestACutBringsEarlierValuesBackOrIsRefused(t *testing.T) {
	p, ctx := newPrices(t), t.Context()
	for _, expired := range []bool{false, true} {
		p.update(30)
		if expired {
			p.expireAll()
		}
		for _, step := range []func(){p.kill, p.compact} {
			want := maps.Clone(p.want)
			_, end := p.Bounds()
			p.update(20)
			step()
			compacted := p.check()[0] > 0
			err := p.Truncate(ctx, end)
			if expired && compacted {
				require.ErrorContains(t, err, "those that it dropped have expired")
			} else {
				require.NoError(t, err)
				p.want = want
			}
			p.check()
			p.update(2)
			p.kill()
			p.check()
		}
	}
}

func TestRetentionWaitsForTheCopies(t *testing.T) {
	var disk *crashfs.FS
	p := newPrices(t, func(o *rocketstore.Options) { disk = crashfs.New(o.FS); o.FS = disk })
	disk.Fail(crashfs.OpWrite, compactlog.LogRoot+"/*/*/*", syscall.ENOSPC)
	p.update(20)
	p.pushOut()
	done, err := p.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Force: true})
	require.ErrorContains(t, err, "old segments stay until their messages are copied")
	require.Empty(t, done.Files)
	require.Len(t, p.check(), 20)
	disk.Fail(crashfs.OpWrite, compactlog.LogRoot+"/*/*/*", nil)
	p.expireAll()
	p.opts.FS = disk.Image(0)
	p.kill()
	require.Subset(t, p.check(), []int64{13, 14, 15, 16, 17, 18, 19}) // retention may have started a round, which keeps the last of each key
}

func TestNoPowerCutDuringCompactionLosesAValue(t *testing.T) {
	p, ctx := newPrices(t), t.Context()
	p.set("old", "x")
	p.update(14)
	p.expireAll()
	require.NoError(t, p.Close(ctx))
	start, want, puts := crashfs.New(p.disk).Snapshot(), maps.Clone(p.want), p.puts
	for step, done := 0, false; !done; step += longtest.Size(7, 1) {
		disk := crashfs.New(start.Image(1))
		p.opts.FS, p.want, p.puts = disk, maps.Clone(want), puts
		p.kill()
		p.update(9)
		p.pushOut()
		require.NoError(t, p.Sync())
		_, _ = p.Queue("Prices", 0)
		disk.CrashAfter(disk.Steps() + step)
		if p.Compact(ctx, "Prices") == nil {
			_, err := p.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: 1})
			done = err == nil
		}
		_ = p.Abandon()
		for _, seed := range []uint64{1, uint64(2 + step)} {
			p.opts.FS = disk.Image(seed)
			p.kill()
			p.compact()
			p.check()
		}
		require.Less(t, step, 1000)
	}
}

func TestPutsAndReadsGoOnDuringRounds(t *testing.T) {
	p := newPrices(t)
	p.set("old", "x")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var others sync.WaitGroup
	var errs [3]error
	for i, step := range []func() error{
		func() error { return p.Compact(t.Context(), "Prices") },
		func() error { _, err := p.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1}); return err },
		func() error {
			if _, ok, err := p.Last(t.Context(), "Prices", 0, "old"); !ok {
				return fmt.Errorf("a key is lost: %w", err)
			}
			return nil
		},
	} {
		others.Go(func() {
			for ; ctx.Err() == nil && errs[i] == nil; time.Sleep(time.Microsecond) {
				errs[i] = step()
			}
		})
	}
	for range 300 {
		p.update(4)
		p.set("old", "x")
		p.check()
	}
	cancel()
	others.Wait()
	require.Zero(t, errs)
}

func TestALoopThatARoundOvertakesSeesAWholeState(t *testing.T) {
	p, got := newPrices(t), map[string]string{}
	p.set("deleted", "x")
	p.set("moved", "1")
	for r, err := range p.Messages("Prices", 0, 0) {
		require.NoError(t, err)
		got[string(compactlog.Key(&r))] = string(r.Body)
		if r.QueueOffset == 0 {
			p.set("deleted", "")
			p.set("moved", "2")
			p.compact()
		}
	}
	require.Equal(t, p.want, got)
}

func TestALoopForgetsWhatItHasReadAheadOfATrimOrACut(t *testing.T) {
	p, ctx, got := newPrices(t), t.Context(), ""
	var last rocketstore.PutResult
	for _, value := range []string{"a", "trimmed", "b", "c", "cut"} {
		last = p.set("k", value)
	}
	for r, err := range p.Tail(ctx, "Prices", 0, 0) {
		got += string(r.Body)
		if err != nil {
			require.ErrorContains(t, err, "before the start")
		} else if got == "a" {
			require.NoError(t, p.Trim(ctx, "Prices", 0, 2))
		} else if got == "ab" {
			require.NoError(t, p.Truncate(ctx, last.PhysicalOffset))
			p.set("k", "d")
		} else if r.QueueOffset == 4 {
			break
		}
	}
	require.Equal(t, "abcd", got)
}
