package storetest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/tool/erase"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestTimersOfACompactedTopicArriveOrAreRecalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPrices(t, func(o *rocketstore.Options) { o.Now, o.HoldDelayed = nil, false })
		for _, properties := range []message.Properties{"KEYS\x01a\x02", "KEYS\x01b\x02UNIQ_KEY\x01U\x02", "TIMER_DEL_UNIQKEY\x01Prices+U\x02"} {
			m := &message.Message{Topic: "Prices", Body: []byte("1"), Properties: properties}
			m.SetDeliverAt(time.Now().Add(2 * time.Second))
			_, err := p.Put(t.Context(), m)
			require.NoError(t, err)
		}
		time.Sleep(4 * time.Second)
		p.want["a"] = "1"
		p.check()
	})
}

func TestATrimOfReplacedValuesHoldsAfterACut(t *testing.T) {
	p := newPrices(t)
	p.set("a", "1")
	p.set("a", "2")
	p.compact()
	require.NoError(t, p.Trim(t.Context(), "Prices", 0, 1))
	cut := p.set("b", "")
	p.compact()
	require.NoError(t, p.Truncate(t.Context(), cut.PhysicalOffset))
	require.Equal(t, []int64{1}, p.check())
}

func TestATrimHoldsIfItsQueueIsLostAfterAKill(t *testing.T) {
	p := newPrices(t, func(o *rocketstore.Options) { o.Retention.KeepQueues = true })
	p.set("trimmed", "1")
	p.set("kept", "2")
	p.expireAll()
	require.NoError(t, p.Trim(t.Context(), "Prices", 0, 1))
	p.want["trimmed"] = ""
	require.NoError(t, p.Abandon())
	require.NoError(t, p.disk.Remove("consumequeue/Prices/0/00000000000000000000"))
	require.NoError(t, p.disk.Remove("consumequeue/Prices/0"))
	p.kill()
	require.Equal(t, []int64{1}, p.check())
}

// Only the trim still shows which queue offsets were given out. It would hide new messages that got them again.
func TestALostQueueContinuesAfterItsTrim(t *testing.T) {
	p := newPrices(t)
	p.set("trimmed", "1")
	p.set("trimmed", "2")
	p.expireAll()
	require.NoError(t, p.Trim(t.Context(), "Prices", 0, 2))
	p.want["trimmed"] = ""
	p.SetConsumerOffset("Prices", "G", 0, 1)
	require.NoError(t, p.Close(t.Context()))
	require.NoError(t, safefile.RemoveAll(p.disk, "consumequeue/Prices"))
	p.kill() // the group brings the queue back, with an end of 1
	p.kill()
	p.set("new", "3")
	require.Equal(t, []int64{2}, p.check())
}

// The replay stops after the queue's first file. Its last unit is then newer than the only copy, as if the queue had begun again.
func TestAPostponedReplayLeavesTheCopiesOfALostQueue(t *testing.T) {
	p := newPrices(t)
	perFile := p.opts.QueueSegmentSize / consumequeue.UnitSize
	for range perFile {
		p.set("a", "old")
	}
	p.clock.Add(-time.Hour.Milliseconds())
	p.set("a", "new")
	p.checkPostponedRebuild(p.opts.QueueSegmentSize)
}

// Without units, the queue looks as if the deletion had followed its last message.
func TestAPostponedReplayLeavesTheCopiesOfARecreatedTopic(t *testing.T) {
	p := newPrices(t)
	p.set("a", "deleted")
	require.NoError(t, p.DeleteTopic(t.Context(), "Prices"))
	require.NoError(t, p.SetCompacted("Prices"))
	p.set("a", "new")
	p.checkPostponedRebuild(0)
}

