package pack

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

const segment = 1 << 30

var oldKey, newKey = strings.Repeat("01", 32), strings.Repeat("a2", 32)

func bothWays(t *testing.T, test func(*testing.T, *Keys)) {
	t.Run("plain", func(t *testing.T) { test(t, nil) })
	t.Run("encrypted", func(t *testing.T) { test(t, must(ParseKeys([]byte(oldKey)))) })
}

// sample returns n records in six queues, at the start of the second segment. The golden files hold its output.
func sample(n int, edit func(int, *commitlog.Record)) Input {
	in := Input{Kind: Full, From: segment, Before: 7, SegmentSize: segment}
	for i := range n {
		r := commitlog.Record{
			Magic: commitlog.MagicV1, Topic: []byte{'T', "BA"[i%2]}, QueueID: int32(i % 3), QueueOffset: int64(i / 6),
			PhysicalOffset: segment + int64(len(in.Log)), StoreTimestamp: 1000 + int64(i), Body: fmt.Appendf(nil, "secret %d", i),
			Properties: fmt.Appendf(nil, "KEYS\x01k%d all\x02UNIQ_KEY\x01u%d\x02INNER_MULTI_DISPATCH\x01%%LMQ%%a,%%LMQ%%%d", i, i, i),
		}
		if edit != nil {
			edit(i, &r)
		}
		r.BodyCRC = message.CRC(r.Body)
		in.Log = r.AppendTo(in.Log)
	}
	return in
}

func roundTrip(t testing.TB, e *Encoder, in Input) (*Directory, []byte) {
	t.Helper()
	n, object, err := e.Encode(in)
	require.NoError(t, err)
	require.LessOrEqual(t, int64(len(object)), n.MaxSize())
	parsed, err := e.Keys.ParseName(n.String())
	require.NoError(t, err)
	require.Equal(t, n, parsed)
	log, d, err := (&Decoder{Keys: e.Keys}).Decode(parsed, object)
	require.NoError(t, err)
	require.True(t, bytes.Equal(in.Log, log))
	return d, bytes.Clone(object)
}

func TestAnyRangeOfADamagedLogComesBack(t *testing.T) {
	bothWays(t, func(t *testing.T, k *Keys) {
		e, random := &Encoder{Keys: k}, rand.New(rand.NewPCG(1, 2))
		whole := sample(1500, func(i int, r *commitlog.Record) {
			if i == 700 {
				r.Body = make([]byte, 2*maxBlock)
			}
		})
		d, _ := roundTrip(t, e, whole)
		require.False(t, d.Irregular)
		for range 10 {
			for range 50 {
				whole.Log[random.IntN(len(whole.Log))] ^= 0x85
			}
			in, from := whole, random.IntN(len(whole.Log)/2)
			in.From, in.Log = in.From+int64(from), in.Log[from:from+1+random.IntN(len(in.Log)-from)]
			d, _ = roundTrip(t, e, in)
			require.True(t, d.Irregular)
		}
	})
}

func TestSumDoesNotDependOnThePacks(t *testing.T) {
	bothWays(t, func(t *testing.T, k *Keys) {
		e, in := &Encoder{Keys: k}, sample(500, nil)
		whole, _ := roundTrip(t, e, in)
		field := func(d *Directory, i int) string { return strings.Split(d.Name.String(), "-")[i] }
		link := field(whole, 4)
		for in.Log = range slices.Chunk(in.Log, 9999) {
			d, _ := roundTrip(t, e, in)
			require.Equal(t, link, field(d, 4))
			in.From, in.Before, link = d.Name.To, d.Name.After, field(d, 5)
		}
		require.Equal(t, whole.Name.After, in.Before)
		require.Equal(t, field(whole, 5), link)
	})
}

func TestOnlyRecordsAndTheirBlankAreRegular(t *testing.T) {
	in := sample(3, nil)
	in.SegmentSize = 1024
	in.Log = append(commitlog.AppendBlank(in.Log, 1024-len(in.Log)), make([]byte, 1024)...)[:1024]
	d, _ := roundTrip(t, &Encoder{}, in)
	require.False(t, d.Irregular)
	in.Log[90]++
	d, _ = roundTrip(t, &Encoder{}, in)
	require.True(t, d.Irregular)

	in.Log, in.Time = make([]byte, 1024), 55
	d, _ = roundTrip(t, &Encoder{}, in)
	require.True(t, d.Irregular)
	require.EqualValues(t, 55, d.Name.Time)
	in.From++
	_, _, err := new(Encoder).Encode(in)
	require.ErrorContains(t, err, "of one segment")
}

func TestZstdOfAPackGivesItsRecords(t *testing.T) {
	in := sample(900, func(_ int, r *commitlog.Record) { r.Topic, r.QueueID = []byte("T"), 0 })
	records := in.Log
	in.Log = commitlog.AppendBlank(in.Log, 8)
	_, object := roundTrip(t, &Encoder{}, in)
	z := must(zstd.NewReader(nil))
	defer z.Close()
	require.Equal(t, records, must(z.DecodeAll(object, nil)))
}

