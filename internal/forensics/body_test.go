package forensics_test

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/compress"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

// packed compresses a body like a client and returns the matching flags.
func packed(t testing.TB, kind string, body []byte) *commitlog.Record {
	t.Helper()
	var b bytes.Buffer
	var w io.WriteCloser
	r := &commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte("T"), SysFlag: message.FlagCompressed}
	switch kind {
	case "zlib":
		w = zlib.NewWriter(&b)
	case "zlib, named":
		w = zlib.NewWriter(&b)
		r.SysFlag |= message.FlagZLIB
	case "gzip": // as RocketMQ's proxy stores it
		w = gzip.NewWriter(&b)
	case "lz4":
		w = lz4.NewWriter(&b)
		r.SysFlag |= message.FlagLZ4
	case "zstd":
		z, err := zstd.NewWriter(&b)
		require.NoError(t, err)
		w = z
		r.SysFlag |= message.FlagZSTD
	}
	_, err := w.Write(body)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	r.Body = b.Bytes()
	r.BodyCRC = message.CRC(r.Body)
	return r
}

func TestBodiesOfAllCompressorsAreUnpacked(t *testing.T) {
	body := bytes.Repeat([]byte("some words "), 1000)
	for _, kind := range []string{"zlib", "zlib, named", "gzip", "lz4", "zstd"} {
		r := packed(t, kind, body)
		got, err := read.PlainBody(r)
		require.NoError(t, err, kind)
		require.Equal(t, body, got, kind)

		plain, err := commitlog.Decode(read.WithPlainBody(r, got))
		require.NoError(t, err, kind)
		require.NoError(t, plain.CheckBody())
		require.Zero(t, plain.SysFlag, kind)
		require.Equal(t, body, plain.Body)
	}
	r := packed(t, "zlib", body)
	r.SysFlag |= 0x400
	_, err := read.PlainBody(r)
	require.ErrorIs(t, err, read.ErrBody)
}

func TestABodyThatUnpacksToTooMuchIsRefused(t *testing.T) {
	longtest.Only(t)
	for _, kind := range []string{"zlib", "lz4", "zstd"} {
		_, err := read.PlainBody(packed(t, kind, make([]byte, compress.MaxPlain+1)))
		require.ErrorIs(t, err, read.ErrBody, kind)
		got, err := read.PlainBody(packed(t, kind, make([]byte, compress.MaxPlain)))
		require.NoError(t, err, kind)
		require.Len(t, got, compress.MaxPlain)
	}
}

func FuzzPlainBody(f *testing.F) {
	for i, kind := range []string{"zlib", "lz4", "zstd"} {
		f.Add(packed(f, kind, []byte("a body")).Body, int32(i+1)<<8)
	}
	f.Fuzz(func(t *testing.T, body []byte, flags int32) {
		got, err := read.PlainBody(&commitlog.Record{Body: body, SysFlag: message.SysFlag(flags) | message.FlagCompressed})
		if err == nil {
			require.LessOrEqual(t, len(got), compress.MaxPlain)
		}
	})
}

func Example_plainBody() {
	r := commitlog.Record{Body: []byte("as it is")}
	body, err := read.PlainBody(&r)
	fmt.Println(string(body), err)
	fmt.Println(string(read.RedactedBody(body)))
	// Output:
	// as it is <nil>
	// redacted: 8 bytes, xxh64 09f1beee1d2f9d30
}

func Example_withPlainBody() {
	r := commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte("T"), Body: []byte("secret")}
	b := read.WithPlainBody(&r, read.RedactedBody(r.Body))
	redacted, err := commitlog.Decode(b)
	fmt.Println(len(redacted.Body), err)
	// Output: 41 <nil>
}
