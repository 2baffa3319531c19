package storetest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

func TestAYoungStoreIsSmallWithDefaultSizes(t *testing.T) {
	for name, o := range map[string]*rocketstore.Options{
		"defaults": nil, "synced": {Sync: rocketstore.SyncGroup}, "3.1": {Dialect: "3.1"}, "5.3": {Dialect: "5.3"},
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

// The disk is smaller than a segment, and than the slots of the index.
func TestAYoungStoreFillsItsDisk(t *testing.T) {
	for _, sync := range []commitlog.SyncPolicy{rocketstore.SyncInterval, rocketstore.SyncGroup} {
		for _, killed := range []bool{false, true} {
			t.Run(fmt.Sprintf("sync %v, killed %t", sync, killed), func(t *testing.T) {
				fullDisk(t, &rocketstore.Options{SegmentSize: 16 << 20, IndexSlots: 2 << 20, IndexEntries: 100_000, Sync: sync}, killed)
			})
		}
	}
}

// On tmpfs, each hole that is read through a mapping takes room.
func TestRecoveryReadsNoHoleAfterTheLog(t *testing.T) {
	o := &rocketstore.Options{SegmentSize: 16 << 20, NoIndex: true}
	o.FS, _ = smallDisk(t)
	s := open(t, "", o)
	last, err := s.Put(t.Context(), msg("T", 0, "whole", "", ""))
	require.NoError(t, errors.Join(err, s.Abandon()))
	f, err := o.FS.OpenFile(layout.CommitLog+"/"+mappedfile.SegmentName(0), os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("a record without its header"), int64(last.Size)+commitlog.BlankSize)
	require.NoError(t, errors.Join(err, f.Close()))
	require.Equal(t, []string{"whole"}, bodies(t, open(t, "", o), "T", 0))
}

func TestQueriesReadNoHoleOfTheIndex(t *testing.T) {
	fsys, _ := smallDisk(t)
	o := &index.Options{Slots: 2 << 20, Entries: 1000}
	x, err := index.Open(fsys, layout.Index, o)
	require.NoError(t, err)
	for _, offset := range []int64{0, 1 << 30} { // too far apart for a young file
		require.NoError(t, x.Put(index.Keys{Topic: []byte("T"), Keys: []byte("key"), PhysicalOffset: offset, StoreTimestamp: 1000}))
	}
	require.NoError(t, x.Close())
	x, err = index.Open(fsys, layout.Index, o)
	require.NoError(t, err)
	for i := range int64(5000) {
		for _, err := range x.Query("T", strconv.FormatInt(i*1_000_000_007, 10), 0, 2000) {
			require.NoError(t, err)
		}
	}
	require.NoError(t, x.Close())
}
