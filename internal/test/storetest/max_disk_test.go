package storetest

import (
	"regexp"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// limitedTo leaves all sizes to the store.
func limitedTo(limit int64, dialect string) func(*rocketstore.Options) {
	return func(o *rocketstore.Options) {
		*o = rocketstore.Options{FS: o.FS, Dialect: dialect, DelayLevels: o.DelayLevels, Retention: rocketstore.Retention{MaxDisk: limit}}
	}
}

// refusingAt is limitedTo with back pressure.
func refusingAt(limit int64) func(*rocketstore.Options) {
	return func(o *rocketstore.Options) {
		limitedTo(limit, "")(o)
		o.Retention.RefuseWhenFull = true
	}
}

func TestMaxDiskLimitsAllFiles(t *testing.T) {
	const limit = 2 << 20
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		inDepot(t, limitedTo(limit, dialect), func(d *depot) {
			require.NoError(d, d.SetCompacted("Prices"))
			most := int64(0)
			for i := range 12_000 {
				key := strconv.Itoa(i % 50)
				d.put(msg([]string{"Prices", "A", "B", "C"}[i%4], 0, strconv.Itoa(i), "tag", key))
				most = max(most, d.disk.Used())
				if i%100 == 0 {
					time.Sleep(100 * time.Millisecond)
				}
			}
			require.Positive(d, d.start())
			require.LessOrEqual(d, most, int64(limit+limit/8), dialect)
			require.Greater(d, most, int64(limit/2), "it uses the room")
			last, ok, err := d.Last(d.Context(), "Prices", 0, "0")
			require.NoError(d, err)
			require.True(d, ok)
			require.Equal(d, "11900", string(last.Body))
		})
	}
}

func TestMaxDiskRefusesPutsRatherThanDeleteWhatIsPending(t *testing.T) {
	const limit = 2 << 20
	inDepot(t, forbidding(limitedTo(limit, "")), func(d *depot) {
		holders()[0].leavePending(d)
		err := d.tryPut()
		for err == nil {
			err = d.tryPut()
		}
		require.ErrorIs(d, err, rocketstore.ErrDiskFull)
		require.LessOrEqual(d, d.disk.Used(), limit+d.Store.Layout().SegmentSize)
		require.ErrorContains(d, d.Err(), "MaxDisk")
		require.ErrorContains(d, d.Err(), "delayed or timed messages: 1")
		require.NoError(d, d.commit(func(b *rocketstore.Batch) { b.SetOffset("Busy", "g", 0, 1) }))

		d.restart()
		require.ErrorIs(d, d.tryPut(), rocketstore.ErrDiskFull)
		holders()[0].settle(d)
		time.Sleep(5 * time.Second)
		require.NoError(d, d.Err())
		require.NoError(d, d.tryPut())
	})
}

func TestAPutAtMaxDiskWorksRightAfterTheCommitThatFreesRoom(t *testing.T) {
	for _, dialect := range []string{"3.1", "5.3"} {
		for _, mode := range []mappedfile.WriteMode{mappedfile.Mapped, mappedfile.Staged} {
			configure := func(o *rocketstore.Options) {
				forbidding(limitedTo(2<<20, dialect))(o)
				o.Write, o.FlushEvery = mode, time.Hour
			}
			inDepot(t, configure, func(d *depot) {
				m := &message.Message{Topic: "T", SysFlag: message.FlagPrepared, Properties: message.Properties("TRAN_MSG\x01true\x02PGROUP\x01producers\x02")}
				prepared := d.put(m)
				err := d.tryPut()
				for err == nil {
					err = d.tryPut()
				}
				require.ErrorContains(d, err, "open transactions: 1")

				_, err = d.EndTransaction(d.Context(), rocketstore.TransactionEnd{
					ProducerGroup: "producers", PreparedOffset: prepared.PhysicalOffset, Number: prepared.QueueOffset, Commit: true,
				})
				require.NoError(d, err)
				require.NoError(d, d.tryPut(), "dialect %s, write mode %v", dialect, mode)
			})
		}
	}
}

