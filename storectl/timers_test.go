package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/timerlog"
)

const (
	realTimers    = "timer-waiting-5.3.3"
	firstTimerLog = "timerlog/00000000000000000000"
	hour          = 3_600_000
)

// openAt opens a store with a clock that stands still.
func openAt(t *testing.T, dir string, now int64, o rocketstore.Options) *rocketstore.Store {
	t.Helper()
	o.Now = func() int64 { return now }
	s, err := rocketstore.Open(dir, &o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close(context.Background()) })
	return s
}

// storeWithTimers returns a store with a delivered, a cancelled, an overdue and a far timer, and their physical offsets.
func storeWithTimers(t *testing.T, dialect string) (dir string, offsets map[string]int64) {
	t.Helper()
	dir, offsets = filepath.Join(golden.TempDir(t), "store"), make(map[string]int64)
	start := time.Now().UnixMilli() - 10*hour
	s := openAt(t, dir, start, rocketstore.Options{Dialect: dialect, SegmentSize: 1 << 16, QueueSegmentSize: 1000, IndexSlots: 100, IndexEntries: 400})
	for i, body := range []string{"delivered", "cancelled", "overdue", "far"} {
		m := &message.Message{Topic: "T", Body: []byte(body)}
		m.Properties, _ = m.Properties.Set(message.PropertyTimerDeliverMillis, strconv.FormatInt(start+[]int64{1, 30, 5, 900}[i]*hour, 10))
		put, err := s.Put(t.Context(), m)
		require.NoError(t, err)
		offsets[body] = put.PhysicalOffset
	}
	require.NoError(t, s.CancelTimer(t.Context(), offsets["cancelled"]))
	require.NoError(t, s.Close(t.Context()))
	deliverUntil(t, dir, start+2*hour, 2)
	return dir, offsets
}

// deliverUntil runs a store at a time until so many timers are left. It returns the bodies in the topic T.
func deliverUntil(t *testing.T, dir string, now int64, left int) (bodies []string) {
	t.Helper()
	s := openAt(t, dir, now, rocketstore.Options{})
	require.Eventually(t, func() bool { return waitingTimers(t, dir) == left }, time.Minute, 5*time.Millisecond)
	require.NoError(t, s.Close(t.Context()))
	for _, r := range logOf(t, dir) {
		if string(r.Topic) == "T" {
			bodies = append(bodies, string(r.Body))
		}
	}
	return bodies
}

func waitingTimers(t *testing.T, dir string) int {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	w, err := timers.ReadWaiting(t.Context(), d)
	require.NoError(t, err)
	return w.Timers
}

func requireEachTimerOnce(t *testing.T, dir string) {
	t.Helper()
	requireNoWarning(t, dir)
	require.Equal(t, 2, waitingTimers(t, dir))
	require.Equal(t, []string{"delivered", "overdue", "far"}, deliverUntil(t, dir, time.Now().UnixMilli()+1000*hour, 0))
}

func succeed(t *testing.T, args ...string) string {
	t.Helper()
	status, out, errOut := call(t, args...)
	require.Zero(t, status, out+errOut)
	return out
}

func requireNoWarning(t *testing.T, dir string) {
	t.Helper()
	require.Contains(t, succeed(t, "check", dir), "0 errors, 0 warnings")
}

func TestEveryVerbKeepsTimersExactlyOnce(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for name, commands := range map[string]string{
		"open":     "recover DIR; put DIR --topic U --body x; expire DIR --older-than 1000h",
		"rebuild":  "rebuild DIR --to NEW; swap DIR --from NEW",
		"snapshot": "snapshot DIR --to NEW",
		"convert":  "convert DIR --to NEW",
	} {
		t.Run(name, func(t *testing.T) {
			dir, _ := storeWithTimers(t, "4.9")
			result := dir
			for command := range strings.SplitSeq(commands, ";") {
				args := strings.Fields(command)
				for i := range args {
					args[i] = strings.NewReplacer("DIR", dir, "NEW", dir+".new").Replace(args[i])
				}
				succeed(t, args...)
			}
			if name == "snapshot" || name == "convert" {
				result += ".new"
			}
			requireEachTimerOnce(t, result)
		})
	}
}

