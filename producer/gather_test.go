package producer_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// jam is a producer whose broker has one queue, handles requests in order, and answers only on release.
type jam struct {
	*producer.Producer
	t      *testing.T
	w      *world
	broker *fakeBroker
	before int // the requests of the preparation

	mu      sync.Mutex
	gate    chan struct{}
	refuse  func(req *remoting.Command) *remoting.Command // may be nil, and may return nil
	results map[string]outcome                            // by body
}

// inJam runs f once a batch is unanswered, so that all further sends wait.
func inJam(t *testing.T, o producer.Options, f func(t *testing.T, j *jam)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		j := newJam(t, o, func(req *remoting.Command) *remoting.Command { return req.Reply(remoting.Success) })
		j.block()
		f(t, j)
	})
}

func newJam(t *testing.T, o producer.Options, heartbeat func(*remoting.Command) *remoting.Command) *jam {
	t.Helper()
	j := &jam{t: t, w: newWorld(t), gate: make(chan struct{}), results: map[string]outcome{}}
	j.broker = &fakeBroker{name: "a", addr: "10.0.0.1:10911"}
	in := make(chan func(), 1<<16)
	go func() {
		for answer := range in {
			answer()
		}
	}()
	t.Cleanup(func() { close(in) })
	j.w.net.ServeInOrder(j.broker.addr, func(ctx context.Context, c *remoting.Conn, req *remoting.Command) *remoting.Command {
		if !isSend(req.Code) {
			return heartbeat(req)
		}
		j.mu.Lock()
		gate, refuse := j.gate, j.refuse
		j.mu.Unlock()
		j.broker.record(c, req)
		in <- func() {
			select {
			case <-gate:
			case <-ctx.Done():
				return
			}
			var resp *remoting.Command
			if refuse != nil {
				resp = refuse(req)
			}
			if resp == nil {
				resp = j.broker.ok(req, remoting.Success)
			}
			_ = c.Respond(ctx, req, resp) // the test may have closed the connection
		}
		return nil
	})
	j.w.topic("T", 1, j.broker)
	j.Producer = j.w.start(o)
	j.release()
	_, err := j.Send(t.Context(), msg("T", "first"))
	require.NoError(t, err)
	j.shut()
	return j
}

// shut holds back the answers to later requests.
func (j *jam) shut() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.gate = make(chan struct{})
}

// block sends until a batch is under way.
func (j *jam) block() {
	for i := 0; len(j.broker.got(remoting.SendBatchMessage)) == 0; i++ { // rarely, the fillers leave one by one
		require.Less(j.t, i, 100, "no batch leaves")
		j.release()
		j.shut()
		for range 20 {
			require.NoError(j.t, j.Async(context.Background(), msg("T", "filler"), nil))
		}
		synctest.Wait()
	}
	j.before = len(j.broker.got())
}

func (j *jam) async(ctx context.Context, m *message.Message) {
	body := string(m.Body)
	require.NoError(j.t, j.Async(ctx, m, func(r producer.Result, err error) {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.results[body] = outcome{r, err}
	}))
}

func (j *jam) send(bodies ...string) {
	for _, body := range bodies {
		j.async(context.Background(), msg("T", body))
	}
}

func (j *jam) refuses(f func(req *remoting.Command) *remoting.Command) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.refuse = f
}

// ended returns the number of outcomes so far.
func (j *jam) ended() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.results)
}

func (j *jam) release() {
	close(j.gate)
	synctest.Wait()
}

// requests returns the bodies in each later request, without the fillers. Those of a batch are joined by +.
func (j *jam) requests() (list []string) {
	for _, req := range j.broker.got()[j.before:] {
		var bodies []string
		for _, item := range itemsOf(req) {
			if string(item.Body) != "filler" {
				bodies = append(bodies, string(item.Body[:min(len(item.Body), 8)]))
			}
		}
		if bodies != nil {
			list = append(list, strings.Join(bodies, "+"))
		}
	}
	return list
}

