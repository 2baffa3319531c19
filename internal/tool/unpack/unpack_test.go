package unpack_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/unpack"
)

// archives packs a directory in each supported format.
func archives(t testing.TB, root fs.FS) map[string][]byte {
	t.Helper()
	var tarred, deflated, stored bytes.Buffer
	w := tar.NewWriter(&tarred)
	require.NoError(t, w.AddFS(root))
	require.NoError(t, w.Close())
	z := zip.NewWriter(&deflated)
	require.NoError(t, z.AddFS(root))
	require.NoError(t, z.Close())
	z = zip.NewWriter(&stored)
	require.NoError(t, fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		f, err := z.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Store})
		require.NoError(t, err)
		b, err := fs.ReadFile(root, name)
		require.NoError(t, err)
		_, err = f.Write(b)
		return err
	}))
	require.NoError(t, z.Close())
	return map[string][]byte{"s.tar": tarred.Bytes(), "s.zip": deflated.Bytes(), "STORED.ZIP": stored.Bytes()}
}

func offsets(t *testing.T, fsys fs.FS) (all []int64) {
	t.Helper()
	d, err := read.Open(fsys)
	require.NoError(t, err)
	for r, err := range d.Log(t.Context(), read.LogRange{}, func(f finding.Finding) { t.Error(f) }) {
		require.NoError(t, err)
		all = append(all, r.PhysicalOffset)
	}
	return all
}

func TestStoresInArchivesAreReadAsDirectories(t *testing.T) {
	dir := golden.Unpack(t, "rocketmq-5.3.3/lmq")
	names, err := fs.Glob(os.DirFS(dir), "*/*")
	require.NoError(t, err)
	want := offsets(t, os.DirFS(dir))
	require.NotEmpty(t, want)
	for _, root := range []string{dir, filepath.Dir(dir)} {
		for name, b := range archives(t, os.DirFS(root)) {
			require.NoError(t, unpack.Open(t.Context(), name, bytes.NewReader(b), 1<<30, func(fsys fs.FS) error {
				if root == dir && name == "s.tar" {
					require.NoError(t, fstest.TestFS(fsys, names...))
				}
				require.Equal(t, want, offsets(t, fsys), name)
				return nil
			}))
		}
	}
}

func zipOf(tb testing.TB, h zip.FileHeader) []byte {
	tb.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	_, err := z.CreateRaw(&h)
	require.NoError(tb, errors.Join(err, z.Close()))
	return b.Bytes()
}

// withWindow returns a frame of zstd that states a window of 2^log bytes, as zstd --long=log does.
func withWindow(plain []byte, log byte) []byte {
	frame := []byte{0x28, 0xb5, 0x2f, 0xfd, 0, (log - 10) << 3}
	for block := range slices.Chunk(plain, 64<<10) {
		frame = append(append(frame, binary.LittleEndian.AppendUint32(nil, uint32(len(block))<<3)[:3]...), block...)
	}
	return append(frame, 1, 0, 0) // the last block, which is empty
}

// withHoles returns what tar -S makes of a file that has only "head" before its zeros.
func withHoles(t *testing.T, size int) []byte {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	require.NoError(t, w.WriteHeader(&tar.Header{Name: "commitlog/0", Size: 4, Format: tar.FormatGNU}))
	_, err := io.WriteString(w, "head")
	require.NoError(t, errors.Join(err, w.Close()))
	header := b.Bytes()[:512]
	header[156] = tar.TypeGNUSparse
	copy(header[386:], fmt.Sprintf("%011o\x00%011o\x00", 0, 4)) // the only run of data
	copy(header[483:], fmt.Sprintf("%011o", size))
	copy(header[148:], "        ")
	sum := 0
	for _, c := range header {
		sum += int(c)
	}
	copy(header[148:], fmt.Sprintf("%06o\x00", sum))
	return b.Bytes()
}

func TestSoundArchivesAreRead(t *testing.T) {
	want := append([]byte("head"), make([]byte, 100_000)...)
	plain := withHoles(t, len(want))
	z, err := zstd.NewWriter(nil)
	require.NoError(t, err)
	skippable := []byte("\x50\x2a\x4d\x18\x04\x00\x00\x00size")
	for name, packed := range map[string][]byte{
		"sparse.tar":       plain,
		"store.tar (1).gz": slices.Concat(compress(plain[:700]), compress(plain[700:])),
		"pzstd.tar.zst":    slices.Concat(skippable, z.EncodeAll(plain[:700], nil), skippable, z.EncodeAll(plain[700:], nil)),
		"padded.tzst":      append(z.EncodeAll(plain, nil), make([]byte, 512)...),
		"long=27.tar.zst":  withWindow(plain, 27),
	} {
		files, err := filesOf(t, name, packed)
		require.NoError(t, err, name)
		require.Equal(t, map[string][]byte{"commitlog/0": want}, files, name)
	}
}

func TestWhatIsNotReadIsNotCalledDamagedAndTakesNoMemory(t *testing.T) {
	plain := plainTar(t, "commitlog/0")
	for name, packed := range map[string][]byte{
		"long=29.tar.zst": withWindow(plain, 29), "long=31.tar.zst": withWindow(plain, 31),
		"gzip.tar": compress(plain), "short.tar": compress(withHoles(t, 4)), "gzip.tar.zst": compress(plain), "gzip.tar.bz2": compress(plain),
		"padded.tgz":   append(compress(plain), 0, 0, 0),
		"plain.tar.gz": plain, "plain.zip": plain, "twice.tar.gz": compress(compress(plain)), "xz.tgz": []byte("\xfd7zXZ\x00 and so on"),
		"bzip2.zip": zipOf(t, zip.FileHeader{Name: "commitlog/0", Method: 12}), "secret.zip": zipOf(t, zip.FileHeader{Name: "commitlog/0", Flags: 1}),
		"secret-aes.zip": zipOf(t, zip.FileHeader{Name: "commitlog/0", Flags: 1, Method: 99}),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := filesOf(t, name, packed)
		runtime.ReadMemStats(&after)
		require.ErrorContains(t, err, "unpack", name)
		require.NotRegexp(t, "damage|copy it again|not a whole", err.Error(), name)
		require.Equal(t, strings.HasPrefix(name, "long"), strings.Contains(err.Error(), "--long"), name)
		require.Equal(t, strings.HasPrefix(name, "secret"), strings.Contains(err.Error(), "password"), name)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(16<<20), name)
	}
}

func TestANameChoosesTheDecoderOfAnExport(t *testing.T) {
	const bzip2Text = "\x42\x5a\x68\x39\x31\x41\x59\x26\x53\x59\xcb\x28\xd3\x2d\x00\x00\x00\x81\x80\x02\x00\x04\x40\x20\x00\x21\x98\x19\x83\x2c\x2e\xe4\x8a\x70\xa1\x21\x96\x51\xa6\x5a"
	for name, packed := range map[string][]byte{
		"": []byte("text"), "a.jsonl": []byte("text"), "a.jsonl.gz": slices.Concat(compress([]byte("te")), compress([]byte("xt"))),
		"a.ZST": withWindow([]byte("text"), 20), "a.bz2": []byte(bzip2Text),
	} {
		r, err := unpack.Decompress(name, bytes.NewReader(packed))
		require.NoError(t, err, name)
		got, err := io.ReadAll(r)
		require.NoError(t, err, name)
		require.Equal(t, "text", string(got), name)
	}
}
