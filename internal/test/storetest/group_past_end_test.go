package storetest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// putSeven puts seven messages into T/0, and returns their bodies.
func putSeven(t *testing.T, s *rocketstore.Store) (sent []string) {
	t.Helper()
	for i := range 7 {
		sent = append(sent, fmt.Sprint("new ", i))
		_, err := s.Put(t.Context(), msg("T", 0, sent[i], "", ""))
		require.NoError(t, err)
	}
	return sent
}

// unreadByG returns the bodies that the group G still gets from T/0.
func unreadByG(t *testing.T, s *rocketstore.Store) (got []string) {
	t.Helper()
	at, _ := s.ConsumerOffset("T", "G", 0)
	for r, err := range s.Messages("T", 0, at) {
		require.NoError(t, err)
		got = append(got, string(r.Body))
	}
	return got
}

// textOfWarnings joins the warnings of one kind.
func textOfWarnings(s *rocketstore.Store, kind string) string {
	var text strings.Builder
	for _, w := range s.Report().Warnings {
		if w.Kind == kind {
			fmt.Fprintf(&text, "%s: %s\n", w.File, w.Text)
		}
	}
	return text.String()
}

// Each case begins with five messages, which the group has read.
func TestAGroupPastTheEndSkipsNoLaterMessage(t *testing.T) {
	type stopped struct {
		dir string
		put []rocketstore.PutResult
	}
	remove := func(names ...string) func(*testing.T, stopped) {
		return func(t *testing.T, s stopped) {
			for _, name := range names {
				require.NoError(t, os.RemoveAll(filepath.Join(s.dir, name)))
			}
		}
	}
	offsets := func(at int64) func(*testing.T, stopped) {
		return func(t *testing.T, s stopped) {
			text := fmt.Appendf(nil, `{"offsetTable":{"T@G":{0:%d}}}`, at)
			require.NoError(t, os.WriteFile(filepath.Join(s.dir, config.ConsumerOffsetsFile), text, 0o600))
		}
	}
	for _, c := range []struct {
		name    string
		crash   bool
		harm    func(*testing.T, stopped)
		next    int64
		warning string
	}{
		{"a torn tail", true, func(t *testing.T, s stopped) {
			writeAt(t, filepath.Join(s.dir, "commitlog", mappedfile.SegmentName(0)), s.put[3].PhysicalOffset+40, make([]byte, 1000))
			remove("consumequeue", "checkpoint", layout.Marker)(t, s)
		}, 5, "up to 5, but the queue ends at 3; the messages between are lost, so the queue continues at 5"},
		{"a lost log", false, remove("commitlog", "consumequeue", "index"), 5, "the queue continues at 5"},
		{
			"only the files of config that RocketMQ has too", false, remove("commitlog", "consumequeue", "index", "checkpoint", layout.Marker),
			0, "config/consumerOffset.json: group G has read T/0 up to 5, but the queue ends at 0; no lost messages explain that, so the group continues at 0",
		},
		{"offsets from another store", false, offsets(9), 5, "the group continues at 5"},
		{"a wild offset after a crash", true, offsets(928803233967072000), 5, "the group continues at 5"},
	} {
		for _, tool := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/HoldDelayed=%v", c.name, tool), func(t *testing.T) {
				o, dir := small(), golden.TempDir(t)
				s := open(t, dir, o)
				put := putFive(t, s)
				s.SetConsumerOffset("T", "G", 0, 5)
				if c.crash {
					saveAndCrash(t, s)
				}
				require.NoError(t, s.Close(t.Context()))
				c.harm(t, stopped{dir, put})

				o.ReadOnly, o.Recovery.StartAnew = true, c.name == "a lost log"
				reader := open(t, dir, o)
				require.Contains(t, textOfWarnings(reader, kinds.OffsetPastEnd), c.warning)
				at, _ := reader.ConsumerOffset("T", "G", 0)
				require.Equal(t, c.next, at)
				require.NoError(t, reader.Close(t.Context()))

				o.ReadOnly, o.HoldDelayed = false, tool
				s = open(t, dir, o)
				require.Contains(t, textOfWarnings(s, kinds.OffsetPastEnd), "group G has read T/0")
				sent := putSeven(t, s)
				require.Equal(t, sent, unreadByG(t, s))
				require.NoError(t, s.Sync())
				require.NoError(t, s.Abandon())

				s = open(t, dir, o)
				require.Empty(t, textOfWarnings(s, kinds.OffsetPastEnd))
				require.Equal(t, sent, unreadByG(t, s))
				info, _ := s.Queue("T", 0)
				require.Equal(t, c.next+7, info.Max)
			})
		}
	}
}

