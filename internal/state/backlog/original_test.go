package backlog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
)

func FuzzOriginalOf(f *testing.F) {
	for _, seed := range []string{"", "1 2 3", "-1 2 3", "1 2", "4294967296 0 0", "1 2 3 4"} {
		f.Add(seed)
	}
	read := func(text string) Original {
		return OriginalOf(&commitlog.Record{Properties: []byte(reserved.Original + "\x01" + text)})
	}
	f.Fuzz(func(t *testing.T, text string) {
		if o := read(text); o.Offset != -1 {
			require.Equal(t, o, read(o.String()))
		}
	})
}

func TestARetryOfRocketMQHasOnlyATimeAndItsPlace(t *testing.T) {
	r := commitlog.Record{PhysicalOffset: 4096, StoreTimestamp: 9, Properties: []byte("1ST_POP_TIME\x017\x02")}
	require.Equal(t, Original{QueueID: -1, Offset: -1, StoreTime: 7, StandIn: 4096}, OriginalOf(&r))
}