func with(t *testing.T, body string, properties ...string) *message.Message {
	t.Helper()
	m := msg("T", body)
	var err error
	m.Properties, err = message.NewProperties(properties...)
	require.NoError(t, err)
	return m
}

// countingHook records the results that hooks see, by message id.
type countingHook struct{ before, after sync.Map }

func (h *countingHook) BeforeSend(c *producer.SendContext) error {
	h.before.Store(c.MessageID, string(c.Body))
	return nil
}

func (h *countingHook) AfterSend(c *producer.SendContext) error {
	h.after.Store(c.MessageID, *c.Result)
	return nil
}

func TestWaitingSendsShareARequestAndKeepTheirOwnResults(t *testing.T) {
	hook := new(countingHook)
	inJam(t, producer.Options{Hooks: []producer.SendHook{hook}}, func(t *testing.T, j *jam) {
		began, m := time.Now(), with(t, "a", "TAGS", "red")
		m.Flag = 9
		j.async(t.Context(), m)
		m.Body[0] = '?' // the lane has a copy
		j.send("b")
		waited := make(chan outcome, 1)
		go func() { into(waited)(j.Send(t.Context(), msg("T", "c"))) }()
		synctest.Wait()
		require.Empty(t, j.requests())
		j.release()
		require.Equal(t, []string{"a+b+c"}, j.requests())
		require.Zero(t, time.Since(began), "no timer")
		require.Equal(t, map[string]string{"WAIT": "true"}, properties(j.broker.got()[j.before]), "an id there would replace all others")

		j.results["c"] = <-waited
		for body, o := range j.results {
			require.NoError(t, o.err)
			stored := j.broker.log[o.result.QueueOffset-1]
			require.Equal(t, body, string(stored.Body))
			require.Equal(t, body == "a", stored.Flag == 9 && strings.Contains(stored.Properties, "red"))
			require.True(t, strings.HasSuffix(stored.Properties, "UNIQ_KEY\x01"+o.result.MessageID+"\x02"))
			_, at, err := message.ParseOffsetID(o.result.OffsetID)
			require.NoError(t, err)
			require.Equal(t, o.result.QueueOffset*100, at)
			seen, _ := hook.before.Load(o.result.MessageID)
			require.Equal(t, body, seen)
			seen, _ = hook.after.Load(o.result.MessageID)
			require.Equal(t, o.result, seen)
		}
		s := j.Stats()
		require.EqualValues(t, len(j.broker.log), s.Messages)
		require.Equal(t, s.Sent, s.Tries)
	})
}

func TestSomeMessagesTravelAloneAndKeepTheirPlace(t *testing.T) {
	for name, m := range map[string]*message.Message{
		"compressed":    msg("T", strings.Repeat("x", 5000)),
		"delayed":       with(t, "x", "DELAY", "1"),
		"timed":         with(t, "x", "TIMER_DELAY_SEC", "5"),
		"prepared":      with(t, "x", "TRAN_MSG", "true"),
		"light queues":  with(t, "x", "INNER_MULTI_DISPATCH", "%LMQ%a"),
		"a deletion":    with(t, "", "KEYS", "k"),
		"an odd WAIT":   with(t, "x", "WAIT", "yes"),
		"long property": with(t, "x", "long", strings.Repeat("v", 30_000)),
	} {
		t.Run(name, func(t *testing.T) {
			inJam(t, producer.Options{}, func(t *testing.T, j *jam) {
				j.send("a")
				j.async(t.Context(), m)
				j.send("b", "c")
				j.release()
				got := j.requests()
				require.Len(t, got, 3)
				require.Equal(t, []string{"a", "b+c"}, []string{got[0], got[2]})
				require.NoError(t, j.results[string(m.Body)].err)
			})
		})
	}
}

