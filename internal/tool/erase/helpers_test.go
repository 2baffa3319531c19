package erase

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

const firstSegment = "commitlog/00000000000000000000"

func selecting(tb testing.TB, expression string) Options {
	tb.Helper()
	e, err := where.Compile(expression, nil)
	require.NoError(tb, err)
	return Options{Match: e.Match, Terms: Terms(expression), InWords: InWords(expression)}
}

func run(t *testing.T, fsys mappedfile.FS, o Options) *Receipt {
	t.Helper()
	p, err := Prepare(t.Context(), fsys, o)
	require.NoError(t, err)
	require.NoError(t, p.Apply(t.Context()))
	return &p.Receipt
}

func openDir(t *testing.T, dir string) mappedfile.FS {
	t.Helper()
	return ostest.OpenDir(t, dir, nil)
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

// filesOf returns all files but the large timer wheel.
func filesOf(t *testing.T, fsys mappedfile.FS) fstest.MapFS {
	t.Helper()
	files := fstest.MapFS{}
	for dirs := []string{"."}; len(dirs) > 0; dirs = dirs[1:] {
		entries, err := fsys.ReadDir(dirs[0])
		require.NoError(t, err)
		for _, e := range entries {
			name := path.Join(dirs[0], e.Name())
			if e.IsDir() {
				dirs = append(dirs, name)
			} else if name != "timerwheel" {
				files[name] = &fstest.MapFile{Data: []byte(golden.ReadFile(t, fsys, name))}
			}
		}
	}
	return files
}

func grep(t *testing.T, fsys mappedfile.FS, text string) (names []string) {
	t.Helper()
	for name, f := range filesOf(t, fsys) {
		if bytes.Contains(f.Data, []byte(text)) {
			names = append(names, name)
		}
	}
	return names
}

func logOf(t *testing.T, files fs.FS) (records []record) {
	t.Helper()
	d, err := read.Open(files)
	require.NoError(t, err)
	for r, err := range d.Log(t.Context(), read.LogRange{}, func(finding.Finding) {}) {
		require.NoError(t, err)
		records = append(records, r.Clone())
	}
	return records
}

func findingsOf(t *testing.T, files fs.FS) (kinds []finding.Kind) {
	t.Helper()
	d, err := read.Open(files)
	require.NoError(t, err)
	for f, err := range check.Run(t.Context(), d, check.Options{}) {
		require.NoError(t, err)
		kinds = append(kinds, f.Kind)
	}
	return kinds
}

// unpackUnread returns a store with compacted topics or tiered storage.
func unpackUnread(t *testing.T, name string) mappedfile.FS {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("..", "..", "..", "testdata", "archived", name+".tar.gz"))
	require.NoError(t, err)
	z, err := gzip.NewReader(bytes.NewReader(b))
	require.NoError(t, err)
	fsys, archive := memfs.New(), tar.NewReader(z)
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return fsys
		}
		require.NoError(t, err)
		if h.Size > 0 && h.Size < 1<<20 {
			b, err := io.ReadAll(archive)
			require.NoError(t, err)
			write(t, fsys, strings.TrimPrefix(h.Name, "store/"), 0, b)
		}
	}
}

// msg returns a record whose properties are written as "a=1,b=2".
func msg(topic, body, properties string) record {
	return record{
		Magic: commitlog.MagicV1, Topic: []byte(topic), Body: []byte(body), BornTimestamp: 1.7e12, StoreTimestamp: 1.7e12,
		Properties: []byte(strings.NewReplacer("=", "\x01", ",", "\x02").Replace(properties)),
	}
}

func later(r record) record {
	r.BornTimestamp++
	r.StoreTimestamp++
	return r
}

func flagged(r record, flags message.SysFlag) record {
	r.SysFlag |= flags
	if flags.Has(message.FlagCompressed) {
		var b bytes.Buffer
		w, _ := zlib.NewWriterLevel(&b, zlib.HuffmanOnly)
		_, _ = w.Write(r.Body)
		_ = w.Close()
		r.Body = b.Bytes()
	}
	return r
}

func encode(records ...record) (b []byte) {
	next := map[string]int64{}
	for _, r := range records {
		r.PhysicalOffset, r.QueueOffset, r.BodyCRC = int64(len(b)), next[string(r.Topic)], message.CRC(r.Body)
		next[string(r.Topic)]++
		b = r.AppendTo(b)
	}
	return b
}

// storeOf returns a store that has only a log.
func storeOf(tb testing.TB, log []byte) mappedfile.FS {
	tb.Helper()
	fsys := memfs.New()
	write(tb, fsys, firstSegment, 0, append(bytes.Clone(log), make([]byte, 8192-len(log)%4096)...))
	require.NoError(tb, fsys.MkdirAll("consumequeue/Orders", 0o750))
	return fsys
}

// changed returns the numbers of the records that differ. None may have moved, become damaged, or been repaired.
func changed(t *testing.T, before, after []record) (numbers []int) {
	t.Helper()
	require.Len(t, after, len(before))
	for i, r := range after {
		if old := before[i]; !bytes.Equal(old.AppendTo(nil), r.AppendTo(nil)) {
			numbers = append(numbers, i)
			require.Equal(t, old.CheckBody() == nil, r.CheckBody() == nil)
			old.Body, old.BodyCRC, old.Properties, old.SysFlag = r.Body, r.BodyCRC, r.Properties, old.SysFlag&^compressionBits|r.SysFlag&compressionBits
			require.Equal(t, old, r)
		}
	}
	return numbers
}
