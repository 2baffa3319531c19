package replica_test

import (
	"context"
	"io/fs"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const day = 24 * time.Hour

func keptOf(s *rocketstore.Store) *kept.List { return (*assembly.Store)(s).Kept().List() }

func setTimer(t *testing.T, s *rocketstore.Store, body string, after time.Duration) (physical int64) {
	m := &message.Message{Topic: "Due", Body: []byte(body)}
	m.SetDeliverAt(time.Now().Add(after))
	res, err := s.Put(t.Context(), m)
	require.NoError(t, err)
	return res.PhysicalOffset
}

func putBody(t *testing.T, s *rocketstore.Store, topic, body string) {
	_, err := s.Put(t.Context(), &message.Message{Topic: topic, Body: []byte(body)})
	require.NoError(t, err)
}

func bodiesOf(t *testing.T, s *rocketstore.Store, topic string) (all []string) {
	for r, err := range s.Messages(topic, 0, 0) {
		require.NoError(t, err)
		all = append(all, string(r.Body))
	}
	return all
}

// bury stores some segments of messages, and trims them.
func bury(t *testing.T, s *rocketstore.Store) {
	put(t, s, "a", 80)
	q, _ := s.Queue("T", 0)
	require.NoError(t, s.Trim(t.Context(), "T", 0, q.Max))
}

func pass(t *testing.T, s *rocketstore.Store) {
	_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{})
	require.NoError(t, err)
}

// startKeepingMaster starts a rocketstore master that has a message, a timer and a job only in a kept file.
func startKeepingMaster(t *testing.T) (_ *javaMaster, disk mappedfile.FS) {
	m, o := startJavaMaster(t), small(memfs.New())
	o.HoldDelayed = false
	m.with(func() {
		m.store, m.knowsQueues = open(t, "", o), true
		m.bodies[remoting.GetBrokerConfig] += "dialect=5.3\nhaEnable=true\n"
		m.bodies[remoting.GetAllTopicConfig] = `{"topicConfigTable":{"T":{"topicName":"T","readQueueNums":1}}}`
	})
	s := m.store
	putBody(t, s, "Slow", "deleted")
	require.NoError(t, s.DeleteTopic(t.Context(), "Slow"))
	putBody(t, s, "Slow", "old")
	setValue(t, s, "v")
	setTimer(t, s, "waits", day)
	require.NoError(t, s.CancelTimer(t.Context(), setTimer(t, s, "canceled", day)))
	putBody(t, s, "Jobs", "postponed")
	putBody(t, s, "Jobs", "finished")
	q, err := workqueue.Open(s, "Jobs", "workers", nil)
	require.NoError(t, err)
	jobs, err := q.Receive(t.Context(), 2)
	require.NoError(t, err)
	require.NoError(t, jobs[0].Retry(t.Context(), day))
	require.NoError(t, jobs[1].Ack(t.Context()))
	require.NoError(t, q.Close(t.Context()))
	m.answer(remoting.GetAllConsumerOffset, `{"offsetTable":{"Jobs@workers":{0:2}}}`)
	bury(t, s)
	pass(t, s)
	require.NotEmpty(t, keptOf(s).Files)
	return m, o.FS
}

// requirePromoted lets a copy take over, and waits for its timers and its job.
func requirePromoted(t *testing.T, disk mappedfile.FS, slow, due []string) {
	t.Helper()
	s := open(t, "", &rocketstore.Options{FS: disk})
	require.Empty(t, s.Report().Warnings)
	require.Equal(t, slow, bodiesOf(t, s, "Slow"))
	value, _, err := s.Value(t.Context(), "k")
	require.NoError(t, err)
	require.Equal(t, "v", string(value))
	require.NoError(t, s.Close(t.Context()))

	later := time.Now().Add(2 * day)
	s = open(t, "", &rocketstore.Options{FS: disk, Now: later.UnixMilli})
	time.Sleep(time.Minute)
	require.ElementsMatch(t, due, bodiesOf(t, s, "Due"))
	q, err := workqueue.Open(s, "Jobs", "workers", nil)
	require.NoError(t, err)
	jobs, err := q.Receive(t.Context(), 10)
	require.NoError(t, err)
	require.Len(t, jobs, 1)
	require.Equal(t, "postponed", string(jobs[0].Message.Body))
	require.NoError(t, s.Close(t.Context()))
}

func TestALateCopyGetsTheKeptFilesThroughAPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := startKeepingMaster(t)
		putBody(t, m.store, "Slow", "new")
		setTimer(t, m.store, "after a gap", day)
		slow, due, whole := []string{"old", "new"}, []string{"waits", "after a gap"}, crashfs.New(memfs.New())
		require.NoError(t, m.copyByFeed(t, whole, nil).Run(t.Context()))
		requirePromoted(t, whole.Image(0), slow, due)
		for step := 1; step < whole.Steps(); step += longtest.Size(23, 1) {
			disk := crashfs.New(memfs.New())
			disk.CrashAfter(step)
			_ = m.copyByFeed(t, disk, nil).Run(t.Context()) // fails with the disk
			image := disk.Image(uint64(step))
			require.NoError(t, m.copyByFeed(t, image, nil).Run(t.Context()), "step %d", step)
			requirePromoted(t, image, slow, due)
		}
	})
}

