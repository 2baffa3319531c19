package storetest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
)

func amberPrices(t *testing.T, s *rocketstore.Store) (all []string) {
	t.Helper()
	for id := range int32(3) {
		for r, err := range s.Messages("AmberPrices", id, 0) {
			require.NoError(t, err)
			all = append(all, fmt.Sprint(id, r.QueueOffset, r.BodyCRC, string(r.Properties)))
		}
	}
	return all
}

func TestWhatRocketMQMayLeaveOfACompactedTopicIsServedWhole(t *testing.T) {
	longtest.Only(t)
	log := func(start int64) string {
		return compactlog.LogRoot + "/AmberPrices/0/" + mappedfile.SegmentName(start)
	}
	units := func(start int64) string {
		return compactlog.UnitRoot + "/AmberPrices/0/" + mappedfile.SegmentName(start)
	}
	want := amberPrices(t, open(t, golden.Unpack(t, golden.Compacted), &rocketstore.Options{ReadOnly: true}))
	require.Len(t, want, 74)
	for name, harm := range map[string]func(*planted.Harm){
		"no newest pair":       func(h *planted.Harm) { h.Remove(log(43056)); h.Remove(units(43056)) },
		"no newest queue file": func(h *planted.Harm) { h.Remove(units(43056)) },
		"no newest log file":   func(h *planted.Harm) { h.Remove(log(43056)) },
		"a short newest file":  func(h *planted.Harm) { h.Cut(log(43056), 100) },
		"an empty new file":    func(h *planted.Harm) { h.Write(log(46368), "") },
		"no old queue file":    func(h *planted.Harm) { h.Remove(units(3312)) },
		"a renamed file":       func(h *planted.Harm) { h.Move(log(0), log(0)+".delete") },
		"a gap":                func(h *planted.Harm) { h.Remove(log(36432)); h.Remove(units(36432)) },
		"a torn page":          func(h *planted.Harm) { h.Write("abort", ""); h.Zero(log(39744), 512, 512) },
		"a damaged body":       func(h *planted.Harm) { h.Xor(log(33120), 90) },
		"no positions":         func(h *planted.Harm) { h.Remove(compactlog.PositionFile); h.Remove(compactlog.PositionFile + ".bak") },
		"no consume queues":    func(h *planted.Harm) { h.Remove("consumequeue") },
	} {
		t.Run(name, func(t *testing.T) {
			dir := golden.Unpack(t, golden.Compacted)
			harm(planted.New(t, dir))
			require.Equal(t, want, amberPrices(t, open(t, dir, &rocketstore.Options{ReadOnly: true})))
			o := &rocketstore.Options{SegmentSize: 16384, QueueSegmentSize: 1000, Retention: rocketstore.Retention{Interval: 1}}
			p := prices{batcher: &batcher{Store: open(t, dir, o), t: t, opts: o}}
			p.expireAll()
			_, err := p.Put(t.Context(), msg("AmberPrices", 1, "new", "tag", "key"))
			require.NoError(t, err)
			require.NoError(t, p.Close(t.Context()))
			got := amberPrices(t, open(t, dir, o))
			require.Equal(t, want, got[:len(got)-1])
		})
	}
}

// RocketMQ leaves the files of a deleted topic, and starts its queues again at 0.
func TestTheFilesOfAnEarlierTopicAreSetAside(t *testing.T) {
	for _, puts := range []int{0, 2, 10} {
		dir, ctx := golden.TempDir(t), t.Context()
		o := small()
		o.Now = func() int64 { return 4e12 }
		s := open(t, dir, o)
		for range puts {
			require.NoError(t, s.SetCompacted("AmberPrices"))
			_, err := s.Put(ctx, msg("AmberPrices", 0, "new", "tag", "key"))
			require.NoError(t, err)
		}
		require.NoError(t, s.SetCompacted("Other"))
		require.NoError(t, s.Close(ctx))
		require.NoError(t, os.RemoveAll(filepath.Join(dir, compactlog.Root)))
		require.NoError(t, os.CopyFS(filepath.Join(dir, compactlog.Root), os.DirFS(filepath.Join(golden.Unpack(t, golden.Compacted), compactlog.Root))))
		s = open(t, dir, o)
		require.NotEmpty(t, s.Report().Warnings)
		require.NoError(t, s.SetCompacted("AmberPrices"))
		require.Equal(t, strings.Repeat("new", puts), strings.Join(bodies(t, s, "AmberPrices", 0), ""))
		kept, err := filepath.Glob(filepath.Join(dir, "lost+found", "compacted.AmberPrices.0.*"))
		require.NoError(t, err)
		require.Len(t, kept, 1)
	}
}

