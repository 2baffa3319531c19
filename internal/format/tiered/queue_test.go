package tiered_test

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

const root = "tiered/1cfb8c9b_GoldenCluster/golden-broker"

// orders has 74 messages. Its records start at 0, 5845, 11746, 17687 and 23396, and its units at 0, 500 and 1000.
var orders = tiered.Name{Topic: "AmberOrders"}

func records(start int64) string { return root + "/AmberOrders/0/COMMIT_LOG/" + tiered.FileName(start) }

func units(start int64) string {
	return root + "/AmberOrders/0/CONSUME_QUEUE/" + tiered.FileName(start)
}
func keys(start int64) string { return root + "/rmq_sys_INDEX/0/INDEX/" + tiered.FileName(start) }

// files is a store in memory.
type files map[string][]byte

func realStore(tb testing.TB) files {
	dir, f := os.DirFS(golden.Unpack(tb, golden.Tiered)), files{}
	require.NoError(tb, fs.WalkDir(dir, ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			f[name], err = fs.ReadFile(dir, name)
		}
		return err
	}))
	return f
}

// moved returns a copy of the files with a prefix, under another prefix.
func (f files) moved(from, to string) files {
	c := files{}
	for name, b := range f {
		if rest, ok := strings.CutPrefix(name, from); ok {
			c[to+rest] = bytes.Clone(b)
		}
	}
	return c
}

func (f files) clone() files { return f.moved("", "") }

func (f files) remove(prefix string) files {
	maps.DeleteFunc(f, func(name string, _ []byte) bool { return strings.HasPrefix(name, prefix) })
	return f
}

func (f files) with(more files) files { maps.Copy(f, more); return f }

func (f files) cut(name string, n int) { f[name] = f[name][:len(f[name])-n] }

// edit replaces a pattern in the metadata, which loses its white space.
func (f files) edit(pattern, with string) {
	f[tiered.MetadataFile] = regexp.MustCompile(pattern).ReplaceAll(bytes.Join(bytes.Fields(f[tiered.MetadataFile]), nil), []byte(with))
}

func (f files) fs() mappedfile.FS {
	m := fstest.MapFS{}
	for name, b := range f {
		m[name] = &fstest.MapFile{Data: b}
	}
	return mappedfile.IOFS(m)
}

func (f files) open(tb testing.TB) (*tiered.Dir, *tiered.Queue) {
	d, err := tiered.Open(f.fs(), tiered.Options{})
	require.NoError(tb, err)
	q, err := d.Open(orders)
	require.NoError(tb, err)
	return d, q
}

func TestScanReturnsEveryWholeRecord(t *testing.T) {
	store := realStore(t)
	_, q := store.open(t)
	var want []commitlog.Record
	var tags []int64
	require.NoError(t, q.Scan(0, 99, 0, func(e *tiered.Entry) bool {
		want, tags = append(want, e.Record.Clone()), append(tags, e.TagsCode)
		return true
	}))
	at := func(position int64) int64 {
		return int64(slices.IndexFunc(want, func(r commitlog.Record) bool { return r.PhysicalOffset == position }))
	}
	const firstFile = `\{0:\{"path":"golden-broker/AmberOrders/0","type":%d[^}]*\},`
	for _, tt := range []struct {
		name, notice     string
		first, end, lost int64
		harm             func(files)
	}{
		{"whole", "", 0, 74, 0, func(files) {}},
		{"expired records", "", at(5845), 74, 0, func(f files) { f.remove(records(0)).edit(fmt.Sprintf(firstFile, 0), "{") }},
		{"expired units", "", 25, 74, 0, func(f files) { f.remove(units(0)).edit(fmt.Sprintf(firstFile, 1), "{") }},
		{"first records missing", "0 to 5845", at(5845), 74, 0, func(f files) { f.remove(records(0)) }},
		{"middle records missing", "5845 to 11746", 0, 74, at(11746) - at(5845), func(f files) { f.remove(records(5845)) }},
		{"last records missing", "23396 to 26800", 0, 74, 74 - at(23396), func(f files) { f.remove(records(23396)) }},
		{"all records missing", "0 to 26800", 74, 74, 0, func(f files) { f.remove(path.Dir(records(0))) }},
		{"first units missing", "0 to 500", 0, 74, 0, func(f files) { f.remove(units(0)) }},
		{"middle units missing", "500 to 1000", 0, 74, 0, func(f files) { f.remove(units(500)) }},
		{"only records", "no units", 0, 74, 0, func(f files) { f.remove(path.Dir(units(0))).remove("config") }},
		{"zeroed units", "", 0, 74, 0, func(f files) { clear(f[units(0)]); clear(f[units(1000)]) }},
		{"torn unit", "interrupted", 0, 74, 0, func(f files) { f.cut(units(1000), 27) }},
		{"torn record", "interrupted", 0, 73, 0, func(f files) { f.cut(records(23396), 9); f.edit(`:3404,`, ":0,") }},
		{"empty last file", "", 0, 74, 0, func(f files) { f[records(26800)] = nil }},
		{"foreign file", "ignored", 0, 74, 0, func(f files) { f[records(0)+".bak"] = f[records(0)] }},
		{"damaged body", "", 0, 74, 1, func(f files) { f[records(5845)][90]++ }},
		{"damaged first magic", "", 0, 74, 1, func(f files) { f[records(0)][4]++ }},
		{"damaged first offset", "", 0, 74, 1, func(f files) { f[records(0)][27] = 60 }},
		{"damaged last offset", "", 0, 74, 1, func(f files) { f[records(23396)][want[73].PhysicalOffset-23396+25]++ }},
		{"uploaded twice", "", 0, 74, 0, func(f files) {
			again := want[73]
			again.PhysicalOffset = 26800 + 50
			f[records(26800)] = again.AppendTo(again.AppendTo(nil)[:50])
			binary.BigEndian.PutUint64(f[units(1000)][460:], 26850)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := store.clone()
			tt.harm(f)
			_, q := f.open(t)
			first, end := q.Bounds()
			require.Equal(t, []int64{tt.first, tt.end}, []int64{first, end})
			require.Contains(t, fmt.Sprint(q.Notices()), cmp.Or(tt.notice, "[]"))
			for _, step := range []int64{1, 99} {
				require.Equal(t, tt.lost, countLost(t, q, step, func(e *tiered.Entry) {
					require.Equal(t, want[e.QueueOffset].Body, e.Record.Body)
					require.Equal(t, tags[e.QueueOffset], e.TagsCode)
				}))
			}
		})
	}
}

