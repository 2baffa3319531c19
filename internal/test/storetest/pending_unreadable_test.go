package storetest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// leaveThreePending fills a store and closes it. The second of its three delayed messages and transactions are in the second segment.
func leaveThreePending(t *testing.T, o *rocketstore.Options) (second []rocketstore.PutResult) {
	t.Helper()
	s := open(t, "", o)
	for _, body := range []string{"a", "b", "c"} {
		noise(t, s, 1)
		for _, m := range []*message.Message{{Topic: "Later", Body: []byte(body), Properties: "DELAY\x011"}, transactional(t, body)} {
			m.Properties = m.Properties.Delete(message.PropertyUniqueKey)
			res, err := s.Put(t.Context(), m)
			require.NoError(t, err)
			if body == "b" {
				second = append(second, res)
			}
		}
	}
	require.NoError(t, s.Close(t.Context()))
	return second
}

// finishWhatIsReadable commits the open transactions and waits for the delayed messages. It returns the number of commits.
func finishWhatIsReadable(t *testing.T, s *rocketstore.Store) (commits int) {
	t.Helper()
	for tx, err := range s.OpenTransactions(t.Context()) {
		require.NoError(t, err)
		commit(t, s, rocketstore.PutResult{PhysicalOffset: tx.PhysicalOffset, QueueOffset: tx.Number})
		commits++
	}
	pass(11 * time.Minute)
	return commits
}

// flipBit changes one bit of a file. A second call restores it.
func flipBit(t *testing.T, fsys mappedfile.FS, name string, at int64) {
	t.Helper()
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	require.NoError(t, err)
	defer f.Close()
	var b [1]byte
	_, err = f.ReadAt(b[:], at)
	require.NoError(t, err)
	b[0] ^= 4
	_, err = f.WriteAt(b[:], at)
	require.NoError(t, err)
}

func TestPendingMessagesArriveOnceTheyAreReadableAgain(t *testing.T) {
	segment := "commitlog/" + mappedfile.SegmentName(8192)
	for name, toggle := range map[string]func(*testing.T, mappedfile.FS, []rocketstore.PutResult){
		"damaged unit": func(t *testing.T, fsys mappedfile.FS, _ []rocketstore.PutResult) {
			for _, topic := range []string{"SCHEDULE_TOPIC_XXXX", names.HalfTopic} {
				flipBit(t, fsys, "consumequeue/"+topic+"/0/"+mappedfile.SegmentName(0), 27)
			}
		},
		"damaged record": func(t *testing.T, fsys mappedfile.FS, second []rocketstore.PutResult) {
			for _, res := range second {
				flipBit(t, fsys, segment, res.PhysicalOffset%8192+88)
			}
		},
		"missing segment": func(t *testing.T, fsys mappedfile.FS, _ []rocketstore.PutResult) {
			if fsys.Rename(segment, "away") != nil {
				require.NoError(t, fsys.Rename("away", segment))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, _ := smallStoreOptions("4.9")
				second := leaveThreePending(t, o)
				toggle(t, o.FS, second)
				s := open(t, "", o)
				require.Equal(t, 2, finishWhatIsReadable(t, s))
				require.Equal(t, []string{"a", "c"}, bodies(t, s, "Later", 0))
				require.NoError(t, s.Close(t.Context()))

				toggle(t, o.FS, second)
				s = open(t, "", o)
				require.Equal(t, 1, finishWhatIsReadable(t, s))
				require.Equal(t, []string{"a", "c", "b"}, bodies(t, s, "Later", 0))
				require.NoError(t, s.Close(t.Context()))
			})
		})
	}
}

func TestDamagedPendingMessagesDoNotStopRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := smallStoreOptions("4.9")
		for _, res := range leaveThreePending(t, o) {
			flipBit(t, o.FS, "commitlog/"+mappedfile.SegmentName(8192), res.PhysicalOffset%8192+88)
		}
		s := open(t, "", o)
		finishWhatIsReadable(t, s)
		gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
		require.Zero(t, gone.Kept)
		pass(time.Minute)
		halves, _ := s.ConsumerOffset(names.HalfTopic, names.TransactionGroup, 0)
		require.EqualValues(t, 3, halves)
		require.EqualValues(t, 3, (*assembly.Store)(s).DelayOffsets()[1])
		require.NoError(t, s.Close(t.Context()))
	})
}