func TestOurTimerFilesDoNotChangeTheDialect(t *testing.T) {
	t.Parallel()
	for _, dialect := range []string{"3.1", "4.9"} {
		dir, _ := storeWithTimers(t, dialect)
		requireNoWarning(t, dir)
		require.Contains(t, succeed(t, "identify", "--json", dir), `"dialect":"`+dialect)
		require.NoError(t, os.Remove(filepath.Join(dir, timerlog.CheckpointFile)))
		require.Contains(t, succeed(t, "identify", "--json", dir), `"dialect":"`+dialect)
	}
}

func TestImportDeliversOnlyTheWaitingTimers(t *testing.T) {
	t.Parallel()
	from, _ := storeWithTimers(t, "4.9")
	imported := func(parts ...string) string {
		dir, status, errOut := importSmall(t, parts)
		require.Zero(t, status, errOut)
		return dir
	}
	lines := succeed(t, "export", from)
	require.NotContains(t, lines, names.TimerDoneTopic)
	requireEachTimerOnce(t, imported(lines))
	requireEachTimerOnce(t, imported(succeed(t, "export", from, "--format", "raw")))
	require.Equal(t, 2, waitingTimers(t, imported(succeed(t, "export", from, "--topic", names.TimerTopic))))

	other := golden.UnpackMode(t, realTimers)
	require.Equal(t, 2+waitingTimers(t, other), waitingTimers(t, imported(lines, succeed(t, "export", other))))

	deliverUntil(t, from, time.Now().UnixMilli(), 1)
	require.Equal(t, 1, waitingTimers(t, imported(lines, succeed(t, "export", from))), "the first part still calls the timer waiting")
}

func TestImportSendsOnlyWaitingTimers(t *testing.T) {
	t.Parallel()
	from, _ := storeWithTimers(t, "4.9")
	var sent []string
	for r, err := range transfer.Read(strings.NewReader(succeed(t, "export", from))) {
		require.NoError(t, err)
		if m, _, why := transfer.MessageOf(r); why == "" {
			_, waits := r.WaitingTimer()
			sent = append(sent, fmt.Sprint(m.Topic, " ", string(r.Body), " ", waits))
			require.Empty(t, m.Property(timerindex.PropertyOut))
		}
	}
	require.Equal(t, []string{"T overdue true", "T far true", "T delivered false"}, sent)
}

// liveUnit returns the place of the first plain unit that RocketMQ has yet to deliver, and the offset of its slot.
func liveUnit(t *testing.T, dir string) (file string, offset, slot int64) {
	t.Helper()
	fsys := mappedfile.IOFS(os.DirFS(dir))
	c, err := timerlog.ReadCheckpoint(fsys)
	require.NoError(t, err)
	at, err := timerlog.ScanLog(fsys, func(_ int64, u timerlog.Unit) error {
		slot = timerlog.SlotNumber(u.SlotTime()/1000) * timerlog.SlotSize
		if u.SlotTime() >= c.ReadTime && u.Magic == timerlog.MagicDefault {
			return fs.SkipAll
		}
		return nil
	})
	require.ErrorIs(t, err, fs.SkipAll)
	return timerlog.File{Start: at - at%520}.Name(), at % 520, slot
}