// checkPostponedRebuild loses the queue, and opens the store without room for the queue's file that begins at a byte.
func (p *prices) checkPostponedRebuild(start int64) {
	t := p.t
	p.compact()
	require.NoError(t, p.Close(t.Context()))
	require.NoError(t, safefile.RemoveAll(p.disk, "consumequeue/Prices"))

	o, disk := *p.opts, crashfs.New(p.disk)
	o.FS = disk
	file := mappedfile.SegmentName(start)
	disk.Fail(crashfs.OpCreate, "*.Prices.0."+file, syscall.ENOSPC)
	disk.Fail(crashfs.OpCreate, "consumequeue/Prices/0/"+file, syscall.ENOSPC)
	s, err := rocketstore.Open("", &o)
	require.NoError(t, err)
	defer func() { _ = s.Abandon() }()
	require.Zero(t, s.Report().Dispatched, "the replay is postponed")
	require.Empty(t, textOfWarnings(s, kinds.Compaction))
}

func TestAnErasedCopyLosesTheChecksumOfItsText(t *testing.T) {
	p, ctx := newPrices(t, func(o *rocketstore.Options) { o.RecordCRC = true }), t.Context()
	p.pushOut()
	p.update(2)
	res := p.set("a\x00", "secret")
	p.update(2)
	require.NoError(t, p.Close(ctx))
	plan, err := erase.Prepare(ctx, p.disk, erase.Options{Match: func(r *commitlog.Record) bool { return string(r.Body) == "secret" }})
	require.NoError(t, err)
	require.NoError(t, plan.Apply(ctx))
	p.kill()
	original, err := (*assembly.Store)(p.Store).RawAt(res.PhysicalOffset)
	require.NoError(t, err)
	copied, err := p.Message(ctx, "Prices", 0, res.QueueOffset)
	require.NoError(t, err)
	copied.PhysicalOffset = res.PhysicalOffset
	require.Equal(t, original, copied.AppendTo(nil))
}

func newFailingPrices(t *testing.T) (p *prices, disk *crashfs.FS) {
	p = newPrices(t, func(o *rocketstore.Options) { disk = crashfs.New(o.FS); o.FS = disk })
	return p, disk
}

func TestAnInterruptedRemovalLeavesNoPosition(t *testing.T) {
	p, disk := newFailingPrices(t)
	p.update(3)
	p.compact()
	disk.Fail(crashfs.OpWrite, compactlog.PositionFile+".tmp", syscall.EIO)
	require.Error(t, p.DeleteTopic(t.Context(), "Prices"))
	p.opts.FS = disk.Image(0)
	p.kill()
	require.NotContains(t, string(fileBytes(t, p.opts.FS, compactlog.PositionFile)), "Prices")
}

func TestAnInterruptedDeletionLeavesNoPositionOfLostMessages(t *testing.T) {
	p, disk := newFailingPrices(t)
	p.set("a", "1")
	lost := p.set("b", "2")
	p.compact()
	p.loseOriginals(lost.PhysicalOffset)
	disk.Fail(crashfs.OpWrite, compactlog.PositionFile+".tmp", syscall.EIO)
	require.Error(t, p.DeleteTopic(t.Context(), "Prices"))
	p.opts.FS = disk.Image(0)
	p.kill()
	require.NotContains(t, string(fileBytes(t, p.opts.FS, compactlog.PositionFile)), "Prices")
}

func TestThePositionOfTrimmedMessagesIsNotALoss(t *testing.T) {
	dir := golden.TempDir(t)
	disk, err := storedir.Place{Dir: dir}.OpenFS(false)
	require.NoError(t, err)
	defer disk.(io.Closer).Close()
	p := newPrices(t, func(o *rocketstore.Options) { o.FS = disk })
	p.update(3)
	p.compact()
	require.NoError(t, disk.MkdirAll(compactlog.PositionFile+".tmp/in the way", 0o750))
	require.NoError(t, p.Trim(t.Context(), "Prices", 0, 3))
	require.NoError(t, p.Close(t.Context()))
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for f, err := range check.Run(t.Context(), d, check.Options{}) {
		require.NoError(t, err)
		require.NotEqual(t, finding.Error, f.Severity, "%v", f)
	}
}

