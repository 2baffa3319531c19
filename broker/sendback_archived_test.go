package broker_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// backOf sends a pulled record to the dead letters, as clients do.
func backOf(r commitlog.Record) *remoting.Command {
	return back(r.PhysicalOffset, "CG", -1,
		remoting.String("originTopic", string(r.Topic)), remoting.String("originMsgId", r.Message().Property(message.PropertyUniqueKey)))
}

func (p *peer) requireSentBack(r commitlog.Record) {
	p.w.t.Helper()
	p.expect(remoting.Success, backOf(r))
	require.Equal(p.w.t, string(r.Body), string(p.newest("%DLQ%CG").Body))
}

func TestACompactedMessageIsSentBackAndNoOther(t *testing.T) {
	inWorld(t, compacting("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("Plain", "at offset 0")
		p.expect(remoting.Success, creation("T", compaction))
		for i, body := range []string{"a", "b", "c"} {
			p.expect(remoting.Success, keyed(int32(i%2), "k", body))
		}
		time.Sleep(2 * time.Second) // the messages are copied
		a, b := p.recordAt("T", 0, 0), p.recordAt("T", 1, 0)
		require.Zero(t, a.PhysicalOffset+b.PhysicalOffset)
		p.requireSentBack(b)
		p.expect(remoting.SystemError, back(0, "CG", -1))
		p.expect(remoting.SystemError, back(0, "CG", -1, remoting.String("originTopic", "T"), remoting.String("originMsgId", message.OffsetID(a.StoreHost, 0))))
		p.call(remoting.SystemError, remoting.ViewMessageByID, "topic", "T", "offset", "0")
		require.NoError(t, w.broker.Store().Compact(t.Context(), "T"))
		p.requireSentBack(a)

		p.expect(remoting.Success, deletionOfT())
		p.expect(remoting.Success, backOf(a))
		require.Equal(t, 2, p.countOf("%DLQ%CG"))
		p.expect(remoting.Success, creation("T", compaction))
		p.expect(remoting.Success, keyed(0, "k", "d"))
		p.expect(remoting.Success, keyed(0, "k", ""))
		p.expireAll()
		d := p.recordAt("T", 0, 2)
		p.requireSentBack(d)
		p.requireSentBack(p.recordAt("T", 0, 3))
		require.NoError(t, w.broker.Store().Compact(t.Context(), "T"))
		p.expect(remoting.SystemError, backOf(d))

		ofGo := backOf(d)
		ofGo.Language, ofGo.Version = remoting.Go, 317
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, err := p.c.Call(ctx, "broker", ofGo)
		require.ErrorIs(t, err, remoting.ErrTimeout)
	})
}

func TestEveryTieredMessageCanBeSentBack(t *testing.T) {
	o, want := tieredTakeover(t)
	inWorld(t, o, func(_ *testing.T, w *world) {
		p := w.peer()
		for _, q := range want.Queues {
			for at := range q.MaxOffset {
				p.requireSentBack(p.recordAt(q.Topic, q.QueueID, at))
			}
		}
	})
}

func TestACompactedMessageNeedsTheRightToItsOwnTopic(t *testing.T) {
	inGuardedWorld(t, "5.3", func(t *testing.T, w *world) {
		s, limited := w.broker.Store(), signing(w.peer(), "limited")
		limited(pulling{topic: "T", flags: 4}.request()) // creates the group
		for i, topic := range []string{"Secret", "T"} {
			require.NoError(t, s.SetCompacted(topic))
			_, err := s.Put(t.Context(), &message.Message{Topic: topic, Properties: "KEYS\x01k\x02UNIQ_KEY\x01id\x02"})
			require.NoError(t, err)
			resp := limited(back(0, "CG", -1, remoting.String("originTopic", topic), remoting.String("originMsgId", "id")))
			require.Equal(t, []int32{remoting.NoPermission, remoting.Success}[i], resp.Code, resp.Remark)
		}
	})
}
