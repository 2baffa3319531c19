package storetest

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestAFullDiskHealsWithoutACall(t *testing.T) {
	inDepot(t, func(o *rocketstore.Options) { o.Retention.MaxAge = time.Second }, func(d *depot) {
		m := &message.Message{Topic: "T", Body: []byte("pending")}
		m.SetDeliverAt(time.Now().Add(time.Minute))
		d.put(m)
		d.fill(6)
		d.fillDisk()
		time.Sleep(5 * time.Second) // before the first round, and not at 4 o'clock
		require.NoError(d, d.Err())
		require.NoError(d, d.tryPut())
		awaitArrival(d)
		require.Equal(d, []string{"pending"}, d.arrived("T"))
	})
}

func TestAFullDiskWithOneSegmentHeals(t *testing.T) {
	for _, queueFile := range []int64{4000, 16_000} { // with the first, the queue runs out of room before the log
		inDepot(t, func(o *rocketstore.Options) {
			o.SegmentSize, o.QueueSegmentSize, o.Retention.MaxAge = 1<<20, queueFile, time.Second
		}, func(d *depot) {
			require.NoError(d, d.tryPut())
			require.NoError(d, d.Close(d.Context())) // it removes the segment that was made ahead
			d.open()
			d.disk.Limit(d.disk.Used())
			d.fillDisk()
			require.EqualValues(d, 1, d.Stats().Segments)
			time.Sleep(5 * time.Second)
			require.Positive(d, d.start())
			require.NoError(d, d.tryPut())
			d.restart()
			require.Empty(d, d.Report().Warnings)
		})
	}
}

func TestRemovalsMakeRoomOnAFullDisk(t *testing.T) {
	for name, remove := range map[string]func(*depot) error{
		"DeleteTopic": func(d *depot) error { return d.DeleteTopic(d.Context(), "Busy") },
		"Trim":        func(d *depot) error { return d.Trim(d.Context(), "Busy", 0, 64) },
	} {
		for _, sparse := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				inDepot(t, func(o *rocketstore.Options) { o.Sparse = sparse }, func(d *depot) {
					d.fill(6)
					d.fillDisk()
					require.NoError(d, d.Close(d.Context()))
					d.disk.Limit(d.disk.Used())
					d.open()
					d.fillDisk()
					require.ErrorContains(d, d.Err(), "trim or delete topics")
					require.NoError(d, remove(d))
					time.Sleep(5 * time.Second)
					require.NoError(d, d.Err())
					require.NoError(d, d.tryPut())
				})
			})
		}
	}
}

func TestAnIndexFileLargerThanTheReserveDoesNotStopARemoval(t *testing.T) {
	for _, restart := range []bool{false, true} {
		inDepot(t, func(o *rocketstore.Options) { o.IndexSlots, o.IndexEntries = 1<<18, 1<<17 }, func(d *depot) {
			d.fill(6)
			d.disk.Limit(d.disk.Used())
			d.put(msg("T", 0, "the first with a key", "tag", "key"))
			d.fillDisk()
			if restart {
				d.restart()
			}
			require.NoError(d, d.Trim(d.Context(), "Busy", 0, 64))
			time.Sleep(5 * time.Second)
			d.put(msg("T", 0, "the second", "tag", "key"))
			found := 0
			for _, err := range d.Query(d.Context(), rocketstore.QueryRequest{Topic: "T", Key: "key"}) {
				require.NoError(d, err)
				found++
			}
			require.Equal(d, 2, found)
			require.Empty(d, d.disk.Unreserved())
		})
	}
}

func TestDeliveriesLeaveRoomForARemoval(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		const timers = 200
		for range timers {
			m := &message.Message{Topic: "T", Body: []byte(strings.Repeat("x", 4000))}
			m.SetDeliverAt(time.Now().Add(time.Minute))
			d.put(m)
		}
		d.fillDisk()
		time.Sleep(2 * time.Minute) // deliveries take their half of the reserve
		d.disk.Limit(d.disk.Used())
		require.Less(d, len(d.arrived("T")), timers)
		require.ErrorIs(d, d.Err(), rocketstore.ErrDiskFull)
		require.NoError(d, d.DeleteTopic(d.Context(), "Busy"), "a removal has its own share")

		d.disk.Limit(0)
		time.Sleep(time.Minute)
		require.NoError(d, d.Err(), "it recovers without a put")
		require.Len(d, d.arrived("T"), timers)
	})
}

