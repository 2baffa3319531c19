package forensics_test

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	finder "github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	reasons "github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/largestore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

func openFS(tb testing.TB, fsys fs.FS) *read.Dir {
	tb.Helper()
	d, err := read.Open(fsys)
	require.NoError(tb, err)
	return d
}

// tally holds a count for each file.
type tally map[string]int

func (c tally) under(prefix string) (sum int) {
	for name, n := range c {
		if strings.HasPrefix(name, prefix) {
			sum += n
		}
	}
	return sum
}

// meter counts the work on a directory or a compressed archive.
type meter struct {
	fs.FS
	lookups, reads, bytes tally // a lookup is an open, a stat or a listing
}

func newMeter(fsys fs.FS) *meter { return &meter{fsys, tally{}, tally{}, tally{}} }

func (m *meter) Open(name string) (fs.File, error) {
	m.lookups[name]++
	f, err := m.FS.Open(name)
	if err != nil {
		return nil, err
	}
	count := func(n int, err error) (int, error) {
		m.reads[name]++
		m.bytes[name] += n
		return n, err
	}
	if file, ok := f.(*os.File); ok {
		return meteredFile{file, count}, nil
	}
	return meteredStream{f, count}, nil
}

func (m *meter) ReadDir(name string) ([]fs.DirEntry, error) {
	m.lookups[name]++
	entries, err := fs.ReadDir(m.FS, name)
	for i, e := range entries {
		entries[i] = meteredEntry{e, func() { m.lookups[name+"/"+e.Name()]++ }}
	}
	return entries, err
}

type meteredEntry struct {
	fs.DirEntry
	count func()
}

func (e meteredEntry) Info() (fs.FileInfo, error) {
	e.count()
	return e.DirEntry.Info()
}

type meteredFile struct {
	*os.File
	count func(int, error) (int, error)
}

func (f meteredFile) ReadAt(b []byte, off int64) (int, error) { return f.count(f.File.ReadAt(b, off)) }

type meteredStream struct {
	fs.File
	count func(int, error) (int, error)
}

func (f meteredStream) Read(b []byte) (int, error) { return f.count(f.File.Read(b)) }

func generate(tb testing.TB, spec largestore.Spec) fs.FS {
	tb.Helper()
	dir := golden.TempDir(tb)
	require.NoError(tb, largestore.Generate(dir, spec))
	return os.DirFS(dir)
}

// keyedStore returns a store with records of 1 KiB in several topics. Every 30th record has the key "hot".
func keyedStore(tb testing.TB, topics, records int, slots int32) fs.FS {
	tb.Helper()
	dir := golden.TempDir(tb)
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		Sync: rocketstore.SyncInterval, SegmentSize: 1 << 20, QueueSegmentSize: 20_000, IndexSlots: slots, IndexEntries: int32(3 * records),
	})
	require.NoError(tb, err)
	for i := range records {
		m := &message.Message{Topic: fmt.Sprint("Topic", i%topics), Body: make([]byte, 1024)}
		m.Properties, err = message.NewProperties(message.PropertyUniqueKey, fmt.Sprint("unique", i))
		require.NoError(tb, err)
		if i%30 == 0 {
			require.NoError(tb, m.SetKeys("hot"))
		}
		_, err = s.Put(tb.Context(), m)
		require.NoError(tb, err)
	}
	require.NoError(tb, s.Close(tb.Context()))
	return os.DirFS(dir)
}

func zipped(tb testing.TB, fsys fs.FS) fs.FS {
	tb.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	require.NoError(tb, z.AddFS(fsys))
	require.NoError(tb, z.Close())
	archive, err := zip.NewReader(bytes.NewReader(b.Bytes()), int64(b.Len()))
	require.NoError(tb, err)
	return archive
}

func countHot(tb testing.TB, fsys fs.FS) (hits int) {
	tb.Helper()
	var looked finder.Looked
	for _, err := range finder.InLog(tb.Context(), openFS(tb, fsys), finder.Filter{Topic: "Topic0", Key: "hot"}, finder.Options{Looked: &looked}, func(finding.Finding) {}) {
		require.NoError(tb, err)
		hits++
	}
	require.False(tb, looked.Scanned())
	return hits
}

func TestCheckOpensAShortQueueOnceAndSkipsHoles(t *testing.T) {
	m := newMeter(generate(t, largestore.Spec{Queues: 80, DenseBytes: 1 << 20, SegmentSize: 64 << 20, IndexSlots: 100, IndexEntries: 2000}))
	require.Empty(t, check(t, openFS(t, m), checker.Options{}))
	require.Equal(t, 3, m.lookups.under("consumequeue/Topic7/3")) // the listing, the file's size, and the open
	if runtime.GOOS == "linux" {
		require.Less(t, m.bytes.under("commitlog"), 16<<20)
	}
}

