package halves

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// expired is a store whose half messages have all expired.
type expired struct{ state.Source }

func (expired) Bounds(string, int32) (first, end int64) { return 0, 0 }

func TestACutOfAGiveUpCountsTheExpiredTransaction(t *testing.T) {
	for properties, want := range map[string]int{
		message.PropertyUniqueKey + "\x01U\x02":           1,
		message.PropertyPreparedQueueOffset + "\x010\x02": 1,
		"": 0, // a program has put it there
	} {
		var u Undo
		u.Add(&commitlog.Record{Topic: []byte(names.GiveUpTopic), Properties: []byte(properties)})
		_, gone, err := u.Lowest(expired{}, 0)
		require.NoError(t, err)
		require.Equal(t, want, gone, "%q", properties)
	}
}

func TestTheOpMessageNamesTheTransactionOfAKeylessGiveUp(t *testing.T) {
	var u Undo
	u.Add(&commitlog.Record{Topic: []byte(names.GiveUpTopic)})
	u.Add(&commitlog.Record{Topic: []byte(names.OpTopic), Body: []byte("4"), Properties: []byte("TAGS\x01d\x02")})
	_, gone, err := u.Lowest(expired{}, 0)
	require.NoError(t, err)
	require.Equal(t, 1, gone)
}