func TestManyGroupsPastTheEndGiveFewWarnings(t *testing.T) {
	o := small()
	o.FS = memfs.New()
	s := open(t, "", o)
	for i := range 500 {
		s.SetConsumerOffset("T", fmt.Sprint("G", i), 0, 9)
	}
	require.NoError(t, s.Close(t.Context()))
	s = open(t, "", o)
	require.Len(t, s.Report().Warnings, 20)
	require.Contains(t, s.Report().Warnings[19].Text, "480 more offsets")
	for _, p := range (*assembly.Store)(s).ConsumerOffsets() {
		require.Zero(t, p.Offset)
	}
}

// The disk is full for one file. The store opens, and takes no put that a crash could hide from the group.
func TestPutsWaitUntilTheMoveOfAGroupOrItsQueueIsSaved(t *testing.T) {
	for file, crash := range map[string]bool{config.ConsumerOffsetsFile: false, layout.Ends: true} {
		t.Run(file, func(t *testing.T) {
			var full atomic.Bool
			o := small()
			o.FS = faultfs.On(memfs.New(), faultfs.Write, func(c faultfs.Call) error {
				if full.Load() && strings.HasPrefix(c.Name, file) {
					return syscall.ENOSPC
				}
				return c.Do()
			})
			s := open(t, "", o)
			putFive(t, s)
			s.SetConsumerOffset("T", "G", 0, 9)
			if crash {
				saveAndCrash(t, s)
			}
			require.NoError(t, s.Close(t.Context()))

			full.Store(true)
			s = open(t, "", o)
			_, err := s.Put(t.Context(), msg("T", 0, "refused", "", ""))
			require.ErrorIs(t, err, rocketstore.ErrDiskFull)
			full.Store(false)
			sent := putSeven(t, s)
			require.NoError(t, s.Sync())
			require.NoError(t, s.Abandon())
			require.Equal(t, sent, unreadByG(t, open(t, "", o)))
		})
	}
}

// The master has five messages in T/0, which the group has read. The follower has that offset, but only some of the messages.
func TestAFollowerMayBeBehindItsGroups(t *testing.T) {
	for _, received := range []int{0, 2} {
		for _, stop := range []string{"none", "close", "crash"} {
			for _, promoted := range []bool{false, true} {
				t.Run(fmt.Sprintf("received=%d/stop=%s/promoted=%v", received, stop, promoted), func(t *testing.T) {
					followBehindGroup(t, received, stop, promoted)
				})
			}
		}
	}
}

func followBehindGroup(t *testing.T, received int, stop string, promoted bool) {
	o := small()
	o.FS = memfs.New()
	master := open(t, "", o)
	_, err := master.Put(t.Context(), msg("Other", 0, "first", "", ""))
	require.NoError(t, err)
	put := putFive(t, master)
	o.FS, o.HoldDelayed = memfs.New(), true
	s := open(t, "", o)
	feed := func(to int64) {
		_, from := s.Bounds()
		require.NoError(t, master.ReadRaw(from, int(to-from), func(b []byte) error { return (*assembly.Store)(s).AppendRaw(t.Context(), from, b) }))
		require.NoError(t, s.WaitDispatched(t.Context(), to))
	}
	feed(put[received].PhysicalOffset)
	s.SetConsumerOffset("T", "G", 0, 5)
	if stop == "crash" {
		saveAndCrash(t, s)
	}
	if stop != "none" {
		require.NoError(t, s.Close(t.Context()))
		o.HoldDelayed = !promoted
		s = open(t, "", o)
	}
	if !promoted {
		_, end := master.Bounds()
		feed(end)
		require.Len(t, bodies(t, s, "T", 0), 5)
		info, _ := s.Queue("T", 0)
		require.Equal(t, [2]int64{0, 5}, [2]int64{info.Min, info.Max})
	}
	sent := putSeven(t, s)
	require.Equal(t, sent, unreadByG(t, s))
	if at, _ := s.ConsumerOffset("T", "G", 0); at != 5 {
		require.True(t, promoted && received == 0, "the group is at %d; a client that runs on would skip messages", at)
	}
}