// replaceUnits overwrites a unit in the queues of delayed and of half messages.
func replaceUnits(t *testing.T, fsys mappedfile.FS, at int64, harm func(*consumequeue.Unit)) {
	t.Helper()
	for _, topic := range []string{"SCHEDULE_TOPIC_XXXX", names.HalfTopic} {
		f, err := fsys.OpenFile("consumequeue/"+topic+"/0/"+mappedfile.SegmentName(0), os.O_RDWR, 0)
		require.NoError(t, err)
		b := make([]byte, consumequeue.UnitSize)
		_, err = f.ReadAt(b, at*consumequeue.UnitSize)
		require.NoError(t, err)
		be := binary.BigEndian
		u := consumequeue.Unit{PhysicalOffset: int64(be.Uint64(b)), Size: int32(be.Uint32(b[8:])), TagsCode: int64(be.Uint64(b[12:]))}
		harm(&u)
		_, err = f.WriteAt(u.AppendTo(nil), at*consumequeue.UnitSize)
		require.NoError(t, errors.Join(err, f.Close()))
	}
}

func TestPendingMessagesWithDamagedUnitsKeepTheirSegment(t *testing.T) {
	for name, harm := range map[string]func(*consumequeue.Unit){
		"into its record":  func(u *consumequeue.Unit) { u.PhysicalOffset ^= 4 },
		"an older segment": func(u *consumequeue.Unit) { u.PhysicalOffset ^= 8192 },
		"past the log":     func(u *consumequeue.Unit) { u.PhysicalOffset ^= 1 << 40 },
	} {
		for _, finishesFirst := range []bool{true, false} {
			t.Run(fmt.Sprint(name, " ", finishesFirst), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					o, _ := smallStoreOptions("4.9")
					forbidKept(o)
					second := leaveThreePending(t, o)
					replaceUnits(t, o.FS, 1, harm)
					for round := range 2 {
						s := open(t, "", o)
						want := rocketstore.Owed{Delayed: 3, Transactions: 3}
						if finishesFirst || round > 0 {
							finishWhatIsReadable(t, s)
							want = rocketstore.Owed{Delayed: 1, Transactions: 1}
						}
						noise(t, s, 2)
						gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
						require.NoError(t, err)
						require.Equal(t, want, gone.Kept)
						require.LessOrEqual(t, gone.LogStart, second[0].PhysicalOffset)
						pass(time.Minute)
						require.NoError(t, s.Close(t.Context()))
					}

					replaceUnits(t, o.FS, 1, harm)
					s := open(t, "", o)
					require.Equal(t, 1, finishWhatIsReadable(t, s))
					require.Equal(t, []string{"a", "c", "b"}, bodies(t, s, "Later", 0))
					require.NoError(t, s.Close(t.Context()))
				})
			})
		}
	}
}

// The minimum of a queue passes an impossible unit as soon as the message before it has expired.
func TestPendingMessagesWithImpossibleUnitsArriveAfterTheNextOpening(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := smallStoreOptions("4.9")
		leaveThreePending(t, o)
		s := open(t, "", o)
		replaceUnits(t, o.FS, 1, func(u *consumequeue.Unit) { u.Size = -1 })
		require.Equal(t, 2, finishWhatIsReadable(t, s))
		for range 2 {
			gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
			require.NoError(t, err)
			require.Equal(t, rocketstore.Owed{Delayed: 1, Transactions: 1}, gone.Kept)
			pass(time.Minute)
		}
		require.NoError(t, s.Close(t.Context()))
		s = open(t, "", o)
		require.Equal(t, 1, finishWhatIsReadable(t, s))
		require.Equal(t, []string{"a", "c", "b"}, bodies(t, s, "Later", 0))
		require.NoError(t, s.Close(t.Context()))
	})
}