func TestABatchHasOneWaitAndOneKeptBornTime(t *testing.T) {
	inJam(t, producer.Options{KeepBorn: true}, func(t *testing.T, j *jam) {
		for i, body := range []string{"a", "b", "c", "d", "e", "f"} {
			m := with(t, body, "WAIT", strconv.FormatBool(i < 2))
			m.BornTimestamp = int64(1 + i/4)
			j.async(t.Context(), m)
		}
		j.release()
		require.Equal(t, []string{"a", "b", "c", "d", "e+f"}, j.requests(), "small batches would each cost a round trip")
		var headers []string
		for _, req := range j.broker.got()[len(j.broker.got())-5:] {
			headers = append(headers, properties(req)["WAIT"]+req.Fields.Get("g"))
		}
		require.Equal(t, []string{"true1", "true1", "false1", "false1", "false2"}, headers)
	})
}

func TestABacklogLeavesInFullBatches(t *testing.T) {
	inJam(t, producer.Options{MaxMessageSize: 40_000}, func(t *testing.T, j *jam) {
		j.send("a")
		j.async(t.Context(), with(t, "alone", "DELAY", "1"))
		for i := range 30 {
			j.send(fmt.Sprintf("%03500d", i))
		}
		j.release()
		var sizes []int
		for _, bodies := range j.requests()[2:] {
			sizes = append(sizes, 1+strings.Count(bodies, "+"))
		}
		require.Equal(t, []int{11, 11, 8}, sizes)
	})
}

func TestAOnewaySendDoesNotOvertakeWaitingSends(t *testing.T) {
	inJam(t, producer.Options{}, func(t *testing.T, j *jam) {
		j.send("a")
		sent := make(chan error, 1)
		go func() { sent <- j.Oneway(t.Context(), msg("T", "oneway")) }()
		synctest.Wait()
		j.release()
		require.NoError(t, <-sent)
		require.Equal(t, []string{"a", "oneway"}, j.requests())
	})
}

func refuseBad(req *remoting.Command) *remoting.Command {
	for _, item := range itemsOf(req) {
		if strings.HasPrefix(string(item.Body), "bad") {
			return req.Refuse(remoting.MessageIllegal, "a bad one")
		}
	}
	return nil
}

func TestOneBadMessageFailsAlone(t *testing.T) {
	inJam(t, producer.Options{}, func(t *testing.T, j *jam) {
		j.refuses(func(req *remoting.Command) *remoting.Command {
			resp := refuseBad(req)
			if resp != nil && req.Code == remoting.SendBatchMessage {
				j.send("c") // it must wait for those that go again
			}
			return resp
		})
		j.send("a", "bad", "b")
		j.release()
		require.Equal(t, []string{"a+bad+b", "a", "bad", "b", "c"}, j.requests())
		for body, o := range j.results {
			failed, _ := errors.AsType[*producer.SendError](o.err)
			require.Equal(t, body == "bad", failed != nil, body)
			if failed != nil {
				require.Equal(t, 1, failed.Tries)
				require.False(t, failed.MayBeStored)
			}
		}
	})
}

func TestABatchThatMayBeStoredIsNotSentAgain(t *testing.T) {
	inJam(t, producer.Options{}, func(t *testing.T, j *jam) {
		j.refuses(func(req *remoting.Command) *remoting.Command {
			return req.Refuse(remoting.ServiceNotAvailable, "deposed; %s", remoting.UnknownOutcome)
		})
		j.send("a", "b")
		j.release()
		require.Equal(t, []string{"a+b"}, j.requests())
		for _, body := range []string{"a", "b"} {
			failed, _ := errors.AsType[*producer.SendError](j.results[body].err)
			require.True(t, failed.MayBeStored)
		}
	})
}

func TestAWaitingSendEndsWithItsOwnContext(t *testing.T) {
	inJam(t, producer.Options{SendTimeout: time.Minute, TryTimeout: 30 * time.Second}, func(t *testing.T, j *jam) {
		cancelled, cancel := context.WithCancel(t.Context())
		brief, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		j.async(cancelled, msg("T", "gone"))
		j.send("a")
		j.async(brief, msg("T", "late"))
		j.send("b")
		cancel()
		time.Sleep(time.Second)
		synctest.Wait()
		for body, want := range map[string]error{"gone": context.Canceled, "late": producer.ErrTimeout} {
			require.ErrorIs(t, j.results[body].err, want)
			failed, _ := errors.AsType[*producer.SendError](j.results[body].err)
			require.False(t, failed.MayBeStored)
		}
		j.release()
		require.Equal(t, []string{"a+b"}, j.requests())
	})
}

