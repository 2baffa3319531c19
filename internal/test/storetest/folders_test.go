package storetest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/sys/invariant"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/workqueue"
)

const twinsText = "differ only in letter case"

func likeWindows() mappedfile.FS {
	return faultfs.WithRules(memfs.New(), faultfs.Rules{IgnoreCase: true, WindowsNames: true, PinOpenFiles: true})
}

// onWindowsRules runs a test on a real directory of Windows, or elsewhere on a simulated one.
func onWindowsRules(t *testing.T, test func(*testing.T, mappedfile.FS)) {
	t.Helper()
	fsys := likeWindows()
	if runtime.GOOS == "windows" {
		var err error
		fsys, err = mappedfile.OpenDir(golden.TempDir(t), nil)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, fsys.(io.Closer).Close()) })
	}
	test(t, fsys)
}

func heldOn(fsys mappedfile.FS) *rocketstore.Options {
	o := small()
	o.FS, o.HoldDelayed, o.Compaction = fsys, true, rocketstore.Compaction{SegmentSize: 16384, QueueSegmentSize: 460}
	return o
}

func putInto(t *testing.T, s *rocketstore.Store, topic string, properties ...string) error {
	t.Helper()
	p, err := message.NewProperties(properties...)
	if err == nil {
		_, err = s.Put(t.Context(), &message.Message{Topic: topic, Body: []byte(topic), Properties: p})
	}
	return err
}

// usesOfAName returns the ways in which a name comes to need a folder.
func usesOfAName(t *testing.T) map[string]func(s *rocketstore.Store, name string) error {
	t.Helper()
	with := func(properties ...string) func(*rocketstore.Store, string) error {
		return func(s *rocketstore.Store, name string) error { return putInto(t, s, name, properties...) }
	}
	inBatch := func(at time.Time) func(*rocketstore.Store, string) error {
		return func(s *rocketstore.Store, name string) error {
			b, m := s.NewBatch(), msg(name, 3, "x", "tag", "key")
			m.SetDeliverAt(at)
			b.Put(m)
			_, err := b.Commit(t.Context())
			return err
		}
	}
	return map[string]func(*rocketstore.Store, string) error{
		"put":            with(),
		"delay":          with(message.PropertyDelay, "5"),
		"timer":          with(message.PropertyTimerDelaySeconds, "3600"),
		"transaction":    with(message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, "p"),
		"batch":          inBatch(time.Time{}),
		"timer in batch": inBatch(time.Now().Add(time.Hour)),
		"compaction":     (*rocketstore.Store).SetCompacted,
		"light queue": func(s *rocketstore.Store, name string) error {
			return putInto(t, s, "T", message.PropertyMultiDispatch, "%LMQ%"+name)
		},
		"light queue of a timer": func(s *rocketstore.Store, name string) error {
			return putInto(t, s, "T", message.PropertyMultiDispatch, "%LMQ%"+name, message.PropertyTimerDelaySeconds, "3600")
		},
		"group of workers": func(s *rocketstore.Store, name string) error {
			q, err := workqueue.Open(s, "T", name, nil)
			if err != nil {
				return err
			}
			return q.Close(t.Context())
		},
	}
}

func TestANameWithoutAFolderIsRefusedInEveryUse(t *testing.T) {
	for way, use := range usesOfAName(t) {
		t.Run(way, func(t *testing.T) {
			onWindowsRules(t, func(t *testing.T, fsys mappedfile.FS) {
				o := heldOn(fsys)
				o.HoldDelayed = false
				s := open(t, "", o)
				require.NoError(t, use(s, "Orders"))
				for range 2 {
					err := use(s, "orders")
					require.ErrorIs(t, err, rocketstore.ErrMessageIllegal)
					require.ErrorContains(t, err, twinsText)
					require.ErrorContains(t, use(s, "a|b"), "Windows forbids the character |")
					require.NoError(t, use(s, "Orders"))
					require.NoError(t, s.Close(t.Context()))
					s = open(t, "", o)
				}
				o.FS = memfs.New()
				s = open(t, "", o)
				for _, name := range []string{"Orders", "orders", "a|b", "NUL"} {
					require.NoError(t, use(s, name), "the directory decides, not the operating system")
				}
			})
		})
	}
}

