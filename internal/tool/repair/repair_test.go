package repair_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	rebuilder "github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

const (
	log0   = "commitlog/00000000000000000000"
	normal = "consumequeue/GoldenNormal/0/00000000000000000000"
)

// findings returns the warnings and errors of a check, one per line.
func findings(t testing.TB, dir string) []string {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	all := []string{}
	for f, err := range check.Run(t.Context(), d, check.Options{}) {
		require.NoError(t, err)
		if f.Severity != finding.Info {
			all = append(all, f.String())
		}
	}
	return all
}

// content returns a snapshot of a store without journals and the lock.
func content(t testing.TB, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for name, s := range golden.Snapshot(t, dir) {
		if name != recovery.LockFile && !strings.HasPrefix(name, layout.LostAndFound) && s.Hash != "" {
			all[name] = s.Hash
		}
	}
	return all
}

func open(t testing.TB, dir string) *repair.Repair {
	t.Helper()
	fsys := ostest.OpenDir(t, dir, nil)
	r, err := repair.Open(fsys)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, r.Close()) })
	return r
}

// write changes bytes of a file.
func write(t testing.TB, dir, file string, off int64, b []byte) {
	t.Helper()
	f, err := os.OpenFile(filepath.Join(dir, file), os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(b, off)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}

// place is the physical offset of a unit's record.
func place(t testing.TB, dir, topic string, index int64) int64 {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for u, err := range d.Queues(t.Context(), read.QueueFilter{Topic: topic}, func(finding.Finding) {}) {
		require.NoError(t, err)
		if u.QueueID == 0 && u.Index == index {
			return u.PhysicalOffset
		}
	}
	t.Fatal("no such unit")
	return 0
}

// segment returns the file and the file offset of a physical offset.
func segment(t testing.TB, dir string, at int64) (string, int64) {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	segs, _, err := d.Segments(func(finding.Finding) {})
	require.NoError(t, err)
	for _, s := range segs {
		if s.Start <= at && at < s.End() {
			return s.File, at - s.Start
		}
	}
	t.Fatal("no such segment")
	return "", 0
}

// stores returns one store per line, each with a topic that has four messages in queue 0.
func stores() map[string]string {
	return map[string]string{"rocketmq-3.1.4/clean": "TopicAlpha", "rocketmq-4.9.7/clean": "GoldenNormal", "rocketmq-5.3.3/clean": "GoldenNormal"}
}

func TestCutEndsTheLogAndUndoBringsAllBack(t *testing.T) {
	for name, topic := range stores() {
		t.Run(name, func(t *testing.T) {
			dir := golden.Unpack(t, name)
			before := content(t, dir)
			at := place(t, dir, topic, 3)
			r := open(t, dir)
			j, err := r.Cut(t.Context(), at)
			require.NoError(t, err)
			require.Equal(t, repair.Done, j.State)
			var stats check.Stats
			d, err := read.Open(os.DirFS(dir))
			require.NoError(t, err)
			for f, err := range check.Run(t.Context(), d, check.Options{Stats: &stats}) {
				require.NoError(t, err)
				require.NotEqual(t, finding.Error, f.Severity, f)
			}
			require.Equal(t, at, stats.LogEnd)
			j, err = r.Undo()
			require.NoError(t, err)
			require.Equal(t, repair.Undone, j.State)
			require.Equal(t, before, content(t, dir))
			_, err = r.Undo()
			require.ErrorIs(t, err, repair.ErrNothing)
		})
	}
}

func TestCutRefusesAPlaceInsideARecord(t *testing.T) {
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	before := content(t, dir)
	r := open(t, dir)
	_, err := r.Cut(t.Context(), place(t, dir, "GoldenNormal", 3)+1)
	require.ErrorContains(t, err, "no record begins or ends at")
	_, err = r.Cut(t.Context(), -1)
	require.ErrorIs(t, err, repair.ErrNothing)
	require.Equal(t, before, content(t, dir))
}

func TestSkipMakesTheLogReadableAfterDamage(t *testing.T) {
	longtest.Only(t)
	for name, topic := range stores() {
		for what, harm := range map[string][]byte{"body": {1}, "magic": {0}, "zeros": make([]byte, 60)} {
			t.Run(name+"/"+what, func(t *testing.T) {
				dir := golden.Unpack(t, name)
				at := place(t, dir, topic, 3)
				off := map[string]int64{"body": 90, "magic": 4, "zeros": 0}[what]
				file, pos := segment(t, dir, at)
				write(t, dir, file, pos+off, harm)
				before := content(t, dir)
				require.NotEmpty(t, findings(t, dir))
				r := open(t, dir)
				_, err := r.Skip(t.Context())
				require.NoError(t, err)
				for _, f := range findings(t, dir) { // a skip leaves the recovery to the next opening, which 3.1 gets wrong
					require.Contains(t, f, finding.WrongRestart)
				}
				_, err = r.Undo()
				require.NoError(t, err)
				require.Equal(t, before, content(t, dir))
			})
		}
	}
}

func TestDropRemovesUnitsPastTheLog(t *testing.T) {
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	const last = "consumequeue/GoldenNormal/0/00000000000000001000"
	stale := []byte{0, 0, 0, 0, 0, 0x0F, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0}
	write(t, dir, last, 360, append(stale, stale...))
	before := content(t, dir)
	require.NotEmpty(t, findings(t, dir))
	r := open(t, dir)
	_, err := r.Drop(t.Context())
	require.NoError(t, err)
	require.Empty(t, findings(t, dir))
	_, err = r.Drop(t.Context())
	require.ErrorIs(t, err, repair.ErrNothing)
	_, err = r.Undo()
	require.NoError(t, err)
	require.Equal(t, before, content(t, dir))
}

func TestRestoreSaysWhatIsDamagedAndHasNoBackup(t *testing.T) {
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	damaged := filepath.Join(dir, "config", "consumerOffset.json")
	require.NoError(t, os.WriteFile(damaged, make([]byte, 40), 0o600))
	require.NoError(t, os.Remove(damaged+".bak"))
	r := open(t, dir)
	j, err := r.RestoreConfig(t.Context())
	require.ErrorIs(t, err, repair.ErrNoBackup)
	require.ErrorContains(t, err, "config/consumerOffset.json: offset 0")
	require.ErrorContains(t, err, "there is no .bak")
	require.Nil(t, j)

	require.NoError(t, os.WriteFile(filepath.Join(dir, "config", "topics.json"), make([]byte, 40), 0o600))
	j, err = r.RestoreConfig(t.Context())
	require.ErrorIs(t, err, repair.ErrNoBackup, "the other file is restored all the same")
	require.Equal(t, repair.Done, j.State)

	require.NoError(t, os.WriteFile(damaged+".bak", make([]byte, 40), 0o600))
	_, err = r.RestoreConfig(t.Context())
	require.ErrorIs(t, err, repair.ErrNoBackup)
	require.ErrorContains(t, err, "its .bak is not known to be good")
}

func TestRestoreTakesTheBackupOfADamagedFile(t *testing.T) {
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	const file = "config/consumerOffset.json"
	good, err := os.ReadFile(filepath.Join(dir, file+".bak"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, file), make([]byte, 40), 0o600))
	r := open(t, dir)
	_, err = r.RestoreConfig(t.Context())
	require.NoError(t, err)
	now, err := os.ReadFile(filepath.Join(dir, file))
	require.NoError(t, err)
	require.Equal(t, good, now)
	_, err = r.Undo()
	require.NoError(t, err)
	now, err = os.ReadFile(filepath.Join(dir, file))
	require.NoError(t, err)
	require.Equal(t, make([]byte, 40), now)
}

