package storetest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

func TestAYoungStoreIsSmallWithDefaultSizes(t *testing.T) {
	for name, o := range map[string]*rocketstore.Options{
		"defaults": nil, "interval": {Sync: rocketstore.SyncInterval}, "3.1": {Dialect: "3.1"}, "5.3": {Dialect: "5.3"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for life, killed := range []bool{true, false, false} {
				s := open(t, dir, o)
				for _, key := range []string{"before the checkpoint", "after it"} {
					require.NoError(t, s.Checkpoint(t.Context()))
					_, err := s.Put(t.Context(), msg("T", 0, "body", "", fmt.Sprint(life, key)))
					require.NoError(t, err)
				}
				require.NoError(t, s.Sync())
				require.Len(t, bodies(t, s, "T", 0), 2*life+2)
				require.LessOrEqual(t, golden.Blocks(t, dir), int64(4<<20), "life %d", life)
				if killed {
					require.NoError(t, s.Abandon())
				} else {
					require.NoError(t, s.Close(t.Context()))
				}
			}
			info, err := os.Stat(filepath.Join(dir, layout.CommitLog, mappedfile.SegmentName(0)))
			require.NoError(t, err)
			require.EqualValues(t, 1<<30, info.Size())
		})
	}
}

func TestTheReserveGrowsWithTheLog(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, &rocketstore.Options{NoIndex: true})
	for range 17 {
		_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: make([]byte, 1<<20)})
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool { return golden.Blocks(t, filepath.Join(dir, layout.Reserve)) >= 4<<20 }, time.Minute, time.Millisecond)
	require.Less(t, golden.Blocks(t, dir), int64(48<<20))
}
