package storetest

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// No checksum covers a queue offset. When the queue is rebuilt, nothing else tells where it began.
func TestAWrongQueueOffsetHidesNoOtherMessage(t *testing.T) {
	t.Parallel()
	const messages, queueOffsetAt = 10, 20
	for _, c := range []struct{ first, record, claims int64 }{
		{0, 0, 16},
		{0, 0, 256},
		{0, 0, 1 << 20},
		{0, 0, 1 << 40},
		{5000, 0, 5016},
		{5000, 0, 1 << 30},
		{5000, 1, 4990},
		{5000, 1, 905},
		{5000, 5, 4990},
		{5000, 5, 905},
		{0, 0, 4}, // takes the place of one
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			dir, o := golden.TempDir(t), small()
			s := open(t, dir, forCopying(o))
			var want []string
			var damaged int64
			start := c.first * o.SegmentSize // retention has deleted the earlier messages
			for i, at := int64(0), start; i < messages; i++ {
				r := commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte("T"), PhysicalOffset: at, QueueOffset: c.first + i, StoreTimestamp: 1}
				r.Body = fmt.Append(nil, "message ", i)
				r.BodyCRC = message.CRC(r.Body)
				b := r.AppendTo(nil)
				require.NoError(t, (*assembly.Store)(s).AppendRaw(t.Context(), at, b))
				if i == c.record {
					damaged = at
				} else if r.QueueOffset != c.claims {
					want = append(want, string(r.Body))
				}
				at += int64(len(b))
			}
			require.NoError(t, s.Close(t.Context()))
			writeAt(t, filepath.Join(dir, "commitlog", mappedfile.SegmentName(start)), damaged-start+queueOffsetAt, binary.BigEndian.AppendUint64(nil, uint64(c.claims)))
			remove(t, filepath.Join(dir, "consumequeue"))

			for _, stop := range []string{"killed", "closed", "killed again"} {
				s = open(t, dir, o)
				_, err := s.Put(t.Context(), msg("T", 0, stop, "", ""))
				require.NoError(t, err)
				want = append(want, stop)
				info, _ := s.Queue("T", 0)
				var got []string
				for r, err := range s.Messages("T", 0, info.Min) {
					require.NoError(t, err)
					if r.PhysicalOffset != damaged {
						got = append(got, string(r.Body))
					}
				}
				require.Equal(t, want, got)
				if stop == "closed" {
					require.NoError(t, s.Close(t.Context()))
				} else {
					require.NoError(t, s.Abandon())
				}
			}
		})
	}
}
