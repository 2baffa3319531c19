package compactlog_test

import (
	"fmt"
	"io"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

var (
	prices = compactlog.Name{Topic: "AmberPrices"}
	small  = compactlog.Sizes{Log: 3312, Units: 552}
)

func tryOpen(fsys mappedfile.FS, readOnly bool) (*compactlog.Log, error) {
	d, err := compactlog.Open(fsys, compactlog.Options{ReadOnly: readOnly, Sizes: small})
	if err != nil {
		return nil, err
	}
	return d.Open(prices)
}

func open(tb testing.TB, fsys mappedfile.FS, readOnly bool) *compactlog.Log {
	tb.Helper()
	l, err := tryOpen(fsys, readOnly)
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = l.Close() })
	return l
}

func onDisk(tb testing.TB, dir string) mappedfile.FS {
	tb.Helper()
	return ostest.OpenDir(tb, dir, nil)
}

func record(offset int64) []byte {
	body := []byte(strings.Repeat("x", 100+int(offset%7)*30))
	r := commitlog.Record{
		Magic: commitlog.MagicV1, BodyCRC: message.CRC(body), QueueOffset: offset, StoreTimestamp: 10 * offset,
		Body: body, Topic: []byte(prices.Topic), Properties: fmt.Appendf(nil, "KEYS\x01k%d\x02", offset),
	}
	r.Size = int32(r.EncodedSize())
	return r.AppendTo(nil)
}

// filled returns a log with the queue offsets 0 to n-1.
func filled(tb testing.TB, fsys mappedfile.FS, n int64) *compactlog.Log {
	tb.Helper()
	l := open(tb, fsys, false)
	for i := range n {
		require.NoError(tb, l.Append(record(i), 0))
	}
	require.NoError(tb, l.Sync())
	return l
}

// offsets lists the records, with -1 for a damaged one.
func offsets(tb testing.TB, l *compactlog.Log) (all []int64) {
	tb.Helper()
	require.NoError(tb, l.Scan(0, math.MaxInt64, 0, func(e *compactlog.Entry) bool {
		all = append(all, e.QueueOffset)
		if e.Err != nil {
			all[len(all)-1] = -1
		}
		return true
	}))
	return all
}

func without(n int64) func(*compactlog.Entry) (bool, error) {
	return func(e *compactlog.Entry) (bool, error) { return e.QueueOffset%n != 0, nil }
}

func write(tb testing.TB, fsys mappedfile.FS, name string, at int64, b []byte) {
	tb.Helper()
	require.NoError(tb, fsys.MkdirAll(path.Dir(name), 0o750))
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o640)
	require.NoError(tb, err)
	_, err = f.WriteAt(b, at)
	require.NoError(tb, err)
	require.NoError(tb, f.Close())
}

func read(tb testing.TB, fsys mappedfile.FS, name string) []byte {
	tb.Helper()
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	require.NoError(tb, err)
	defer f.Close()
	b, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<20))
	require.NoError(tb, err)
	return b
}

// requireOneOf opens a log read-only and then for writing. Both must show the same one of some contents, and leave only pairs.
func requireOneOf(t *testing.T, fsys mappedfile.FS, contents ...[]int64) {
	t.Helper()
	got := offsets(t, open(t, fsys, true))
	require.Contains(t, contents, got)
	l := open(t, fsys, false)
	require.Equal(t, got, offsets(t, l))
	require.Empty(t, open(t, fsys, true).Notices())
	for _, root := range []string{compactlog.LogRoot, compactlog.UnitRoot} {
		entries, _ := fsys.ReadDir(path.Join(root, prices.String()))
		require.Len(t, slices.DeleteFunc(entries, os.DirEntry.IsDir), len(l.Files()))
	}
}

func TestSizesFollowRocketMQ(t *testing.T) {
	for _, c := range [][4]int64{{3400, 560, 3312, 552}, {5000, 750, 5152, 736}, {0, 0, 104_857_460, 10_485_746}, {600, 560, 2760, 552}} {
		sizes, err := compactlog.SizesFor(c[0], c[1])
		require.NoError(t, err)
		require.Equal(t, compactlog.Sizes{Log: c[2], Units: c[3]}, sizes)
	}
	_, err := compactlog.SizesFor(4000, 50)
	require.ErrorContains(t, err, "want a queue file of 92 bytes")
}