func TestAQueueFileThatFoundNoRoomAtOpeningIsWrittenLater(t *testing.T) {
	const name, temporary = compactlog.UnitRoot + "/Prices/0/00000000000000000000", compactlog.OwnRoot + "/Prices/0/new/file"
	for _, puts := range []int{3, 30} { // the newest file, and a full one
		p, disk := newFailingPrices(t)
		p.update(puts)
		require.NoError(t, p.Close(t.Context()))
		want := fileBytes(t, disk, name)
		require.NoError(t, disk.Remove(name))
		disk.Fail(crashfs.OpWrite, temporary, syscall.ENOSPC)
		p.kill()
		p.check()
		disk.Fail(crashfs.OpWrite, temporary, nil)
		require.NoError(t, p.Close(t.Context()))
		require.Equal(t, want, fileBytes(t, disk.Image(0), name))
	}
}

func TestAUnitFromATornCopyGetsItsTagBack(t *testing.T) {
	const file = "/Prices/0/00000000000000000000"
	p := newPrices(t)
	p.update(3)
	require.NoError(t, p.Close(t.Context()))
	want := fileBytes(t, p.disk, compactlog.UnitRoot+file)
	require.NoError(t, p.disk.Remove(compactlog.UnitRoot+file))
	f, err := p.disk.OpenFile(compactlog.LogRoot+file, os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(make([]byte, 4), int64(bytes.Index(fileBytes(t, p.disk, compactlog.LogRoot+file), []byte("tagk2"))))
	require.NoError(t, errors.Join(err, f.Close()))
	p.kill()
	p.check()
	require.Equal(t, want, fileBytes(t, p.disk, compactlog.UnitRoot+file))
}

// No CRC covers properties. Only the commit log shows that a copy is torn there, even if no unit leads to the original yet.
func TestATornCopyIsMendedAlthoughAFullDiskPostponesTheReplay(t *testing.T) {
	const file, queue = "/Prices/0/00000000000000000000", "consumequeue/Prices/0"
	p := newPrices(t)
	p.update(3)
	require.NoError(t, p.Close(t.Context()))
	want := fileBytes(t, p.disk, compactlog.LogRoot+file)
	f, err := p.disk.OpenFile(compactlog.LogRoot+file, os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(make([]byte, 4), int64(bytes.Index(want, []byte("tagk2"))))
	require.NoError(t, errors.Join(err, f.Close(), p.disk.Remove("consumequeue"+file), p.disk.Remove(queue)))
	require.NoError(t, errors.Join(p.disk.Remove(derive.CheckpointFile), recovery.MarkOpen(p.disk, dialect.V49(), 0o640)))

	disk, o := crashfs.New(p.disk), *p.opts
	disk.Fail(crashfs.OpMkdir, queue, syscall.ENOSPC)
	o.FS = disk
	s := open(t, "", &o)
	require.Positive(t, s.Stats().Undispatched)
	r, err := s.Message(t.Context(), "Prices", 0, 1)
	require.NoError(t, err)
	require.Equal(t, "tagk2", string(message.Lookup(r.Properties, message.PropertyTags)))
	require.Equal(t, want, fileBytes(t, disk, compactlog.LogRoot+file))
	require.NoError(t, s.Abandon())
}

// failSwap makes a round fail after it has replaced its files. The log's memory then still describes the old ones.
func (p *prices) failSwap() {
	var armed atomic.Bool
	p.opts.FS = faultfs.On(p.opts.FS, faultfs.Rename, func(c faultfs.Call) error {
		if c.NewName == compactlog.PositionFile && armed.Swap(false) {
			return syscall.EIO
		}
		return c.Do()
	})
	p.kill()
	armed.Store(true)
	require.ErrorIs(p.t, p.Compact(p.t.Context(), "Prices"), syscall.EIO)
}

func TestTheRoundAfterAFailedOneKeepsAllValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPrices(t, func(o *rocketstore.Options) { o.Compaction.Every = 100 * time.Millisecond })
		for i := range 32 {
			p.set(strconv.Itoa(max(i, 5)), "x")
		}
		p.failSwap()
		time.Sleep(time.Second)
		p.check()
	})
}