func TestDevicesAndTheStoreKeepTheirNames(t *testing.T) {
	onWindowsRules(t, func(t *testing.T, fsys mappedfile.FS) {
		s := open(t, "", heldOn(fsys))
		require.ErrorContains(t, putInto(t, s, "NUL"), "reserves it for a device")
		require.ErrorContains(t, putInto(t, s, "schedule_topic_xxxx"), twinsText)
		require.NoError(t, putInto(t, s, "T", message.PropertyDelay, "5"))
	})
}

func TestAnExpiredTopicKeepsItsName(t *testing.T) {
	fsys := likeWindows()
	s := open(t, "", heldOn(fsys))
	require.NoError(t, putInto(t, s, "Orders"))
	fillSegmentsOf(t, s)
	gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, err)
	require.Len(t, gone.Queues, 1)
	require.NoError(t, s.Close(t.Context()))
	require.ErrorContains(t, putInto(t, open(t, "", heldOn(fsys)), "orders"), twinsText)
}

// composingFS finds a folder with é by both its encodings, as macOS does.
type composingFS struct{ mappedfile.FS }

func (c composingFS) ReadDir(name string) ([]fs.DirEntry, error) {
	return c.FS.ReadDir(strings.ReplaceAll(name, "e\u0301", "é"))
}

func TestALightQueueInAnotherUnicodeFormIsRefused(t *testing.T) {
	s := open(t, "", heldOn(composingFS{faultfs.WithRules(memfs.New(), faultfs.Rules{IgnoreCase: true})}))
	use := usesOfAName(t)["light queue"]
	require.NoError(t, (*assembly.Store)(s).LimitDispatch(0))
	require.NoError(t, use(s, "café"))
	require.ErrorContains(t, use(s, "cafÉ"), twinsText)
	require.ErrorContains(t, use(s, "cafe\u0301"), "Unicode form")
}

// linuxTopics holds the number of messages in each topic of storeFromLinux.
var linuxTopics = map[string]int{"Orders": 3, "orders": 25, "x|y": 2, "Other": 1}

func storeFromLinux(t *testing.T) (*rocketstore.Store, mappedfile.FS) {
	t.Helper()
	fsys := memfs.New()
	s := open(t, "", heldOn(fsys))
	for _, topic := range slices.Sorted(maps.Keys(linuxTopics)) {
		for range linuxTopics[topic] {
			require.NoError(t, putInto(t, s, topic))
		}
	}
	_, end := s.Bounds()
	require.NoError(t, s.WaitDispatched(t.Context(), end))
	require.NoError(t, s.Checkpoint(t.Context()))
	return s, fsys
}

func requireLinuxTopics(t *testing.T, s *rocketstore.Store) {
	t.Helper()
	for topic, n := range linuxTopics {
		res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: topic})
		require.NoError(t, err)
		require.Len(t, res.Records, n, topic)
		require.EqualValues(t, n, res.Max, topic)
		require.Equal(t, topic, string(res.Records[0].Body))
		res.Release()
	}
}

func filesIn(t *testing.T, fsys mappedfile.FS) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	require.NoError(t, fs.WalkDir(readfs.Of(fsys), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[name], err = fs.ReadFile(readfs.Of(fsys), name)
		}
		return err
	}))
	return files
}

// copyWhatFits copies as an archiver does: it skips the files that it cannot create. Without os.O_EXCL the last twin wins.
func copyWhatFits(t *testing.T, from, to mappedfile.FS, flag int) {
	t.Helper()
	files := filesIn(t, from)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		_ = to.MkdirAll(path.Dir(name), 0o750)
		if f, err := to.OpenFile(name, os.O_RDWR|os.O_CREATE|flag, 0o640); err == nil {
			_, err = f.WriteAt(files[name], 0)
			require.NoError(t, err)
			require.NoError(t, f.Close())
		}
	}
}

func TestACopyWithTwinsIsReadWholeAndNeverWritten(t *testing.T) {
	for _, flag := range []int{0, os.O_EXCL} {
		for _, clean := range []bool{true, false} {
			onWindowsRules(t, func(t *testing.T, fsys mappedfile.FS) {
				s, original := storeFromLinux(t)
				if clean {
					require.NoError(t, s.Close(t.Context()))
				}
				require.NoError(t, s.Abandon())
				copyWhatFits(t, original, fsys, flag)
				before, o := filesIn(t, fsys), heldOn(fsys)

				_, err := rocketstore.Open("", o)
				var refused *recovery.RefusedError
				require.ErrorAs(t, err, &refused)
				require.Equal(t, kinds.NoFolder, refused.Kind)
				require.ErrorContains(t, err, twinsText)
				o.ReadOnly = true
				requireLinuxTopics(t, open(t, "", o))
				requireToolsKnowTwins(t, fsys)
				require.Equal(t, before, filesIn(t, fsys))

				back := memfs.New()
				copyWhatFits(t, fsys, back, 0)
				requireLinuxTopics(t, open(t, "", heldOn(back)))
			})
		}
	}
}