func TestATooSmallMaxDiskIsRefusedWithTheSmallestThatWorks(t *testing.T) {
	for name, made := range map[string]*rocketstore.Options{"new": nil, "existing": {SegmentSize: 1 << 20, QueueSegmentSize: 20_000, IndexSlots: 100, IndexEntries: 400}} {
		synctest.Test(t, func(t *testing.T) {
			disk := memfs.New()
			if made != nil {
				made.FS = disk
				s, err := rocketstore.Open("", made)
				require.NoError(t, err)
				_, err = s.Put(t.Context(), &message.Message{Topic: "T"})
				require.NoError(t, err)
				require.NoError(t, s.Close(t.Context()))
			}
			try := func(limit int64) error {
				s, err := rocketstore.Open("", &rocketstore.Options{FS: disk, Retention: rocketstore.Retention{MaxDisk: limit}})
				if err != nil {
					return err
				}
				for range 400 {
					_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: make([]byte, 30_000)})
					require.NoError(t, err, name)
				}
				return s.Close(t.Context())
			}
			err := try(1000)
			require.ErrorContains(t, err, "MaxDisk is 1000", name)
			least, err := strconv.ParseInt(regexp.MustCompile(`at least (\d+)`).FindStringSubmatch(err.Error())[1], 10, 64)
			require.NoError(t, err)
			require.Error(t, try(least-1), name)
			require.NoError(t, try(least), name)
		})
	}
}

// fillWithTopics gives a group one unread message in each of as many topics as fit, and returns their number.
func fillWithTopics(d *depot) (topics int) {
	for err := error(nil); err == nil; topics++ {
		d.SetConsumerOffset("T"+strconv.Itoa(topics), "g", 0, 0)
		_, err = d.Put(d.Context(), &message.Message{Topic: "T" + strconv.Itoa(topics)})
	}
	require.ErrorIs(d, d.Err(), rocketstore.ErrDiskFull)
	require.Zero(d, d.start())
	return topics
}

func TestDeletingTopicsEndsMaxDiskEvenIfTheLogHasOneSegment(t *testing.T) {
	inDepot(t, refusingAt(2<<20), func(d *depot) {
		for i := range fillWithTopics(d) {
			require.NoError(d, d.DeleteTopic(d.Context(), "T"+strconv.Itoa(i)))
		}
		time.Sleep(5 * time.Second)
		require.NoError(d, d.tryPut())
	})
}

func TestTheOnlySegmentGoesWithItsQueuesOnceTheyAreRead(t *testing.T) {
	inDepot(t, refusingAt(2<<20), func(d *depot) {
		for i := range fillWithTopics(d) {
			d.SetConsumerOffset("T"+strconv.Itoa(i), "g", 0, 1)
		}
		require.NoError(d, d.tryPut())
	})
}

