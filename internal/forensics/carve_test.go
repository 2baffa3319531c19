package forensics_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/carve"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

// carved returns the offsets of the records found in an image.
func carved(t testing.TB, image []byte, o carve.Options) (at []int64) {
	t.Helper()
	for r, err := range carve.Records(t.Context(), "image", bytes.NewReader(image), int64(len(image)), o) {
		require.NoError(t, err)
		require.Equal(t, image[r.Offset:r.Offset+int64(r.Size)], r.AppendTo(nil))
		at = append(at, r.Offset)
	}
	return at
}

// The segments lie at arbitrary positions, and some records span two read windows.
func TestCarveFindsEveryRecordOfAnImage(t *testing.T) {
	for _, name := range []string{"rocketmq-3.1.4/clean", "rocketmq-4.9.7/clean", "rocketmq-4.9.7/ipv6", "rocketmq-5.3.3/crc", "rocketmq-5.3.3/clean"} {
		dir := golden.Unpack(t, name)
		d, err := read.Open(os.DirFS(dir))
		require.NoError(t, err)
		rng := rand.New(rand.NewPCG(1, 2))
		junk := func() []byte {
			b := make([]byte, rng.IntN(700_000))
			for i := range b {
				b[i] = byte(rng.Uint32())
			}
			return b
		}
		image := junk()
		var want []int64
		segs, _, err := d.Segments(func(finding.Finding) {})
		require.NoError(t, err)
		starts := make(map[string]int64)
		for _, s := range slices.Backward(segs) {
			b, err := os.ReadFile(filepath.Join(dir, filepath.FromSlash(s.File)))
			require.NoError(t, err)
			starts[s.File] = int64(len(image)) - s.Start
			image = append(append(image, b...), junk()...)
		}
		for r, err := range d.Log(t.Context(), read.LogRange{}, func(finding.Finding) {}) {
			require.NoError(t, err)
			want = append(want, starts[r.File]+r.PhysicalOffset)
		}
		slices.Sort(want)
		require.Equal(t, want, carved(t, image, carve.Options{}), name)
	}
}

func TestCarveFindsIntactRecordsNextToDamage(t *testing.T) {
	image := append(make([]byte, 13), records(0, 4)...)
	image[13+recordSize+91] ^= 1    // a byte of the second body
	image[13+2*recordSize+3] ^= 0x7 // the third one's size
	require.Equal(t, []int64{13, 13 + 3*recordSize}, carved(t, image, carve.Options{}))
	stats := &carve.Stats{}
	require.Equal(t, []int64{13, 13 + recordSize, 13 + 3*recordSize}, carved(t, image, carve.Options{Damaged: true, Stats: stats}))
	require.Equal(t, carve.Stats{Bytes: int64(len(image)), Records: 3, Damaged: 1, Nearly: 1}, *stats)
}

// counting counts the bytes that are read.
type counting struct {
	io.ReaderAt
	n int64
}

func (c *counting) ReadAt(b []byte, off int64) (int, error) {
	c.n += int64(len(b))
	return c.ReaderAt.ReadAt(b, off)
}

func TestCarveLimitsWastedReads(t *testing.T) {
	longtest.SkipUnderRace(t)
	t.Parallel()
	// Consecutive headers, each of which claims the rest of the file as its body.
	const size = 256 << 10
	image, zeros, empty := make([]byte, size), make([]byte, size), record(0, "")
	for at := 0; at+recordSize < size; at += recordSize {
		header, body := image[at:at+88], zeros[:size-at-len(empty)]
		copy(header, empty)
		binary.BigEndian.PutUint32(header, uint32(size-at))
		binary.BigEndian.PutUint32(header[8:], message.CRC(body))
		binary.BigEndian.PutUint32(header[84:], uint32(len(body)))
	}
	copy(image[size-8:], empty[len(empty)-9:])
	c := &counting{ReaderAt: bytes.NewReader(image)}
	for _, err := range carve.Records(t.Context(), "image", c, size, carve.Options{}) {
		require.NoError(t, err)
	}
	require.Less(t, c.n, int64(4*size+4*(16<<20)+100*size))
}

func FuzzCarve(f *testing.F) {
	f.Add(records(0, 2))
	f.Add(append([]byte{1, 2, 3}, records(77, 1)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		last := int64(-1)
		for _, at := range carved(t, b, carve.Options{}) {
			require.Greater(t, at, last)
			last = at
		}
	})
}

func Example_carve() {
	image := append([]byte("what a disk holds"), records(4096, 1)...)
	for r, err := range carve.Records(context.Background(), "disk.img", bytes.NewReader(image), int64(len(image)), carve.Options{}) {
		fmt.Println(r.Offset, r.PhysicalOffset, string(r.Body), err)
	}
	// Output: 17 4096 body <nil>
}