func TestABatchWithoutRecordsDoesNotPromoteAFollower(t *testing.T) {
	o := small()
	o.FS, o.HoldDelayed = memfs.New(), true
	s := open(t, "", o)
	s.SetConsumerOffset("T", "G", 0, 5)
	require.NoError(t, s.Close(t.Context()))
	s = open(t, "", o)
	_, err := s.NewBatch().Commit(t.Context())
	require.NoError(t, err)
	at, _ := s.ConsumerOffset("T", "G", 0)
	require.EqualValues(t, 5, at)
}

// The group has read 30 messages, of which the log has kept 10. The fillers for RocketMQ need a new file of the queue.
func TestTheFillersOfLostMessagesMayTakeTheReserve(t *testing.T) {
	for pages := range int64(12) {
		loseReadMessagesOnAFullDisk(t, pages*mappedfile.PageSize)
	}
}

// loseReadMessagesOnAFullDisk opens the store on a disk that is too small by some bytes, which offsets the room that recovery frees.
func loseReadMessagesOnAFullDisk(t *testing.T, lacking int64) {
	disk, o := memfs.New(), small()
	o.FS, o.NoIndex = disk, true
	disk.Limit(1 << 24)
	s := open(t, "", o)
	var put []rocketstore.PutResult
	for range 6 {
		put = append(put, putFive(t, s)...)
	}
	s.SetConsumerOffset("T", "G", 0, 30)
	require.NoError(t, s.SaveConsumerOffsets())
	require.NoError(t, s.Abandon())
	f, err := disk.OpenFile("commitlog/"+mappedfile.SegmentName(0), os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(make([]byte, 4000), put[10].PhysicalOffset)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	disk.Limit(disk.Used() - lacking)

	s = open(t, "", o)
	info, _ := s.Queue("T", 0)
	require.EqualValues(t, 30, info.Max)
	require.NoError(t, s.Close(t.Context()))
}

// All messages of the queue have expired, and opening has moved its end to the group. No input of that batch is left.
func TestTruncateRefusesToTakeBackWorkThatEndsInAGap(t *testing.T) {
	o, dir := small(), golden.TempDir(t)
	o.HoldDelayed, o.Retention.KeepQueues = true, true
	s := open(t, dir, o)
	putFive(t, s)
	for range 5 {
		_, err := s.Put(t.Context(), msg("Other", 0, strings.Repeat("x", int(o.SegmentSize/3)), "", ""))
		require.NoError(t, err)
	}
	_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, err)
	_, cut := s.Bounds()
	b := s.NewBatch()
	b.SetOffset("T", "G", 0, 17)
	_, err = b.Commit(t.Context())
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))

	s = open(t, dir, o)
	require.ErrorContains(t, s.Truncate(t.Context(), cut), "the work of group G in T/0, whose input has expired")
}

// An empty log has nothing for a filler to point to, so only the saved end keeps the offsets that the group has read.
func TestACutOfTheWholeLogKeepsTheOffsetsThatAGroupHasRead(t *testing.T) {
	fsys, o := memfs.New(), small()
	o.FS = fsys
	s := open(t, "", o)
	putFive(t, s)
	s.SetConsumerOffset("T", "G", 0, 3)
	require.NoError(t, s.Close(t.Context()))
	r, err := repair.Open(fsys)
	require.NoError(t, err)
	_, err = r.Cut(t.Context(), 0)
	require.NoError(t, err)
	require.NoError(t, r.Close())

	put, err := open(t, "", o).Put(t.Context(), msg("T", 0, "next", "", ""))
	require.NoError(t, err)
	require.EqualValues(t, 3, put.QueueOffset)
}