func TestWhyIgnoresOtherTopics(t *testing.T) {
	dir := golden.TempDir(t)
	require.NoError(t, os.CopyFS(dir, keyedStore(t, 20, 200, 1000)))
	work := func() (lookups, reads int) {
		m := newMeter(os.DirFS(dir))
		why, err := reasons.Run(t.Context(), openFS(t, m), reasons.Request{Topic: "Topic7"}, func(finding.Finding) {})
		require.NoError(t, err)
		require.Equal(t, "group offset", why.Steps[why.Break].What)
		return m.lookups.under("consumequeue"), m.reads.under("index")
	}
	fewLookups, fewReads := work()
	for i := range 100 {
		require.NoError(t, os.MkdirAll(fmt.Sprintf("%s/consumequeue/Unrelated%d/0", dir, i), 0o750))
	}
	lookups, reads := work()
	require.Equal(t, fewLookups, lookups)
	require.Equal(t, fewReads, reads)
}

func TestAKeyLookupReadsLittleBesidesItsHits(t *testing.T) {
	m := newMeter(keyedStore(t, 1, 3000, 1000))
	require.Equal(t, 100, countHot(t, m))
	require.Less(t, m.bytes.under("commitlog"), 100*2048)
}

func TestAKeyLookupDoesNotDecompressAFilePerJump(t *testing.T) {
	longtest.Only(t)
	for slots, passes := range map[int32]int{3 << 20: 1, 17 << 20: 2} { // the larger index is not kept in memory
		m := newMeter(zipped(t, keyedStore(t, 1, 3000, slots)))
		require.Equal(t, 100, countHot(t, m))
		require.LessOrEqual(t, m.bytes.under("commitlog"), 4<<20)
		require.Less(t, m.bytes.under("index"), passes*5*int(slots))
	}
}

func TestARebuildWithFewDescriptorsDoesNotOpenAFilePerRecord(t *testing.T) {
	s, _ := queuedStore(t, 200, 50)
	to := faultfs.LimitFiles(memfs.New(), 128)
	made, err := rebuild.Run(t.Context(), mustOpen(s), to, rebuild.Options{Queues: true}, func(finding.Finding) {})
	require.NoError(t, err)
	require.EqualValues(t, 10_000, made.Units)
	require.Less(t, int(to.Opened.Load()), 2000)
}

// BenchmarkManyQueues works on about 120,000 records in few and in many queues.
func BenchmarkManyQueues(b *testing.B) {
	for _, queues := range []int{64, 4000} {
		d := openFS(b, generate(b, largestore.Spec{Queues: queues, DenseBytes: 136e6}))
		b.Run(fmt.Sprintf("verb=check/queues=%d", queues), func(b *testing.B) {
			for b.Loop() {
				for f, err := range checker.Run(b.Context(), d, checker.Options{}) {
					b.Fatal(f, err)
				}
			}
		})
		b.Run(fmt.Sprintf("verb=why/queues=%d", queues), func(b *testing.B) {
			for b.Loop() {
				_, err := reasons.Run(b.Context(), d, reasons.Request{Topic: "Topic7"}, func(finding.Finding) {})
				require.NoError(b, err)
			}
		})
		b.Run(fmt.Sprintf("verb=rebuild/queues=%d", queues), func(b *testing.B) {
			for b.Loop() {
				to, err := mappedfile.OpenDir(b.TempDir(), nil)
				require.NoError(b, err)
				_, err = rebuild.Run(b.Context(), d, to, rebuild.Options{Queues: true}, func(finding.Finding) {})
				require.NoError(b, err)
				require.NoError(b, to.(io.Closer).Close())
			}
		})
	}
}

// BenchmarkHotKey compares the lookup of a key that every 30th record has with reading the whole log.
func BenchmarkHotKey(b *testing.B) {
	dir := keyedStore(b, 1, int(*benchBytes>>10), 100_000)
	for source, fsys := range map[string]fs.FS{"dir": dir, "zip": zipped(b, dir)} {
		b.Run("read=hits/source="+source, func(b *testing.B) {
			for b.Loop() {
				countHot(b, fsys)
			}
		})
		b.Run("read=log/source="+source, func(b *testing.B) {
			for b.Loop() {
				for _, err := range openFS(b, fsys).Log(b.Context(), read.LogRange{}, func(finding.Finding) {}) {
					if err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}
