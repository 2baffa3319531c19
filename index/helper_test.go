package index_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// tiny has room for two keys a file, small for eight.
var (
	tiny  = index.Shape{Slots: 2, Entries: 3}
	small = index.Shape{Slots: 4, Entries: 9}
)

const start = int64(1_700_000_000_000) // ms, 2023-11-14 22:13:20 UTC

// folder is a directory of the operating system.
func folder(tb testing.TB, dir string) mappedfile.FS {
	tb.Helper()
	fsys, err := mappedfile.OpenDir(dir, nil)
	require.NoError(tb, err)
	tb.Cleanup(func() {
		if c, ok := fsys.(io.Closer); ok {
			require.NoError(tb, c.Close())
		}
	})
	return fsys
}

func open(tb testing.TB, fsys mappedfile.FS, s index.Shape, d *dialect.Dialect) *index.Index {
	tb.Helper()
	x, err := index.Open(fsys, "index", &index.Options{Slots: s.Slots, Entries: s.Entries, Dialect: d})
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, x.Close()) })
	return x
}

// put indexes a record of topic T.
func put(tb testing.TB, x *index.Index, offset, storeTime int64, keys string) {
	tb.Helper()
	require.NoError(tb, x.Put(record(offset, storeTime, keys)))
}

func record(offset, storeTime int64, keys string) index.Keys {
	return index.Keys{Topic: []byte("T"), Keys: []byte(keys), PhysicalOffset: offset, StoreTimestamp: storeTime}
}

// offsets asks for a key of topic T at all times and wants no error.
func offsets(tb testing.TB, x *index.Index, key string) []int64 {
	tb.Helper()
	return offsetsIn(tb, x, "T", key, 0, 1<<62)
}

func offsetsIn(tb testing.TB, x *index.Index, topic, key string, begin, end int64) []int64 {
	tb.Helper()
	found := []int64{}
	for h, err := range x.Query(topic, key, begin, end) {
		require.NoError(tb, err)
		found = append(found, h.PhysicalOffset)
	}
	return found
}

// answers asks for a key of topic T and returns offsets and errors apart.
func answers(x *index.Index, key string) (found []int64, errs []error) {
	for h, err := range x.Query("T", key, 0, 1<<62) {
		if err != nil {
			errs = append(errs, err)
		} else {
			found = append(found, h.PhysicalOffset)
		}
	}
	return found, errs
}

// names are the files of the directory index.
func names(tb testing.TB, fsys mappedfile.FS) []string {
	tb.Helper()
	entries, err := fsys.ReadDir("index")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	require.NoError(tb, err)
	var found []string
	for _, e := range entries {
		found = append(found, e.Name())
	}
	return found
}

// content is the bytes of every file of the directory index, by name.
func content(tb testing.TB, fsys mappedfile.FS) [][]byte {
	tb.Helper()
	var all [][]byte
	for _, name := range names(tb, fsys) {
		all = append(all, read(tb, fsys, name))
	}
	return all
}

func read(tb testing.TB, fsys mappedfile.FS, name string) []byte {
	tb.Helper()
	f, err := fsys.OpenFile("index/"+name, os.O_RDONLY, 0)
	require.NoError(tb, err)
	size, err := f.Size()
	require.NoError(tb, err)
	b := make([]byte, size)
	if size > 0 {
		_, err = f.ReadAt(b, 0)
		require.NoError(tb, err)
	}
	require.NoError(tb, f.Close())
	return b
}

func write(tb testing.TB, fsys mappedfile.FS, name string, b []byte) {
	tb.Helper()
	require.NoError(tb, fsys.MkdirAll("index", 0o750))
	f, err := fsys.OpenFile("index/"+name, os.O_RDWR|os.O_CREATE, 0o640)
	require.NoError(tb, err)
	require.NoError(tb, f.Truncate(int64(len(b))))
	_, err = f.WriteAt(b, 0)
	require.NoError(tb, err)
	require.NoError(tb, f.Close())
}

// shapeOf is how a golden store's index is shaped.
func shapeOf(e *golden.Expected) index.Shape {
	return index.Shape{Slots: e.Config().IndexSlots, Entries: e.Config().IndexEntries}
}

func lineOf(tb testing.TB, e *golden.Expected) *dialect.Dialect {
	tb.Helper()
	d, err := dialect.Parse(e.Line())
	require.NoError(tb, err)
	return d
}

// keysOf is what the dispatcher gives for a record of a golden log.
func keysOf(r golden.Record, d *dialect.Dialect) index.Keys {
	k := index.Keys{Topic: []byte(r.Topic), PhysicalOffset: r.PhysicalOffset, StoreTimestamp: r.StoreTimestamp}
	if index.Indexed(d, message.SysFlag(r.SysFlag)) {
		k.UniqueKey = []byte(r.Properties[message.PropertyUniqueKey])
		k.Keys = []byte(r.Properties[message.PropertyKeys])
	}
	return k
}

// goldenFiles is the bytes of a golden store's index files, in order.
func goldenFiles(tb testing.TB, store string) [][]byte {
	tb.Helper()
	paths, err := filepath.Glob(filepath.Join(store, "index", "*"))
	require.NoError(tb, err)
	slices.Sort(paths)
	var all [][]byte
	for _, path := range paths {
		b, err := os.ReadFile(path)
		require.NoError(tb, err)
		all = append(all, b)
	}
	return all
}

// endOffset returns the greatest physical offset for which a valid header has an entry, or -1.
func endOffset(x *index.Index) int64 {
	end := int64(-1)
	for _, f := range x.Files() {
		if f.Damaged == nil && f.Header.Keys() > 0 {
			end = max(end, f.Header.EndOffset)
		}
	}
	return end
}

// findings compares every file of the index with itself, and returns the contradictions.
func findings(t *testing.T, fsys mappedfile.FS, x *index.Index) (found []error) {
	t.Helper()
	for _, f := range x.Files() {
		found = slices.AppendSeq(found, dump(t, read(t, fsys, f.Name), f.Slots).Check())
	}
	return found
}
