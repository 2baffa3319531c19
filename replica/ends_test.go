package replica_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

func TestACopyContinuesTheQueuesWhoseMessagesHaveExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startJavaMaster(t)
		m.with(func() { m.knowsQueues = true })
		m.answer(remoting.GetAllTopicConfig, `{"topicConfigTable":{"T":{},"Read":{},"Unread":{},"Woken":{},"Anew":{}}}`)
		m.answer(remoting.GetAllConsumerOffset, `{"offsetTable":{"Read@G":{0:2},"Woken@G":{0:1}}}`)
		for _, topic := range []string{"Read", "Read", "Read", "Unread", "Woken", "Anew", "Anew"} {
			_, err := m.store.Put(t.Context(), &message.Message{Topic: topic, Body: []byte("x")})
			require.NoError(t, err)
		}
		put(t, m.store, "filler", 400)
		expire(t, m.store)
		disk := memfs.New()
		require.NoError(t, m.copyTo(disk).Run(t.Context()))
		require.NoError(t, (*assembly.Store)(m.store).DropQueue(t.Context(), "Anew", 0, endOf(m.store)))
		for _, topic := range []string{"Woken", "Anew"} {
			_, err := m.store.Put(t.Context(), &message.Message{Topic: topic, Body: []byte("y")})
			require.NoError(t, err)
		}
		require.NoError(t, m.copyTo(disk).Run(t.Context()))

		s := open(t, "", small(disk))
		offset, _ := s.ConsumerOffset("Read", "G", 0)
		require.EqualValues(t, 2, offset)
		for topic, want := range map[string]int64{"Read": 3, "Unread": 1, "Woken": 2, "Anew": 1} {
			res, err := s.Put(t.Context(), &message.Message{Topic: topic, Body: []byte("z")})
			require.NoError(t, err)
			require.Equal(t, want, res.QueueOffset, topic)
		}
	})
}

func TestACopyTakesAnOffsetThatWasSetBackAfterABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := startJavaMaster(t), memfs.New()
		put(t, m.store, "input", 20)
		_, stop := m.follow(t, disk)
		m.answer(remoting.GetAllConsumerOffset, `{"offsetTable":{"T@G":{0:0}}}`)
		b := m.store.NewBatch()
		b.SetOffset("T", "G", 0, 3)
		_, err := b.Commit(t.Context())
		require.NoError(t, err)
		m.answer(remoting.GetAllConsumerOffset, `{"offsetTable":{"T@G":{0:1},"rmq_sys_ATOMIC_BATCH@CID_RMQ_SYS_ATOMIC_BATCH":{1:1}}}`)
		_ = stop() // it was cancelled
		offset, _ := open(t, "", small(disk)).ConsumerOffset("T", "G", 0)
		require.EqualValues(t, 1, offset)
	})
}

// followerAhead returns the stopped follower of a master with 15 messages. The follower has 10, and a group that has read all 15.
func followerAhead(t *testing.T, stop func(*rocketstore.Store) error) (master *rocketstore.Store, disk mappedfile.FS) {
	master, disk = newStore(t), memfs.New()
	put(t, master, "a", 10)
	follower := open(t, "", small(disk))
	require.NoError(t, connect(t, master, follower, nil))
	put(t, master, "b", 5)
	(*assembly.Store)(follower).SetOffset("T", "G", 0, 15)
	require.NoError(t, follower.SaveConsumerOffsets())
	require.NoError(t, stop(follower))
	return master, disk
}

func TestAFollowerWhoseOffsetsAreAheadOfItsLog(t *testing.T) {
	for name, stop := range map[string]func(*rocketstore.Store) error{
		"clean stop": func(s *rocketstore.Store) error { return s.Close(context.Background()) },
		"crash":      (*rocketstore.Store).Abandon,
	} {
		inBubble(t, "catches up after a "+name, func(t *testing.T) {
			master, disk := followerAhead(t, stop)
			require.NoError(t, stop(open(t, "", small(disk))))
			follower := open(t, "", small(disk))
			offset, _ := follower.ConsumerOffset("T", "G", 0)
			require.EqualValues(t, 15, offset)
			put(t, master, "c", 1)
			require.NoError(t, connect(t, master, follower, nil))
			requireSameLog(t, master, follower)
			var got []int64
			for m, err := range follower.Messages("T", 0, 8) {
				require.NoError(t, err)
				got = append(got, m.QueueOffset)
			}
			require.Equal(t, []int64{8, 9, 10, 11, 12, 13, 14, 15}, got)
			require.NoError(t, stop(follower))
			requireContinuesAt(t, disk, 16)
		})
		inBubble(t, "is promoted after a "+name, func(t *testing.T) {
			_, disk := followerAhead(t, stop)
			requireContinuesAt(t, disk, 15)
		})
		inBubble(t, "is promoted after a "+name+" and an idle run", func(t *testing.T) {
			_, disk := followerAhead(t, stop)
			require.NoError(t, open(t, "", small(disk)).Close(t.Context()))
			requireContinuesAt(t, disk, 15)
		})
	}
}

// requireContinuesAt promotes a follower. Its group must still be at 15, and its first message must get the offset next.
func requireContinuesAt(t *testing.T, disk mappedfile.FS, next int64) {
	t.Helper()
	o := small(disk)
	o.HoldDelayed = false
	s := open(t, "", o)
	res, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("new")})
	require.NoError(t, err)
	require.Equal(t, next, res.QueueOffset)
	offset, _ := s.ConsumerOffset("T", "G", 0)
	require.EqualValues(t, 15, offset)
}