func TestAWaitingTwinFromLinuxIsKeptAndLetsOthersPass(t *testing.T) {
	for _, property := range []string{message.PropertyDelay, message.PropertyTimerDelaySeconds} {
		t.Run(property, func(t *testing.T) {
			original, laptop, back := memfs.New(), likeWindows(), memfs.New()
			s := open(t, "", heldOn(original))
			require.NoError(t, putInto(t, s, "Orders"))
			require.NoError(t, putInto(t, s, "orders", property, "1"))
			require.NoError(t, putInto(t, s, "Other", property, "1"))
			require.NoError(t, s.Close(t.Context()))
			moveAndAwait := func(from, to mappedfile.FS, topic string) {
				copyWhatFits(t, from, to, 0)
				o := heldOn(to)
				forbidKept(o)
				o.HoldDelayed, o.Now = false, func() int64 { return time.Now().Add(time.Minute).UnixMilli() }
				s = open(t, "", o)
				require.Eventually(t, func() bool {
					q, _ := s.Queue(topic, 0)
					return q.Max == 1
				}, time.Minute, time.Millisecond, topic)
			}

			moveAndAwait(original, laptop, "Other")
			fillSegmentsOf(t, s)
			_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
			require.NoError(t, err)
			require.NoError(t, s.Close(t.Context()))
			require.Contains(t, faultsIn(t, laptop), "warning: topic without a folder: consumequeue/orders")
			moveAndAwait(laptop, back, "orders")
		})
	}
}

// faultsIn returns the warnings and errors of a check.
func faultsIn(t *testing.T, fsys mappedfile.FS) (faults []string) {
	t.Helper()
	d, err := read.Open(readfs.Of(fsys))
	require.NoError(t, err)
	for f, err := range check.Run(t.Context(), d, check.Options{}) {
		require.NoError(t, err)
		if f.Severity != finding.Info {
			faults = append(faults, fmt.Sprintf("%s: %s: %s", f.Severity, f.Kind, f.File))
		}
	}
	return faults
}

// Windows lists such folders on a disk or a share that Linux has written.
func TestAFolderWithAForbiddenNameIsNamedAndReadFromTheLog(t *testing.T) {
	s, original := storeFromLinux(t)
	fillSegmentsOf(t, s)
	require.NoError(t, s.Close(t.Context()))
	o := heldOn(faultfs.WithRules(original, faultfs.Rules{WindowsNames: true}))

	require.Equal(t, []string{"error: topic without a folder: consumequeue/x|y"}, faultsIn(t, o.FS))
	_, err := rocketstore.Open("", o)
	require.ErrorContains(t, err, "Windows forbids the character |")
	o.ReadOnly = true
	requireLinuxTopics(t, open(t, "", o))

	require.NoError(t, original.MkdirAll(path.Join(compactlog.LogRoot, "NUL", "0"), 0o750))
	_, err = compactlog.Open(o.FS, compactlog.Options{ReadOnly: true})
	require.ErrorContains(t, err, "reserves it for a device")
}

func TestMixedCompactionLogsAreNotTakenForDamage(t *testing.T) {
	original := memfs.New()
	s := open(t, "", heldOn(original))
	for _, topic := range []string{"Orders", "orders"} {
		require.NoError(t, putInto(t, s, topic, message.PropertyKeys, "key"))
		require.NoError(t, s.SetCompacted(topic))
	}
	require.NoError(t, s.Close(t.Context()))
	for _, flag := range []int{0, os.O_EXCL} {
		laptop := likeWindows()
		copyWhatFits(t, original, laptop, flag)
		faults := faultsIn(t, laptop)
		require.Contains(t, faults, "error: topic without a folder: consumequeue/orders")
		require.NotContains(t, strings.Join(faults, "\n"), "compaction")
	}
}