func TestASharedContextEndsAllItsUnfinishedSends(t *testing.T) {
	inJam(t, producer.Options{}, func(t *testing.T, j *jam) {
		shared, cancel := context.WithCancel(t.Context())
		j.async(shared, msg("T", "early"))
		j.release() // the context has no sends for a while
		j.shut()
		j.block()
		j.async(shared, msg("T", "first"))
		j.send("other")
		for i := range 50 {
			j.async(context.WithValue(shared, outcome{}, i), msg("T", strconv.Itoa(i)))
		}
		cancel()
		synctest.Wait()
		require.Equal(t, 52, j.ended())
		j.release()
		for body, o := range j.results {
			if body == "early" || body == "other" {
				require.NoError(t, o.err, body)
			} else {
				require.ErrorIs(t, o.err, context.Canceled, body)
			}
		}
	})
}

func TestSendsThatShareAContextMayFinishInAnyOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &jam{t: t, w: newWorld(t), broker: &fakeBroker{name: "a", addr: "10.0.0.1:10911"}, results: map[string]outcome{}}
		j.w.net.ServeInOrder(j.broker.addr, func(ctx context.Context, c *remoting.Conn, req *remoting.Command) *remoting.Command {
			if !isSend(req.Code) {
				return req.Reply(remoting.Success)
			}
			delay, err := time.ParseDuration(string(req.Body))
			require.NoError(t, err)
			time.AfterFunc(delay, func() { _ = c.Respond(ctx, req, j.broker.ok(req, remoting.Success)) }) // the connection may be closed
			return nil
		})
		j.w.topic("T", 1, j.broker)
		j.Producer = j.w.start(producer.Options{NoGathering: true, SendTimeout: time.Hour})
		shared, cancel := context.WithCancel(t.Context())
		delays := []string{"3s", "20s", "1s", "2s", "21s", "5s", "22s", "4s"}
		for _, delay := range delays {
			j.async(shared, msg("T", delay))
			synctest.Wait()
		}
		time.Sleep(10 * time.Second)
		cancel()
		synctest.Wait()
		require.Equal(t, len(delays), j.ended())
		for delay, o := range j.results {
			require.Equal(t, len(delay) == len("20s"), errors.Is(o.err, context.Canceled), delay)
		}
	})
}

func TestEachSendOfASilentBatchEndsAtItsOwnTime(t *testing.T) {
	inJam(t, producer.Options{AsyncRetries: -1}, func(t *testing.T, j *jam) {
		time.Sleep(time.Second)
		j.send("a")
		time.Sleep(time.Second)
		j.send("b")
		first := j.gate
		j.shut()
		close(first)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		require.Equal(t, []string{"a+b"}, j.requests())
		require.Equal(t, 1, j.ended())
		time.Sleep(time.Second)
		synctest.Wait()
		for _, body := range []string{"a", "b"} {
			failed, _ := errors.AsType[*producer.SendError](j.results[body].err)
			require.ErrorIs(t, failed, producer.ErrTimeout)
			require.Equal(t, 3*time.Second, failed.Elapsed)
			require.True(t, failed.MayBeStored)
		}
	})
}

func TestShutdownEndsWaitingSends(t *testing.T) {
	inJam(t, producer.Options{SendTimeout: time.Hour}, func(t *testing.T, j *jam) {
		j.send("a", "b")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, j.Shutdown(ctx), context.DeadlineExceeded)
		synctest.Wait()
		require.Empty(t, j.requests())
		require.ErrorIs(t, j.results["a"].err, producer.ErrClosed)
		require.ErrorIs(t, j.results["b"].err, producer.ErrClosed)
	})
}