func TestDeletedKeysAndValuesEndMaxDisk(t *testing.T) {
	const limit = 2 << 20
	for name, set := range map[string]func(d *depot, key string, body []byte) error{
		"keys": func(d *depot, key string, body []byte) error {
			_, err := d.Put(d.Context(), msg("Prices", 0, string(body), "tag", key))
			return err
		},
		"values": func(d *depot, key string, body []byte) error {
			return d.commit(func(b *rocketstore.Batch) {
				if body == nil {
					b.DeleteValue(key)
				} else {
					b.SetValue(key, body)
				}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inDepot(t, limitedTo(limit, ""), func(d *depot) {
				require.NoError(d, d.SetCompacted("Prices"))
				n := 0
				for set(d, strconv.Itoa(n), make([]byte, 16_000)) == nil {
					n++
				}
				time.Sleep(time.Minute)
				require.ErrorIs(d, d.Err(), rocketstore.ErrDiskFull)
				for i := range n {
					require.NoError(d, set(d, strconv.Itoa(i), nil))
				}
				time.Sleep(2 * time.Minute)
				for range 200 {
					require.NoError(d, d.tryPut())
				}
				start, end := d.Bounds()
				require.Greater(d, end-start, int64(limit/4), "the log has the room again")
			})
		})
	}
}

func TestValuesThatAreDeletedDuringAPassEndMaxDisk(t *testing.T) {
	var passes faultfs.Gate
	inDepot(t, func(o *rocketstore.Options) {
		limitedTo(2<<20, "")(o)
		o.Retention.OnDelete = func([]string) { passes.Wait() }
	}, func(d *depot) {
		n := 0
		for d.commit(func(b *rocketstore.Batch) { b.SetValue(strconv.Itoa(n), make([]byte, 16_000)) }) == nil {
			n++
		}
		time.Sleep(time.Minute)
		passes.Shut()
		for i := range n { // after the first few, the log leaves its only segment
			require.NoError(d, d.commit(func(b *rocketstore.Batch) { b.DeleteValue(strconv.Itoa(i)) }))
			time.Sleep(time.Second)
		}
		passes.Open()
		time.Sleep(time.Minute)
		require.NoError(d, d.tryPut())
	})
}

func TestTheRoomOfDeletedValuesSparesTheNextSegment(t *testing.T) {
	var passes faultfs.Gate
	inDepot(t, func(o *rocketstore.Options) {
		limitedTo(2<<20, "")(o)
		o.Retention.OnDelete = func([]string) { passes.Wait() }
	}, func(d *depot) {
		putUntilGone := func(physical int64) {
			for d.start() <= physical {
				require.NoError(d, d.tryPut())
				synctest.Wait()
			}
		}
		const values = 50
		for i := range values {
			require.NoError(d, d.commit(func(b *rocketstore.Batch) { b.SetValue(strconv.Itoa(i), make([]byte, 16_000)) }))
		}
		_, end := d.Bounds()
		putUntilGone(end)
		require.NoError(d, d.commit(func(b *rocketstore.Batch) {
			for i := range values {
				b.DeleteValue(strconv.Itoa(i))
			}
		}))
		_, end = d.Bounds()
		putUntilGone(end - d.Layout().SegmentSize)
		passes.Shut()
		putUntilGone(end)
		start := d.start()
		go func() {
			synctest.Wait() // the batch waits for room
			passes.Open()
		}()
		require.NoError(d, d.commit(func(b *rocketstore.Batch) {
			for range 50 {
				b.Put(&message.Message{Topic: "Busy", Body: make([]byte, 4000)})
			}
		}))
		synctest.Wait()
		require.Equal(d, start, d.start())
	})
}

func TestABurstOfNewTopicsStaysWithinMaxDisk(t *testing.T) {
	const limit = 2 << 20
	inDepot(t, limitedTo(limit, ""), func(d *depot) {
		for _, round := range []string{"new", "removed"} {
			for i := range 1000 {
				d.put(&message.Message{Topic: "T" + strconv.Itoa(i)})
				require.LessOrEqual(d, d.disk.Used(), limit+d.Store.Layout().SegmentSize, "%s queue %d", round, i)
			}
		}
	})
}

func TestFastUpdatesWaitForCompactionAtMaxDisk(t *testing.T) {
	inDepot(t, limitedTo(2<<20, ""), func(d *depot) {
		require.NoError(d, d.SetCompacted("Prices"))
		for i := range 1000 {
			d.put(msg("Prices", 0, string(make([]byte, 8000)), "tag", strconv.Itoa(i%40)))
		}
	})
}

func TestABatchPaysForTheEndsOfSegmentsThatItLeavesEmpty(t *testing.T) {
	for _, n := range []int{8, 40, 48, 56, 64} {
		inDepot(t, limitedTo(2<<20, ""), func(d *depot) {
			d.fill(32)
			err := d.commit(func(b *rocketstore.Batch) {
				for range n {
					b.Put(&message.Message{Topic: "Import", Body: make([]byte, depotSegment/3+100)})
				}
			})
			if n > 8 && err != nil {
				require.ErrorIs(d, err, rocketstore.ErrDiskFull)
				return
			}
			require.NoError(d, err)
			time.Sleep(3 * time.Second)
			require.Len(d, d.arrived("Import"), n)
		})
	}
}
