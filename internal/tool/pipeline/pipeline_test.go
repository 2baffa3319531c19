package pipeline_test

import (
	"context"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/mqtest"
	"github.com/rocketstore/rocketstore/internal/tool/pipeline"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// scene is a sender and a broker with one queue. The broker stores its requests in order.
type scene struct {
	t       *testing.T
	network *mqtest.Net
	sender  *pipeline.Sender
	ours    bool
	remarks []string

	mu       sync.Mutex
	stored   []string
	refusals map[string]int // how often the broker still refuses a body
	conn     net.Conn       // to the broker
}

func inScene(t *testing.T, ours bool, test func(*testing.T, *scene)) {
	synctest.Test(t, func(t *testing.T) {
		s := &scene{t: t, network: mqtest.New(t), ours: ours, refusals: map[string]int{}}
		s.network.ServeNames("names:1").Set("T", 1, "b", "b:1")
		s.network.ServeInOrder("b:1", s.handle)
		p, err := producer.New(&producer.Options{
			Group: "g", NameServers: []string{"names:1"}, ClientOptions: producer.ClientOptions{Dial: s.dial}, NoGathering: true,
		})
		require.NoError(t, err)
		require.NoError(t, p.Start(t.Context()))
		defer func() { require.NoError(t, p.Shutdown(t.Context())) }()
		s.sender = &pipeline.Sender{Producer: p, Pace: context.Context.Err, Repeats: func(text string) { s.remarks = append(s.remarks, text) }}
		test(t, s)
	})
}

func (s *scene) dial(ctx context.Context, addr string) (net.Conn, error) {
	time.Sleep(time.Millisecond) // sends that do not wait for the connection pile up meanwhile
	conn, err := s.network.Dial(ctx, addr)
	s.mu.Lock()
	defer s.mu.Unlock()
	if addr == "b:1" {
		s.conn = conn
	}
	return conn, err
}

func (s *scene) handle(_ context.Context, _ *remoting.Conn, req *remoting.Command) *remoting.Command {
	if req.Code != remoting.SendMessageV2 {
		resp := req.Reply(remoting.Success)
		if s.ours {
			resp.Fields.Set(remoting.FieldKeepsIDs, "true")
		}
		return resp
	}
	time.Sleep(time.Microsecond) // until the sender has started all that it may
	s.mu.Lock()
	defer s.mu.Unlock()
	body := strings.TrimSpace(string(req.Body))
	if s.refusals[body] > 0 {
		s.refusals[body]--
		return req.Refuse(remoting.MessageIllegal, "refused")
	}
	s.stored = append(s.stored, body)
	return req.Reply(remoting.Success, remoting.String("msgId", strings.Repeat("0", 32)), remoting.Int("queueId", 0), remoting.Int("queueOffset", 0))
}

// log returns the stored bodies.
func (s *scene) log() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.stored, " ")
}

func numbered(n int) (list []*message.Message) {
	for i := range n {
		list = append(list, &message.Message{Topic: "T", Body: []byte(strconv.Itoa(i + 1))})
	}
	return list
}

// send returns the bodies that were reported as stored.
func (s *scene) send(list []*message.Message, keepGoing bool) (string, error) {
	var sent []string
	err := s.sender.Send(s.t.Context(), list, func(i int, o *pipeline.Outcome) error {
		if o.Err == nil {
			sent = append(sent, string(list[i].Body))
		}
		if keepGoing {
			return nil
		}
		return o.Err
	})
	return strings.Join(sent, " "), err
}

func TestOnlyOurBrokerGetsManyMessagesAtOnce(t *testing.T) {
	for ours, want := range map[bool]int64{true: 98, false: 0} {
		inScene(t, ours, func(t *testing.T, s *scene) {
			var earlier int64 // in flight when the last message starts
			s.sender.Pace = func(context.Context) error {
				earlier = s.sender.Producer.Stats().InFlight
				return nil
			}
			sent, err := s.send(numbered(100), false)
			require.NoError(t, err)
			require.Equal(t, sent, s.log())
			require.InDelta(t, want, earlier, 1)
		})
	}
}

func TestMessagesThatOvertookAFailedOneFollowItAgain(t *testing.T) {
	inScene(t, true, func(t *testing.T, s *scene) {
		s.refusals["3"] = 1
		sent, err := s.send(numbered(5), false)
		require.NoError(t, err)
		require.Equal(t, "1 2 3 4 5", sent)
		require.Equal(t, "1 2 4 5 3 4 5", s.log())
		require.Equal(t, []string{"messages that were in flight when a send failed, and may be stored twice: 2"}, s.remarks)
	})
}

func TestASkippedMessageRepeatsNoOthers(t *testing.T) {
	inScene(t, true, func(t *testing.T, s *scene) {
		s.refusals["3"] = 2
		sent, err := s.send(numbered(5), true)
		require.NoError(t, err)
		require.Equal(t, "1 2 4 5", sent)
		require.Equal(t, sent, s.log())
		require.Empty(t, s.remarks)
	})
}

func TestNothingOvertakesAnUnusualMessage(t *testing.T) {
	for _, change := range []func(*message.Message){
		func(m *message.Message) { m.Body = append(m.Body, strings.Repeat(" ", 2000)...) },
		func(m *message.Message) { m.Properties = "KEYS\x01k\x02" },
		func(m *message.Message) { m.QueueID = 1 },
	} {
		inScene(t, true, func(t *testing.T, s *scene) {
			list := numbered(5)
			change(list[2])
			s.refusals["3"] = 2
			sent, err := s.send(list, false)
			require.ErrorContains(t, err, "refused")
			require.Equal(t, "1 2", sent)
			require.Equal(t, sent, s.log())
		})
	}
}

func TestANewConnectionKeepsTheOrder(t *testing.T) {
	inScene(t, true, func(t *testing.T, s *scene) {
		list, started := numbered(100), 0
		s.sender.Pace = func(context.Context) error {
			started++
			if started == 2 { // the window is chosen, and nothing is in flight
				require.NoError(t, s.conn.Close())
				synctest.Wait()
			}
			return nil
		}
		sent, err := s.send(list, false)
		require.NoError(t, err)
		require.Equal(t, sent, s.log())
	})
}

func TestAStopReportsAllThatWasStarted(t *testing.T) {
	inScene(t, true, func(t *testing.T, s *scene) {
		started := 0
		s.sender.Pace = func(context.Context) error {
			started++
			if started > 4 {
				return context.Canceled
			}
			return nil
		}
		sent, err := s.send(numbered(9), false)
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, "1 2 3 4", sent)
		require.Equal(t, sent, s.log())
	})
}