func TestOnlyBrokersThatKeepABatchsMessagesApartGetOne(t *testing.T) {
	for name, tt := range map[string]struct {
		o               producer.Options
		version         int32
		namesID, marked bool
		want            bool
	}{
		"4.9":               {version: remoting.Version497, want: true},
		"5.3":               {version: remoting.Version533, namesID: true, want: true},
		"ours":              {version: remoting.Version497, namesID: true, marked: true, want: true},
		"our first release": {version: remoting.Version497, namesID: true},
		"3.2":               {version: remoting.Version326},
		"3.1":               {version: remoting.Version314},
		"dialect 3.1":       {version: remoting.Version497, o: producer.Options{Dialect: dialect.V31()}},
		"turned off":        {version: remoting.Version497, o: producer.Options{NoGathering: true}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newJam(t, tt.o, func(req *remoting.Command) *remoting.Command {
					resp := req.Reply(remoting.Success)
					resp.Version = tt.version
					if tt.marked {
						resp.Fields.Set(remoting.FieldKeepsIDs, "true")
					}
					return resp
				})
				j.refuses(func(req *remoting.Command) *remoting.Command {
					resp := j.broker.ok(req, remoting.Success)
					if tt.namesID && req.Code != remoting.SendBatchMessage {
						resp.Fields.Set("transactionId", properties(req)["UNIQ_KEY"])
					}
					return resp
				})
				j.send("second")
				j.release()
				j.shut()
				for i := range 100 {
					j.send(strconv.Itoa(i))
				}
				j.release()
				require.Equal(t, tt.want, len(j.broker.got(remoting.SendBatchMessage)) > 0)
				if tt.version == remoting.Version533 {
					o := j.results["99"]
					require.Equal(t, o.result.MessageID, o.result.TransactionID)
				}
			})
		})
	}
}

// RocketMQ 5 would acknowledge such a batch for a compacted topic, and never serve it.
func TestMessagesWithoutAKeyTravelAloneOnceOneIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJam(t, producer.Options{}, func(req *remoting.Command) *remoting.Command { return req.Reply(remoting.Success) })
		j.refuses(func(req *remoting.Command) *remoting.Command {
			if req.Code != remoting.SendBatchMessage && properties(req)["KEYS"] == "" {
				return req.Refuse(remoting.MessageIllegal, "Required message key is missing")
			}
			return nil
		})
		j.send("0")
		j.release()
		for i := range 200 {
			j.async(t.Context(), with(t, "keyed", "KEYS", "k"))
			j.send(strconv.Itoa(i))
		}
		synctest.Wait()
		for body, o := range j.results {
			require.Equal(t, body == "keyed", o.err == nil, body)
		}
	})
}

func TestAQueueKeepsTheOrderOfTheCallsWhateverIsRefused(t *testing.T) {
	for seed := range uint64(10) {
		inJam(t, producer.Options{CompressFrom: 100}, func(t *testing.T, j *jam) {
			rng, limit := rand.New(rand.NewPCG(seed, 1)), 1<<(10+seed)
			j.refuses(func(req *remoting.Command) *remoting.Command {
				if len(req.Body) > limit {
					return req.Refuse(remoting.MessageIllegal, "too large")
				}
				return refuseBad(req)
			})
			j.release()
			var good []string
			for i := range 600 {
				body := fmt.Sprintf("%04d", i)
				switch rng.IntN(60) {
				case 0:
					body = "bad" + body
				case 1, 2:
					body += strings.Repeat(".", 200)
				case 3:
					time.Sleep(time.Duration(rng.IntN(1500)) * time.Millisecond)
				}
				j.send(body)
				if !strings.HasPrefix(body, "bad") {
					good = append(good, body)
				}
			}
			synctest.Wait()
			require.Equal(t, 600, j.ended())
			var offsets []int64
			for _, body := range good {
				require.NoError(t, j.results[body].err, "seed %d", seed)
				offsets = append(offsets, j.results[body].result.QueueOffset)
			}
			require.True(t, slices.IsSorted(offsets), "seed %d", seed)
			require.EqualValues(t, len(good)-1, offsets[len(offsets)-1]-offsets[0], "each is stored once")
		})
	}
}