func TestDamageToACompactedQueueNeverGivesAnOlderValue(t *testing.T) {
	p, ctx := newPrices(t), t.Context()
	spoil := func(name string, at int) {
		f, err := p.disk.OpenFile(name, os.O_RDWR, 0)
		require.NoError(t, err)
		_, err = f.WriteAt([]byte("??"), int64(at))
		require.NoError(t, err)
		p.kill()
	}
	log := compactlog.LogRoot + "/Prices/0/" + mappedfile.SegmentName(0)
	for _, inHeader := range []bool{false, true} {
		p.set("k", "older")
		p.set("k", "newer")
		p.expireAll()
		at := strings.Index(string(fileBytes(t, p.disk, log)), "newer")
		if inHeader {
			at -= 84
		}
		spoil(log, at)
		require.Equal(t, inHeader, p.Compact(ctx, "Prices") != nil)
		_, _, err := p.Last(ctx, "Prices", 0, "k")
		require.ErrorIs(t, err, rocketstore.ErrCorrupt)
		newest := p.set("k", "newest").QueueOffset
		if inHeader {
			require.NoError(t, p.Trim(ctx, "Prices", 0, newest))
		}
		p.compact()
		spoil(compactlog.OwnRoot+"/Prices/0/keys/"+mappedfile.SegmentName(newest+1), 3)
		require.Equal(t, []int64{newest}, p.check())
	}
}

func TestLostCompactionFilesAreReportedUntilThatIsAccepted(t *testing.T) {
	longtest.Only(t)
	for lost, text := range map[string]string{"0": "below queue offset", "3312": "with the queue offsets", "": "below queue offset 68"} {
		for _, ours := range []bool{false, true} {
			dir := golden.Unpack(t, golden.Compacted)
			warnings := func(round bool) string {
				s := open(t, dir, nil)
				if round {
					require.NoError(t, s.Compact(t.Context(), "AmberPrices"))
				}
				require.NoError(t, s.Close(t.Context()))
				return fmt.Sprint(s.Report().Warnings)
			}
			if ours {
				require.NotContains(t, warnings(false), "lacks")
			}
			h := planted.New(t, dir)
			for _, root := range []string{compactlog.LogRoot, compactlog.UnitRoot} {
				if lost != "" {
					root += fmt.Sprintf("/AmberPrices/0/%020s", lost)
				}
				h.Remove(root)
			}
			for range 2 {
				require.Contains(t, warnings(true), "AmberPrices/0 lacks the files "+text)
			}
			h.Remove(archive.LossFile)
			require.NotContains(t, warnings(true), "lacks")
		}
	}
}

func TestATopicThatHasLostItsPolicyGetsItBack(t *testing.T) {
	dir := golden.Unpack(t, golden.Compacted)
	planted.New(t, dir).Replace("config/topics.json", "COMPACTION", "DELETE")
	s := open(t, dir, nil)
	require.NoError(t, s.SetCompacted("AmberPrices"))
	require.Len(t, amberPrices(t, s), 74)
}

func TestOpeningCopiesWhatARepairHasUntrimmed(t *testing.T) {
	p, ctx := newPrices(t), t.Context()
	p.set("a", "1")
	p.set("b", "2")
	_, end := p.Bounds()
	require.NoError(t, p.Trim(ctx, "Prices", 0, 1))
	p.compact()
	require.NoError(t, p.Abandon())
	harm(t, p.disk, make([]byte, p.opts.SegmentSize-end), end)
	p.kill()
	p.expireAll()
	p.check()
}

func TestAnInterruptedDeletionTakesTheCopiesOfLostMessages(t *testing.T) {
	for _, root := range []string{compactlog.UnitRoot, compactlog.LogRoot} {
		p := newPrices(t)
		p.set("a", "1")
		lost := p.set("b", "2")
		p.compact()
		require.NoError(t, p.Abandon())
		harm(t, p.disk, make([]byte, lost.Size), lost.PhysicalOffset)
		disk := crashfs.New(p.disk)
		p.opts.FS = disk
		p.kill()
		p.check()
		disk.Fail(crashfs.OpRemove, root+"/*/*/*", syscall.EIO)
		if root == compactlog.UnitRoot { // the policy stays
			disk.Fail(crashfs.OpRename, "config/topics.json*", syscall.EIO)
		}
		require.ErrorIs(t, p.DeleteTopic(t.Context(), "Prices"), syscall.EIO)
		p.opts.FS = disk.Image(1)
		p.kill()
		require.NoError(t, p.SetCompacted("Prices"))
		clear(p.want)
		require.Empty(t, p.check())
	}
}