func TestCheckFindsDamagedTimerFilesAndRebuildRepairsThem(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	sound := golden.UnpackMode(t, realTimers)
	requireNoWarning(t, sound)
	want := waitingTimers(t, sound)
	file, unit, slot := liveUnit(t, sound)
	const remove, shorten = -1, -2
	for name, c := range map[string]struct {
		file string
		at   int64
		kind finding.Kind
	}{
		"unit size": {file, unit, finding.BadTimerFile}, "link": {file, unit + 4, finding.BadTimerFile},
		"time": {file, unit + 16, finding.BadTimerFile}, "record": {file, unit + 28, finding.StrayTimer},
		"slot": {timerlog.WheelFile, slot + 16, finding.BadTimerFile}, "short wheel": {timerlog.WheelFile, shorten, finding.BadTimerFile},
		"no wheel": {timerlog.WheelFile, remove, finding.BadTimerFile}, "no log": {timerlog.Dir, remove, finding.BadTimerFile},
		"short log": {file, shorten, finding.BadTimerFile}, "no first file": {firstTimerLog, remove, finding.WrongTimer},
		"no checkpoint": {timerlog.CheckpointFile, remove, finding.NoTimerProgress}, "short checkpoint": {timerlog.CheckpointFile, shorten, finding.NoTimerProgress},
		"queue offset": {timerlog.CheckpointFile, 16, finding.WrongTimer}, "no queue": {"consumequeue/" + names.TimerTopic, remove, finding.MissingQueue},
	} {
		t.Run(name, func(t *testing.T) {
			dir, made := golden.UnpackMode(t, realTimers), filepath.Join(golden.TempDir(t), "new")
			switch c.at {
			case remove:
				require.NoError(t, os.RemoveAll(filepath.Join(dir, c.file)))
			case shorten:
				require.NoError(t, os.Truncate(filepath.Join(dir, c.file), 30))
			default:
				planted.New(t, dir).Put64(c.file, c.at, 77777)
			}
			_, out, _ := call(t, "check", dir)
			require.Contains(t, out, string(c.kind))
			require.Contains(t, out, "storectl repair")
			_, out, errOut := call(t, "rebuild", dir, "--to", made)
			require.Equal(t, c.kind == finding.NoTimerProgress, strings.Contains(out+errOut, "may repeat"), errOut)
			succeed(t, "swap", dir, "--from", made)
			requireNoWarning(t, dir)
			require.Equal(t, want, waitingTimers(t, dir))
		})
	}
}

func TestSwapKeepsNewerProgressOfRocketMQ(t *testing.T) {
	t.Parallel()
	dir, made := golden.UnpackMode(t, realTimers), filepath.Join(golden.TempDir(t), "new")
	succeed(t, "rebuild", dir, "--to", made)
	planted.New(t, dir).Put64(timerlog.CheckpointFile, 0, 1<<42)
	require.Contains(t, succeed(t, "swap", dir, "--from", made), "timer files were kept")
	c, err := timerlog.ReadCheckpoint(mappedfile.IOFS(os.DirFS(dir)))
	require.NoError(t, err)
	require.Equal(t, int64(1<<42), c.ReadTime)
}

func TestReadTimeAheadOfTheLogLosesNoTimer(t *testing.T) {
	t.Parallel()
	dir, made := golden.UnpackMode(t, realTimers), filepath.Join(golden.TempDir(t), "new")
	want := waitingTimers(t, dir)
	planted.New(t, dir).Put64(timerlog.CheckpointFile, 0, 1<<42)
	_, out, _ := call(t, "check", dir)
	require.Contains(t, out, "shows no delivery")
	call(t, "rebuild", dir, "--to", made)
	succeed(t, "swap", dir, "--from", made)
	requireNoWarning(t, dir)
	require.Equal(t, want, waitingTimers(t, dir))
	c, err := timerlog.ReadCheckpoint(mappedfile.IOFS(os.DirFS(dir)))
	require.NoError(t, err)
	records := logOf(t, dir)
	require.LessOrEqual(t, c.ReadTime, records[len(records)-1].StoreTimestamp+1000, "RocketMQ would skip new timers")
}

func TestRepairsDropTimerUnitsWithoutTheirRecord(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	dir := golden.UnpackMode(t, realTimers)
	file, unit, _ := liveUnit(t, dir)
	planted.New(t, dir).Put64(file, unit+28, 1<<30)
	succeed(t, "repair", dir, "drop")
	require.Contains(t, succeed(t, "explain", dir, file, strconv.FormatInt(unit, 10)), "RocketMQ skips it")

	dir = golden.UnpackMode(t, realTimers)
	records := golden.LoadMode(t, realTimers).Raw.CommitLog.Records
	cut := records[slices.IndexFunc(records, func(r golden.ModeRecord) bool { return r.Topic == names.TimerTopic && r.QueueOffset == 10 })]
	call(t, "repair", dir, "cut", strconv.FormatInt(cut.PhysicalOffset, 10))
	call(t, "recover", dir)
	c, err := timerlog.ReadCheckpoint(mappedfile.IOFS(os.DirFS(dir)))
	require.NoError(t, err)
	require.EqualValues(t, 10, c.QueueOffset)
	_, out, _ := call(t, "check", dir)
	require.NotContains(t, out, string(finding.StrayTimer))
	require.Contains(t, out, "shows no delivery", "the cut took a delivery, and RocketMQ would not repeat it")
	call(t, "rebuild", dir, "--to", dir+".new", "timers")
	succeed(t, "swap", dir, "--from", dir+".new")
	requireNoWarning(t, dir)

	dir, offsets := storeWithTimers(t, "4.9")
	require.FileExists(t, filepath.Join(dir, timerindex.CacheFile))
	call(t, "repair", dir, "cut", strconv.FormatInt(offsets["far"], 10))
	require.NoFileExists(t, filepath.Join(dir, timerindex.CacheFile))
	call(t, "recover", dir)
	requireNoWarning(t, dir)
	require.Equal(t, 3, waitingTimers(t, dir), "the cut took the delivery and the cancellation")
}

