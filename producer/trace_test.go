package producer_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/format/traces"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/trace"
)

// traced returns the trace messages that a broker received, and their contexts.
func traced(t testing.TB, b *fakeBroker, topic string) (reqs []*remoting.Command, list []trace.Record) {
	t.Helper()
	for _, req := range b.got() {
		if req.Fields.Get("b") != topic {
			continue
		}
		reqs = append(reqs, req)
		body, err := client.Decompress(req.Body, flagsOf(t, req), 1<<20)
		require.NoError(t, err)
		for c, err := range trace.Decode(body) {
			require.NoError(t, err)
			list = append(list, c)
		}
	}
	return reqs, list
}

func flagsOf(t testing.TB, req *remoting.Command) message.SysFlag {
	t.Helper()
	f := req.Fields.Reader()
	flags := f.Int32("f")
	require.NoError(t, f.Err())
	return message.SysFlag(flags)
}

// tracedWorld has one broker with the topics T and the default trace topic.
func tracedWorld(t *testing.T) (*world, *fakeBroker) {
	w := newWorld(t)
	a := w.broker("a")
	w.topic("T", 2, a)
	w.topic(trace.Topic, 1, a)
	return w, a
}

func TestATracedSendLeavesARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := tracedWorld(t)
		p := w.start(producer.Options{Trace: true, TraceTopic: "  ", ClientOptions: producer.ClientOptions{NameServers: []string{"ns:9876"}}})
		m := msg("T", "body")
		require.NoError(t, m.SetTag("A"))
		require.NoError(t, m.SetKeys("k1", "k2"))
		r, err := p.Send(t.Context(), m)
		require.NoError(t, err)
		began := time.Now().UnixMilli()
		time.Sleep(600 * time.Millisecond)
		reqs, list := traced(t, a, trace.Topic)
		require.Len(t, reqs, 1)
		require.Equal(t, []trace.Record{{
			Kind: trace.Pub, Time: began, Region: "DefaultRegion", Group: "PG", Success: true,
			Topic: "T", MessageID: r.MessageID, OffsetID: r.OffsetID, Tags: "A", Keys: "k1 k2", StoreHost: a.addr, BodyLength: 4,
		}}, list)
		require.ElementsMatch(t, []string{r.MessageID, "k1", "k2"}, strings.Fields(properties(reqs[0])["KEYS"]))
		require.Regexp(t, `^_INNER_TRACE_PRODUCER-PG-PRODUCE-\d+$`, reqs[0].Fields.Get("a"))
		found := false
		for _, beat := range a.got(remoting.Heartbeat) {
			found = found || strings.Contains(string(beat.Body), `@PID_CLIENT_INNER_TRACE_PRODUCER_ns:9876"`)
		}
		require.True(t, found)
		time.Sleep(time.Minute)
		reqs, _ = traced(t, a, trace.Topic) // trace messages are not traced
		require.Len(t, reqs, 1)
		require.NoError(t, p.Shutdown(t.Context()))
	})
}

func TestWithoutTraceNothingOfItIsThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := tracedWorld(t)
		p := w.start(producer.Options{})
		_, err := p.Send(t.Context(), msg("T", "x"))
		require.NoError(t, err)
		time.Sleep(time.Minute)
		reqs, _ := traced(t, a, trace.Topic)
		require.Empty(t, reqs)
		for _, beat := range a.got(remoting.Heartbeat) {
			require.NotContains(t, string(beat.Body), "TRACE")
		}
	})
}

func (d *double) Start(context.Context) error    { d.starts++; return d.fail }
func (d *double) Shutdown(context.Context) error { d.ends++; return nil }
func (d *double) Append(records ...trace.Record) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = append(d.list, records...)
	return true
}

// double is a fake dispatcher.
type double struct {
	mu           sync.Mutex
	list         []trace.Record
	starts, ends int
	fail         error
}

func TestACustomTopicAndTheCredentialsReachTheTracesOwnProducer(t *testing.T) {
	for name, o := range map[string]producer.Options{
		"group":                    {},
		"trace":                    {Trace: true},
		"trace and topic":          {Trace: true, TraceTopic: "mine"},
		"trace and topic and keys": {Trace: true, TraceTopic: "mine", ClientOptions: producer.ClientOptions{Credentials: &network.Credentials{AccessKey: "x"}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, a := tracedWorld(t)
			w.topic("mine", 1, a)
			p := w.start(o)
			_, err := p.Send(t.Context(), msg("T", "x"))
			require.NoError(t, err)
			require.NoError(t, p.Shutdown(t.Context()))
			standard, _ := traced(t, a, trace.Topic)
			custom, _ := traced(t, a, "mine")
			switch {
			case !o.Trace:
				require.Empty(t, standard, name)
				require.Empty(t, custom, name)
			case o.TraceTopic == "":
				require.Len(t, standard, 1, name)
			default:
				require.Empty(t, standard, name)
				require.Len(t, custom, 1, name)
				if o.ClientOptions.Credentials != nil {
					require.Equal(t, "x", custom[0].Fields.Get("AccessKey"))
				}
			}
		})
	}
}

