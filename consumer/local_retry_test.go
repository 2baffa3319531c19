package consumer_test

import (
	"bytes"
	"log/slog"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

// retryable makes the group's retry topic known, whose queue nobody may read yet.
func (f *fake) retryable() { f.names.Set("%RETRY%CG", 1, "fake", f.addr) }

// noWayBack refuses send-backs and sends to the retry topic with the given codes.
func noWayBack(back, send int32) func(req *remoting.Command) *remoting.Command {
	return func(req *remoting.Command) *remoting.Command {
		switch {
		case req.Code == remoting.ConsumerSendMessageBack:
			return req.Refuse(back, "no")
		case req.Code == remoting.SendMessage:
			return req.Refuse(send, "never")
		case req.Code == remoting.PullMessage && req.Fields.Get("topic") != "T":
			return req.Refuse(remoting.SystemError, "not now")
		}
		return nil
	}
}

func TestAMessageThatCannotBeSentBackHoldsUpNoOther(t *testing.T) {
	inFake(t, 1, func(t *testing.T, w *world, b *fake) {
		b.retryable()
		b.tell(noWayBack(remoting.SystemError, remoting.NoPermission))
		s := &seen{fail: failing("bad")}
		o := w.options("one", s, "T")
		o.MaxSpan = 10
		w.consume(o)
		b.put(0, "bad")
		for i := range 100 {
			b.put(0, "m"+strconv.Itoa(i))
		}
		settle(time.Minute)
		require.Greater(t, s.count(), 100)
		require.Zero(t, b.committed()[0], "the message is not lost")
		settle(longtest.Size(time.Hour, 12*time.Hour))
		require.Less(t, s.count(), 100+160, "the tries become rare")
		b.tell(nil)
		settle(6 * time.Minute)
		require.Equal(t, int64(101), b.committed()[0])
	})
}

func TestAMessageThatNoBrokerEverTakesHoldsTheOffsetAndIsLogged(t *testing.T) {
	for _, orderly := range []bool{false, true} {
		t.Run("orderly="+strconv.FormatBool(orderly), func(t *testing.T) {
			inFake(t, 1, func(t *testing.T, w *world, b *fake) {
				b.retryable()
				b.tell(noWayBack(remoting.SystemError, remoting.MessageIllegal))
				var log bytes.Buffer
				s := &seen{fail: failing("bad")}
				o := w.options("one", s, "T")
				o.MaxReconsume, o.Orderly, o.Logger = 3, orderly, slog.New(slog.NewTextHandler(&log, nil))
				c := w.consume(o)
				b.put(0, "bad")
				b.put(0, "good")
				settle(10 * time.Minute)
				require.Zero(t, b.committed()[0])
				require.Contains(t, s.bodies(), "good")
				require.NoError(t, c.Close(t.Context()))
				require.Contains(t, log.String(), "cannot be sent back")
				require.Contains(t, log.String(), "queue=T@fake:0 offset=0")
			})
		})
	}
}

func TestAnUnreadableMessageHoldsUpNoOtherWhenItCannotBeSentBack(t *testing.T) {
	inFake(t, 1, func(t *testing.T, w *world, b *fake) {
		b.tell(noWayBack(remoting.SystemError, remoting.SystemError))
		s := &seen{}
		w.consume(w.options("one", s, "T"))
		b.put(0, "not zlib", func(m *message.Message) { m.SysFlag = message.FlagCompressed })
		settle(time.Second)
		b.put(0, "good")
		settle(time.Minute)
		require.Equal(t, []string{"good"}, s.bodies())
		require.Zero(t, b.committed()[0])
		b.tell(nil)
		settle(6 * time.Minute)
		require.Equal(t, int64(2), b.committed()[0])
	})
}

func TestADamagedBodyHoldsUpNoOtherMessage(t *testing.T) {
	longtest.Only(t)
	for _, tt := range []struct {
		name    string
		damaged int64 // number of responses that arrive damaged
		refuse  bool  // the broker refuses the send-back
		want    []string
	}{
		{"in one response", 1, false, []string{"before", "victim", "after"}},
		{"on the broker's disk", 1000, false, []string{"before", "after"}},
		{"and the broker cannot move it", 1000, true, []string{"before", "after"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inFake(t, 1, func(t *testing.T, w *world, b *fake) {
				b.retryable()
				b.put(0, "before")
				b.put(0, "victim")
				b.put(0, "after")
				var pulls atomic.Int64
				b.tell(func(req *remoting.Command) *remoting.Command {
					f := req.Fields.Reader()
					if offset := f.OptInt64("queueOffset", 3); offset < 3 && f.Text("topic") == "T" && pulls.Add(1) <= tt.damaged {
						resp, _ := b.tryPull(req, 0, offset, 32)
						resp.Body = bytes.ReplaceAll(resp.Body, []byte("victim"), []byte("viXtim"))
						return resp
					}
					if req.Code == remoting.ConsumerSendMessageBack && !tt.refuse {
						return nil
					}
					return noWayBack(remoting.SystemError, remoting.SystemError)(req)
				})
				s := &seen{}
				w.consume(w.options("one", s, "T"))
				settle(time.Minute)
				require.ElementsMatch(t, tt.want, s.bodies())
				settle(2 * time.Hour)
				require.Equal(t, int64(3), b.committed()[0])
				require.Empty(t, b.requests(remoting.SendMessage), "a damaged body must not become a new message")
			})
		})
	}
}

func TestARefusedDeadLetterDoesNotBlockAnOrderedQueue(t *testing.T) {
	inFake(t, 1, func(t *testing.T, w *world, b *fake) {
		b.retryable()
		b.tell(noWayBack(remoting.NoPermission, remoting.NoPermission))
		s := &seen{fail: failing("bad")}
		o := w.options("one", s, "T")
		o.MaxReconsume, o.Orderly = 1, true
		w.consume(o)
		b.put(0, "bad")
		b.put(0, "good")
		settle(time.Minute)
		require.Equal(t, []string{"bad", "bad", "good"}, s.bodies())
		require.Zero(t, b.committed()[0], "the message is not lost")
		b.tell(nil)
		settle(6 * time.Minute)
		require.Equal(t, int64(2), b.committed()[0])
	})
}

func TestAnOrderedBatchContinuesAfterItsSecondMessageBecameADeadLetter(t *testing.T) {
	inFake(t, 1, func(t *testing.T, w *world, b *fake) {
		b.put(0, "bad")
		b.put(0, "bad", func(m *message.Message) { m.ReconsumeTimes = 2 })
		b.put(0, "good")
		s := &seen{fail: failing("bad")}
		o := w.options("one", s, "T")
		o.MaxReconsume, o.Orderly, o.BatchSize = 2, true, 2
		w.consume(o)
		settle(time.Minute)
		require.Contains(t, s.bodies(), "good")
		require.Equal(t, int64(3), b.committed()[0])
	})
}