// rebuild rebuilds structures into a new directory.
func rebuild(t *testing.T, dir string, o rebuilder.Options) mappedfile.FS {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	made := ostest.OpenDir(t, golden.TempDir(t), nil)
	_, err = rebuilder.Run(t.Context(), d, made, o, func(f finding.Finding) { require.NotEqual(t, finding.Error, f.Severity, f) })
	require.NoError(t, err)
	return made
}

func TestSwapPutsWhatWasRebuiltInPlace(t *testing.T) {
	queue := int32(0)
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	from := place(t, dir, "GoldenNormal", 2)
	for name, o := range map[string]rebuilder.Options{
		"all":      {Derived: rebuilder.Derived{Queues: true, Index: true}},
		"a topic":  {Derived: rebuilder.Derived{Queues: true}, RebuiltPart: rebuilder.RebuiltPart{Topic: "GoldenNormal"}},
		"a queue":  {Derived: rebuilder.Derived{Queues: true}, RebuiltPart: rebuilder.RebuiltPart{Topic: "GoldenNormal", Queue: &queue}},
		"a range":  {Derived: rebuilder.Derived{Queues: true}, RebuiltPart: rebuilder.RebuiltPart{From: from}},
		"to a end": {Derived: rebuilder.Derived{Queues: true}, RebuiltPart: rebuilder.RebuiltPart{To: from + 100_000}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := golden.Copy(t, dir)
			write(t, dir, normal, 60, []byte{0, 0, 0, 0, 0, 0, 0, 1})
			before := content(t, dir)
			require.NotEmpty(t, findings(t, dir))
			r := open(t, dir)
			_, err := r.Swap(t.Context(), rebuild(t, dir, o))
			require.NoError(t, err)
			require.Empty(t, findings(t, dir))
			_, err = r.Undo()
			require.NoError(t, err)
			require.Equal(t, before, content(t, dir))
		})
	}
}

