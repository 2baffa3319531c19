package messaging

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zlib"
	"google.golang.org/protobuf/proto"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/format/compress"
	"github.com/rocketstore/rocketstore/message"
)

// maxUnpacking limits the bodies that are unpacked at once, because each may grow to 16 MiB.
const maxUnpacking = 4

// unpackers holds one token for each body that is being unpacked.
type unpackers chan struct{}

func (turns unpackers) unpack(kind string, b []byte) ([]byte, error) {
	turns <- struct{}{}
	defer func() { <-turns }()
	return compress.Unpack(kind, b, compress.MaxPlain)
}

// replaceGzip changes a gzip body into one that remoting consumers can read: plain, or zlib if plain would be too large.
// It returns the plain size.
func (s *Service) replaceGzip(r *core.SendRequest) (int, error) {
	plain, err := s.unpackers.unpack("gzip", r.Body)
	switch {
	case errors.Is(err, compress.ErrLarge):
		return 0, refuse(pb.Code_MESSAGE_BODY_TOO_LARGE, "the GZIP body is too large: %v", err)
	case err != nil:
		return 0, refuse(pb.Code_MESSAGE_CORRUPTED, "the body's encoding is GZIP, but it cannot be unpacked: %v", err)
	}
	r.Body = plain
	if len(plain) > s.maxBody() {
		var packed bytes.Buffer
		w := zlib.NewWriter(&packed)
		if _, err := w.Write(plain); err != nil {
			return 0, err
		}
		err = w.Close()
		r.Body, r.SysFlag = packed.Bytes(), r.SysFlag|message.FlagCompressed
	}
	return len(plain), cmp.Or(err, s.checkBody(r.Body))
}

// fitForNode compresses a message that is too large for the Node client, and reports whether it fits now.
func (o *outgoing) fitForNode() bool {
	const envelope = 16 // bytes of the response around the message
	if proto.Size(&o.message)+envelope <= maxNodeMessage {
		return true
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if _, err := w.Write(o.message.Body); err != nil || w.Close() != nil {
		return false
	}
	o.message.Body, o.system.BodyEncoding, o.digest.Checksum = packed.Bytes(), pb.Encoding_GZIP, checksumOf(packed.Bytes())
	return proto.Size(&o.message)+envelope <= maxNodeMessage
}
