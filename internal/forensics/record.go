package forensics

import (
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

// PlainBody returns a record's body as the producer supplied it. It decompresses zlib, gzip, lz4 and zstd, and returns an
// uncompressed body without copying. A result above [MaxPlainBody] is an error. All errors match [ErrBody]. Zstd
// needs up to 32 MiB of extra memory.
func PlainBody(r *commitlog.Record) ([]byte, error) { return read.PlainBody(r) }

// RedactedBody returns a replacement for a private body. It holds the size and xxhash, so equal bodies stay
// recognizable.
func RedactedBody(body []byte) []byte { return read.RedactedBody(body) }

// WithPlainBody encodes a record with a different, uncompressed body. It updates the lengths and CRCs.
func WithPlainBody(r *commitlog.Record, body []byte) []byte { return read.WithPlainBody(r, body) }

// Properties parses a record's properties like the line that wrote the store: 3.1 drops a pair whose value contains
// the byte 0x01. If a name repeats, the last value wins.
func (d *Dir) Properties(text []byte) map[string]string { return d.opened.Properties(text) }
