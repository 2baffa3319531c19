package replica_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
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
		require.NoError(t, m.store.DropQueue(t.Context(), "Anew", 0, endOf(m.store)))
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
