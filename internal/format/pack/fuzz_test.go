package pack

import (
	"bytes"
	"encoding/binary"
	"io/fs"
	"runtime"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// forge returns a pack with right checksums around any loose part, block and key page. edit changes its directory.
func forge(loose, block, page []byte, edit func(*Directory) []byte) (Name, []byte) {
	var b builder
	b.add(compressor().EncodeAll(loose, nil), len(loose), false)
	b.add(compressor().EncodeAll(block, nil), len(block), true)
	b.add(page, len(page), false)
	d := Directory{SegmentSize: segment, parts: b.parts, loose: 1, blocks: 1}
	n := b.finish(Name{Kind: Tail, From: segment, To: segment + 4096}, edit(&d))
	return n, b.out
}

// forgeBlob returns a file object with right checksums around any length and stream.
func forgeBlob(length uint32, stream []byte) (Name, []byte) {
	payload := append(binary.BigEndian.AppendUint32(nil, length), stream...)
	object := append(binary.BigEndian.AppendUint32([]byte("12345678RSBK\x01"), footerCRC([]byte("file/"), payload)), payload...)
	return Name{Kind: File, Hash: hashOf(object)}, object
}

func TestBombsAndHugeCountsAllocateLittle(t *testing.T) {
	refused := func(n Name, object []byte) {
		t.Helper()
		var before, after runtime.MemStats
		var z Decoder
		var err error
		runtime.ReadMemStats(&before)
		if n.IsPack() {
			_, _, err = z.Decode(n, object)
		} else {
			_, err = z.Keys.Open(n, object)
		}
		runtime.ReadMemStats(&after)
		require.ErrorIs(t, err, mappedfile.ErrCorrupt)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(2<<20))
	}
	zeros := make([]byte, 8<<20)
	var unsized bytes.Buffer
	w := must(zstd.NewWriter(&unsized, zstd.WithEncoderLevel(zstd.SpeedFastest)))
	must(w.Write(zeros))
	require.NoError(t, w.Close())
	refused(forgeBlob(100, unsized.Bytes()))
	refused(forgeBlob(100, compressor().EncodeAll(zeros, nil)))
	refused(forgeBlob(100, bytes.Repeat(compressor().EncodeAll(zeros[:100], nil), 50_000)))
	refused(forgeBlob(MaxBlob+1, nil))
	for _, edit := range []func(*Directory) []byte{
		func(d *Directory) []byte { return d.appendTo(nil) },
		func(d *Directory) []byte { d.parts[0].length = 100; return d.appendTo(nil) },
		func(*Directory) []byte { return appendNumbers(nil, 0, segment, 0, 1<<40, 1<<40, 1<<40) },
		func(*Directory) []byte { return zeros },
	} {
		refused(forge(zeros, zeros[:1], nil, edit))
	}
}

func FuzzParts(f *testing.F) {
	d, _ := roundTrip(f, &Encoder{}, sample(3, nil))
	run := []byte{0, 0, 9, 0, 0, 0, 0, 1, 7}
	f.Add(run, sample(3, nil).Log, make([]byte, 10), d.rows, false)
	f.Add(run, run, run, d.appendTo(nil), true)
	f.Fuzz(func(_ *testing.T, loose, block, page, rows []byte, wholeDirectory bool) {
		n, object := forge(loose, block, page, func(d *Directory) []byte {
			if wholeDirectory {
				return rows
			}
			return append(d.appendTo(nil), rows...)
		})
		var z Decoder
		_, _, _ = z.Decode(n, object)
		d, err := z.Keys.OpenDirectory(n, object[len(object)-int(n.DirSize):])
		if err != nil || d.size > int64(len(object)) {
			return
		}
		for row := range d.Rows() {
			at, n := d.BlockRange(row.Block)
			_ = z.Records(d, row.Block, object[at:at+n], func(int64, []byte) {})
		}
		if at, n, ok := d.PageRange(0); ok {
			blocks, _ := z.Lookup(d, 0, object[at:at+n])
			for _, block := range blocks {
				d.BlockRange(block)
			}
		}
	})
}

func FuzzBlob(f *testing.F) {
	keys := must(ParseKeys([]byte(oldKey)))
	_, sealed, _ := keys.SealFile(nil)
	f.Add(uint16(0), sealed)
	f.Add(uint16(5), compressor().EncodeAll([]byte("state"), nil))
	f.Fuzz(func(t *testing.T, length uint16, b []byte) {
		if content, err := (*Keys)(nil).Open(forgeBlob(uint32(length), b)); err == nil {
			require.Len(t, content, int(length))
		}
		for _, k := range []*Keys{nil, keys} {
			_, _ = k.Open(Name{Kind: File, Hash: hashOf(b), KeyID: k.ID()}, b)
			n, object, err := k.SealFile(b)
			require.NoError(t, err)
			require.True(t, bytes.Equal(b, must(k.Open(n, object))))
		}
	})
}

func FuzzAnyLogComesBack(f *testing.F) {
	f.Add(sample(3, nil).Log)
	f.Add([]byte{0})
	e := &Encoder{Keys: must(ParseKeys([]byte(oldKey)))}
	f.Fuzz(func(t *testing.T, log []byte) {
		if len(log) > 0 {
			roundTrip(t, e, Input{Kind: Tail, From: segment, SegmentSize: segment, Log: log})
		}
	})
}

func FuzzParseName(f *testing.F) {
	k := must(ParseKeys([]byte(oldKey)))
	for _, kind := range []Kind{Full, State, File, "log/.."} {
		f.Add(Name{Kind: kind, To: 5, KeyID: k.ID()}.String())
		f.Add(Name{Kind: kind, To: MaxLog + 1, KeyID: k.ID()}.String())
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := k.ParseName(text); err == nil {
			require.Equal(t, text, n.String())
			require.True(t, fs.ValidPath(text) && strings.Count(text, "/") == 1)
			require.True(t, !n.IsPack() || n.To-n.From <= MaxLog)
		}
	})
}

func FuzzParseKeys(f *testing.F) {
	f.Add([]byte("\uFEFF" + oldKey + " # old\r\n" + newKey))
	f.Add([]byte("\xFF\xFE#\x00"))
	f.Fuzz(func(t *testing.T, file []byte) {
		if k, err := ParseKeys(file); err == nil {
			require.Len(t, k.last.secret, keySize)
		}
	})
}
