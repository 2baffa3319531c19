package producer_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/producer"
)

// inBursts runs f with a broker that answers at once, except during a burst.
func inBursts(t *testing.T, o producer.Options, ours bool, f func(t *testing.T, j *jam)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		j := newJam(t, o, func(req *remoting.Command) *remoting.Command {
			if ours {
				return req.Reply(remoting.Success, remoting.Bool(remoting.FieldKeepsIDs, true))
			}
			return req.Reply(remoting.Success)
		})
		j.release()
		f(t, j)
	})
}

const burstSize = 200

// burst sends bodies of a size, and returns how many sends succeed and how many batches leave.
// Each success must be in the broker's log, once and in order.
func (j *jam) burst(size int, properties ...string) (succeeded, batches int) {
	j.t.Helper()
	logged, before := len(j.broker.log), len(j.broker.got(remoting.SendBatchMessage))
	body := func(i int) string { return fmt.Sprintf("%0*d", size, i) }
	clear(j.results)
	j.shut()
	for i := range burstSize {
		j.async(j.t.Context(), with(j.t, body(i), properties...))
	}
	synctest.Wait()
	j.release()
	require.Equal(j.t, burstSize, j.ended())
	for i := range burstSize {
		if j.results[body(i)].err == nil {
			require.Greater(j.t, len(j.broker.log), logged+succeeded, "message %d is lost", i)
			require.Equal(j.t, body(i), string(j.broker.log[logged+succeeded].Body))
			succeeded++
		}
	}
	require.Equal(j.t, logged+succeeded, len(j.broker.log)) //nolint:testifylint // Len would print the log
	return succeeded, len(j.broker.got(remoting.SendBatchMessage)) - before
}

func (j *jam) requireGathered(size int, properties ...string) {
	j.t.Helper()
	succeeded, batches := j.burst(size, properties...)
	require.Equal(j.t, burstSize, succeeded)
	require.Positive(j.t, batches)
}

func (j *jam) requireRefused(properties ...string) {
	j.t.Helper()
	succeeded, _ := j.burst(3, properties...)
	require.Zero(j.t, succeeded)
}

// denySingles acts like RocketMQ 4.9 for an account without the right to the topic.
func denySingles(req *remoting.Command) *remoting.Command {
	if req.Code == remoting.SendBatchMessage {
		return nil
	}
	return req.Refuse(remoting.SystemError, "org.apache.rocketmq.acl.common.AclException: No default permission for topic:T")
}

func TestAnyDeniedSendEndsGatheringUntilAnotherIsStored(t *testing.T) {
	for _, properties := range [][]string{nil, {"DELAY", "1"}, {"KEYS", "k"}} {
		inBursts(t, producer.Options{}, false, func(t *testing.T, j *jam) {
			j.refuses(denySingles)
			_, err := j.Send(t.Context(), with(t, "denied", properties...))
			require.Error(t, err)
			j.requireRefused()
			j.refuses(nil)
			j.burst(3)
			j.requireGathered(3)
		})
	}
}

func TestALateSuccessDoesNotOutweighADenial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, synced := newWorld(t), make(chan struct{})
		a := w.broker("a")
		w.topic("T", 1, a)
		p := w.start(producer.Options{})
		a.answers(func(req *remoting.Command) *remoting.Command {
			if string(req.Body) == "slow" {
				<-synced
			} else if isSend(req.Code) {
				time.Sleep(time.Millisecond)
				return denySingles(req)
			}
			return nil
		})
		done := make(chan outcome, burstSize)
		require.NoError(t, p.Async(t.Context(), msg("T", "slow"), into(done)))
		synctest.Wait()
		_, err := p.Send(t.Context(), msg("T", "denied"))
		require.Error(t, err)
		close(synced)
		require.NoError(t, (<-done).err)
		for range burstSize {
			require.NoError(t, p.Async(t.Context(), msg("T", "x"), into(done)))
		}
		for range burstSize {
			require.Error(t, (<-done).err)
		}
	})
}

func TestABatchDoesNotRelyOnAnOldSuccess(t *testing.T) {
	for age, account := range map[time.Duration]*network.Credentials{time.Second: nil, time.Nanosecond: {AccessKey: "a", SecretKey: "b"}} {
		inBursts(t, producer.Options{ClientOptions: producer.ClientOptions{Credentials: account}}, false, func(_ *testing.T, j *jam) {
			time.Sleep(age)
			j.requireGathered(3)
			j.refuses(denySingles)
			time.Sleep(age)
			j.requireRefused()
		})
	}
}

