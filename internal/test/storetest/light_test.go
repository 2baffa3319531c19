package storetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/message"
)

// inLight returns a message for queue T/3 and some light queues.
func inLight(body, queues string, properties ...string) *message.Message {
	return with(with(&message.Message{Topic: "T", QueueID: 3, Body: []byte(body)}, properties...), message.PropertyMultiDispatch, queues)
}

func TestLightQueuesGetTheOffsetsThatRocketMQWrites(t *testing.T) {
	for _, crc := range []bool{false, true} {
		withAlarms(t, func(t *testing.T, s alarms) {
			s.put(inLight("x", "%LMQ%b"))
			results, err := s.PutBatch(t.Context(), slices.Repeat([]*message.Message{inLight("x", "%LMQ%a,U,%LMQ%b,%LMQ%a")}, 11))
			require.NoError(t, err)
			s.kill()
			for i, res := range results {
				r, err := s.Message(t.Context(), "%LMQ%b", 0, int64(i+1))
				require.NoError(t, err)
				require.Equal(t, []int64{res.PhysicalOffset, int64(res.Size)}, []int64{r.PhysicalOffset, int64(r.Size)})
				require.Equal(t, "%LMQ%a,%LMQ%b", r.Message().Property(message.PropertyMultiDispatch))
				require.Equal(t, fmt.Sprint(i, ",", i+1), r.Message().Property(message.PropertyMultiQueueOffset))
			}
		}, func(o *rocketstore.Options) { o.RecordCRC = crc })
	}
}

func TestOnlyAnArrivalEntersLightQueues(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.put(inLight("delayed", "%LMQ%a", "DELAY", "1"))
		s.put(inLight("prepared", "%LMQ%a", "TRAN_MSG", "true", "PGROUP", "g"))
		received, err := (*assembly.Store)(s.Store).MessageAt(s.put(inLight("first", "%LMQ%a")))
		require.NoError(t, err)
		for _, topic := range []string{"%RETRY%g", "%DLQ%g", "Forwarded"} {
			received.Topic, received.Body = topic, []byte(topic)
			s.put(received)
		}
		refused := s.NewBatch()
		refused.Put(inLight("refused", "%LMQ%a"))
		refused.IfEnd("%LMQ%a", 0, 1)
		require.ErrorIs(t, s.try(refused), rocketstore.ErrConflict)
		s.after(time.Minute)
		require.Equal(t, []string{"first", "Forwarded", "delayed"}, bodies(t, s.Store, "%LMQ%a", 0))
		info, _ := s.Queue("%LMQ%a", 0)
		require.EqualValues(t, 3, info.Max)
	})
}

func TestAPutRefusesLightQueuesThatItCannotKeep(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		for _, list := range []string{"%LMQ%", "%LMQ%a/b", "%LMQ%a,%LMQ%a@b", "%LMQ%" + strings.Repeat("x", 251), strings.Repeat("%LMQ%a,", 700)} {
			_, err := s.Put(t.Context(), inLight("x", list, "DELAY", "1"))
			require.ErrorIs(t, err, rocketstore.ErrMessageIllegal)
			_, err = putAgain(t.Context(), s.Store, inLight("x", list))
			require.ErrorContains(t, err, "light queue")
		}
	})
}

func TestConcurrentPutsLeaveNoGapInALightQueue(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		var writers sync.WaitGroup
		errs := make([]error, 90)
		for i := range errs {
			writers.Go(func() {
				m := []*message.Message{inLight("x", "%LMQ%a,%LMQ%b"), inLight("x", "%LMQ%b,%LMQ%a"), {Topic: "%LMQ%a"}}[i%3]
				if i%2 == 0 {
					_, errs[i] = s.Put(t.Context(), m)
					return
				}
				b := s.NewBatch()
				b.Put(m)
				_, errs[i] = b.Commit(t.Context())
			})
		}
		writers.Wait()
		require.NoError(t, errors.Join(errs...))
		for queue, want := range map[string]int{"%LMQ%a": 90, "%LMQ%b": 60} {
			info, _ := s.Queue(queue, 0)
			require.EqualValues(t, want, info.Max)
			require.Len(t, bodies(t, s.Store, queue, 0), want)
		}
	}, func(o *rocketstore.Options) { o.FS = faultfs.AsDisk(o.FS) })
}

func TestRetentionWaitsForTheGroupOfALightQueue(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		const room = "%LMQ%$T$room"
		for range 6 {
			s.put(inLight(strings.Repeat("x", 5000), room))
		}
		s.clock.Add(time.Hour.Milliseconds())
		for _, read := range []int64{0, 6} {
			s.SetConsumerOffset(room, "g", 0, read)
			status, err := s.ConsumerGroup("g").Status(t.Context(), room)
			require.NoError(t, err)
			require.Equal(t, 6-read, status.Unread)
			done, err := s.Expire(t.Context(), rocketstore.ExpireOptions{OlderThan: time.Minute})
			require.NoError(t, err)
			require.Equal(t, read > 0, done.Messages > 0)
			require.Len(t, bodies(t, s.Store, room, 0), 6-int(done.Messages))
		}
	}, func(o *rocketstore.Options) { o.Retention.KeepUnconsumed = true })
}

func BenchmarkLightQueues(b *testing.B) {
	for _, list := range [][]string{nil, {"%LMQ%a"}, {"%LMQ%a", "%LMQ%b", "%LMQ%c"}} {
		b.Run(fmt.Sprint("queues=", len(list)), func(b *testing.B) {
			s, err := rocketstore.Open(b.TempDir(), &rocketstore.Options{Sync: rocketstore.SyncInterval})
			require.NoError(b, err)
			m := &message.Message{Topic: "T", Body: make([]byte, 128), Properties: "TAGS\x01paid\x02"}
			require.NoError(b, m.SetLightQueues(list...))
			b.ReportAllocs()
			for b.Loop() {
				if _, err := s.Put(b.Context(), m); err != nil {
					b.Fatal(err)
				}
			}
			require.NoError(b, s.Abandon())
		})
	}
}