func TestACutAfterAFailedRoundBringsBackTheEarlierValue(t *testing.T) {
	p := newPrices(t)
	p.set("a", "1")
	p.set("b", "1")
	cut := p.set("a", "2")
	p.failSwap()
	require.NoError(t, p.Truncate(t.Context(), cut.PhysicalOffset))
	p.want["a"] = "1"
	p.check()
}

func TestAnyCallOfARoundMayFailWhileTheStoreRunsOn(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	for name, next := range map[string]func(p *prices, last rocketstore.PutResult){
		"round": func(*prices, rocketstore.PutResult) {},
		"puts":  func(p *prices, _ rocketstore.PutResult) { p.update(12); p.expireAll(); p.compact() },
		"trim": func(p *prices, _ rocketstore.PutResult) {
			require.NoError(p.t, p.Trim(p.t.Context(), "Prices", 0, 7))
			p.want["5"], p.want["6"] = "", ""
		},
		"cut": func(p *prices, last rocketstore.PutResult) {
			require.NoError(p.t, p.Truncate(p.t.Context(), last.PhysicalOffset))
			p.want["9"] = "x"
		},
	} {
		for n, reached := int64(1), true; reached; n++ {
			reached = false
			synctest.Test(t, func(t *testing.T) {
				var left atomic.Int64
				p := newPrices(t, func(o *rocketstore.Options) {
					o.Compaction.Every = 100 * time.Millisecond
					o.FS = faultfs.Wrap(o.FS, func(c faultfs.Call) error {
						if strings.HasPrefix(c.Name, "compaction") && c.Op != faultfs.Close && left.Add(-1) == 0 {
							t.Logf("%s after call %d: %s %s", name, n, c.Op, c.Name)
							return syscall.EIO
						}
						return c.Do()
					})
				})
				for i := range 31 {
					p.set(strconv.Itoa(max(i, 5)), "x")
				}
				last := p.set("9", "y")
				left.Store(n)
				_ = p.Compact(t.Context(), "Prices") // not each failure reaches the caller
				reached = left.Swap(0) <= 0
				next(p, last)
				time.Sleep(time.Second)
				p.check()
				p.kill()
				p.check()
			})
		}
	}
}

func TestAPowerCutAfterARoundDoesNotBlockAnUndo(t *testing.T) {
	p, disk := newFailingPrices(t)
	p.update(3)
	p.compact()
	cut := p.set("a", "1")
	require.NoError(t, p.Close(t.Context()))
	fix, err := repair.Open(disk)
	require.NoError(t, err)
	_, err = fix.Cut(t.Context(), cut.PhysicalOffset)
	require.NoError(t, errors.Join(err, fix.Close()))
	fix, err = repair.Open(disk.Image(0))
	require.NoError(t, err)
	_, err = fix.Undo()
	require.NoError(t, errors.Join(err, fix.Close()))
}

func TestSetCompactedHoldsAfterAFailedDeletion(t *testing.T) {
	p, disk := newFailingPrices(t)
	require.NoError(t, p.SetCompacted("Rates"))
	var failed atomic.Bool
	p.opts.FS = faultfs.On(disk, faultfs.Rename, func(c faultfs.Call) error {
		if err := c.Do(); err != nil || c.NewName != "config/topics.json" || failed.Swap(true) {
			return err
		}
		return syscall.EIO // the file is replaced, as after a failed sync of the folder
	})
	p.kill()
	require.ErrorIs(t, p.DeleteTopic(t.Context(), "Prices"), syscall.EIO)
	require.NoError(t, p.SetCompacted("Prices"))
	p.opts.FS = disk
	p.kill()
	p.update(1)
	p.check()
}

