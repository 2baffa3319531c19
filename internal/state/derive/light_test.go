package derive_test

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

func TestTheRetriesOfRocketMQ5ClaimNothing(t *testing.T) {
	const claim = "INNER_MULTI_DISPATCH\x01%LMQ%a\x02INNER_MULTI_QUEUE_OFFSET\x017"
	for topic, want := range map[string]bool{"T": true, names.HalfTopic: true, "%RETRY%g": false, "%DLQ%g": false, names.ScheduleTopic: false} {
		_, claims := derive.LightOffset(&commitlog.Record{Topic: []byte(topic), Properties: []byte(claim + "\x02")}, "%LMQ%a")
		require.Equal(t, want, claims, topic)
		_, claims = derive.LightOffset(&commitlog.Record{Topic: []byte(topic), Properties: []byte(claim)}, "%LMQ%a")
		require.True(t, claims, "4.9 numbers each copy")
	}
}

func FuzzClaims(f *testing.F) {
	f.Add("INNER_MULTI_QUEUE_OFFSET\x019\x02INNER_MULTI_DISPATCH\x01T,%LMQ%a,,%LMQ%a,%LMQ%b\x02a\x01b", int64(math.MaxInt64))
	f.Add("INNER_MULTI_DISPATCH\x01%LMQ%a\x02INNER_MULTI_DISPATCH\x01T\x02__CRC32#\x011\x02", int64(0))
	f.Fuzz(func(t *testing.T, text string, offset int64) {
		text, offset = text[:min(len(text), math.MaxInt16)], max(0, offset)
		r := commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte("T"), Properties: []byte(text)}
		b, reserved := derive.ReserveClaims(r.AppendTo(nil), 0, 1000)
		r, err := commitlog.Decode(b)
		require.NoError(t, err)
		var queues, claimed []string
		if reserved {
			queues = strings.Split(string(message.Lookup(r.Properties, message.PropertyMultiDispatch)), ",")
		}
		r, err = commitlog.Decode(derive.AppendNumbered(b[:0], b, slices.Repeat([]int64{offset}, len(queues))))
		require.NoError(t, err)
		derive.LightClaims(&r, func(queue []byte, at int64) {
			require.Equal(t, offset, at)
			claimed = append(claimed, string(queue))
		})
		require.Equal(t, queues, claimed)
		others := func(p message.Properties) map[string]string {
			return p.Delete(message.PropertyMultiDispatch).Delete(message.PropertyMultiQueueOffset).Delete(message.PropertyCRC32).Map()
		}
		require.Equal(t, others(message.Properties(text)), others(message.Properties(r.Properties)))
	})
}
