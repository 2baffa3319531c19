package pack

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/message"
)

const segment = 1 << 30

var oldKey, newKey = strings.Repeat("01", 32), strings.Repeat("a2", 32)

func bothWays(t *testing.T, test func(*testing.T, *Keys)) {
	t.Run("plain", func(t *testing.T) { test(t, nil) })
	t.Run("encrypted", func(t *testing.T) { test(t, must(ParseKeys([]byte(oldKey)))) })
}

// sample returns n records in six queues, at the start of the second segment. The golden files hold its output.
func sample(n int, edit func(int, *commitlog.Record)) Input {
	in := Input{Kind: Full, From: segment, Before: 7, SegmentSize: segment}
	for i := range n {
		r := commitlog.Record{
			Magic: commitlog.MagicV1, Topic: []byte{'T', "BA"[i%2]}, QueueID: int32(i % 3), QueueOffset: int64(i / 6),
			PhysicalOffset: segment + int64(len(in.Log)), StoreTimestamp: 1000 + int64(i), Body: fmt.Appendf(nil, "secret %d", i),
			Properties: fmt.Appendf(nil, "KEYS\x01k%d all\x02UNIQ_KEY\x01u%d\x02INNER_MULTI_DISPATCH\x01%%LMQ%%a,%%LMQ%%%d", i, i, i),
		}
		if edit != nil {
			edit(i, &r)
		}
		r.BodyCRC = message.CRC(r.Body)
		in.Log = r.AppendTo(in.Log)
	}
	return in
}

func roundTrip(t testing.TB, e *Encoder, in Input) (*Directory, []byte) {
	t.Helper()
	n, object, err := e.Encode(in)
	require.NoError(t, err)
	require.LessOrEqual(t, int64(len(object)), n.MaxSize())
	parsed, err := e.Keys.ParseName(n.String())
	require.NoError(t, err)
	require.Equal(t, n, parsed)
	log, d, err := (&Decoder{Keys: e.Keys}).Decode(parsed, object)
	require.NoError(t, err)
	require.True(t, bytes.Equal(in.Log, log))
	return d, bytes.Clone(object)
}

func TestAnyRangeOfADamagedLogComesBack(t *testing.T) {
	bothWays(t, func(t *testing.T, k *Keys) {
		e, random := &Encoder{Keys: k}, rand.New(rand.NewPCG(1, 2))
		whole := sample(1500, func(i int, r *commitlog.Record) {
			if i == 700 {
				r.Body = make([]byte, 2*maxBlock)
			}
		})
		d, _ := roundTrip(t, e, whole)
		require.False(t, d.Irregular)
		for range 10 {
			for range 50 {
				whole.Log[random.IntN(len(whole.Log))] ^= 0x85
			}
			in, from := whole, random.IntN(len(whole.Log)/2)
			in.From, in.Log = in.From+int64(from), in.Log[from:from+1+random.IntN(len(in.Log)-from)]
			d, _ = roundTrip(t, e, in)
			require.True(t, d.Irregular)
		}
	})
}
