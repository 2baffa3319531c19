package storetest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

func TestTheSizeLimitIsForNewMessagesOnly(t *testing.T) {
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		synctest.Test(t, func(t *testing.T) {
			o := small()
			o.FS, o.Dialect = memfs.New(), dialect
			s, err := rocketstore.Open("", o)
			require.NoError(t, err)
			big := message.Message{Topic: "T", Body: make([]byte, 3000)}
			delayed := big
			delayed.Properties = "DELAY\x011\x02"
			_, err = s.Put(t.Context(), &delayed)
			require.NoError(t, err)
			require.NoError(t, s.Close(t.Context()))

			o.MaxMessageSize = 1000
			s, err = rocketstore.Open("", o)
			require.NoError(t, err)
			_, err = s.Put(t.Context(), &big)
			require.ErrorIs(t, err, commitlog.ErrMessageIllegal)
			_, err = s.PutLoose(t.Context(), &big)
			require.ErrorIs(t, err, commitlog.ErrMessageIllegal)
			_, err = s.PutBatch(t.Context(), []*message.Message{&big})
			require.ErrorIs(t, err, commitlog.ErrMessageIllegal)
			_, err = putAgain(t.Context(), s, &big)
			require.NoError(t, err)
			time.Sleep(3 * time.Second)
			require.Len(t, bodies(t, s, "T", 0), 2, "the one that was put again, and the delayed one")
			require.NoError(t, s.Close(t.Context()))
		})
	}
}