func TestWeWriteTheBytesThatRocketMQWrote(t *testing.T) {
	dir := golden.Unpack(t, golden.Compacted)
	theirs, ours := onDisk(t, dir), memfs.New()
	from, to := open(t, theirs, true), open(t, ours, false)
	require.Empty(t, from.Notices())
	require.EqualValues(t, 93, from.Covered())
	require.NoError(t, from.Scan(0, from.Covered(), 0, func(e *compactlog.Entry) bool {
		require.NoError(t, e.Err)
		require.NoError(t, to.Append(e.Raw, e.TagsCode))
		return true
	}))
	require.NoError(t, to.Sync())
	require.Equal(t, from.Files()[:4], to.Files())
	for _, f := range to.Files() {
		require.Equal(t, read(t, theirs, f.Log), read(t, ours, f.Log))
		require.Equal(t, read(t, theirs, f.Units), read(t, ours, f.Units))
	}

	units := map[string][]byte{}
	for _, f := range from.Files() {
		units[f.Units] = read(t, theirs, f.Units)
	}
	require.NoError(t, from.Close())
	require.NoError(t, os.RemoveAll(filepath.Join(dir, compactlog.UnitRoot)))
	d, err := compactlog.Open(theirs, compactlog.Options{})
	require.NoError(t, err)
	require.Equal(t, small, d.Sizes())
	open(t, theirs, false)
	for name, want := range units {
		require.Equal(t, want, read(t, theirs, name), name)
	}
}

// atEveryStep cuts the power at each step of act, and checks some images of the disk.
func atEveryStep(start mappedfile.FS, images uint64, act func(mappedfile.FS) error, check func(image mappedfile.FS, done bool)) {
	first := crashfs.New(start).Snapshot()
	for step, done := 0, false; !done; step++ {
		fsys := crashfs.New(first.Image(1))
		fsys.CrashAfter(step)
		err := act(fsys)
		done = err == nil || step > 1000
		for seed := range images {
			check(fsys.Image(seed), done)
		}
	}
}

func TestAPowerCutInARoundLeavesTheOldOrTheNewFiles(t *testing.T) {
	longtest.Only(t)
	for _, n := range []int64{1, 3} { // the first keeps nothing
		start := memfs.New()
		l := filled(t, start, 40)
		old, before := offsets(t, l), l.Files()[3].First
		compacted := slices.DeleteFunc(slices.Clone(old), func(at int64) bool { return at < before && at%n == 0 })
		atEveryStep(start, 6, func(fsys mappedfile.FS) error {
			l, err := tryOpen(fsys, false)
			if err != nil {
				return err
			}
			return l.Rewrite(before, before, without(n))
		}, func(image mappedfile.FS, done bool) {
			requireOneOf(t, image, old, compacted)
			l := open(t, image, true)
			require.Equal(t, slices.Equal(offsets(t, l), compacted), l.Covered() == before)
			require.True(t, !done || l.Covered() == before)
		})
	}
}

func TestARoundOfRocketMQIsSettledAtEveryStep(t *testing.T) {
	longtest.SkipUnderRace(t)
	longtest.Only(t)
	fsys, after := crashfs.New(memfs.New()), memfs.New()
	l, next := filled(t, fsys, 60), filled(t, after, 60)
	before := l.Files()[5].First
	for _, l := range []*compactlog.Log{l, next} { // an earlier round has left a gap in the names
		require.NoError(t, l.Rewrite(12, 12, without(2)))
	}
	require.NoError(t, next.Rewrite(before, before, without(5)))
	old, compacted := offsets(t, l), offsets(t, next)
	olds, news := l.Files(), next.Files()
	olds, news = olds[:len(olds)-1], news[:len(news)-1]
	step := func(err error) {
		require.NoError(t, err)
		atEveryStep(fsys.Image(1), 2, func(fsys mappedfile.FS) error {
			_, err := tryOpen(fsys, false)
			return err
		}, func(image mappedfile.FS, _ bool) { requireOneOf(t, image, old, compacted) })
	}
	for _, f := range news {
		write(t, fsys, staged(f.Log), 0, read(t, after, f.Log))
		write(t, fsys, staged(f.Units), 0, read(t, after, f.Units))
		step(nil)
	}
	for _, name := range []func(compactlog.File) string{func(f compactlog.File) string { return f.Log }, func(f compactlog.File) string { return f.Units }} {
		for _, f := range olds {
			step(fsys.Rename(name(f), name(f)+".delete"))
		}
		for _, f := range news {
			step(fsys.Rename(staged(name(f)), name(f)))
		}
		for _, f := range olds {
			step(fsys.Remove(name(f) + ".delete"))
		}
	}
}

