package storetest

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
)

// If the records of a 5.x store end with a CRC property, all new records do too. RocketMQ may treat a record without
// one as the end of the log.
func TestNewRecordsEndWithACRCWhereThoseOfTheStoreDo(t *testing.T) {
	fsys := onHeap(t, golden.Unpack(t, "rocketmq-5.3.3/crc"))
	synctest.Test(t, func(t *testing.T) {
		s := open(t, "", &rocketstore.Options{FS: fsys, NoIndex: true})
		_, before := s.Bounds()
		_, err := s.Put(t.Context(), msg("T", 3, "plain", "tag", "key"))
		require.NoError(t, err)
		_, err = s.PutBatch(t.Context(), []*message.Message{{Topic: "T", QueueID: 3}, {Topic: "T", QueueID: 3, Properties: "a\x01b"}})
		require.NoError(t, err)
		_, err = s.Put(t.Context(), delayed(t, "later", "1"))
		require.NoError(t, err)
		half, err := s.Put(t.Context(), transactional(t, "paid"))
		require.NoError(t, err)
		commit(t, s, half)
		pass(3 * time.Second)
		require.Equal(t, []string{"plain", "", "", "paid", "later"}, bodies(t, s, "T", 3))
		n := 0
		for r, err := range (*assembly.Store)(s).Records(before) {
			require.NoError(t, err)
			raw, err := (*assembly.Store)(s).RawAt(r.PhysicalOffset)
			require.NoError(t, err)
			stored, computed, ok := commitlog.PropertyCRC(raw)
			require.True(t, ok, "%s at %d", r.Topic, r.PhysicalOffset)
			require.Equal(t, computed, stored)
			require.Equal(t, 1, strings.Count(string(r.Properties), message.PropertyCRC32))
			n++
		}
		require.Equal(t, 8, n)
		_, err = s.Put(t.Context(), &message.Message{Topic: "T", Properties: message.Properties("a\x01" + strings.Repeat("b", 32_750))})
		require.ErrorIs(t, err, commitlog.ErrMessageIllegal, "there is no room for the property")
		require.NoError(t, s.Close(t.Context()))
	})
}
