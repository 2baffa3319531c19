// Package compress unpacks the bodies of messages, for clients, the broker and the tools.
package compress

import (
	"bytes"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// MaxPlain is the limit for a plain body where no option sets one, in bytes. It is four times a broker's default limit.
const MaxPlain = 16 << 20

// minWindow is how much history a zstd stream may always ask for. A compressor chooses it before it knows the body's size.
const minWindow = 2 * MaxPlain

// LimitError means that a plain body exceeds this number of bytes.
type LimitError int

func (e LimitError) Error() string { return "it unpacks to more than " + safefile.SizeText(int64(e)) }

// ErrLarge is the error for a body past MaxPlain.
const ErrLarge = LimitError(MaxPlain)

// Detect recognizes a compression by its first bytes, or returns "". Those of zlib can also begin a text.
func Detect(b []byte) (kind string, certain bool) {
	switch {
	case len(b) < 4:
	case string(b[:3]) == "\x1f\x8b\x08":
		return "gzip", true
	case string(b[:4]) == "\x28\xb5\x2f\xfd":
		return "zstd", true
	case string(b[:4]) == "\x04\x22\x4d\x18":
		return "lz4", true
	case b[0] == 0x78 && (0x7800+int(b[1]))%31 == 0:
		return "zlib", false
	}
	return "", false
}

var idle = sync.Pool{New: func() any { return new(Unpacker) }}

// Unpack is [Unpacker.Unpack] into new memory. It may be called from many goroutines.
func Unpack(kind string, b []byte, limit int) ([]byte, error) {
	u := idle.Get().(*Unpacker)
	defer idle.Put(u)
	var out bytes.Buffer
	if err := u.Unpack(&out, kind, b, limit); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// Unpacker keeps its decompressors between bodies. The zero value is ready for use by one goroutine.
type Unpacker struct {
	source  bytes.Reader
	limited io.LimitedReader
	gzip    gzip.Reader
	zlib    io.Reader
	lz4     *lz4.Reader
	zstd    *zstd.Decoder // starts no goroutine, so it needs no Close
	window  int           // of zstd
}

// Unpack replaces the content of out with the plain form of b. The kind is gzip, zlib, lz4 or zstd. A gzip body is recognized
// whatever the kind, because RocketMQ's proxy stores it with the flag of zlib. Past limit bytes, it returns a [LimitError].
func (u *Unpacker) Unpack(out *bytes.Buffer, kind string, b []byte, limit int) error {
	if found, _ := Detect(b); found == "gzip" {
		kind = found
	}
	u.source.Reset(b)
	plain, err := u.open(kind, min(max(limit, minWindow), zstd.MaxWindowSize))
	if err != nil {
		return err
	}
	u.limited = io.LimitedReader{R: plain, N: int64(limit) + 1}
	out.Reset()
	_, err = out.ReadFrom(&u.limited)
	if out.Len() > limit {
		return LimitError(limit)
	}
	return err
}

// open points a decompressor at the source.
func (u *Unpacker) open(kind string, window int) (_ io.Reader, err error) {
	switch kind {
	case "gzip":
		return &u.gzip, u.gzip.Reset(&u.source)
	case "zlib":
		if used, ok := u.zlib.(zlib.Resetter); ok {
			return u.zlib, used.Reset(&u.source, nil)
		}
		u.zlib, err = zlib.NewReader(&u.source)
		return u.zlib, err
	case "zstd":
		if u.zstd != nil && u.window == window {
			return u.zstd, u.zstd.Reset(&u.source)
		}
		u.window = window
		u.zstd, err = zstd.NewReader(&u.source, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(uint64(window)))
		return u.zstd, err
	case "lz4":
		if u.lz4 == nil {
			u.lz4 = lz4.NewReader(nil)
		}
		u.lz4.Reset(&u.source)
		return u.lz4, nil
	}
	return nil, errors.New("the system flag names no known compression")
}
