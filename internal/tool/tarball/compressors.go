package tarball

import (
	"bufio"
	"compress/bzip2"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
)

// The first bytes of compressed files.
const (
	gzipMagic  = "\x1f\x8b"
	bzip2Magic = "BZh"
	xzMagic    = "\xfd7zX"
	zstdMagic  = "\x28\xb5\x2f\xfd"
)

// IsCompressed reports whether a file starts like one that Unpack reads.
func IsCompressed(r io.ReaderAt) bool {
	return hasAt(r, 0, gzipMagic) || hasAt(r, 0, bzip2Magic) || hasAt(r, 0, xzMagic) || hasAt(r, 0, zstdMagic)
}

func decompress(r *bufio.Reader) (io.ReadCloser, error) {
	head, _ := r.Peek(len(zstdMagic)) // the reader of gzip reports a failure
	switch {
	case string(head) == zstdMagic:
		z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		return z.IOReadCloser(), nil
	case string(head) == xzMagic:
		z, err := xz.NewReader(r)
		return io.NopCloser(z), err
	case string(head[:min(len(head), len(bzip2Magic))]) == bzip2Magic:
		return io.NopCloser(bzip2.NewReader(r)), nil
	}
	return gzip.NewReader(r)
}