func TestALateCopyFetchesAgainIfAPassOvertakesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := startKeepingMaster(t)
		disk, calls := memfs.New(), 0
		require.NoError(t, m.copyByFeed(t, disk, func(conn net.Conn) net.Conn {
			calls++
			if calls == 3 { // the first one after the kept files
				putBody(t, m.store, "Slow", "new")
				bury(t, m.store)
				pass(t, m.store)
			}
			return conn
		}).Run(t.Context()))
		requirePromoted(t, disk, []string{"old", "new"}, []string{"waits"})
	})
}

func TestTheRulesOfALateCopyDropNothingThatHasArrivedBeforeItsLog(t *testing.T) {
	for _, slowCall := range []int{3, 4} { // that for the log, and that for the catalog
		synctest.Test(t, func(t *testing.T) {
			m, _ := startKeepingMaster(t)
			disk, calls := memfs.New(), 0
			c := m.copyByFeed(t, disk, func(conn net.Conn) net.Conn {
				calls++
				if calls == slowCall {
					time.Sleep(5 * time.Minute)
				}
				return conn
			})
			c.Store.Retention = rocketstore.Retention{MaxAge: 30 * day, Every: time.Second}
			require.NoError(t, c.Run(t.Context()))
			requirePromoted(t, disk, []string{"old"}, []string{"waits"})
		})
	}
}

func TestALateCopyHasTheKeptQueuesBeforeItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := startKeepingMaster(t)
		disk, calls := memfs.New(), 0
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		require.ErrorIs(t, m.copyByFeed(t, disk, func(conn net.Conn) net.Conn {
			calls++
			if calls == 3 {
				stop()
			}
			return conn
		}).Run(ctx), context.Canceled)
		s := open(t, "", small(disk))
		require.Zero(t, endOf(s))
		require.Equal(t, []string{"old"}, bodiesOf(t, s, "Slow"))
		require.Equal(t, layout.PartialCopy, s.Report().Warnings[0].File)
	})
}

func TestALateCopyRunsItsOwnPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := startKeepingMaster(t)
		disk, boundary := memfs.New(), keptOf(m.store).Boundary
		require.NoError(t, m.copyByFeed(t, disk, nil).Run(t.Context()))
		putBody(t, m.store, "Slow", "new")
		setTimer(t, m.store, "later", day)
		bury(t, m.store)
		require.NoError(t, m.copyByFeed(t, disk, nil).Run(t.Context()))
		s := open(t, "", small(disk))
		pass(t, s)
		require.Greater(t, keptOf(s).Boundary, boundary)
		require.NoError(t, s.Close(t.Context()))
		putBody(t, m.store, "Slow", "newest")
		require.NoError(t, m.copyByFeed(t, disk, nil).Run(t.Context()))
		requirePromoted(t, disk, []string{"old", "new", "newest"}, []string{"waits", "later"})
	})
}

func TestACutOfALateCopyMakesAKeptTimerWaitAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := startKeepingMaster(t)
		timer := setTimer(t, m.store, "canceled in the lost tail", day)
		bury(t, m.store)
		pass(t, m.store)
		require.Less(t, timer, keptOf(m.store).Boundary)
		disk, end := memfs.New(), endOf(m.store)
		require.NoError(t, m.copyByFeed(t, disk, nil).Run(t.Context()))
		require.NoError(t, m.store.CancelTimer(t.Context(), timer))
		putBody(t, m.store, "Slow", "lost")
		require.NoError(t, m.copyByFeed(t, disk, nil).Run(t.Context()))
		s := open(t, "", small(disk))
		require.NoError(t, s.Truncate(t.Context(), end))
		require.NoError(t, s.Close(t.Context()))
		requirePromoted(t, disk, []string{"old"}, []string{"waits", "canceled in the lost tail"})
	})
}

func TestALateCopyRefusesADamagedKeptFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, masterDisk := startKeepingMaster(t)
		file := keptOf(m.store).Files[0]
		f, err := masterDisk.OpenFile(file.Name(), os.O_RDWR, 0)
		require.NoError(t, err)
		_, err = f.WriteAt([]byte("harm"), file.Size()-4)
		require.NoError(t, err)
		require.NoError(t, f.Close())
		disk := memfs.New()
		err = m.copyByFeed(t, disk, nil).Run(t.Context())
		require.ErrorIs(t, err, mappedfile.ErrCorrupt)
		require.ErrorContains(t, err, "storectl check")
		_, err = disk.OpenFile(kept.Name(0), os.O_RDONLY, 0)
		require.ErrorIs(t, err, fs.ErrNotExist)
		require.Equal(t, layout.PartialCopy, open(t, "", small(disk)).Report().Warnings[0].File)
	})
}

func TestALateCopyOfAMasterThatKnowsNoKeptFilesIsWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk, calls := startExpiredMaster(t), memfs.New(), 0
		require.NoError(t, m.copyByFeed(t, disk, func(conn net.Conn) net.Conn {
			calls++
			if calls == 2 { // the request for the kept files
				return deafMaster{conn}
			}
			return conn
		}).Run(t.Context()))
		m.requireWhole(t, disk)
	})
}
