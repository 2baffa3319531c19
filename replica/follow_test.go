package replica_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/replica"
)

func TestFollowCopiesFromTheOldestSegmentAndContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, backup := newStore(t), newStore(t)
		require.NoError(t, connect(t, master, backup, nil))
		put(t, master, "a", 100)
		expire(t, master)
		for range 2 {
			time.AfterFunc(30*time.Second, func() { put(t, master, "b", 20) })
			require.NoError(t, connect(t, master, backup, nil))
			requireSameLog(t, master, backup)
		}
	})
}

func TestFollowAcceptsRecordedTrafficOfRealMasters(t *testing.T) {
	for name, tt := range map[string]struct{ segment, end int64 }{"497": {16384, 31046}, "533": {1 << 20, 1324}} {
		stream, err := os.ReadFile("testdata/master" + name + ".bin")
		require.NoError(t, err)
		o := small(memfs.New())
		o.SegmentSize = tt.segment
		s := open(t, "", o)
		require.ErrorIs(t, replay(t, s, stream), io.EOF)
		require.Equal(t, tt.end, endOf(s))
	}
}

func TestFramesMayBeCutAnywhere(t *testing.T) {
	master := newStore(t)
	put(t, master, "a", 20)
	for _, size := range []int{1, 7, 1093, segment, 1 << 20} {
		backup := newStore(t)
		require.ErrorIs(t, replay(t, backup, frames(logOf(t, master), size)), io.EOF)
		requireSameLog(t, master, backup)
	}
}

func TestRecordsAndBlanksMayBeLongerThanAFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := func() *rocketstore.Store {
			o := small(memfs.New())
			o.SegmentSize = 5 << 20
			return open(t, "", o)
		}
		master, backup := large(), large()
		put(t, master, strings.Repeat("a", 2700), 2)
		require.ErrorIs(t, replay(t, backup, frames(logOf(t, master)[:4<<20], 1<<20)), io.EOF) // ends inside the blank
		require.NoError(t, connect(t, master, backup, nil))
		requireSameLog(t, master, backup)
	})
}

func TestDamagedRecordsAreNotStored(t *testing.T) {
	master := newStore(t)
	at := put(t, master, "a", 3)
	put(t, master, "a", 3)
	for field, position := range map[string]int64{"huge size": 0, "size": 3, "magic": 5, "physical offset": 35, "body": 500} {
		log, backup := logOf(t, master), newStore(t)
		log[at+position] ^= 0x40
		err := replay(t, backup, frames(log, 5000))
		require.ErrorIs(t, err, replica.ErrInvalid, field)
		require.ErrorContains(t, err, fmt.Sprint("offset ", at), field)
		require.Equal(t, at, endOf(backup), field)
	}
}

func TestAnotherSegmentSizeIsRefused(t *testing.T) {
	master := newStore(t)
	put(t, master, "a", 20)
	for _, size := range []int64{segment / 2, segment * 2} {
		o := small(memfs.New())
		o.SegmentSize = size
		require.ErrorContains(t, replay(t, open(t, "", o), frames(logOf(t, master), 5000)), "does not fit the copy's segments")
	}
}

func TestFeedCountsNoAcknowledgmentBeyondItsLog(t *testing.T) {
	for _, reports := range [][]int64{{1 << 32}, {-1}, {0, 1 << 20}, {0, -1}} {
		master := newStore(t)
		put(t, master, "a", 3)
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, near) }()
		go func() { _ = binary.Write(near, binary.BigEndian, reports) }()
		err := replica.Feed(t.Context(), master, far, &replica.FeedOptions{Acknowledged: func(at int64) { t.Errorf("counted %d", at) }})
		require.ErrorIs(t, err, replica.ErrInvalid, reports)
	}
}

func TestSilentPeersAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		require.ErrorIs(t, replica.Follow(t.Context(), newStore(t), near, nil), os.ErrDeadlineExceeded)
		near, _ = net.Pipe()
		require.ErrorIs(t, replica.Feed(t.Context(), newStore(t), near, nil), os.ErrDeadlineExceeded)
	})
}

func TestAcknowledgedBytesSurviveAPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, disk := newStore(t), crashfs.New(memfs.New())
		put(t, master, "a", 40)
		o := small(disk)
		o.Sync, o.FlushEvery, o.Write = rocketstore.SyncInterval, time.Hour, mappedfile.Pwrite // as in a Copy
		backup, log := open(t, "", o), logOf(t, master)
		near, far := net.Pipe()
		defer far.Close()
		go func() { _ = replica.Follow(t.Context(), backup, near, nil) }()
		var reported int64
		require.NoError(t, binary.Read(far, binary.BigEndian, &reported))
		for stream := bytes.NewBuffer(frames(log, 7000)); stream.Len() > 0; {
			_, err := far.Write(stream.Next(12 + 7000))
			require.NoError(t, err)
			require.NoError(t, binary.Read(far, binary.BigEndian, &reported))
			synctest.Wait()
			for seed := range uint64(4) {
				require.True(t, bytes.HasPrefix(logOf(t, open(t, "", small(disk.Snapshot().Image(seed)))), log[:reported]))
			}
		}
		require.Equal(t, endOf(master), reported)
	})
}

func TestFollowReportsThatItIsBehindTheRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, backup := newStore(t), newStore(t)
		put(t, master, "a", 3)
		require.NoError(t, connect(t, master, backup, nil))
		put(t, master, "a", 100)
		expire(t, master)
		require.ErrorIs(t, connect(t, master, backup, nil), replica.ErrBehind)
	})
}