func TestWhatIsNotTraced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := tracedWorld(t)
		w.topic(trace.Topic+"2", 1, a)
		d := &double{}
		p := w.start(producer.Options{Trace: true, Dispatcher: d})
		require.Equal(t, 1, d.starts)
		_, err := p.Send(t.Context(), msg(trace.Topic+"2", "x"))
		require.NoError(t, err)
		require.NoError(t, p.Oneway(t.Context(), msg("T", "x")))
		a.refuses(remoting.MessageIllegal)
		_, err = p.Send(t.Context(), msg("T", "x"))
		require.Error(t, err)
		for _, on := range []string{"false", "False", ""} {
			a.answers(func(req *remoting.Command) *remoting.Command {
				if !isSend(req.Code) {
					return nil
				}
				resp := a.ok(req, remoting.Success)
				resp.Fields.Delete("MSG_REGION")
				resp.Fields.Set("TRACE_ON", on)
				return resp
			})
			_, err = p.Send(t.Context(), msg("T", "x"))
			require.NoError(t, err)
		}
		require.Len(t, d.list, 2)
		for _, c := range d.list {
			require.Equal(t, "DefaultRegion", c.Region)
		}
		require.NoError(t, p.Shutdown(t.Context()))
		require.Equal(t, 1, d.ends)
	})
}

func TestTheRecordsFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := tracedWorld(t)
		d := &double{}
		p := w.start(producer.Options{Trace: true, Dispatcher: d, TraceErrors: true, Listener: byArg{}})
		last := func() trace.Record { return d.list[len(d.list)-1] }
		long := strings.Repeat("x", 5000)
		_, err := p.Send(t.Context(), msg("T", long))
		require.NoError(t, err)
		require.Less(t, last().BodyLength, 1000) // as it was sent
		_, err = p.Send(t.Context(), msg("T", long[:100]))
		require.NoError(t, err)
		require.Equal(t, 100, last().BodyLength)
		delayed := msg("T", "x")
		delayed.SetDelayLevel(1)
		_, err = p.Send(t.Context(), delayed)
		require.NoError(t, err)
		require.Equal(t, traces.Delay, last().Type)
		a.answers(func(req *remoting.Command) *remoting.Command {
			if !isSend(req.Code) {
				return nil
			}
			time.Sleep(31 * time.Millisecond)
			return a.ok(req, remoting.SlaveNotAvailable)
		})
		r, err := p.SendBatch(t.Context(), []*message.Message{msg("T", "1"), msg("T", "2")})
		require.ErrorIs(t, err, producer.ErrUnconfirmed)
		c := last()
		require.Equal(t, r.MessageID, c.MessageID)
		require.Contains(t, c.MessageID, ",")
		require.EqualValues(t, 31, c.Cost)
		require.False(t, c.Success)
		a.refuses(remoting.MessageIllegal)
		_, err = p.Send(t.Context(), msg("T", "x"))
		require.Error(t, err)
		require.False(t, last().Success)
		a.answers(nil)
		_, err = p.SendInTransaction(t.Context(), msg("T", "x"), func() producer.TransactionState {
			require.Equal(t, traces.Half, last().Type)
			return producer.Commit
		})
		require.NoError(t, err)
		end := last()
		require.Equal(t, trace.EndTransaction, end.Kind)
		require.Equal(t, traces.Commit, end.Type)
		require.Equal(t, "COMMIT_MESSAGE", end.State)
		require.Equal(t, "DefaultRegion", end.Region)
	})
}

func TestATraceThatCannotBeSetUpLeavesTheProducer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := tracedWorld(t)
		var log strings.Builder
		logger := slog.New(slog.NewTextHandler(&log, nil))
		d := &double{fail: errors.New("cannot start")}
		p := w.start(producer.Options{Trace: true, Dispatcher: d, Logger: logger})
		_, err := p.Send(t.Context(), msg("T", "x"))
		require.NoError(t, err)
		require.Equal(t, 1, strings.Count(log.String(), "cannot start"))
		require.Len(t, a.got(), 1)
		_, err = producer.NewDispatcher(&producer.Options{Group: "PG"})
		require.ErrorIs(t, err, producer.ErrOptions)
	})
}

// linger is how long a dispatcher waits for further records.
const linger = 500 * time.Millisecond

// dispatcher creates the dispatcher for a trace topic.
func (w *world) dispatcher(topic string) *producer.Dispatcher {
	w.t.Helper()
	d, err := producer.NewDispatcher(&producer.Options{
		Group: "PG", NameServers: []string{"ns:9876"}, ClientOptions: producer.ClientOptions{Dial: w.net.Dial}, TraceTopic: topic,
	})
	require.NoError(w.t, err)
	w.t.Cleanup(func() { require.NoError(w.t, d.Shutdown(context.Background())) })
	return d.(*producer.Dispatcher)
}