func TestConvertKeepsTheTimersProgress(t *testing.T) {
	t.Parallel()
	for _, name := range []string{realTimers, "rocksdbstore-5.5.0"} {
		for _, dialect := range []string{"4.9", "5.3"} {
			dir, made := golden.UnpackMode(t, name), filepath.Join(golden.TempDir(t), "new")
			call(t, "convert", dir, "--to", made, "--dialect", dialect)
			require.Equal(t, waitingTimers(t, dir), waitingTimers(t, made))
			requireNoWarning(t, made)
		}
	}
}

func TestSnapshotOfARunningStoreHasOneVersionOfTheTimerFiles(t *testing.T) {
	t.Parallel()
	dir, _ := storeWithTimers(t, "4.9")
	for _, name := range []string{"abort", "timerwheel.tmp"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	succeed(t, "snapshot", dir, "--to", dir+".whole")
	require.FileExists(t, filepath.Join(dir+".whole", firstTimerLog))
	require.NoFileExists(t, filepath.Join(dir+".whole", "timerwheel.tmp"))
	requireEachTimerOnce(t, dir+".whole")

	swapping := timerlog.Checkpoint{Own: true, QueueOffset: 2, MasterQueueOffset: 2}
	require.NoError(t, os.WriteFile(filepath.Join(dir, timerlog.CheckpointFile), swapping.Append(nil), 0o600))
	succeed(t, "snapshot", dir, "--to", dir+".half")
	require.NoFileExists(t, filepath.Join(dir+".half", timerlog.WheelFile))
	requireEachTimerOnce(t, dir+".half")
}

func TestExplainAndWhyKnowTimers(t *testing.T) {
	t.Parallel()
	own, _ := storeWithTimers(t, "4.9")
	theirs := golden.UnpackMode(t, realTimers)
	_, _, slot := liveUnit(t, theirs)
	for want, args := range map[string][]string{
		"a roll":                  {"explain", own, firstTimerLog, "60"},
		"rocketstore wrote":       {"explain", own, timerlog.CheckpointFile, "57"},
		"deleting the file":       {"explain", own, timerindex.CacheFile, "0"},
		"RocketMQ's progress":     {"explain", theirs, timerlog.CheckpointFile, "0"},
		"blank at the end":        {"explain", theirs, firstTimerLog, "500"},
		"its last unit is in":     {"explain", theirs, timerlog.WheelFile, strconv.FormatInt(slot, 10)},
		"note of finished timers": {"cat", own},
		"recalled":                {"why", own, names.TimerTopic, "0", "1"},
		"delivers it then":        {"why", own, names.TimerTopic, "0", "3"},
	} {
		_, out, errOut := call(t, args...)
		require.Contains(t, out, want, errOut)
	}
}

func TestRebuildMakesNoWheelBesideRocksDB(t *testing.T) {
	t.Parallel()
	made := filepath.Join(golden.TempDir(t), "new")
	succeed(t, "rebuild", golden.UnpackMode(t, "rocksdbstore-5.5.0"), "--to", made)
	require.NoFileExists(t, filepath.Join(made, timerlog.WheelFile))
}

func TestImportKeepsOneCopyOfAKeptTimer(t *testing.T) {
	t.Parallel()
	from, _ := storeWithTimers(t, "4.9")
	before := succeed(t, "export", from)
	s := openAt(t, from, time.Now().UnixMilli()-7*hour, rocketstore.Options{})
	for range 3 {
		_, err := s.Put(t.Context(), &message.Message{Topic: "U", Body: make([]byte, 40_000)})
		require.NoError(t, err)
	}
	_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, errors.Join(err, s.Close(t.Context())))
	requireNoWarning(t, from)
	require.FileExists(t, filepath.Join(from, layout.KeptList))

	dir, status, errOut := importSmall(t, []string{succeed(t, "export", from), before})
	require.Zero(t, status, errOut)
	requireEachTimerOnce(t, dir)
}

