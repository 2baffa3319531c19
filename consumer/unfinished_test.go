package consumer_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// inEachMode runs f for concurrent and orderly consumers, with and without broadcast. The options have no listener.
func inEachMode(t *testing.T, f func(t *testing.T, w *world, b *fake, o consumer.Options)) {
	t.Helper()
	for _, broadcast := range []bool{false, true} {
		for _, orderly := range []bool{false, true} {
			t.Run(fmt.Sprintf("broadcast=%v,orderly=%v", broadcast, orderly), func(t *testing.T) {
				dir := t.TempDir()
				inFake(t, 1, func(t *testing.T, w *world, b *fake) {
					o := w.options("one", nil, "T")
					o.Broadcast, o.Orderly, o.OffsetDir, o.Logger = broadcast, orderly, dir, slog.New(slog.DiscardHandler)
					f(t, w, b, o)
				})
			})
		}
	}
}

// successor closes a consumer, and returns what the next member gets.
func (w *world) successor(c *consumer.Consumer, o consumer.Options) []string {
	w.t.Helper()
	require.NoError(w.t, c.Close(context.Background()))
	s := &seen{}
	o.Listener = s.listen
	w.consume(o)
	settle(5 * time.Second)
	return s.bodies()
}

func TestANewGroupStartsAtTheOldestMessageAndMissesNothing(t *testing.T) {
	dir := t.TempDir()
	inWorld(t, []string{"a"}, func(t *testing.T, w *world) {
		want := w.fill("T", "m", 12)[1:]
		store := w.brokers["a"].broker.Store()
		require.NoError(t, store.Trim(t.Context(), "T", 0, 1))
		var log bytes.Buffer
		errorsOnly := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}))
		names, client := []string{nameServer}, consumer.ClientOptions{Dial: w.net.Dial}
		for _, group := range []string{"concurrent", "orderly", "broadcast"} {
			s := &seen{}
			c := w.consume(consumer.Options{
				NameServers: names, ClientOptions: client, Group: group, Topics: map[string]string{"T": "*"}, Listener: s.listen,
				Orderly: group == "orderly", Broadcast: group == "broadcast", OffsetDir: dir, Logger: errorsOnly,
			})
			settle(2 * time.Second)
			require.ElementsMatch(t, want, s.bodies(), group)
			require.NoError(t, c.Close(t.Context()))
		}
		p, err := consumer.StartPull(t.Context(), &consumer.PullOptions{NameServers: names, ClientOptions: client, Group: "pull", Logger: errorsOnly})
		require.NoError(t, err)
		queues, err := p.Queues(t.Context(), "T")
		require.NoError(t, err)
		require.NoError(t, p.Assign(t.Context(), "*", queues...))
		require.ElementsMatch(t, want, polled(t, p))
		require.NoError(t, p.Close(t.Context()))
		require.Empty(t, log.String())
	})
}

func TestAPullerThatStopsDoesNotAcknowledgeItsLastPoll(t *testing.T) {
	for name, stop := range map[string]func(ctx context.Context, p *consumer.Puller) error{
		"Close":  func(ctx context.Context, p *consumer.Puller) error { return p.Close(ctx) },
		"Assign": func(ctx context.Context, p *consumer.Puller) error { return p.Assign(ctx, "*") },
	} {
		t.Run(name, func(t *testing.T) {
			inFake(t, 1, func(t *testing.T, w *world, b *fake) {
				b.put(0, "handled")
				b.put(0, "failed")
				p := w.puller(consumer.PullOptions{PullBatch: 1})
				require.NoError(t, p.Assign(t.Context(), "*", consumer.Queue{Topic: "T", BrokerName: "fake"}))
				for range 2 {
					_, err := p.Poll(t.Context())
					require.NoError(t, err)
				}
				require.NoError(t, stop(t.Context(), p))
				settle(time.Minute)
				require.Equal(t, int64(1), b.committed()[0])
			})
		})
	}
}