// loseOriginals cuts the commit log of the closed store, and leaves the copies, as earlier releases did.
func (p *prices) loseOriginals(from int64) {
	require.NoError(p.t, p.Close(p.t.Context()))
	fix, err := repair.Open(faultfs.On(p.opts.FS, faultfs.ReadDir, func(c faultfs.Call) error {
		if strings.HasPrefix(c.Name, "compaction") {
			return fs.ErrNotExist
		}
		return c.Do()
	}))
	require.NoError(p.t, err)
	_, err = fix.Cut(p.t.Context(), from)
	require.NoError(p.t, errors.Join(err, fix.Close()))
	p.kill()
}

func TestACutSavesTheOnlyCopyOfAMessage(t *testing.T) {
	p := newPrices(t)
	p.update(2)
	p.loseOriginals(p.set("a", "only copy").PhysicalOffset)
	_, end := p.Bounds()
	require.NoError(t, p.Trim(t.Context(), "Prices", 0, 1))
	require.NoError(t, p.Truncate(t.Context(), end))
	require.Contains(t, string(fileBytes(t, p.disk, fmt.Sprint("lost+found/compacted.Prices.0.0.", p.clock.Load()))), "only copy")
}

func TestACutOfATrimKeepsTheCopiesOfExpiredMessages(t *testing.T) {
	p := newPrices(t)
	p.set("trimmed", "x")
	p.set("old", "only copy")
	p.expireAll()
	cut := p.set("new", "x")
	require.NoError(t, p.Trim(t.Context(), "Prices", 0, 1))
	require.NoError(t, p.Close(t.Context()))
	fix, err := repair.Open(p.disk)
	require.NoError(t, err)
	_, err = fix.Cut(t.Context(), cut.PhysicalOffset)
	require.NoError(t, errors.Join(err, fix.Close()))
	require.NoError(t, p.disk.Remove("consumequeue/Prices/0/00000000000000000000")) // as the cut does if only fillers are left
	p.kill()
	r, ok, err := p.Last(t.Context(), "Prices", 0, "old")
	require.NoError(t, err)
	require.True(t, ok)
	require.Equal(t, "only copy", string(r.Body))
}

func TestTheSizesOfUnlistedCompactionFilesAreNotGuessed(t *testing.T) {
	p := newPrices(t)
	p.update(1)
	require.NoError(t, p.Close(t.Context()))
	listings := 0
	disk := faultfs.On(p.disk, faultfs.ReadDir, func(c faultfs.Call) error {
		if c.Name == compactlog.UnitRoot+"/Prices/0" {
			listings++
			if listings == 2 { // the first listing finds the queue
				return syscall.EMFILE
			}
		}
		return c.Do()
	})
	_, err := compactlog.Open(disk, compactlog.Options{})
	require.ErrorIs(t, err, syscall.EMFILE)
}

func TestARefusedCutLeavesTheReceiptsOfJobs(t *testing.T) {
	p, ctx := newPrices(t), t.Context()
	p.set("a", "1")
	p.expireAll()
	cut := p.set("a", "2")
	p.compact()
	q, err := workqueue.Open(p.Store, "Other", "G", nil)
	require.NoError(t, err)
	jobs, err := q.Receive(ctx, 1)
	require.NoError(t, err)
	require.ErrorContains(t, p.Truncate(ctx, cut.PhysicalOffset), "a round has covered")
	require.NoError(t, jobs[0].Ack(ctx))
}

func TestAGapAtTheStartOfAQueueDoesNotRefuseACut(t *testing.T) {
	p := newPrices(t)
	p.pushOut()
	p.loseOriginals(p.set("a", "1").PhysicalOffset)
	cut := p.set("b", "")
	p.compact()
	require.NoError(t, p.Truncate(t.Context(), cut.PhysicalOffset))
	p.set("c", "1")
	p.check()
}
