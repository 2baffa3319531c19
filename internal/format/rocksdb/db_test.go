package rocksdb

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func pairs(db *DB, family string, from, to []byte) ([][2]string, error) {
	all := [][2]string{}
	for p, err := range db.Scan(family, from, to) {
		if err != nil {
			return nil, err
		}
		all = append(all, [2]string{hex.EncodeToString(p.Key), hex.EncodeToString(p.Value)})
	}
	return all, nil
}

func readAll(files fstest.MapFS) ([][2]string, error) {
	db, err := Open(mappedfile.IOFS(files), ".")
	if err != nil {
		return nil, err
	}
	return pairs(db, DefaultFamily, nil, nil)
}

func load(tb testing.TB, store, dir string) fstest.MapFS {
	tb.Helper()
	names, err := filepath.Glob(filepath.Join(golden.UnpackMode(tb, store), dir, "*"))
	require.NoError(tb, err)
	files := fstest.MapFS{}
	for _, name := range names {
		b, err := os.ReadFile(name)
		require.NoError(tb, err)
		if base := filepath.Base(name); Marks(base) || strings.HasSuffix(base, ".log") {
			files[base] = &fstest.MapFile{Data: b}
		}
	}
	return files
}

func TestScanYieldsWhatRocksDBYields(t *testing.T) {
	compared := 0
	for _, name := range golden.Modes() {
		for _, want := range golden.LoadMode(t, name).Raw.RocksDB {
			db, err := Open(mappedfile.IOFS(os.DirFS(golden.UnpackMode(t, name))), want.Path)
			require.NoError(t, err)
			require.Len(t, db.Families(), len(want.ColumnFamilies))
			for _, f := range want.ColumnFamilies {
				got, err := pairs(db, f.Name, nil, nil)
				require.NoError(t, err)
				require.Equal(t, f.Entries, got, "%s %s %s", name, want.Path, f.Name)
				for i := 0; i+3 < len(f.Entries); i++ {
					from, _ := hex.DecodeString(f.Entries[i][0])
					to, _ := hex.DecodeString(f.Entries[i+3][0])
					got, err := pairs(db, f.Name, from, to)
					require.NoError(t, err)
					require.Equal(t, f.Entries[i:i+3], got)
					compared++
				}
			}
		}
	}
	require.Greater(t, compared, 500)
}

func TestFlippedBitIsAnErrorOrChangesNothing(t *testing.T) {
	for _, files := range []fstest.MapFS{load(t, "rocksdb-aged-5.3.3", "consumequeue"), load(t, "rocksdb-killed-5.3.3", "config/topics")} {
		want, err := readAll(files)
		require.NoError(t, err)
		for name, f := range files {
			for at := 0; at < len(f.Data); at += 13 {
				f.Data[at] ^= 0x10
				if got, err := readAll(files); err == nil {
					require.True(t, slices.Equal(want, got), "%s at %d", name, at)
				}
				f.Data[at] ^= 0x10
			}
		}
	}
}

func fragment(kind byte, data []byte) []byte {
	covered := append([]byte{kind}, data...)
	b := binary.LittleEndian.AppendUint32(nil, checksum(covered))
	return append(binary.LittleEndian.AppendUint16(b, uint16(len(data))), covered...)
}

func batch(sequence, count byte, writes string) []byte {
	return append([]byte{sequence, 0, 0, 0, 0, 0, 0, 0, count, 0, 0, 0}, writes...)
}

func database(manifest, log []byte) fstest.MapFS {
	return fstest.MapFS{
		"CURRENT":    {Data: []byte("MANIFEST-1\n")},
		"MANIFEST-1": {Data: append(fragment(wholeFragment, []byte{tagFirstLog, 2}), manifest...)},
		"000002.log": {Data: log},
	}
}

func TestBatchCountsOnlyWhenComplete(t *testing.T) {
	puts := fragment(wholeFragment, batch(1, 3, "\x01\x01a\x011\x01\x01b\x012\x01\x01c\x013"))
	deletes := batch(4, 3, "\x00\x01c\x0f\x01a\x01c\x01\x01b\x014")
	log := slices.Concat(puts, fragment(firstFragment, deletes[:15]), fragment(lastFragment, deletes[15:]))
	for n := len(puts); n < len(log); n++ {
		got, err := readAll(database(nil, log[:n]))
		require.NoError(t, err)
		require.Len(t, got, 3)
	}
	got, err := readAll(database(nil, append(log, make([]byte, 100)...)))
	require.NoError(t, err)
	require.Equal(t, [][2]string{{"62", "34"}}, got)
}