func traceOf(topic, id string) trace.Record {
	return trace.Record{Kind: trace.Pub, Topic: topic, MessageID: id}
}

func TestRecordsAreGatheredBySizeCountTopicAndTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := tracedWorld(t)
		d := w.dispatcher("")
		require.True(t, d.Append(traceOf("T", "early"))) // before the start: kept
		require.NoError(t, d.Start(t.Context()))
		require.NoError(t, d.Start(t.Context()))
		time.Sleep(499 * time.Millisecond)
		require.Empty(t, a.got())
		time.Sleep(10 * time.Millisecond)
		require.Len(t, a.got(), 1)
		for range 250 {
			require.True(t, d.Append(traceOf("T", "x")))
		}
		synctest.Wait()
		require.Len(t, a.got(), 3) // two full hundreds leave at once
		time.Sleep(linger + time.Millisecond)
		require.Len(t, a.got(), 4)
		require.True(t, d.Append(traceOf("T", "x")))
		require.True(t, d.Append(traceOf("U", "x")))
		time.Sleep(linger + time.Millisecond)
		require.Len(t, a.got(), 6) // one for each topic
		big := strings.Repeat("k", 50_000)
		for range 5 {
			require.True(t, d.Append(traceOf("T", big)))
		}
		require.True(t, d.Append(traceOf("T", strings.Repeat("k", 118_000)))) // larger than a trace message
		time.Sleep(linger + time.Millisecond)
		reqs, list := traced(t, a, trace.Topic)
		for _, req := range reqs {
			body, err := client.Decompress(req.Body, flagsOf(t, req), 1<<20)
			require.NoError(t, err)
			require.LessOrEqual(t, len(body), 118_000)
		}
		require.Len(t, list, 1+250+2)
		require.EqualValues(t, 6, d.Discarded()) // the keys of the five do not fit a record's properties
		require.NoError(t, d.Shutdown(t.Context()))
		require.NoError(t, d.Shutdown(t.Context()))
		require.False(t, d.Append(traceOf("T", "x")))
		require.EqualValues(t, 7, d.Discarded())
		require.ErrorIs(t, d.Start(t.Context()), producer.ErrClosed)
	})
}

func TestAFullQueueDiscardsAtOnceAndCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := tracedWorld(t)
		d := w.dispatcher("") // not started, so the queue fills
		began := time.Now()
		for range 1024 {
			require.True(t, d.Append(traceOf("T", "x")))
		}
		for range 10 {
			require.False(t, d.Append(traceOf("T", "x")))
		}
		require.Zero(t, time.Since(began))
		require.EqualValues(t, 10, d.Discarded())
	})
}

func TestASilentBrokerHoldsUpNoTraceMessageAndAShutdownOnlyFiveSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := tracedWorld(t)
		hold := make(chan struct{})
		a.answers(func(req *remoting.Command) *remoting.Command {
			if isSend(req.Code) {
				<-hold
			}
			return nil
		})
		d := w.dispatcher("")
		require.NoError(t, d.Start(t.Context()))
		for i := range 100 { // each topic has its own trace message
			require.True(t, d.Append(traceOf(fmt.Sprint("T", i), "x")))
		}
		began := time.Now()
		require.NoError(t, d.Shutdown(t.Context()))
		require.Equal(t, 5*time.Second, time.Since(began))
		require.EqualValues(t, 100, d.Discarded())
		close(hold)
		synctest.Wait()
		_, list := traced(t, a, trace.Topic)
		require.Len(t, list, 100)

		w.net.Kill("ns:9876")
		w.net.Silence("ns:9876", true)
		lost := w.dispatcher("unknown")
		require.NoError(t, lost.Start(t.Context()))
		require.True(t, lost.Append(traceOf("T", "x")))
		time.Sleep(time.Minute)
		require.EqualValues(t, 1, lost.Discarded())
		require.NoError(t, lost.Shutdown(t.Context()))
	})
}

func TestTracingUnderManySendersLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := tracedWorld(t)
		p := w.start(producer.Options{Trace: true})
		var all sync.WaitGroup
		for range 64 {
			all.Go(func() {
				for range 5 {
					if _, err := p.Send(t.Context(), msg("T", "x")); err != nil {
						t.Error(err)
					}
					done := make(chan outcome, 1)
					if err := p.Async(t.Context(), msg("T", "x"), into(done)); err != nil {
						t.Error(err)
					}
					<-done
				}
			})
		}
		all.Wait()
		require.NoError(t, p.Shutdown(t.Context()))
		_, list := traced(t, a, trace.Topic)
		require.EqualValues(t, 640, int64(len(list))+p.Stats().TraceDiscarded)
		require.Zero(t, p.Stats().TraceDiscarded)
	})
}
