package peerrepair_test

import (
	"bytes"
	"io"
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// segment returns n records with bodies of a size, and a blank. It also returns the size of a record.
func segment(n, body int) (b []byte, size int) {
	r := commitlog.Record{Magic: commitlog.MagicV1, Body: bytes.Repeat([]byte("x"), body), Topic: []byte("T"), Properties: []byte("a\x01b\x02")}
	r.BodyCRC = message.CRC(r.Body)
	for range n {
		r.PhysicalOffset = int64(len(b))
		b = r.AppendTo(b)
	}
	return append(commitlog.AppendBlank(b, 20), make([]byte, 12)...), r.EncodedSize()
}

func logOn(t testing.TB, fsys mappedfile.FS, b []byte) peerrepair.Log {
	l := peerrepair.Log{FS: fsys, SegmentSize: int64(len(b)), Uncached: true}
	require.NoError(t, fsys.MkdirAll("commitlog", 0o700))
	require.NoError(t, safefile.Replace[mappedfile.File](fsys, l.FileOf(0), b, 0o600))
	return l
}

func flipped(b []byte, places ...int) []byte {
	b = bytes.Clone(b)
	for _, at := range places {
		b[at] ^= 0x10
	}
	return b
}

func peerWith(b []byte) peerrepair.Peer {
	return func(at int64, own []byte) ([]byte, error) { return b[at:][:len(own)], nil }
}

// repaired returns own after a comparison. With agreed, its checksum must be reached.
func repaired(t testing.TB, agreed, own []byte, peers ...peerrepair.Peer) []byte {
	l := logOn(t, memfs.New(), own)
	c, err := peerrepair.Compare(l, peerrepair.Segment{End: l.SegmentSize}.Span(), peers)
	require.NoError(t, err)
	require.True(t, agreed == nil || c.Match(peerrepair.ExtendSum(0, agreed)))
	own = bytes.Clone(own)
	for _, p := range c.Patches() {
		copy(own[p.At:], p.Bytes)
	}
	return own
}

func TestEachByteIsRepaired(t *testing.T) {
	b, size := segment(3, 5)
	for at := range b {
		own, far := flipped(b, at), peerWith(flipped(b, (at+size+20)%len(b)))
		require.Equal(t, b, repaired(t, b, own, far), "one peer with other damage, at %d", at)
		require.Equal(t, b, repaired(t, b, own, peerWith(own), far), "a wrong majority, at %d", at)
		require.Equal(t, b, repaired(t, nil, own, peerWith(flipped(b, (at+1)%len(b))), peerWith(flipped(b, (at+2)%len(b)))), "no sum, at %d", at)
		require.Equal(t, b, repaired(t, nil, b, peerWith(own)), "a tie changes nothing, at %d", at)
	}
}

func TestMajorityOfZerosDoesNotWin(t *testing.T) {
	b, size := segment(3, 5)
	zeroed := bytes.Clone(b)
	clear(zeroed[size-2:])
	require.Equal(t, b, repaired(t, nil, b, peerWith(zeroed), peerWith(zeroed)))
	require.Equal(t, b, repaired(t, nil, zeroed, peerWith(zeroed), peerWith(b)))
}

func TestLongRecordsAreRepairedFromAFileOverAConnection(t *testing.T) {
	b, size := segment(4, 300_000)
	fsys, err := mappedfile.OpenDir(t.TempDir(), nil)
	require.NoError(t, err)
	defer fsys.(io.Closer).Close()
	l := logOn(t, fsys, flipped(b, 16))
	near, far := net.Pipe()
	defer near.Close()
	go func() { _ = peerrepair.Serve(l, far) }()
	broken := func(at int64, own []byte) ([]byte, error) {
		if at > 0 {
			return nil, io.ErrClosedPipe
		}
		return own, nil
	}
	got := repaired(t, b, flipped(b, size+1, 3*size+200_000), broken, peerrepair.Ask(near))
	require.Equal(t, peerrepair.ExtendSum(0, b), peerrepair.ExtendSum(0, got))
}

func TestReplacedBytesAreKept(t *testing.T) {
	l := logOn(t, memfs.New(), []byte("a bad log"))
	kept, err := l.Apply([]peerrepair.Patch{{At: 2, Bytes: []byte("new")}}, l.WriteClosed)
	require.NoError(t, err)
	for name, want := range map[string]string{kept[0]: "bad", l.FileOf(0): "a new log"} {
		f, err := l.FS.OpenFile(name, os.O_RDONLY, 0)
		require.NoError(t, err)
		got, err := io.ReadAll(io.NewSectionReader(f, 0, 100))
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
}

func TestPassEndsDespiteARestartAfterEachStep(t *testing.T) {
	b, size := segment(10, 5)
	records, repairs := 0, 0
	store := &peerrepair.Store{Log: logOn(t, memfs.New(), b), CheckUnits: func(l peerrepair.Log, s peerrepair.Span) (int64, error) {
		return l.Walk(s, func(*commitlog.Record) { records++ }, nil)
	}}
	seg := peerrepair.Segment{End: int64(len(b)), Sum: peerrepair.ExtendSum(0, b), HasSum: true}
	for pass := range 2 {
		steps := 0
		for done := false; !done; steps++ {
			s := peerrepair.Scrubber{
				File: "position", Before: func(at int64) (peerrepair.Segment, bool) { return seg, at > 0 },
				Repair: func(peerrepair.Log, peerrepair.Segment, peerrepair.Span) (int64, error) {
					repairs++
					return seg.End, nil
				},
			}
			var err error
			done, err = s.Step(store, seg.End, int64(size))
			require.NoError(t, err)
			require.Less(t, steps, 25)
		}
		require.GreaterOrEqual(t, steps, 20)
		require.Equal(t, []int{10 * (pass + 1), pass}, []int{records, repairs})
		require.NoError(t, store.Log.WriteClosed([]byte{1}, 16))
	}
}

// FuzzPeer uses the input as damage, as questions and as answers.
func FuzzPeer(f *testing.F) {
	b, _ := segment(3, 5)
	f.Add(flipped(b, 3))
	f.Add(append([]byte{1}, b...))
	f.Add(make([]byte, 16))
	f.Fuzz(func(t *testing.T, in []byte) {
		conn := func() io.ReadWriter {
			return struct {
				io.Reader
				io.Writer
			}{bytes.NewReader(in), io.Discard}
		}
		require.Error(t, peerrepair.Serve(logOn(t, memfs.New(), b), conn()))
		own := bytes.Clone(b)
		copy(own, in)
		repaired(t, nil, own, peerrepair.Ask(conn()), peerrepair.Ask(conn()))
		require.Equal(t, b, repaired(t, b, own, peerWith(b), peerWith(b)))
	})
}

func TestAHalfWrittenPatchNeverLooksSound(t *testing.T) {
	b, size := segment(2, 5)
	for limit := range 2 * len(b) {
		own, left := make([]byte, len(b)), limit
		_, _ = logOn(t, memfs.New(), own).Apply([]peerrepair.Patch{{Bytes: b}}, func(part []byte, at int64) error {
			left -= copy(own[at:], part[:min(left, len(part))])
			if left == 0 {
				return io.ErrShortWrite
			}
			return nil
		})
		for _, at := range []int{0, size} {
			if commitlog.NewBytesScanner("", int64(at), own[at:]).Next() {
				require.Equal(t, b[at:at+size], own[at:at+size], "after %d bytes", limit)
			}
		}
	}
}

func TestFillersReplaceDamageThatAllHaveAndKeepTheChecksum(t *testing.T) {
	for _, body := range []int{1, 60} { // without and with room for a CRC property
		b, size := segment(4, body)
		seg := peerrepair.Segment{End: int64(len(b)), Sum: peerrepair.ExtendSum(0, b), HasSum: true}
		for at := range b {
			damaged := flipped(b, at, size+4, size+5)
			l := logOn(t, memfs.New(), damaged)
			c, err := peerrepair.Compare(l, seg.Span(), []peerrepair.Peer{peerWith(damaged)})
			require.NoError(t, err)
			_, err = c.FillDamage(l, seg)
			require.NoError(t, err)
			filled := bytes.Clone(damaged)
			for _, p := range c.Patches() {
				copy(filled[p.At:], p.Bytes)
			}
			require.Equal(t, seg.Sum, peerrepair.ExtendSum(0, filled), "at %d", at)
			messages := 0
			for r, err := range commitlog.Scan("", 0, bytes.NewReader(filled), seg.End) {
				require.NoError(t, err, "at %d", at)
				stored, computed, _ := commitlog.PropertyCRC(filled[r.PhysicalOffset:][:r.Size])
				require.Equal(t, stored, computed)
				messages += bytes.Count(r.Body, []byte("x")) / body
			}
			require.GreaterOrEqual(t, messages, 2, "at %d", at)
			require.Equal(t, filled, repaired(t, b, damaged, peerWith(damaged), peerWith(filled)), "the others follow, at %d", at)
			require.Equal(t, b[size:2*size], repaired(t, nil, b, peerWith(filled), peerWith(filled))[size:2*size], "a message outranks fillers, at %d", at)
		}
	}
}