func TestIncompleteAtomicGroupIsIgnored(t *testing.T) {
	log := fragment(wholeFragment, batch(1, 1, "\x01\x01a\x011"))
	flushed := fragment(wholeFragment, []byte{tagFirstLog, 3, 0xac, 2, 1})
	got, err := readAll(database(flushed, log))
	require.NoError(t, err)
	require.Len(t, got, 1)
	got, err = readAll(database(append(flushed, fragment(wholeFragment, []byte{0xac, 2, 0})...), log))
	require.NoError(t, err)
	require.Empty(t, got)
}

func TestIndexHandlesAreRelativeToThePreviousOne(t *testing.T) {
	b, err := newBlock([]byte("\x00\x02aa\x00\x64" + "\x01\x01b\x03" + "\x01\x01c\x08" + "\x00\x00\x00\x00\x01\x00\x00\x00"))
	require.NoError(t, err)
	var got []string
	for h := new(handle); b.nextHandle(h); {
		got = append(got, fmt.Sprint(string(b.key), *h))
	}
	require.Equal(t, []string{"aa{0 100}", "ab{105 98}", "ac{208 102}"}, got)
}

func FuzzFiles(f *testing.F) {
	files := load(f, "rocksdb-aged-5.3.3", "consumequeue")
	for name, file := range files {
		f.Add(name, file.Data)
	}
	f.Fuzz(func(t *testing.T, name string, b []byte) {
		if old := files[name]; old != nil {
			files[name] = &fstest.MapFile{Data: b}
			got, _ := readAll(files)
			files[name] = old
			require.True(t, slices.IsSortedFunc(got, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) }))
		}
	})
}

// FuzzRecords adds correct checksums, so that the input reaches the decoders.
func FuzzRecords(f *testing.F) {
	f.Add([]byte{tagNextFile, 9}, batch(1, 2, "\x01\x01a\x011\x0f\x01b\x01c"))
	f.Fuzz(func(t *testing.T, edit, writes []byte) {
		got, _ := readAll(database(fragment(wholeFragment, edit), fragment(wholeFragment, writes)))
		for _, p := range got {
			require.Contains(t, hex.EncodeToString(writes), p[1])
		}
	})
}

func FuzzBlock(f *testing.F) {
	f.Add(byte(noCompression), []byte("\x00\x01\x01kv\x00\x00\x00\x00\x01\x00\x00\x00"))
	f.Add(byte(lz4Compression), []byte("\x0d\xd0\x00\x01\x01kv\x00\x00\x00\x00\x01\x00\x00\x00"))
	f.Add(byte(10), []byte("\xb6\xce\x83\x1d\x8e3v\x00")) // an unknown compression that claims 58 MiB
	f.Fuzz(func(t *testing.T, kind byte, stored []byte) {
		plain, err := decompress(kind, stored)
		if err != nil || len(plain) > 64<<10 { // the checks below would take half a minute for the largest block
			return
		}
		b, err := newBlock(plain)
		if err != nil {
			return
		}
		for index := *b; index.nextHandle(new(handle)); {
			require.LessOrEqual(t, len(index.key), len(plain))
		}
		for b.next() {
			require.True(t, bytes.Contains(plain, b.value))
		}
	})
}

// RocksDB itself wrote testdata/layers with the operations below. The first three rounds are tables of many small
// blocks (ZSTD, LZ4, Snappy). The last round is a write-ahead log of more than one block.
func TestScanMergesTablesOfManyBlocksWithTheLog(t *testing.T) {
	const keys = 1500
	model := make(map[int]string)
	for round := range 4 {
		for i := round * 100; i < keys; i += round + 1 {
			model[i] = strings.Repeat(string(rune('0'+round)), i%150)
		}
		for i := round * 100; i < keys; i += round + 7 {
			delete(model, i)
		}
		for i := range 100 { // a range deletion
			delete(model, 900-round*290+i)
		}
	}
	db, err := Open(mappedfile.IOFS(os.DirFS("testdata")), "layers")
	require.NoError(t, err)
	key := func(i int) []byte { return fmt.Appendf(nil, "key%05d", i) }
	for from := 0; from < keys; from += 7 {
		want := [][2]string{}
		for i := from; i < from+120; i++ {
			if value, ok := model[i]; ok {
				want = append(want, [2]string{hex.EncodeToString(key(i)), hex.EncodeToString([]byte(value))})
			}
		}
		got, err := pairs(db, DefaultFamily, key(from), key(from+120))
		require.NoError(t, err)
		require.Equal(t, want, got, from)
	}
}
