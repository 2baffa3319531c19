package mappedfile_test

import (
	"bytes"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

const growingSegment = 16 << 20

func growing() mappedfile.Options {
	return mappedfile.Options{SegmentSize: growingSegment, Reserve: mappedfile.ReserveGrowing, Ahead: true, Populate: growingSegment}
}

var growthPiece = bytes.Repeat([]byte{7}, 64<<10)

// grow appends up to an end, and lets the background follow.
func grow(q *mappedfile.Queue, end int64) (err error) {
	for err == nil && q.Written() < end {
		_, err = q.Append(growthPiece)
		synctest.Wait()
	}
	return err
}

func TestAGrowingQueueReservesAsMuchAsItHolds(t *testing.T) {
	for _, mode := range []mappedfile.WriteMode{mappedfile.Mapped, mappedfile.Pwrite, mappedfile.Staged} {
		synctest.Test(t, func(t *testing.T) {
			disk, o := memfs.New(), growing()
			o.Mode = mode
			q := open(t, disk, "log", o)
			for end := int64(len(growthPiece)); end < growingSegment/2; end += int64(len(growthPiece)) {
				require.NoError(t, grow(q, end))
				help(q)
				lead := max(end, 1<<20)
				require.LessOrEqual(t, disk.Used(), end+lead+page)
				require.Greater(t, disk.Used(), end+lead/3)
			}
			require.NoError(t, grow(q, growingSegment*3/4))
			require.EqualValues(t, 2*growingSegment, disk.Used(), "the rest of the segment, and the next")
			require.NoError(t, grow(q, growingSegment+1))
			require.EqualValues(t, 3*growingSegment, disk.Used())
			require.Empty(t, disk.Unreserved())
		})
	}
}

func TestSkippedBytesDoNotMakeAQueueLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New()
		q := open(t, disk, "log", growing())
		require.NoError(t, q.Fill([]byte("blank")))
		require.NoError(t, grow(q, q.Written()+1))
		end := q.Written()
		require.NoError(t, q.Close())
		q = open(t, disk, "log", growing())
		require.NoError(t, q.SetEnd(end))
		require.NoError(t, grow(q, end+1))
		require.Less(t, disk.Used(), int64(3<<20))
	})
}

func TestAGrowingQueueReservesAgainAfterATruncation(t *testing.T) {
	for _, truncate := range []func(*mappedfile.Queue, int64) error{(*mappedfile.Queue).TruncateAfter, (*mappedfile.Queue).TruncateLive} {
		synctest.Test(t, func(t *testing.T) {
			disk := memfs.New()
			q := open(t, disk, "log", growing())
			require.NoError(t, grow(q, 3<<20))
			require.NoError(t, truncate(q, page))
			require.NoError(t, grow(q, 4<<20))
			require.Empty(t, disk.Unreserved())
		})
	}
}

// sizedDisk tells how full it is.
type sizedDisk struct {
	*memfs.FS
	size int64
}

func (d sizedDisk) Usage() (mappedfile.Usage, error) {
	return mappedfile.Usage{Used: d.Used(), Total: d.size}, nil
}

func TestAGrowingQueueLeavesRoomUntilItNeedsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := sizedDisk{memfs.New(), 7 << 20}
		disk.Limit(disk.size)
		q := open(t, disk, "log", growing())
		require.NoError(t, grow(q, 4<<20))
		require.Less(t, disk.Used(), int64(6<<20))
		require.ErrorIs(t, grow(q, growingSegment), syscall.ENOSPC)
		require.Equal(t, disk.size-int64(len(growthPiece)), q.Written(), "the bytes just after the end need a block too")
		require.Empty(t, disk.Unreserved())
	})
}

// A put that waits for a disk that hangs can time out only if its append does not touch the disk.
func TestAppendsWithinTheLeadDoNotWaitForBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		thaw := make(chan struct{})
		defer close(thaw)
		q := open(t, faultfs.On(memfs.New(), faultfs.Allocate, func(c faultfs.Call) error {
			if c.Off > 0 {
				<-thaw
			}
			return c.Do()
		}), "log", growing())
		require.NoError(t, grow(q, 1<<20))
	})
}
