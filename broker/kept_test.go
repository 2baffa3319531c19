package broker_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

const keptSegment = 1 << 16

// inKeepingWorld is inWorld with small segments.
func inKeepingWorld(t *testing.T, o broker.Options, f func(t *testing.T, w *world)) {
	o.Store.SegmentSize = keptSegment
	inWorld(t, o, f)
}

// expireAll lets retention take all segments that the log has now, and restarts the broker. Without maxBytes, all messages are live.
func (w *world) expireAll(maxBytes int64) *peer {
	w.t.Helper()
	ctx, store := w.t.Context(), w.broker.Store()
	_, end := store.Bounds()
	for range 6 {
		_, err := store.Put(ctx, &message.Message{Topic: "Filler", Body: make([]byte, keptSegment*2/3)})
		require.NoError(w.t, err)
	}
	require.NoError(w.t, store.DeleteTopic(ctx, "Filler"))
	done, err := store.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: maxBytes})
	require.NoError(w.t, err)
	require.Greater(w.t, done.LogStart, end)
	w.stop()
	w.start()
	return w.peer()
}

func TestAdminRequestsFindKeptMessages(t *testing.T) {
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		inKeepingWorld(t, small(dialect), func(t *testing.T, w *world) {
			p := w.peer()
			var times, offsets []int64
			for i := range 4 {
				p.put(outgoing{topic: "T", body: strconv.Itoa(i), properties: "KEYS\x01k\x02"})
				times, offsets = append(times, time.Now().UnixMilli()), append(offsets, p.offsetOf("T"))
				time.Sleep(time.Minute)
			}
			require.NoError(t, w.broker.Store().Trim(t.Context(), "T", 0, 1))
			p = w.expireAll(0)
			p.puts("T", "4")
			ask := func(code int32, more ...remoting.Field) remoting.Fields {
				return p.ask(code, append(queueFields("T", 0), more...)...).Fields
			}
			require.Equal(t, "1", ask(remoting.GetMinOffset).Get("offset"))
			require.Equal(t, "5", ask(remoting.GetMaxOffset).Get("offset"))
			require.Equal(t, "2", ask(remoting.SearchOffsetByTimestamp, remoting.Int("timestamp", times[2])).Get("offset"))
			require.Equal(t, strconv.FormatInt(times[1], 10), ask(remoting.GetEarliestStoreTime).Get("timestamp"))
			require.Contains(t, p.body(remoting.GetBrokerRuntimeInfo), fmt.Sprintf(`"earliestMessageTimeStamp":"%d"`, times[1]))
			require.Equal(t, []string{"3", "2", "1"}, bodies(t, p.ask(remoting.QueryMessage, keyFields("T", "k", 64, 0, 1<<62)...)))
			require.Equal(t, []string{"2"}, bodies(t, p.ask(remoting.QueryMessage, keyFields("T", "k", 64, times[2], times[2])...)))
			require.Equal(t, []string{"1"}, bodies(t, p.ask(remoting.ViewMessageByID, remoting.Int("offset", offsets[1]))))
			require.Equal(t, remoting.SystemError, p.ask(remoting.ViewMessageByID, remoting.Int("offset", offsets[0])).Code)
			require.Equal(t, []string{"1", "2", "3"}, bodies(t, p.pull(pulling{topic: "T", offset: 1})))
			require.Equal(t, remoting.PullOffsetMoved, p.pull(pulling{topic: "T"}).Code)
		})
	}
}

func TestPoppedMessagesKeepTheirReceiptsInKeptFiles(t *testing.T) {
	inKeepingWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "acknowledged", "due", "done")
		got := p.pop("invisibleTime=600000")
		require.Len(t, got, 3)
		p.ack(got[2])
		p = w.expireAll(1)
		require.Equal(t, "3", p.offsetInT(remoting.GetMinOffset))
		p.ack(got[0])
		require.Empty(t, p.pop())
		time.Sleep(11 * time.Minute)
		p = w.expireAll(1) // takes the retry
		again := p.pop()
		require.Len(t, again, 1)
		require.Equal(t, "due", string(again[0].Body))
		require.EqualValues(t, 1, again[0].ReconsumeTimes)
	})
}

func TestAnOrderedPopContinuesInKeptFiles(t *testing.T) {
	inKeepingWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "0", "1", "2")
		got := p.pop("order=true", "maxMsgNums=2", "invisibleTime=600000")
		require.Len(t, got, 2)
		p = w.expireAll(1)
		require.Empty(t, p.pop("order=true"))
		p.ack(got[0])
		p = w.expireAll(1)
		time.Sleep(11 * time.Minute)
		var offsets []int64
		for _, m := range p.pop("order=true") {
			offsets = append(offsets, m.QueueOffset)
		}
		require.Equal(t, []int64{1, 2}, offsets)
	})
}

func TestAKeptMessageIsSentBackAndItsRetryWaitsInAKeptFile(t *testing.T) {
	o := small("4.9")
	o.Store.DelayLevels = "1s 1h"
	inKeepingWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.beat(heartbeat("c", "CG", "CLUSTERING", 1, "T", "*"))
		p.puts("T", "hard")
		offset := p.offsetOf("T")
		p = w.expireAll(0)
		require.Equal(t, remoting.Success, p.send(back(offset, "CG", 2, remoting.Int("maxReconsumeTimes", 3))).Code)
		w.expireAll(1)
		status, err := w.broker.Store().ConsumerGroup("CG").Status(t.Context(), "T")
		require.NoError(t, err)
		require.EqualValues(t, 1, status.Retrying)
		require.Empty(t, w.bodiesAfter(59*time.Minute, "%RETRY%CG"))
		require.Equal(t, []string{"hard"}, w.bodiesAfter(2*time.Minute, "%RETRY%CG"))
		w.expireAll(0)
		require.Equal(t, []string{"hard"}, w.bodiesAfter(2*time.Hour, "%RETRY%CG"))
	})
}

func TestAKeptTransactionIsCheckedAndCommittedOnce(t *testing.T) {
	for _, dialect := range []string{"4.9", "5.3"} {
		inKeepingWorld(t, engines()[dialect], func(t *testing.T, w *world) {
			number, offset := w.peer().prepare("open", "UNIQ_KEY\x01U1\x02")
			p := w.expireAll(1)
			p.beat(producerBeat("p", "PG"))
			time.Sleep(11 * time.Second)
			require.NotEmpty(t, p.asked())
			require.Equal(t, remoting.Success, p.send(endOf(number, offset, 8)).Code)
			p = w.expireAll(0)
			p.beat(producerBeat("p", "PG"))
			time.Sleep(time.Minute)
			require.Empty(t, p.asked())
			require.Equal(t, []string{"open"}, bodies(t, p.pull(pulling{topic: "T", queue: 1})))
		})
	}
}