// masterTails are the ways in which a master can continue after it lost 20 messages of 1000 bytes.
var masterTails = map[string]struct {
	word string
	n    int
}{"nothing": {"", 0}, "shorter": {"c", 3}, "same length": {"c", 20}, "other boundaries": {"ccc", 40}}

func TestFollowStopsAtADivergedLog(t *testing.T) {
	for name, tail := range masterTails {
		inBubble(t, name, func(t *testing.T) {
			master, backup := newStore(t), newStore(t)
			common := put(t, master, "a", 20)
			require.NoError(t, connect(t, master, backup, nil))
			put(t, backup, "b", 20)
			put(t, master, tail.word, tail.n)
			before := logOf(t, backup)
			var diverged *replica.DivergedError
			require.ErrorAs(t, connect(t, master, backup, nil), &diverged)
			require.ErrorAs(t, connect(t, master, backup, &replica.FollowOptions{CompareAll: true}), &diverged)
			require.Equal(t, common, diverged.Common.PhysicalOffset)
			require.Equal(t, before, logOf(t, backup))
		})
	}
}

// A Java master deletes a topic's queues, so a new topic of that name starts at queue offset 0 again.
func TestARecreatedTopicServesOnlyItsNewMessages(t *testing.T) {
	for _, fresh := range []int{1, 2, 8, 40} {
		for _, stop := range []string{"close", "kill", "kill without the queue"} {
			t.Run(fmt.Sprint(stop, fresh), func(t *testing.T) {
				master, disk := newStore(t), memfs.New()
				put(t, master, "a", 21)
				require.NoError(t, (*assembly.Store)(master).DropQueue(t.Context(), "T", 0, endOf(master)))
				put(t, master, "b", fresh)
				requireNew := func(s *rocketstore.Store, n int) {
					t.Helper()
					var got []byte
					for r, err := range s.Messages("T", 0, 0) {
						require.NoError(t, err)
						got = append(got, r.Body[0])
					}
					require.Equal(t, strings.Repeat("b", n), string(got), s.Report().Warnings)
				}
				backup := open(t, "", small(disk))
				require.ErrorIs(t, replay(t, backup, frames(logOf(t, master), segment)), io.EOF)
				requireNew(backup, fresh)
				if stop == "close" {
					require.NoError(t, backup.Close(t.Context()))
				}
				require.NoError(t, backup.Abandon())
				if stop == "kill without the queue" { // the log alone must show it
					require.NoError(t, errors.Join(safefile.RemoveAll(disk, "consumequeue/T"), disk.Remove(layout.DeletedTopics)))
				}
				backup = open(t, "", small(disk))
				put(t, backup, "b", 1)
				requireNew(backup, fresh+1)
			})
		}
	}
}

// RocketMQ has stored topics that a put refuses.
func TestATopicWithAnInvalidNameIsFollowed(t *testing.T) {
	master, backup := newStore(t), newStore(t)
	_, err := master.Put(t.Context(), &message.Message{Topic: "odd_topic", Body: []byte("a")})
	require.NoError(t, err)
	log := bytes.Replace(logOf(t, master), []byte("odd_topic"), []byte("odd.topic"), 1)
	commitlog.Reseal(log, commitlog.Sealed)
	require.ErrorIs(t, replay(t, backup, frames(log, segment)), io.EOF)
	_, err = backup.Message(t.Context(), "odd.topic", 0, 0)
	require.NoError(t, err)
}

func FuzzFollow(f *testing.F) {
	master := newStore(f)
	put(f, master, "a", 2)
	f.Add(frames(logOf(f, master), 700))
	f.Add(frames(commitlog.AppendBlank(nil, segment), 8))
	f.Add([]byte("HTTP/1.1 400 Bad Request\r\n"))
	f.Fuzz(func(t *testing.T, stream []byte) {
		s := newStore(t)
		require.Error(t, replay(t, s, stream))
		start, _ := s.Bounds()
		for _, err := range (*assembly.Store)(s).Records(start) {
			require.NoError(t, err)
		}
	})
}

func TestFeedPassesTheDispatchLimitAndStopsAtATruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, backup := newStore(t), newStore(t)
		require.NoError(t, (*assembly.Store)(master).LimitDispatch(0))
		near, far := net.Pipe()
		fed := make(chan error, 1)
		go func() { fed <- replica.Feed(t.Context(), master, far, nil) }()
		go func() { _ = replica.Follow(t.Context(), backup, near, nil) }() // fails when Feed hangs up
		time.Sleep(time.Second)
		last := put(t, master, "a", 3)
		time.Sleep(time.Second) // less than a heartbeat
		requireSameLog(t, master, backup)

		require.NoError(t, master.Truncate(t.Context(), last))
		require.NoError(t, (*assembly.Store)(master).LimitDispatch(assembly.NoDispatchLimit))
		put(t, master, "b", 2)
		require.ErrorIs(t, <-fed, rocketstore.ErrTruncated)
		var diverged *replica.DivergedError
		require.ErrorAs(t, connect(t, master, backup, &replica.FollowOptions{CompareAll: true}), &diverged)
		require.NoError(t, backup.Truncate(t.Context(), diverged.Common.PhysicalOffset+int64(diverged.Common.Size)))
		require.NoError(t, connect(t, master, backup, nil))
		requireSameLog(t, master, backup)
	})
}
