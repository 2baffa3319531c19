package read

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/message"
)

// MaxPlainBody is the largest body that [PlainBody] decompresses, in bytes. It is four times a broker's default
// limit.
const MaxPlainBody = 16 << 20

// ErrBody means that a compressed body could not be decompressed.
var ErrBody = errors.New("the compressed body cannot be unpacked")

// PlainBody returns a record's body as the producer supplied it.
// See inspect.PlainBody for the details.
func PlainBody(r *commitlog.Record) ([]byte, error) {
	kind := r.SysFlag.Compression()
	if kind == "" {
		return r.Body, nil
	}
	src := bytes.NewReader(r.Body)
	var plain io.Reader
	switch kind {
	case "zlib":
		z, err := zlib.NewReader(src)
		if err != nil {
			return nil, fmt.Errorf("%w: %s: %w", ErrBody, kind, err)
		}
		plain = z
	case "lz4":
		plain = lz4.NewReader(src)
	case "zstd":
		z, err := zstd.NewReader(src, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(8<<20))
		if err != nil {
			return nil, fmt.Errorf("%w: %s: %w", ErrBody, kind, err)
		}
		defer z.Close()
		plain = z
	default:
		return nil, fmt.Errorf("%w: unknown compression type in flag %d", ErrBody, r.SysFlag)
	}
	b, err := io.ReadAll(io.LimitReader(plain, MaxPlainBody+1))
	if err == nil && len(b) > MaxPlainBody {
		err = fmt.Errorf("it has more than %d bytes", MaxPlainBody)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrBody, kind, err)
	}
	return b, nil
}

// RedactedBody returns a replacement for a private body. It holds the size and xxhash, so equal bodies stay
// recognizable.
func RedactedBody(body []byte) []byte {
	return fmt.Appendf(nil, "redacted: %d bytes, xxh64 %016x", len(body), xxhash.Sum64(body))
}

// packing holds the bits of the system flag that describe compression.
const packing = message.FlagCompressed | message.FlagZLIB | 0x400

// WithPlainBody encodes a record with a different, uncompressed body. It updates the lengths and CRCs.
func WithPlainBody(r *commitlog.Record, body []byte) []byte {
	_, _, signed := commitlog.PropertyCRC(r.AppendTo(nil))
	n := *r
	n.Body, n.BodyCRC, n.SysFlag = body, message.CRC(body), r.SysFlag&^packing
	b := n.AppendTo(nil)
	if signed {
		b = commitlog.AppendPropertyCRC(b[:len(b)-commitlog.PropertyCRCSize])
	}
	return b
}
