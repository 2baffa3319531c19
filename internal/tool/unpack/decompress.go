package unpack

import (
	"bufio"
	"compress/bzip2"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// maxWindow bounds the memory that a file of zstd may ask for, in bytes. The program zstd has the same default.
const maxWindow = 128 << 20

var errWindow = fmt.Errorf("zstd would need more than %d MiB of memory for it: unpack it with zstd -d --long=31", maxWindow>>20)

// format is how a file is packed.
type format string

const (
	asZip   format = "zip"
	asTar   format = "tar"
	asGzip  format = "gzip"
	asBzip2 format = "bzip2"
	asZstd  format = "zstd"
)

// formatOf returns the format that the end of a name stands for, or "".
func formatOf(name string) format {
	return map[string]format{
		".zip": asZip, ".tar": asTar, ".gz": asGzip, ".tgz": asGzip,
		".bz2": asBzip2, ".tbz": asBzip2, ".tbz2": asBzip2, ".zst": asZstd, ".zstd": asZstd, ".tzst": asZstd,
	}[strings.ToLower(filepath.Ext(name))]
}

// Decompress returns the content of a file whose name ends in .gz, .bz2 or .zst. It passes any other file on as it is.
func Decompress(name string, packed io.Reader) (io.Reader, error) {
	z := decompressor{format: formatOf(name)}
	var err error
	buffered := bufio.NewReaderSize(packed, 64<<10)
	switch z.format {
	case asGzip:
		z.from, err = gzip.NewReader(buffered)
	case asBzip2:
		z.from = bzip2.NewReader(buffered)
	case asZstd: // without concurrency, the decoder needs no closing
		z.from, err = zstd.NewReader(buffered, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	default:
		return buffered, nil
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return z, z.explain(err)
}

// decompressor tells what its decoder does not read from what is damaged.
type decompressor struct {
	from   io.Reader
	format format
}

func (z decompressor) Read(p []byte) (int, error) {
	n, err := z.from.Read(p)
	return n, z.explain(err)
}

// errOtherFormat means that bytes do not begin like a compressed stream, at the start of a file or after such a stream.
var errOtherFormat = errors.New("unpack it yourself, or correct its name")

func (z decompressor) explain(err error) error {
	structure, _ := errors.AsType[bzip2.StructuralError](err)
	switch {
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return errWindow
	case errors.Is(err, gzip.ErrHeader), errors.Is(err, zstd.ErrMagicMismatch), strings.HasPrefix(string(structure), "bad magic value"):
		return fmt.Errorf("the name stands for %s, but the content is something else: %w", z.format, errOtherFormat)
	}
	return err
}