func TestASuccessSpeaksOnlyForMessagesOfItsSort(t *testing.T) {
	inBursts(t, producer.Options{}, false, func(_ *testing.T, j *jam) {
		j.refuses(func(req *remoting.Command) *remoting.Command { // the proxy, for a topic that is not FIFO
			if properties(req)["__SHARDINGKEY"] != "" {
				return req.Refuse(remoting.MessageIllegal, "TopicMessageType validate failed")
			}
			return nil
		})
		j.requireRefused("__SHARDINGKEY", "k")
	})
	inBursts(t, producer.Options{}, false, func(_ *testing.T, j *jam) {
		j.refuses(func(req *remoting.Command) *remoting.Command { // the topic is compacted by now
			if req.Code != remoting.SendBatchMessage && properties(req)["KEYS"] == "" {
				return req.Refuse(remoting.MessageIllegal, "Required message key is missing")
			}
			return nil
		})
		time.Sleep(time.Second)
		j.requireGathered(3, "KEYS", "k")
		j.requireRefused()
	})
}

func TestOnlyOurBrokerGetsLargeBatches(t *testing.T) {
	for _, ours := range []bool{false, true} {
		inBursts(t, producer.Options{}, ours, func(t *testing.T, j *jam) {
			j.requireGathered(4000)
			largest := 0
			for _, req := range j.broker.got() {
				largest = max(largest, len(req.Body)+200*len(itemsOf(req)))
			}
			require.Equal(t, ours, largest > 128<<10, "%d bytes", largest)
		})
	}
}

func TestABatchThatRocketMQAcknowledgesAndDropsGoesAgain(t *testing.T) {
	inBursts(t, producer.Options{}, false, func(t *testing.T, j *jam) {
		dropped := 0
		j.refuses(func(req *remoting.Command) *remoting.Command {
			if len(req.Body) <= 32<<10 {
				return nil
			}
			dropped++
			ids := "0A00000100002A9F0000000000008000" + strings.Repeat(",0A00000100002A9F0000000000000000", len(itemsOf(req))-1)
			return req.Reply(remoting.Success, remoting.String("msgId", ids), remoting.Int("queueId", 0), remoting.Int("queueOffset", 1))
		})
		for range 4 {
			j.requireGathered(1000)
			time.Sleep(2 * time.Second)
		}
		require.Contains(t, []int{1, 2}, dropped, "each wastes a segment")
		_, err := j.SendBatch(t.Context(), slices.Repeat([]*message.Message{msg("T", strings.Repeat("x", 1000))}, 40))
		require.ErrorIs(t, err, producer.ErrTooLarge)
	})
}

func TestABatchGoesAgainOnlyIfItIsCertainlyNotStored(t *testing.T) {
	for _, tt := range []struct {
		code          int32
		remark        string
		ours, certain bool
	}{
		{remoting.SystemError, "[PC_SYNCHRONIZED]broker busy, start flow control for a while", false, false},
		{remoting.SystemBusy, "[PC_SYNCHRONIZED]broker busy, start flow control for a while", false, false},
		{remoting.SystemError, "in-sync replicas not enough", false, false},
		{remoting.SystemError, "UNKNOWN_ERROR", false, false},
		{remoting.SystemError, "something new", false, false},
		{remoting.SystemError, "something new", true, true},
		{remoting.SystemError, "java.lang.RuntimeException: message body size exceeded", false, true},
		{remoting.SystemBusy, "[TIMEOUT_CLEAN_QUEUE]broker busy, start flow control for a while", false, true},
	} {
		inBursts(t, producer.Options{}, tt.ours, func(t *testing.T, j *jam) {
			j.refuses(func(req *remoting.Command) *remoting.Command {
				if req.Code == remoting.SendBatchMessage {
					return req.Refuse(tt.code, "%s", tt.remark)
				}
				return nil
			})
			succeeded, _ := j.burst(3)
			require.Equal(t, tt.certain, succeeded == burstSize, tt.remark)
			for _, o := range j.results {
				failed, ok := errors.AsType[*producer.SendError](o.err)
				require.True(t, !ok || failed.MayBeStored, tt.remark)
			}
		})
	}
}

func TestGatheringPausesForATopicThatKeepsRefusingBatches(t *testing.T) {
	inBursts(t, producer.Options{}, false, func(t *testing.T, j *jam) {
		j.refuses(func(req *remoting.Command) *remoting.Command {
			if req.Code == remoting.SendBatchMessage {
				return req.Refuse(remoting.MessageIllegal, "TopicMessageType validate failed")
			}
			return nil
		})
		for range 8 {
			succeeded, _ := j.burst(3, "__SHARDINGKEY", "k")
			require.Equal(t, burstSize, succeeded)
			time.Sleep(15 * time.Second)
		}
		require.Len(t, j.broker.got(remoting.SendBatchMessage), 3)
		j.refuses(nil)
		time.Sleep(time.Minute)
		j.requireGathered(3, "__SHARDINGKEY", "k")
	})
}
