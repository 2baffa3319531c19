package tarball

import (
	"bufio"
	"compress/bzip2"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// The first bytes of compressed files.
const (
	gzipMagic  = "\x1f\x8b"
	bzip2Magic = "BZh"
	zstdMagic  = "\x28\xb5\x2f\xfd"
)

// IsCompressed reports whether a file starts like one that Unpack reads.
func IsCompressed(r io.ReaderAt) bool {
	return hasAt(r, 0, gzipMagic) || hasAt(r, 0, bzip2Magic) || hasAt(r, 0, zstdMagic)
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
	case string(head[:min(len(head), len(bzip2Magic))]) == bzip2Magic:
		return io.NopCloser(bzip2.NewReader(r)), nil
	}
	return gzip.NewReader(r)
}
