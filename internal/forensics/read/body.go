package read

import (
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/compress"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// ErrBody means that a compressed body could not be decompressed.
var ErrBody = errors.New("the compressed body cannot be unpacked")

// PlainBody returns a record's body as the producer supplied it. It decompresses zlib, gzip, lz4 and zstd, and returns an
// uncompressed body without copying. A result above [MaxPlainBody] is an error. All errors match [ErrBody]. Zstd
// needs up to 32 MiB of extra memory.
func PlainBody(r *commitlog.Record) ([]byte, error) {
	kind := r.SysFlag.Compression()
	if kind == "" {
		return r.Body, nil
	}
	b, err := compress.Unpack(kind, r.Body, compress.MaxPlain)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrBody, kind, err)
	}
	return b, nil
}

// SentBody is [PlainBody], but returns the body as stored if it cannot be decompressed.
func SentBody(r *commitlog.Record) []byte {
	if plain, err := PlainBody(r); err == nil {
		return plain
	}
	return r.Body
}

// RedactedBody returns a replacement for a private body. It holds the size and xxhash, so equal bodies stay
// recognizable.
func RedactedBody(body []byte) []byte {
	return fmt.Appendf(nil, "redacted: %d bytes, xxh64 %016x", len(body), xxhash.Sum64(body))
}

// WithPlainBody encodes a record with a different, uncompressed body. It updates the lengths and CRCs.
func WithPlainBody(r *commitlog.Record, body []byte) []byte {
	n := *r
	n.Body, n.BodyCRC, n.SysFlag = body, message.CRC(body), r.SysFlag&^derive.Packing
	return Encode(nil, &n)
}

// Encode overwrites buf with a changed record. It renews the CRC property, which also covers the physical offsets.
func Encode(buf []byte, r *commitlog.Record) []byte {
	buf = r.AppendTo(buf[:0])
	if _, _, signed := commitlog.PropertyCRC(buf); signed {
		buf = commitlog.AppendPropertyCRC(buf[:len(buf)-commitlog.PropertyCRCSize])
	}
	return buf
}