func TestGetReusesItsCopiesWhereFilesArePinned(t *testing.T) {
	s := open(t, "", heldOn(likeWindows()))
	for range 8 {
		require.NoError(t, putInto(t, s, "T"))
	}
	_, end := s.Bounds()
	require.NoError(t, s.WaitDispatched(t.Context(), end)) // one Get may miss the newest messages
	got := allocsOf(func() {
		res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T"})
		require.NoError(t, err)
		require.Equal(t, int64(8), res.Next)
		res.Release()
	})
	if !invariant.Enabled { // the race detector allocates
		require.Zero(t, got)
	}
}

func requireToolsKnowTwins(t *testing.T, fsys mappedfile.FS) {
	t.Helper()
	ctx, ignore := t.Context(), func(finding.Finding) {}
	d, err := read.Open(readfs.Of(fsys))
	require.NoError(t, err)
	var named []string
	for f, err := range check.Run(ctx, d, check.Options{}) {
		require.NoError(t, err)
		if f.Kind == finding.NoFolder {
			named = append(named, path.Base(f.File))
		}
	}
	require.Equal(t, []string{"orders", "x|y"}, named)
	_, found, err := d.UnitAt("x|y", 0, 0)
	require.NoError(t, err)
	require.False(t, found)

	var lines bytes.Buffer
	out := json.NewEncoder(&lines)
	_, err = transfer.Export(ctx, d, &transfer.Writer{
		Warn:  func(err error) { require.NoError(t, err) },
		Line:  func(l transfer.Line) error { return out.Encode(l) },
		State: func(l transfer.StateLine) error { return out.Encode(l) },
	}, ignore)
	require.NoError(t, err)
	records, err := transfer.NewSpool(ctx, &lines, golden.TempDir(t))
	require.NoError(t, err)
	defer func() { require.NoError(t, records.Close()) }()
	_, err = transfer.Import(ctx, "", heldOn(likeWindows()), records, rocketstore.OpenContext)
	require.ErrorContains(t, err, twinsText)
	imported := memfs.New()
	_, err = transfer.Import(ctx, "", heldOn(imported), records, rocketstore.OpenContext)
	require.NoError(t, err)
	requireLinuxTopics(t, open(t, "", heldOn(imported)))

	made, queues := memfs.New(), rebuild.Options{Queues: true}
	_, err = rebuild.Run(ctx, d, likeWindows(), queues, ignore)
	require.ErrorContains(t, err, twinsText)
	_, err = rebuild.Run(ctx, d, made, queues, ignore)
	require.NoError(t, err)
	fix, err := repair.Open(fsys)
	require.NoError(t, err)
	_, err = fix.Swap(ctx, made)
	require.ErrorContains(t, err, twinsText)
	_, err = fix.Cut(ctx, 0)
	require.ErrorContains(t, err, twinsText)
	_, err = fix.Skip(ctx)
	require.ErrorContains(t, err, twinsText)
	_, err = fix.Compaction(ctx)
	require.ErrorContains(t, err, twinsText)
	_, err = fix.Drop(ctx)
	require.ErrorContains(t, err, twinsText)
	require.NoError(t, fix.Close())
}

func TestAReplicaStopsAtATwin(t *testing.T) {
	master, _ := storeFromLinux(t)
	s := open(t, "", heldOn(likeWindows()))
	require.NoError(t, master.ReadRaw(0, 8192, func(b []byte) error { return (*assembly.Store)(s).AppendRaw(t.Context(), 0, b) }))
	_, end := s.Bounds()
	require.ErrorContains(t, s.WaitDispatched(t.Context(), end), twinsText)
	require.ErrorContains(t, s.Err(), twinsText)
	res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "Orders"})
	require.NoError(t, err)
	defer res.Release()
	require.Len(t, res.Records, linuxTopics["Orders"])
}

func TestAStoreAndItsSnapshotChangeSideBySide(t *testing.T) {
	s, dir := open(t, golden.TempDir(t), heldOn(nil)), path.Join(golden.TempDir(t), "copy")
	offsets := fillSegmentsOf(t, s)
	require.NoError(t, s.Snapshot(t.Context(), dir))
	for _, store := range []*rocketstore.Store{s, open(t, dir, heldOn(nil))} {
		_, err := (*assembly.Store)(store).MessageAt(offsets[50])
		require.NoError(t, err)
		require.NoError(t, store.Truncate(t.Context(), offsets[50]))
		_, err = store.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
	}
}
