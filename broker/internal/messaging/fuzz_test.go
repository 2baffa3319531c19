package messaging

import (
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/message"
)

func FuzzStoredMessagesCanBeDelivered(f *testing.F) {
	f.Add("TAGS\x01\xff\x02\xfe\x01\xfd\x02KEYS\x01 \xc0\x02b\x01%%b64:/w==\x02RETRY_TOPIC\x01\xff", []byte("x"), int32(0x701), int64(-1))
	f.Add("BORN_TIMESTAMP\x019223372036854775807\x02TIMER_DELIVER_MS\x01soon\x02\x01\x02", pack("zlib", nil), int32(1), int64(math.MaxInt64))
	u := make(unpackers, 1)
	f.Fuzz(func(t *testing.T, properties string, stored []byte, flag int32, born int64) {
		m := message.Message{Topic: "%DLQ%G", Properties: message.Properties(properties), Body: stored, SysFlag: message.SysFlag(flag), BornTimestamp: born}
		var out outgoing
		_ = out.fill(&message.Received{Message: m}, nil, u)
		_, err := proto.Marshal(&out.message)
		require.NoError(t, errors.Join(err, out.born.CheckValid()))
		require.NotEmpty(t, out.system.MessageId)
	})
}

func FuzzSend(f *testing.F) {
	for _, m := range []*pb.Message{usualMessage(), newMessage("DELAY", "1"), {Topic: &pb.Resource{Name: "T"}, Body: []byte{1}}} {
		f.Add(must(proto.Marshal(m)))
	}
	s := newBroker(f).service
	f.Fuzz(func(t *testing.T, b []byte) {
		m := new(pb.Message)
		require.GreaterOrEqual(t, countDown(b, m.ProtoReflect().Descriptor(), len(b)/2), 0)
		if proto.Unmarshal(b, m) != nil {
			return
		}
		if sends, err := s.readSends(new(call), []*pb.Message{m}); err == nil {
			var out outgoing
			require.NoError(t, out.fill(&message.Received{Properties: sends[0].Properties}, nil, nil))
			require.Equal(t, m.UserProperties, out.message.UserProperties)
			require.Equal(t, m.SystemProperties.MessageId, out.system.MessageId)
		}
	})
}

func FuzzHandlesAndSignatures(f *testing.F) {
	f.Add(formatReceipt(core.Receipt{Source: 2, Ordered: true, QueueID: 3, Offset: 4, Time: 5, Invisible: 6}, 7))
	f.Add("12.3.id.with.dots")
	f.Add("MQv2-HMAC-SHA1 Credential=a/b, Signature=00")
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := parseReceipt(text, 7); err == nil {
			require.Equal(t, r, must(parseReceipt(formatReceipt(r, 7), 7)))
		}
		if id, err := parseTransactionID(text); err == nil {
			require.Equal(t, id, must(parseTransactionID(id.String())))
		}
		require.Error(t, (&proof{signature: parseSignature(text), date: "date"}).verify("secret", true, nil))
	})
}

func FuzzFramesAreFoundInAnyPieces(f *testing.F) {
	f.Add(slices.Concat(rawFrame(frameData, 0, 1, []byte("abc")), rawFrame(frameHeaders, 1, 3, nil)), uint8(1))
	f.Fuzz(func(t *testing.T, b []byte, size uint8) {
		var whole, pieces []frame
		var s frameScanner
		new(frameScanner).scan(b, func(f frame) { whole = append(whole, f) })
		for piece := range slices.Chunk(b, int(size)+1) {
			s.scan(piece, func(f frame) { pieces = append(pieces, f) })
		}
		require.Equal(t, whole, pieces)
	})
}