func TestAnEndedTransactionWithADamagedUnitKeepsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := smallStoreOptions("4.9")
		second := leaveThreePending(t, o)
		s := open(t, "", o)
		commit(t, s, second[1]) // the first transaction holds the progress
		pass(11 * time.Minute)
		require.NoError(t, s.Close(t.Context()))
		replaceUnits(t, o.FS, 1, func(u *consumequeue.Unit) { u.PhysicalOffset ^= 4 })
		s = open(t, "", o)
		require.Equal(t, 2, finishWhatIsReadable(t, s))
		noise(t, s, 2)
		gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
		require.Zero(t, gone.Kept)
		require.NoError(t, s.Close(t.Context()))
	})
}

// twoDisks returns a store whose oldest segments lie in the directory old.
func twoDisks(t *testing.T) (s *rocketstore.Store, dir, old string, o *rocketstore.Options) {
	t.Helper()
	root, o := golden.TempDir(t), small()
	dir, old = filepath.Join(root, "store"), filepath.Join(root, "old")
	o.LogDirs, o.Retention.Interval = []string{old}, 1
	s = open(t, dir, o)
	noise(t, s, 2)
	require.NoError(t, s.Close(t.Context()))
	o.LogDirs, o.ReadOnlyLogDirs = []string{filepath.Join(root, "next")}, []string{old}
	s = open(t, dir, o)
	noise(t, s, 3)
	return s, dir, old, o
}

func TestUnmountedDiskWithTheOldestSegmentsIsNotTakenForRetention(t *testing.T) {
	s, dir, old, o := twoDisks(t)
	expire := func(files int) {
		_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Files: files})
		require.NoError(t, errors.Join(err, s.Abandon()))
	}
	for _, stop := range []func(){func() { require.NoError(t, s.Close(t.Context())) }, func() { require.NoError(t, s.Abandon()) }, func() { expire(1) }} {
		stop()
		require.NoError(t, errors.Join(os.Rename(old, old+".disk"), os.Mkdir(old, 0o750)))
		_, err := rocketstore.Open(dir, o)
		require.ErrorContains(t, err, old+" is empty: mount its disk")
		require.NoError(t, errors.Join(os.Remove(old), os.Rename(old+".disk", old)))
		s = open(t, dir, o)
	}
	expire(0)
	require.NoError(t, open(t, dir, o).Close(t.Context()))
	open(t, dir, o)
}

func TestADirectoryThatAnotherProgramHasEmptiedIsNoMissingDisk(t *testing.T) {
	rewriteCheckpoint := func(dir string) error {
		return os.Chtimes(filepath.Join(dir, "checkpoint"), time.Time{}, time.Now().Add(time.Second))
	}
	for name, tt := range map[string]struct {
		clean bool
		run   func(dir string) error
	}{
		"RocketMQ after our stop":  {true, rewriteCheckpoint},
		"RocketMQ, killed too":     {false, rewriteCheckpoint},
		"RocketMQ after our crash": {false, func(dir string) error { return os.Remove(filepath.Join(dir, "abort")) }},
		"an earlier release": {false, func(dir string) error {
			name := filepath.Join(dir, "config", "rocketstore.json")
			marker, err := os.ReadFile(name)
			return errors.Join(err, os.WriteFile(name, bytes.Replace(marker, []byte("startsBy"), []byte("unknown"), 1), 0o600))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s, dir, old, o := twoDisks(t)
			if tt.clean {
				require.NoError(t, s.Close(t.Context()))
			}
			_ = s.Abandon()
			require.NoError(t, errors.Join(tt.run(dir), os.RemoveAll(old), os.Mkdir(old, 0o750)))
			open(t, dir, o)
		})
	}
}

func TestADeletionGoesOnIfTheStartOfTheLogCannotBeSaved(t *testing.T) {
	s, dir, _, o := twoDisks(t)
	obstacle := filepath.Join(dir, "config", "rocketstore.json.tmp")
	require.NoError(t, os.MkdirAll(filepath.Join(obstacle, "in the way"), 0o750))
	gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Files: 1})
	require.NoError(t, err)
	require.EqualValues(t, 8192, gone.LogStart)
	require.NoError(t, errors.Join(os.RemoveAll(obstacle), s.Abandon()))
	open(t, dir, o)
}