func TestAFailedBroadcastMessageComesUntilItIsConsumed(t *testing.T) {
	for name, fail := range map[string]func() error{
		"error": func() error { return errors.New("not now") },
		"panic": func() error { panic("not now") },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			inFake(t, 1, func(t *testing.T, w *world, b *fake) {
				s := &seen{fail: func(m *message.Received) error {
					if string(m.Body) == "bad" && m.ReconsumeTimes < 3 {
						return fail()
					}
					return nil
				}}
				o := w.options("one", s, "T")
				o.Broadcast, o.OffsetDir, o.MaxReconsume, o.Workers, o.Logger = true, dir, 1, 1, slog.New(slog.DiscardHandler)
				b.put(0, "bad")
				b.put(0, "good")
				c := w.consume(o)
				settle(time.Minute)
				require.Equal(t, []string{"bad", "good", "bad", "bad", "bad"}, s.bodies())
				require.Empty(t, w.successor(c, o))
			})
		})
	}
}

func TestAFailedMessageThatNoBrokerTakesWaitsForTheNextMember(t *testing.T) {
	inEachMode(t, func(t *testing.T, w *world, b *fake, o consumer.Options) {
		b.retryable()
		b.tell(noWayBack(remoting.SystemError, remoting.MessageIllegal))
		o.MaxReconsume, o.Listener = 2, (&seen{fail: failing("bad")}).listen
		b.put(0, "good")
		b.put(0, "bad")
		c := w.consume(o)
		settle(3 * time.Minute)
		require.Equal(t, []string{"bad"}, w.successor(c, o))
	})
}

func TestABroadcastListenerThatHangsKeepsItsMessage(t *testing.T) {
	dir := t.TempDir()
	inFake(t, 1, func(t *testing.T, w *world, b *fake) {
		release := make(chan struct{})
		s := &seen{fail: func(m *message.Received) error {
			if string(m.Body) != "hangs" {
				return nil
			}
			<-release
			return errors.New("too late")
		}}
		o := w.options("one", s, "T")
		o.Broadcast, o.OffsetDir, o.ConsumeTimeout, o.MaxSpan, o.Logger = true, dir, time.Second, 1, slog.New(slog.DiscardHandler)
		c := w.consume(o)
		for _, body := range []string{"hangs", "a", "b", "c"} {
			b.put(0, body)
			settle(40 * time.Second)
		}
		count := s.count()
		close(release)
		require.Equal(t, 4, count, "the queue goes on")
		require.Contains(t, w.successor(c, o), "hangs")
	})
}

func TestALoopDoesNotPassAMessageThatItCouldNotSendBack(t *testing.T) {
	inEachMode(t, func(t *testing.T, w *world, b *fake, o consumer.Options) {
		b.retryable()
		b.tell(noWayBack(remoting.SystemError, remoting.SystemError))
		b.put(0, "bad")
		b.put(0, "good")
		c := w.consume(o)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var got []string
		for m, err := range c.Messages(ctx) {
			if err != nil {
				continue
			}
			got = append(got, string(m.Body))
			if len(got) == 1 {
				err := c.SendBack(ctx, m, 0)
				require.Equal(t, o.Broadcast, err == nil, err)
			}
		}
		require.Equal(t, []string{"bad", "good", "bad"}, got)
		require.Empty(t, w.successor(c, o))
	})
}

// The broker holds a pull with the old tag, and would pass over the message.
func TestAPullerDoesNotFilterByItsFormerExpression(t *testing.T) {
	inWorld(t, []string{"a"}, func(t *testing.T, w *world) {
		w.fill("T", "m", 1)
		q := consumer.Queue{Topic: "T", BrokerName: "a", QueueID: 1}
		p := w.puller(consumer.PullOptions{})
		require.NoError(t, p.Assign(t.Context(), "paid", q))
		settle(time.Second)
		require.NoError(t, p.Assign(t.Context(), "sent", q))
		w.send("a", "T", 1, "sent", "wanted")
		settle(time.Minute)
		require.Equal(t, []string{"wanted"}, polled(t, p))
	})
}