// Releases up to v0.5.0 wrote a timer again at the end of the log.
func TestImportKeepsOneCopyOfARolledTimer(t *testing.T) {
	t.Parallel()
	from, _ := storeWithTimers(t, "4.9")
	d, err := read.Open(os.DirFS(from))
	require.NoError(t, err)
	var far, last read.LogRecord
	next := int64(0)
	for last, err = range d.Log(t.Context(), read.LogRange{}, finding.Ignore) {
		require.NoError(t, err)
		if string(last.Topic) != names.TimerTopic {
			continue
		}
		next = last.QueueOffset + 1
		if string(last.Body) == "far" {
			far = read.Clone(&last)
		}
	}
	timer, ok := timerindex.Parse(&far.Record)
	require.True(t, ok)
	far.Properties = fmt.Appendf(nil, "%s\x011\x02%s\x01%d %d\x02%s", timerindex.PropertyRolls, timerindex.PropertyOrigin, far.PhysicalOffset, timer.Due, far.Properties)
	far.QueueOffset, far.PhysicalOffset, far.StoreTimestamp = next, last.PhysicalOffset+int64(last.Size), last.StoreTimestamp+1
	line := fmt.Sprintf(`{"record":%q,"timer":"waiting"}`+"\n", base64.StdEncoding.EncodeToString(far.AppendTo(nil)))

	dir, status, errOut := importSmall(t, []string{line, succeed(t, "export", from)})
	require.Zero(t, status, errOut)
	rolled := func(r commitlog.Record) bool { return message.Lookup(r.Properties, timerindex.PropertyOrigin) != nil }
	require.False(t, slices.ContainsFunc(logOf(t, dir), rolled))
	requireEachTimerOnce(t, dir)
}

func TestCheckFindsAnInvalidDoneList(t *testing.T) {
	t.Parallel()
	dir, _ := storeWithTimers(t, "4.9")
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	u, _, err := d.UnitAt(names.TimerDoneTopic, 0, 0)
	require.NoError(t, err)
	r, _, err := d.RecordAt(u.PhysicalOffset, func(finding.Finding) {})
	require.NoError(t, err)
	log, err := os.OpenFile(filepath.Join(dir, r.File), os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = log.WriteAt(read.WithPlainBody(&r.Record, make([]byte, len(r.Body))), r.PhysicalOffset)
	require.NoError(t, errors.Join(err, log.Close()))
	_, out, _ := call(t, "check", dir)
	require.Contains(t, out, string(finding.BadTimerNote))
}

func TestWhyKnowsATimerThatWaitsAgainAfterItsDeliveryWasTrimmed(t *testing.T) {
	t.Parallel()
	dir, _ := storeWithTimers(t, "4.9")
	s := openAt(t, dir, time.Now().UnixMilli(), rocketstore.Options{HoldDelayed: true})
	require.NoError(t, s.Trim(t.Context(), "T", 0, 1))
	require.NoError(t, s.Close(t.Context()))
	log, err := os.ReadFile(filepath.Join(dir, planted.Log0))
	require.NoError(t, err)
	log[bytes.LastIndex(log, []byte(names.TimerDoneTopic))-2] ^= 0xff // in the body of the last done list
	require.NoError(t, os.WriteFile(filepath.Join(dir, planted.Log0), log, 0o600))
	require.NoError(t, os.RemoveAll(filepath.Join(dir, timerindex.CacheFile)))
	_, out, errOut := call(t, "why", dir, names.TimerTopic, "0", "0")
	require.Contains(t, out, "delivers it then", errOut)
}