func TestSwapOfACheckpoint(t *testing.T) {
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	write(t, dir, "checkpoint", 0, []byte{1, 0, 0, 0, 0, 0, 0, 0})
	require.NotEmpty(t, findings(t, dir))
	r := open(t, dir)
	_, err := r.Swap(t.Context(), rebuild(t, dir, rebuilder.Options{Checkpoint: true}))
	require.NoError(t, err)
	require.Empty(t, findings(t, dir))
}

func TestARebuildInPartIsOfQueuesOnly(t *testing.T) {
	d, err := read.Open(os.DirFS(golden.Unpack(t, "rocketmq-4.9.7/clean")))
	require.NoError(t, err)
	made := ostest.OpenDir(t, golden.TempDir(t), nil)
	_, err = rebuilder.Run(t.Context(), d, made, rebuilder.Options{
		Index: true, Topic: "T",
	}, func(finding.Finding) {})
	require.ErrorContains(t, err, "only consume queues")
}

func TestALiveStoreIsRefused(t *testing.T) {
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	fsys := ostest.OpenDir(t, dir, nil)
	lock, err := fsys.Lock(recovery.LockFile)
	require.NoError(t, err)
	_, err = repair.Open(fsys)
	require.ErrorIs(t, err, mappedfile.ErrLocked)
	require.NoError(t, lock.Close())
}

func TestADryRunChangesNothing(t *testing.T) {
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	r := open(t, dir)
	r.DryRun = true
	at := place(t, dir, "GoldenNormal", 3)
	before := golden.Snapshot(t, dir)
	j, err := r.Cut(t.Context(), at)
	require.NoError(t, err)
	require.NotEmpty(t, j.Steps)
	require.Equal(t, before, golden.Snapshot(t, dir))
}

func TestUndoIsRefusedWhenTheStoreWasOpenedSince(t *testing.T) {
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	checkpoint := filepath.Join(dir, "checkpoint")
	before := content(t, dir)
	r := open(t, dir)
	cut := func(index int64) {
		_, err := r.Cut(t.Context(), place(t, dir, "GoldenNormal", index))
		require.NoError(t, err)
	}
	cut(3)
	cut(2)
	_, err := r.Undo()
	require.NoError(t, err, "repairs themselves do not count")
	require.NoError(t, os.WriteFile(checkpoint, make([]byte, 4096), 0o600)) // as a recovery does
	_, err = r.Undo()
	require.ErrorIs(t, err, repair.ErrOpened)
	cut(2)
	_, err = r.Undo()
	require.NoError(t, err, "nothing has changed since that one")
	_, err = r.Undo()
	require.ErrorIs(t, err, repair.ErrOpened, "but since this one")
	r.Force = true
	_, err = r.Undo()
	require.NoError(t, err)
	require.Equal(t, before, content(t, dir), "also what had a new file in its way")
}

func TestUndoIgnoresATemporaryFileThatAPowerCutHasTaken(t *testing.T) {
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	leftover := filepath.Join(dir, "config", "topics.json.tmp")
	require.NoError(t, os.WriteFile(leftover, []byte("{"), 0o600))
	r := open(t, dir)
	_, err := r.Cut(t.Context(), place(t, dir, "GoldenNormal", 3))
	require.NoError(t, err)
	require.NoError(t, os.Remove(leftover))
	_, err = r.Undo()
	require.NoError(t, err)
}

func TestRepairsRefuseDLedgerAndRocksDB(t *testing.T) {
	for _, name := range []string{"dledger-mixed-4.9.7", "rocksdb-5.3.3"} {
		r := open(t, golden.UnpackMode(t, name))
		_, cut := r.Cut(t.Context(), 0)
		_, skip := r.Skip(t.Context())
		_, drop := r.Drop(t.Context())
		_, swap := r.Swap(t.Context(), nil)
		for _, err := range []error{cut, skip, drop, swap} {
			require.ErrorContains(t, err, "storectl convert")
		}
	}
}

func TestRestoreReplacesAFileWithATypo(t *testing.T) {
	const file, good = "config/consumerOffset.json", `{"offsetTable":{}}`
	h := planted.New(t, golden.Unpack(t, planted.Store49))
	h.Write(file, `{"offsetTable":{"T@g":{0:x1}}}`)
	h.Write(file+".bak", good)
	_, err := open(t, h.Dir).RestoreConfig(t.Context())
	require.NoError(t, err)
	require.JSONEq(t, good, h.Read(file))
}