func TestHealthNamesWhatExceedsTheReserve(t *testing.T) {
	inDepot(t, func(o *rocketstore.Options) {
		o.SegmentSize, o.Retention = 4<<20, rocketstore.Retention{MaxAge: time.Second, Hours: []int{4}, Location: time.UTC}
	}, func(d *depot) {
		const timers = 30
		for range timers {
			m := &message.Message{Topic: "T", Body: make([]byte, 100<<10)}
			m.SetDeliverAt(time.Now().Add(time.Minute))
			d.put(m)
		}
		d.fillDisk()
		time.Sleep(5 * time.Second)
		require.ErrorContains(d, d.Err(), "delayed or timed messages: ")
		require.Zero(d, d.start())

		d.disk.Limit(d.disk.Used() + 3<<20)
		time.Sleep(5 * time.Second)
		require.NoError(d, d.Err()) // the segment may stay: on a disk that is no longer full, MaxAge waits for its hour
		require.NoError(d, d.tryPut())
		d.disk.Limit(0)
		time.Sleep(2 * time.Minute)
		require.Len(d, d.arrived("T"), timers)
	})
}

func TestHealthNamesPendingWorkThatMayNotBeCopied(t *testing.T) {
	inDepot(t, func(o *rocketstore.Options) { o.Retention.MaxAge, o.Retention.NoKeptFiles = time.Second, true }, func(d *depot) {
		holders()[0].leavePending(d)
		d.fill(3)
		d.fillDisk()
		time.Sleep(5 * time.Second)
		for _, text := range []string{"delayed or timed messages: 1", "NoKeptFiles", "expire --force"} {
			require.ErrorContains(d, d.Err(), text)
		}
	})
}

// usedUpDisk tells that it has no free block, once it is larger than 8 MiB.
type usedUpDisk struct{ *memfs.FS }

func (m usedUpDisk) Usage() (mappedfile.Usage, error) {
	if used := m.Used(); used > 8<<20 {
		return mappedfile.Usage{Used: used, Total: used}, nil
	}
	return mappedfile.Usage{Used: m.Used(), Total: 1 << 30}, nil
}

func TestJobsThatAreTooManyToCopyCanStillBeAcknowledged(t *testing.T) {
	const jobs = 900
	inDepot(t, func(o *rocketstore.Options) {
		o.FS, o.SegmentSize, o.Retention.MaxAge = usedUpDisk{o.FS.(*memfs.FS)}, 1<<20, time.Second
		forbidKept(o)
	}, func(d *depot) {
		for range jobs {
			d.put(&message.Message{Topic: "Jobs", Body: make([]byte, 1000)})
		}
		d.withJobs(func(q *workqueue.Queue, _ func() []*workqueue.Job) {
			held, err := q.Receive(d.Context(), jobs)
			require.NoError(d, err)
			require.Len(d, held, jobs)
			d.fill(128)
			d.fillDisk()
			time.Sleep(10 * time.Second)
			require.ErrorContains(d, d.Err(), "jobs: ")
			for _, j := range held {
				require.NoError(d, j.Ack(d.Context()))
			}
			time.Sleep(10 * time.Second)
			require.NoError(d, d.tryPut())
		})
	})
}

func TestADelayedMessageArrivesOnceIfAFullDiskPostponesTheReplay(t *testing.T) {
	for _, saved := range []bool{false, true} {
		inDepot(t, noRules, func(d *depot) {
			m := &message.Message{Topic: "T", Body: []byte("once")}
			m.SetDelayLevel(1)
			d.put(m)
			time.Sleep(2 * time.Second)
			if saved {
				require.NoError(d, d.SaveConsumerOffsets())
			}
			require.NoError(d, d.Abandon())
			require.NoError(d, safefile.RemoveAll(d.disk, "consumequeue")) // as after a power cut
			d.disk.Limit(1)
			d.open()
			time.Sleep(time.Second)
			d.disk.Limit(0)
			time.Sleep(time.Minute)
			require.Equal(d, []string{"once"}, d.arrived("T"))
		})
	}
}