// RocketMQ cannot delete an old file that a pull is reading, and never tries again.
func TestFilesThatAnEarlierRoundOfRocketMQLeftBehindDoNotComeBack(t *testing.T) {
	earlier := memfs.New()
	files := filled(t, earlier, 60).Files()
	for _, left := range files[:5] {
		for renamed := range 2 {
			fsys := memfs.New()
			l := filled(t, fsys, 60)
			require.NoError(t, l.Rewrite(files[5].First, files[5].First, without(2)))
			want, first := offsets(t, l), l.Files()[0]
			write(t, fsys, left.Log+".delete", 0, read(t, earlier, left.Log))
			for _, name := range []string{first.Log, first.Units} {
				write(t, fsys, staged(name), 0, read(t, fsys, name))
			}
			for _, f := range l.Files()[:renamed] {
				require.NoError(t, fsys.Rename(f.Log, f.Log+".delete"))
			}
			requireOneOf(t, fsys, want)
		}
	}
}

// RocketMQ forgets a queue file that it begins while a round swaps its lists of files. The next round then removes only the log file.
func TestAQueueFileThatRocketMQHasForgottenIsDropped(t *testing.T) {
	fsys := memfs.New()
	l := filled(t, fsys, 60)
	forgotten, upTo := l.Files()[4], l.Files()[5].First
	units := read(t, fsys, forgotten.Units)
	require.NoError(t, l.Rewrite(upTo, upTo, without(2)))
	want := offsets(t, l)
	write(t, fsys, forgotten.Units, 0, units)

	for _, readOnly := range []bool{true, false} {
		l = open(t, fsys, readOnly)
		require.Equal(t, want, offsets(t, l))
		require.Len(t, l.Notices(), 1)
		require.False(t, l.Notices()[0].Loss)
	}
	require.Empty(t, open(t, fsys, false).Notices())
}

// staged returns where a round of RocketMQ writes a new file.
func staged(name string) string { return path.Join(path.Dir(name), "compacting", path.Base(name)) }

func TestALoneRenamedFileComesBack(t *testing.T) {
	fsys := memfs.New()
	l := filled(t, fsys, 30)
	want, f := offsets(t, l), l.Files()[1]
	for _, name := range []string{f.Log, f.Units} {
		require.NoError(t, fsys.Rename(name, name+".delete"))
		requireOneOf(t, fsys, want)
	}
}

func TestDamageIsReportedAndHidesNothingElse(t *testing.T) {
	fsys := memfs.New()
	l := filled(t, fsys, 30)
	want, f := offsets(t, l), l.Files()[1]
	for i := range int64(f.Records) {
		for _, field := range []int64{7, 11, 33, 35, 37} {
			write(t, fsys, f.Units, i*compactlog.UnitSize+field, []byte{0x7f})
			require.Equal(t, want, offsets(t, l), "unit %d, byte %d", i, field)
		}
	}
	write(t, fsys, f.Log, 0, make([]byte, 20))
	damaged := slices.Clone(want)
	damaged[f.First] = -1
	require.Equal(t, damaged, offsets(t, l))
	require.NoError(t, fsys.Remove(f.Units))
	l = open(t, fsys, false)
	require.Equal(t, damaged, offsets(t, l))
	require.NoError(t, l.Mend(record(f.First)))
	require.Equal(t, want, offsets(t, l))

	for _, name := range []string{f.Log, f.Units} {
		require.NoError(t, fsys.Remove(name))
		notice := open(t, fsys, false).Notices()[0]
		require.True(t, notice.Loss)
		require.Equal(t, f.Log, notice.File)
	}
}

func TestAFailedWriteOrSyncIsRepeated(t *testing.T) {
	for _, op := range []crashfs.Op{crashfs.OpWrite, crashfs.OpSync} {
		fsys := crashfs.New(memfs.New())
		l := filled(t, fsys, 2)
		fsys.Fail(op, "", syscall.ENOSPC)
		require.NoError(t, l.Append(record(2), 0))
		require.ErrorIs(t, l.Sync(), syscall.ENOSPC)
		require.Equal(t, []int64{0, 1}, offsets(t, l))
		fsys.Fail(op, "", nil)
		require.ErrorIs(t, l.Append(record(3), 0), syscall.ENOSPC)
		require.ErrorIs(t, l.Flush(), syscall.ENOSPC)
		require.NoError(t, l.Append(record(2), 0))
		require.NoError(t, l.Sync())
		requireOneOf(t, fsys.Image(0), []int64{0, 1, 2})
	}
}

// In a store that has stopped cleanly, an end mark in the newest pair means that the next pair is lost.
func TestAPairThatCannotBeBegunLeavesNoEndMark(t *testing.T) {
	fsys := crashfs.New(memfs.New())
	l := filled(t, fsys, 2)
	require.NoError(t, l.Seal())
	fsys.Fail(crashfs.OpRename, "", syscall.ENOSPC)
	require.ErrorIs(t, l.Append(record(2), 0), syscall.ENOSPC)
	require.NoError(t, l.Sync())
	files := open(t, fsys.Image(0), true).Files()
	require.Len(t, files, 1)
	require.False(t, files[0].Full)

	fsys.Fail(crashfs.OpRename, "", nil)
	require.NoError(t, l.Append(record(2), 0))
	require.NoError(t, l.Sync())
	require.True(t, open(t, fsys.Image(0), true).Files()[0].Full)
	requireOneOf(t, fsys.Image(0), []int64{0, 1, 2})
}