// requireIndexed finds each record of sample through its row and its terms.
func requireIndexed(t *testing.T, d *Directory, object []byte, want int) {
	t.Helper()
	var blocks, pages Decoder
	for row := range d.Rows() {
		at, n := d.BlockRange(row.Block)
		require.NoError(t, blocks.Records(d, row.Block, object[at:at+n], func(offset int64, b []byte) {
			r := must(commitlog.Decode(b))
			if !bytes.Equal(r.Topic, row.Topic) || r.QueueID != row.QueueID {
				return
			}
			want--
			require.True(t, row.First <= r.QueueOffset && r.QueueOffset <= row.Last && row.Oldest <= r.StoreTimestamp && r.StoreTimestamp <= row.Time)
			i := strconv.FormatInt(r.StoreTimestamp-1000, 10)
			for _, term := range []Term{OffsetTerm(offset), KeyTerm("all"), KeyTerm("k" + i), KeyTerm("u" + i), KeyTerm("%LMQ%" + i)} {
				at, n, _ := d.PageRange(term)
				require.Contains(t, must(pages.Lookup(d, term, object[at:at+n])), row.Block)
			}
		}))
	}
	require.Zero(t, want)
}

func TestRowsBoundAnyQueueOffsets(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	d, object := roundTrip(t, &Encoder{}, sample(400, func(i int, r *commitlog.Record) {
		r.QueueOffset, r.QueueID = int64(random.Uint64()), int32(i%4)<<30
	}))
	requireIndexed(t, d, object, 400)
}

func TestAPackWithMillionsOfKeysHasNoPages(t *testing.T) {
	keys := []byte("KEYS\x01" + strings.Repeat("k ", 16000))
	d, _ := roundTrip(t, &Encoder{}, sample(maxEntries/16000+1, func(_ int, r *commitlog.Record) { r.Properties = keys }))
	_, _, ok := d.PageRange(KeyTerm("k"))
	require.False(t, ok)
}

func TestEachChangedByteIsFound(t *testing.T) {
	bothWays(t, func(t *testing.T, k *Keys) {
		d, object := roundTrip(t, &Encoder{Keys: k}, sample(4, nil))
		z := Decoder{Keys: k}
		for i := range int64(len(object)) {
			object[i] ^= 4
			_, _, err := z.Decode(d.Name, object)
			require.ErrorIs(t, err, mappedfile.ErrCorrupt)
			require.ErrorContains(t, err, d.Name.String())
			for no, p := range d.parts { // a read of a range has no hash
				_, err = z.payload(d, no, object[p.at:][:p.size])
				if i >= p.at+frameHead && i < p.at+p.size {
					require.ErrorIs(t, err, mappedfile.ErrCorrupt)
				}
			}
			_, err = k.OpenDirectory(d.Name, object[d.size:])
			if i >= d.size+frameHead {
				require.Error(t, err)
			}
			object[i] ^= 4
		}
		renamed := d.Name
		renamed.Time++
		_, _, err := z.Decode(renamed, object)
		require.ErrorContains(t, err, "changed or renamed")
		object[d.size+frameHead+int64(len(magic))]++
		_, err = k.OpenDirectory(d.Name, object[d.size:])
		require.ErrorIs(t, err, ErrVersion)
	})
}

func TestNothingIsAllocatedForEachRecord(t *testing.T) {
	in, e, z := sample(3000, nil), &Encoder{}, &Decoder{}
	require.Less(t, testing.AllocsPerRun(2, func() {
		n, object, err := e.Encode(in)
		require.NoError(t, err)
		_, _, err = z.Decode(n, object)
		require.NoError(t, err)
	}), 300.0)
}

var addGolden = flag.Bool("pack.golden", false, "write the golden files of a new version")

// The files are never renewed. Another release of zstd may write other bytes, so the test only reads.
func TestGoldenObjectsStayReadable(t *testing.T) {
	in := sample(300, nil)
	in.Log = append(in.Log, "loose bytes"...)
	bothWays(t, func(t *testing.T, k *Keys) {
		dir := filepath.Join("testdata", "v1", filepath.Base(t.Name()))
		if *addGolden {
			require.NoDirExists(t, dir)
			require.NoError(t, os.MkdirAll(dir, 0o750))
			names := ""
			save := func(n Name, object []byte, err error) {
				require.NoError(t, err)
				require.NoError(t, os.WriteFile(filepath.Join(dir, string(n.Kind)), object, 0o600))
				names += n.String() + "\n"
			}
			save((&Encoder{Keys: k, Uploader: 42}).Encode(in))
			save(k.SealState(segment, 7, 2000, []byte("state")))
			save(k.SealFile([]byte("file")))
			require.NoError(t, os.WriteFile(filepath.Join(dir, "names"), []byte(names), 0o600))
		}
		names := strings.Fields(string(must(os.ReadFile(filepath.Join(dir, "names")))))
		require.Len(t, names, 3)
		for _, text := range names {
			n := must(k.ParseName(text))
			object := must(os.ReadFile(filepath.Join(dir, string(n.Kind))))
			if !n.IsPack() {
				require.EqualValues(t, n.Kind, must(k.Open(n, object)))
				continue
			}
			log, d, err := (&Decoder{Keys: k}).Decode(n, object)
			require.NoError(t, err)
			require.Equal(t, in.Log, log)
			require.Equal(t, []int64{42, segment, 7, 1000, 1299}, []int64{int64(d.Uploader), d.SegmentSize, int64(n.Before), n.Oldest, n.Time})
			requireIndexed(t, d, object, 300)
		}
	})
}
