package consumer_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// refusing makes a broker refuse requests with one of the codes.
func (f *fake) refusing(codes ...int32) {
	f.tell(func(req *remoting.Command) *remoting.Command {
		if slices.Contains(codes, req.Code) {
			return req.Refuse(remoting.SystemError, "not now")
		}
		return nil
	})
}

// FromLast means the end at Start, even if the queue is acquired much later or the broker's clock is wrong.
func TestWhatIsSentAfterStartComesHoweverLateTheQueueIsTaken(t *testing.T) {
	for name, change := range map[string]func(o *consumer.Options){
		"clustering": func(*consumer.Options) {},
		"orderly":    func(o *consumer.Options) { o.Orderly = true },
	} {
		t.Run(name, func(t *testing.T) {
			inFake(t, 2, func(t *testing.T, w *world, b *fake) {
				b.first = []int64{100, 0} // the beginning is deleted
				b.put(0, "old")
				b.put(1, "old")
				b.refusing(remoting.GetConsumerListByGroup)
				s := &seen{}
				o := w.options("one", s, "T")
				o.From = consumer.FromLast
				change(&o)
				w.consume(o)
				b.put(0, "new0")
				b.put(1, "new1")
				settle(time.Minute)
				require.Zero(t, s.count())
				b.refusing()
				settle(time.Minute)
				require.ElementsMatch(t, []string{"new0", "new1"}, s.bodies())
			})
		})
	}
}

// If the broker is unreachable at Start, its store times decide which messages are new.
func TestWhatIsSentAfterStartComesFromABrokerThatDidNotAnswerThen(t *testing.T) {
	inFake(t, 1, func(t *testing.T, w *world, b *fake) {
		b.put(0, "old")
		time.Sleep(time.Second)
		b.refusing(remoting.QueryConsumerOffset, remoting.GetMaxOffset)
		s := &seen{}
		o := w.options("one", s, "T")
		o.From = consumer.FromLast
		w.consume(o)
		b.put(0, "new")
		settle(time.Minute)
		b.refusing()
		settle(time.Minute)
		require.Equal(t, []string{"new"}, s.bodies())
	})
}

func TestABroadcastConsumerGetsWhatIsSentToABrokerThatIsAdded(t *testing.T) {
	dir := t.TempDir()
	inWorld(t, []string{"a", "b"}, func(t *testing.T, w *world) {
		w.fill("T", "old", 16)
		w.stop("b")
		time.Sleep(time.Minute)
		s := &seen{}
		o := w.options("one", s, "T")
		o.Broadcast, o.OffsetDir, o.From = true, dir, consumer.FromLast
		w.consume(o)
		settle(time.Minute)
		w.start("b")
		w.send("b", "T", 1, "", "new")
		w.send("b", "T", 2, "", "new too")
		settle(2 * time.Minute)
		require.ElementsMatch(t, []string{"new", "new too"}, s.bodies())
	})
}

func TestATopicThatIsMadeAfterTheStartIsReadFromItsBeginning(t *testing.T) {
	dir := t.TempDir()
	inWorld(t, []string{"a"}, func(t *testing.T, w *world) {
		s := &seen{}
		o := w.options("one", s, "T")
		o.Broadcast, o.OffsetDir, o.From = true, dir, consumer.FromLast
		c := w.consume(o)
		time.Sleep(time.Second)
		want := w.fill("T", "m", 8)
		require.NoError(t, c.Subscribe(t.Context(), "U", "*"))
		time.Sleep(time.Second)
		want = append(want, w.fill("U", "u", 8)...)
		settle(time.Minute)
		require.ElementsMatch(t, want, s.bodies())
	})
}

// A queue that is assigned later starts at its end at the topic's first assignment.
func TestAPullerBeginsALaterQueueWhereItWasWhenTheTopicWasAssigned(t *testing.T) {
	inFake(t, 2, func(t *testing.T, w *world, b *fake) {
		b.put(0, "old")
		b.put(1, "old")
		p, err := consumer.StartPull(t.Context(), &consumer.PullOptions{
			NameServers: []string{nameServer}, ClientOptions: consumer.ClientOptions{Dial: w.net.Dial}, Group: "PULL", Fresh: true,
			From: consumer.FromLast,
		})
		require.NoError(t, err)
		defer func() { require.NoError(t, p.Close(context.Background())) }()
		one, two := consumer.Queue{Topic: "T", BrokerName: "fake"}, consumer.Queue{Topic: "T", BrokerName: "fake", QueueID: 1}
		require.NoError(t, p.Assign(t.Context(), "*", one))
		b.put(0, "m0")
		b.put(1, "m1")
		require.NoError(t, p.Assign(t.Context(), "*", one, two))
		require.ElementsMatch(t, []string{"m0", "m1"}, polled(t, p))
	})
}

// Retries that were sent back before this member acquired the retry queue must still be delivered.
func TestARetryQueueIsReadFromItsBeginningWhereverTheGroupBegins(t *testing.T) {
	inFake(t, 1, func(t *testing.T, w *world, b *fake) {
		names := w.net.ServeNames("ns2:9876")
		names.Set("%RETRY%CG", 1, "fake", b.addr)
		b.put(0, "again", func(m *message.Message) { m.Topic = "%RETRY%CG" })
		s := &seen{}
		o := w.options("one", s, "T")
		o.NameServers, o.From = []string{"ns2:9876"}, consumer.FromTime
		o.Since = time.Now().Add(time.Hour)
		w.consume(o)
		settle(time.Minute)
		require.Equal(t, []string{"again"}, s.bodies())
	})
}

// A broker refuses pulls from an unannounced member, which costs a second.
func TestABrokerIsToldOfABroadcastConsumerBeforeTheFirstPull(t *testing.T) {
	inFake(t, 1, func(t *testing.T, w *world, b *fake) {
		o := w.options("one", &seen{}, "T")
		o.Broadcast, o.OffsetDir, o.From = true, t.TempDir(), consumer.FromLast
		w.consume(o)
		settle(0)
		require.NotEqual(t, "0", b.requests(remoting.PullMessage)[0].Fields.Get("subVersion"))
	})
}