func TestTruncateRemoveAndOffsetAt(t *testing.T) {
	fsys := memfs.New()
	l := filled(t, fsys, 30)
	require.NoError(t, l.Rewrite(12, 22, without(2)))
	at, found, err := l.OffsetAt(31)
	require.NoError(t, err)
	require.True(t, found)
	require.EqualValues(t, 5, at)
	require.NoError(t, l.Truncate(7))
	require.EqualValues(t, 6, l.Covered())
	require.ErrorContains(t, l.Append(record(5), 0), "want 6 or more")
	requireOneOf(t, fsys, []int64{1, 3, 5})
	require.NoError(t, l.Remove(6))
	for _, root := range []string{compactlog.LogRoot, compactlog.UnitRoot, compactlog.OwnRoot} {
		entries, err := fsys.ReadDir(root)
		require.NoError(t, err)
		require.Empty(t, entries)
	}
	require.NotContains(t, string(read(t, fsys, compactlog.PositionFile)), prices.Topic)
}

func TestAReaderFollowsTheRoundsOfAWriter(t *testing.T) {
	fsys := onDisk(t, t.TempDir())
	writer := filled(t, fsys, 40)
	reader := open(t, fsys, true)
	require.NoError(t, writer.Rewrite(30, 30, without(2)))
	require.Equal(t, offsets(t, writer), offsets(t, reader))
	require.Positive(t, reader.Rewrites())
}

func FuzzOpen(f *testing.F) {
	f.Add(byte(0), uint16(20), []byte{0xff, 1})
	f.Add(byte(1), uint16(46), make([]byte, 60))
	f.Add(byte(4), uint16(0), []byte(`{"queueOffsetMap":{"AmberPrices_0":9223372036854775807}}`))
	f.Add(byte(5), uint16(0), []byte(`{"newEnd":0,"oldEnd":3312,"covered":3}`))
	f.Fuzz(func(t *testing.T, file byte, at uint16, b []byte) {
		fsys := memfs.New()
		files := filled(t, fsys, 15).Files()
		names := []string{files[0].Log, files[0].Units, files[1].Log, files[1].Units, compactlog.PositionFile, path.Dir(files[0].Log) + "/0-unfinished-round"}
		write(t, fsys, names[int(file)%len(names)], int64(at%3400), b)
		for _, readOnly := range []bool{true, false} {
			if l, err := tryOpen(fsys, readOnly); err == nil {
				require.True(t, slices.IsSorted(slices.DeleteFunc(offsets(t, l), func(at int64) bool { return at < 0 })))
			}
		}
	})
}

func TestACutInAGapEndsTheLogAfterItsLastRecord(t *testing.T) {
	fsys := memfs.New()
	l := filled(t, fsys, 30)
	require.NoError(t, l.Rewrite(12, 12, without(3)))
	for _, l := range []*compactlog.Log{open(t, fsys, true), l} {
		require.NoError(t, l.Truncate(7))
		_, end := l.Bounds()
		require.Equal(t, []int64{1, 2, 4, 5}, offsets(t, l))
		require.EqualValues(t, 6, end)
	}
}

func TestOffsetAtFindsARecordBeforeOlderOnes(t *testing.T) {
	l := filled(t, memfs.New(), 3)
	behind, err := commitlog.Decode(record(3))
	require.NoError(t, err)
	behind.StoreTimestamp = 1
	require.NoError(t, l.Append(behind.AppendTo(nil), 0))
	at, found, err := l.OffsetAt(20)
	require.NoError(t, err)
	require.True(t, found)
	require.EqualValues(t, 2, at)
}

func TestAFileThatAReaderPinsOnlyPostponesARound(t *testing.T) {
	fsys := faultfs.WithRules(memfs.New(), faultfs.Rules{PinOpenFiles: true})
	l := filled(t, fsys, 4)
	require.NoError(t, l.Seal())
	reader, err := fsys.OpenFile(l.Files()[0].Log, os.O_RDONLY, 0)
	require.NoError(t, err)
	require.ErrorIs(t, l.Rewrite(4, 4, without(2)), inuse.Err)
	require.NoError(t, l.Append(record(4), 0))
	require.Equal(t, []int64{0, 1, 2, 3, 4}, offsets(t, l))

	require.NoError(t, reader.Close())
	require.NoError(t, l.Rewrite(4, 4, without(2)))
	require.Equal(t, []int64{1, 3, 4}, offsets(t, l))
}