// countLost reads a queue in steps, and requires that the entries leave no gap.
func countLost(t *testing.T, q *tiered.Queue, step int64, check func(*tiered.Entry)) (lost int64) {
	for at, end := q.Bounds(); at < end; {
		require.NoError(t, q.Scan(at, at+step, 0, func(e *tiered.Entry) bool {
			require.Equal(t, at, e.QueueOffset)
			at = e.Next
			if e.Err == nil {
				check(e)
			} else {
				require.ErrorIs(t, e.Err, mappedfile.ErrCorrupt)
				lost += e.Next - e.QueueOffset
			}
			return true
		}))
	}
	return lost
}

func TestSearchFindsEveryKey(t *testing.T) {
	store := realStore(t)
	for name, harm := range map[string]func(files){
		"whole":         func(files) {},
		"missing index": func(f files) { f.remove(keys(3520)) },
		"short index":   func(f files) { f.remove("config").cut(keys(7012), 8) },
		"damaged slots": func(f files) { clear(f[keys(0)][36:100]) },
	} {
		f := store.clone()
		harm(f)
		d, q := f.open(t)
		want := map[string][]int64{}
		countLost(t, q, 99, func(e *tiered.Entry) {
			p := message.Properties(e.Record.Properties).Map()
			for key := range strings.FieldsSeq(p["KEYS"] + " " + p["UNIQ_KEY"]) {
				want[key] = append(want[key], e.QueueOffset)
			}
		})
		for key, offsets := range want {
			var got []int64
			require.NoError(t, d.Search(orders.Topic, key, func(e *tiered.Entry) bool {
				if e.Record.QueueID == 0 {
					got = append(got, e.QueueOffset)
				}
				return true
			}))
			require.Equal(t, offsets, got, "%s: %s", name, key)
		}
	}
}

func TestRealIndexesAreDecoded(t *testing.T) {
	d, _ := realStore(t).open(t)
	indexes, notices, err := d.Indexes()
	require.NoError(t, err)
	require.Empty(t, notices)
	items := 0
	for _, x := range indexes {
		require.NoError(t, x.Err)
		require.EqualValues(t, 20, x.Slots)
		require.NoError(t, x.With(func(r mappedfile.File) error { return x.Scan(r, func(tiered.Item) bool { items++; return true }) }))
	}
	require.Equal(t, 246, items)
}

// localIndex returns a file of tiered_index_file/ that a killed 5.3.3 left. It has 37 slots and the keys k0 to k63 of topic Cold.
func localIndex(tb testing.TB) []byte {
	b, err := os.ReadFile("testdata/local-index-5.3.3")
	require.NoError(tb, err)
	return b
}

func TestALocalIndexIsDecoded(t *testing.T) {
	r := bytes.NewReader(localIndex(t))
	x, err := tiered.ReadIndex("index", r, r.Size(), true)
	require.NoError(t, err)
	require.EqualValues(t, 37, x.Slots)
	position := int64(0)
	for k := range 64 {
		var item tiered.Item
		require.NoError(t, x.Lookup(r, tiered.KeyHash("Cold", fmt.Sprint("k", k)), func(i tiered.Item) bool { item = i; return true }))
		require.Equal(t, position, item.Position)
		require.Positive(t, item.Size)
		position += int64(item.Size)
	}
}

func BenchmarkScan(b *testing.B) {
	const n = 50_000
	var log, queue []byte
	r := commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte(orders.Topic), Body: make([]byte, 1024)}
	for r.BodyCRC = message.CRC(r.Body); r.QueueOffset < n; r.QueueOffset++ {
		r.PhysicalOffset = int64(len(log))
		log, queue = r.AppendTo(log), consumequeue.Unit{PhysicalOffset: r.PhysicalOffset, Size: int32(r.EncodedSize())}.AppendTo(queue)
	}
	for _, queue := range [][]byte{queue, nil} {
		b.Run(fmt.Sprint("units=", queue != nil), func(b *testing.B) {
			_, q := files{records(0): log, units(0): queue}.open(b)
			b.SetBytes(int64(len(log)))
			b.ReportAllocs()
			for b.Loop() {
				require.NoError(b, q.Scan(0, n, 0, func(*tiered.Entry) bool { return true }))
			}
		})
	}
}
