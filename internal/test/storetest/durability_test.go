package storetest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// Under SyncInterval a power cut loses at most the last interval, even if there was only one short message.
func TestAnIntervalIsAllThatAPowerCutTakes(t *testing.T) {
	for _, write := range []mappedfile.WriteMode{mappedfile.Mapped, mappedfile.Pwrite, mappedfile.Staged} {
		synctest.Test(t, func(t *testing.T) {
			disk := crashfs.New(memfs.New())
			o := small()
			o.FS, o.Sync, o.Write, o.FlushEvery, o.CheckpointEvery = disk, rocketstore.SyncInterval, write, 2*time.Second, time.Hour
			s, err := rocketstore.Open("", o)
			require.NoError(t, err)
			time.Sleep(5 * time.Second) // fake clock
			_, err = s.Put(t.Context(), msg("T", 0, "short", "", ""))
			require.NoError(t, err)
			time.Sleep(o.FlushEvery + time.Millisecond)
			synctest.Wait()
			kept := disk.Image(0) // nothing that was not synced
			_, err = s.Put(t.Context(), msg("T", 0, "too late", "", ""))
			require.NoError(t, err)
			late := disk.Image(0)
			require.NoError(t, s.Abandon())
			for _, o.FS = range []mappedfile.FS{kept, late} {
				s, err = rocketstore.Open("", o)
				require.NoError(t, err)
				require.Equal(t, []string{"short"}, bodies(t, s, "T", 0))
				require.NoError(t, s.Abandon())
			}
		})
	}
}

// Under SyncGroup a finished put is durable, including its file names, unless it has WAIT=false.
func TestAcknowledgedUnderSyncGroupIsOnTheDevice(t *testing.T) {
	t.Run("the log syncs", func(t *testing.T) { cutPowerAfterPuts(t.Context(), t, 0) })
	t.Run("the put syncs", func(t *testing.T) { cutPowerAfterPuts(context.Background(), t, rocketstore.NoTimeout) })
}

func cutPowerAfterPuts(ctx context.Context, t *testing.T, timeout time.Duration) {
	t.Helper()
	for _, write := range []mappedfile.WriteMode{mappedfile.Mapped, mappedfile.Pwrite, mappedfile.Staged} {
		disk := crashfs.New(memfs.New())
		o := small()
		o.FS, o.Write, o.Sync, o.FlushEvery, o.CheckpointEvery = disk, write, rocketstore.SyncGroup, time.Hour, time.Hour
		o.SyncTimeout = timeout
		s, err := rocketstore.Open("", o)
		require.NoError(t, err)
		want := []string{}
		for i := range 100 { // across several segments
			want = append(want, string(rune('a'+i%26)))
			_, err = s.Put(ctx, msg("T", 0, want[i], "", ""))
			require.NoError(t, err)
		}
		_, err = s.Put(ctx, with(msg("T", 0, "does not wait", "", ""), "WAIT", "false"))
		require.NoError(t, err)
		image := disk.Image(0)
		require.NoError(t, s.Abandon())
		o.FS = image
		s, err = rocketstore.Open("", o)
		require.NoError(t, err)
		require.Equal(t, want, bodies(t, s, "T", 0))
		require.NoError(t, s.Abandon())
	}
}

// A record larger than the write buffer is readable without a later put.
func TestALargeMessageUnderSyncGroupIsReadAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := rocketstore.Open("", &rocketstore.Options{
			FS: faultfs.AsDisk(memfs.New()), Sparse: true, SegmentSize: 8 << 20, IndexSlots: 100, IndexEntries: 400,
		})
		require.NoError(t, err)
		_, err = s.Put(t.Context(), &message.Message{Topic: "T", Body: make([]byte, 4<<20)})
		require.NoError(t, err)
		_, end := s.Bounds()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // by the fake clock
		defer cancel()
		require.NoError(t, s.WaitDispatched(ctx, end))
		require.NoError(t, s.Close(t.Context()))
	})
}
