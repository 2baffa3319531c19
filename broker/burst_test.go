package broker_test

import (
	"bytes"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/message"
)

// together writes requests at once on a new connection, and returns their responses in the order of the requests.
func (w *world) together(requests ...*remoting.Command) []*remoting.Command {
	w.t.Helper()
	nc, err := w.pipe.Dial(w.t.Context(), "broker")
	require.NoError(w.t, err)
	return pipeline(w.t, nc, requests)
}

// pipeline is together for a given connection, which it closes.
func pipeline(t testing.TB, nc net.Conn, requests []*remoting.Command) []*remoting.Command {
	t.Helper()
	defer nc.Close()
	var frames []byte
	var err error
	for i, req := range requests {
		req.Opaque = int32(i)
		frames, err = remoting.AppendFrame(frames, req)
		require.NoError(t, err)
	}
	go func() { _, _ = nc.Write(frames) }() // a failure shows in the responses
	in, responses := remoting.NewFrameReader(nc, 0), make([]*remoting.Command, len(requests))
	for range requests {
		resp, err := in.Next()
		require.NoError(t, err)
		responses[resp.Opaque] = resp
	}
	return responses
}

func TestSendsOfOneReadAreAnsweredAsIfEachCameAlone(t *testing.T) {
	const id = "UNIQ_KEY\x01u\x02"
	sends := []outgoing{
		{topic: "T", body: "a", properties: id + "WAIT\x01true"},
		{topic: "Other", queue: 2, body: "b", properties: id},
		{topic: "T", queue: 9, body: "no such queue"},
		{topic: "T", body: strings.Repeat("too large ", 60)},
		{topic: "bad name", body: "x"},
		{topic: "T", body: "c", properties: id + "zero\x01\x00"},
		{topic: "T", queue: 1, body: "d", properties: id, sysFlag: message.FlagCompressed},
		{topic: "T", body: "delayed", properties: id + "DELAY\x0118"},
		{topic: "T", body: "timed", properties: id + inAMinute + "WAIT\x01true"},
		{topic: "T", queue: 3, body: "loose", properties: id + "WAIT\x01false"},
	}
	for _, line := range []string{"3.1", "4.9", "5.3"} {
		for _, policy := range []rocketstore.SyncPolicy{rocketstore.SyncInterval, rocketstore.SyncGroup} {
			var seen [2][]string
			for i := range seen {
				o := small(line)
				o.Store.FS, o.Store.Sync, o.Store.MaxMessageSize = faultfs.AsDisk(o.Store.FS), policy, 500
				inWorld(t, o, func(t *testing.T, w *world) {
					var requests, responses []*remoting.Command
					for n, m := range sends {
						requests = append(requests, m.request([]int32{remoting.SendMessageV2, remoting.SendMessage}[n%2]))
					}
					if i == 0 {
						responses = w.together(requests...)
					}
					for _, req := range requests[len(responses):] {
						responses = append(responses, w.together(req)...)
					}
					for _, resp := range responses {
						seen[i] = append(seen[i], fmt.Sprint(resp.Code, resp.Remark, resp.Fields.Get("queueId"), resp.Fields.Get("queueOffset"), len(resp.Fields)))
					}
					p := w.peer()
					for _, q := range []pulling{{topic: "T"}, {topic: "T", queue: 1}, {topic: "T", queue: 3}, {topic: "Other", queue: 2}} {
						for _, m := range records(t, p.pull(q)) {
							m.Properties = m.Properties.Delete(message.PropertyCRC32) // it covers the record's place
							seen[i] = append(seen[i], fmt.Sprintf("%+v", *m))
						}
					}
					stats := w.broker.Stats()
					seen[i] = append(seen[i], fmt.Sprint(stats.Sent, stats.SendsRefused))
				})
			}
			require.Len(t, seen[0], len(sends)+5+1)
			require.Equal(t, seen[1], seen[0], "%s, sync policy %v", line, policy)
		}
	}
}

func TestSendsOfOneReadAreStoredUnderOneLock(t *testing.T) {
	var clock atomic.Int64
	o := small("4.9")
	o.Store.Now = func() int64 { return 1_800_000_000_000 + clock.Add(1) } // each append reads another time
	inWorld(t, o, func(t *testing.T, w *world) {
		var requests []*remoting.Command
		for i := range 8 {
			requests = append(requests, outgoing{topic: "T", queue: int32(i % 4), body: strconv.Itoa(i)}.request(remoting.SendMessageV2))
		}
		times := map[int64]bool{}
		for i, resp := range w.together(requests...) {
			require.Equal(t, remoting.Success, resp.Code, resp.Remark)
			for r, err := range w.broker.Store().Messages("T", int32(i%4), int64(i/4)) {
				require.NoError(t, err)
				require.Equal(t, strconv.Itoa(i), string(r.Body))
				require.Equal(t, message.OffsetID(r.StoreHost, r.PhysicalOffset), resp.Fields.Get("msgId"))
				times[r.StoreTimestamp] = true
				break
			}
		}
		require.Len(t, times, 1)
	})
}

func TestTheMessagesOfABatchKeepTheirOwnIDs(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		m := outgoing{topic: "T", properties: "WAIT\x01true", body: string(batchBody("a", "UNIQ_KEY\x01A", "b", "UNIQ_KEY\x01B\x02", "c", "", "d", ""))}
		resp := p.send(m.request(remoting.SendBatchMessage))
		require.Equal(t, remoting.Success, resp.Code, resp.Remark)
		var keys, ids []string
		for r, err := range w.broker.Store().Messages("T", 0, 0) {
			require.NoError(t, err)
			keys, ids = append(keys, r.Message().Property(message.PropertyUniqueKey)), append(ids, message.OffsetID(r.StoreHost, r.PhysicalOffset))
		}
		require.Equal(t, []string{"A", "B"}, keys[:2])
		require.Len(t, keys[2], 32)
		require.NotEqual(t, keys[2], keys[3])
		require.Equal(t, strings.Join(ids, ","), resp.Fields.Get("msgId"))
	})
}

// The memory of a request serves later ones, whose sizes differ.
func TestLongSendsKeepTheirBodies(t *testing.T) {
	o := small("4.9")
	o.Store.FS, o.Store.Sync = faultfs.AsDisk(o.Store.FS), rocketstore.SyncGroup
	inWorld(t, o, func(t *testing.T, w *world) {
		var want, got []string
		for range 3 {
			var requests []*remoting.Command
			for _, size := range []int{9000, 4097, 8192, 8193, 40_000, 65_536, 70_000, 5000, 33_000} {
				body := strings.Repeat(string(rune('A'+len(want))), size)
				want = append(want, body)
				requests = append(requests, outgoing{topic: "T", body: string(batchBody(body, ""))}.request(remoting.SendBatchMessage))
			}
			w.together(requests...)
		}
		for r, err := range w.broker.Store().Messages("T", 0, 0) {
			require.NoError(t, err)
			got = append(got, string(r.Body))
		}
		require.Equal(t, want, got)
	})
}

func TestSmallSendsDoNotOvertakeALargeOne(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		var requests []*remoting.Command
		for i := range 40 {
			requests = append(requests, outgoing{topic: "T", body: strings.Repeat("x", []int{33_000, 1, 1, 100_000, 1}[i%5])}.request(remoting.SendMessageV2))
		}
		for i, resp := range w.together(requests...) {
			require.Equal(t, strconv.Itoa(i), resp.Fields.Get("queueOffset"))
		}
	})
}

func TestTimedSendsOfOneReadArriveAtTheirTimeUnlessRecalled(t *testing.T) {
	for _, line := range []string{"3.1", "4.9", "5.3"} {
		o := small(line)
		o.Store.FS, o.Store.Sync = faultfs.AsDisk(o.Store.FS), rocketstore.SyncGroup
		inWorld(t, o, func(t *testing.T, w *world) {
			var requests []*remoting.Command
			for _, m := range []outgoing{
				{body: "timed", properties: inAMinute},
				{body: "recalled", properties: inAMinute},
				{body: "refused", properties: "TIMER_DELAY_SEC\x01soon"},
				{body: "delayed", properties: "DELAY\x013"},
				{body: "plain"},
			} {
				m.topic = "T"
				requests = append(requests, m.request(remoting.SendMessageV2))
			}
			var codes []int32
			responses := w.together(requests...)
			for _, resp := range responses {
				codes = append(codes, resp.Code)
			}
			require.Equal(t, []int32{remoting.Success, remoting.Success, remoting.MessageIllegal, remoting.Success, remoting.Success}, codes)
			w.peer().call(remoting.Success, remoting.RecallMessage, "topic", "T", "recallHandle", responses[1].Fields.Get("recallHandle"))
			require.Equal(t, []string{"plain"}, w.bodiesAfter(time.Second, "T"), line)
			w.stop()
			w.start()
			require.Equal(t, []string{"plain", "delayed"}, w.bodiesAfter(50*time.Second, "T"), line)
			require.Equal(t, []string{"plain", "delayed", "timed"}, w.bodiesAfter(time.Minute, "T"), line)
		})
	}
}

// mixedRequests returns ends of new transactions among sends of each kind, and the codes of their answers.
func mixedRequests(p *peer) (requests []*remoting.Command, codes []int32) {
	first, atFirst := p.prepare("committed", "")
	second, atSecond := p.prepare("rolled back", "")
	add := func(code int32, req *remoting.Command) { requests, codes = append(requests, req), append(codes, code) }
	send := func(m outgoing) *remoting.Command { return m.request(remoting.SendMessageV2) }
	add(remoting.Success, send(outgoing{topic: "T", body: "a"}))
	add(remoting.Success, endOf(first, atFirst, 8))
	add(remoting.Success, send(outgoing{topic: "T", body: "open", properties: preparedProperties}))
	add(remoting.Success, outgoing{topic: "T", body: string(batchBody("b", "")) + string(batchBody("c", ""))}.request(remoting.SendBatchMessage))
	add(remoting.MessageIllegal, outgoing{topic: "T", body: "no batch"}.request(remoting.SendBatchMessage))
	add(remoting.SystemError, endOf(second+1, atSecond, 8))
	add(remoting.Success, send(outgoing{topic: "T", body: "d"}))
	add(remoting.Success, endOf(second, atSecond, 12))
	add(remoting.Success, endOf(first, atFirst, 8))
	return requests, codes
}

func codesOf(responses []*remoting.Command) (codes []int32) {
	for _, resp := range responses {
		codes = append(codes, resp.Code)
	}
	return codes
}

func countOpenTransactions(w *world) (n int) {
	for _, err := range w.broker.Store().OpenTransactions(w.t.Context()) {
		require.NoError(w.t, err)
		n++
	}
	return n
}

// onTroubledDisk runs f for a broker whose log calls trouble before each sync.
func onTroubledDisk(t *testing.T, line string, trouble func() error, f func(t *testing.T, w *world)) {
	o := small(line)
	o.Store.Sync, o.Store.SyncTimeout = rocketstore.SyncGroup, 50*time.Millisecond
	o.Store.FlushEvery = time.Hour // the simulated clock would stand still while a flush waits for a hung sync
	o.Store.FS = faultfs.On(o.Store.FS, faultfs.Sync, func(c faultfs.Call) error {
		if strings.Contains(c.Name, "commitlog") {
			if err := trouble(); err != nil {
				return err
			}
		}
		return c.Do()
	})
	inWorld(t, o, f)
}

func TestEndsAndSendsOfOneReadKeepTheirOwnResults(t *testing.T) {
	for _, line := range []string{"3.1", "4.9", "5.3"} {
		onTroubledDisk(t, line, func() error { return nil }, func(t *testing.T, w *world) {
			p := w.peer()
			requests, codes := mixedRequests(p)
			require.Equal(t, codes, codesOf(w.together(requests...)), line)
			require.Equal(t, []string{"a", "b", "c", "d"}, bodies(t, p.pull(pulling{topic: "T"})))
			require.Equal(t, []string{"committed"}, bodies(t, p.pull(pulling{topic: "T", queue: 1})))
			require.Equal(t, 1, countOpenTransactions(w))
		})
	}
}

func TestAnUnknownOutcomeInOneReadGetsNoAnswerAndTakesNone(t *testing.T) {
	onTroubledDisk(t, "4.9", func() error { return nil }, func(t *testing.T, w *world) {
		number, offset := w.peer().prepare("open", "")
		var frames []byte
		for i, req := range []*remoting.Command{endOf(number, offset, 0), outgoing{topic: "T", body: "a"}.request(remoting.SendMessageV2)} {
			req.Opaque = int32(i)
			frames, _ = remoting.AppendFrame(frames, req)
		}
		nc, err := w.pipe.Dial(t.Context(), "broker")
		require.NoError(t, err)
		defer nc.Close()
		_, err = nc.Write(frames)
		require.NoError(t, err)
		resp, err := remoting.NewFrameReader(nc, 0).Next()
		require.NoError(t, err)
		require.Equal(t, []any{int32(1), "0"}, []any{resp.Opaque, resp.Fields.Get("queueOffset")})
		require.Equal(t, 1, countOpenTransactions(w))
	})
}

func TestNoRequestOfOneReadSucceedsBeforeItsSync(t *testing.T) {
	for _, line := range []string{"3.1", "4.9"} {
		var device faultfs.Gate
		onTroubledDisk(t, line, func() error { device.Wait(); return nil }, func(t *testing.T, w *world) {
			requests, _ := mixedRequests(w.peer())
			device.Shut()
			defer device.Open()
			began := time.Now()
			const late, again = remoting.FlushDiskTimeout, remoting.ServiceNotAvailable
			want := []int32{late, again, late, late, remoting.MessageIllegal, remoting.SystemError, late, again, again}
			require.Equal(t, want, codesOf(w.together(requests...)), line)
			require.Less(t, time.Since(began), 100*time.Millisecond, "one timeout on the simulated clock")
			require.Zero(t, w.peer().countOf("T"))
		})
	}
}

func TestAPreparedSendOfOneReadIsNotListedBeforeItsSync(t *testing.T) {
	var device faultfs.Gate
	onTroubledDisk(t, "4.9", func() error { device.Wait(); return nil }, func(t *testing.T, w *world) {
		w.peer().prepare("durable", "")
		device.Shut()
		defer device.Open()
		prepared := outgoing{topic: "T", body: "x", properties: preparedProperties}
		w.together(prepared.request(remoting.SendMessageV2), prepared.request(remoting.SendMessageV2))
		require.Equal(t, 1, countOpenTransactions(w))
		device.Open()
		time.Sleep(time.Second)
		require.Equal(t, 3, countOpenTransactions(w))
	})
}

func TestAFailedSyncFailsEachRequestOfOneRead(t *testing.T) {
	var broken atomic.Bool
	trouble := func() error {
		if broken.Load() {
			return syscall.EIO
		}
		return nil
	}
	onTroubledDisk(t, "4.9", trouble, func(t *testing.T, w *world) {
		requests, _ := mixedRequests(w.peer())
		broken.Store(true)
		codes := codesOf(w.together(requests...))
		require.NotContains(t, codes, remoting.Success)
		require.NotContains(t, codes, remoting.FlushDiskTimeout)
		w.stopped = true
		require.ErrorIs(t, w.broker.Shutdown(t.Context()), syscall.EIO)
	})
}

func TestRequestsOfOneReadWaitWithoutAGoroutineEach(t *testing.T) {
	const n = 24
	for name, prepare := range map[string]func(p *peer) *remoting.Command{
		"prepared sends": func(*peer) *remoting.Command {
			return outgoing{topic: "T", body: "x", properties: preparedProperties}.request(remoting.SendMessageV2)
		},
		"batches": func(*peer) *remoting.Command {
			return outgoing{topic: "T", body: string(batchBody("x", ""))}.request(remoting.SendBatchMessage)
		},
		"ends": func(p *peer) *remoting.Command {
			number, offset := p.prepare("x", "")
			return endOf(number, offset, 8)
		},
		"acknowledgements": func(p *peer) *remoting.Command {
			p.puts("T", "x")
			return popRequest(remoting.AckMessage, p.pop("maxMsgNums=1", "invisibleTime=600000")[0].receipt()...)
		},
	} {
		var device faultfs.Gate
		onTroubledDisk(t, "5.3", func() error { device.Wait(); return nil }, func(t *testing.T, w *world) {
			p := w.peer()
			p.puts("T", "first")
			var requests []*remoting.Command
			for range n {
				requests = append(requests, prepare(p))
			}
			time.Sleep(2 * time.Second) // the log learns of the popped messages
			device.Shut()
			defer device.Open()
			answered := make(chan []int32, 1)
			go func() { answered <- codesOf(w.together(requests...)) }()
			synctest.Wait()
			require.Empty(t, answered, name)
			stacks := make([]byte, 1<<20)
			require.Less(t, bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("remoting.(*task).run")), n/4, name)
			device.Open()
			require.Equal(t, slices.Repeat([]int32{remoting.Success}, n), <-answered, name)
		})
	}
}

func TestAcknowledgementsOfOneReadKeepTheirOwnResults(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a", "b", "c")
		ours, theirs := p.pop(), p.pop("consumerGroup=Other")
		ack := func(m popped, fields ...string) *remoting.Command {
			return popRequest(remoting.AckMessage, append(m.receipt(), fields...)...)
		}
		responses := w.together(ack(ours[0]), ack(ours[1], "offset=99"), ack(ours[0]), ack(ours[1], "extraInfo=x"), ack(ours[2]),
			ack(theirs[1], "consumerGroup=Other"), ack(theirs[2], "consumerGroup=Other"))
		want := []int32{remoting.Success, remoting.NoMessage, remoting.Success, remoting.SystemError, remoting.Success, remoting.Success, remoting.Success}
		require.Equal(t, want, codesOf(responses))
		time.Sleep(time.Minute)
		for group, left := range map[string]string{"CG": "b", "Other": "a"} {
			again := p.pop("consumerGroup=" + group)
			require.Len(t, again, 1)
			require.Equal(t, left, string(again[0].Body))
		}
	})
}

// BenchmarkBursts is a request on a connection that does not wait for responses, with the default options.
func BenchmarkBursts(b *testing.B) {
	prepared := outgoing{topic: "T", body: strings.Repeat("x", 128), properties: preparedProperties}.request(remoting.SendMessageV2)
	send := func(b *testing.B, addr string, requests []*remoting.Command) []*remoting.Command {
		nc, err := net.Dial("tcp", addr)
		require.NoError(b, err)
		responses := pipeline(b, nc, requests)
		require.Equal(b, slices.Repeat([]int32{remoting.Success}, len(requests)), codesOf(responses))
		return responses
	}
	b.Run("prepared", func(b *testing.B) {
		addr := startInMode(b, "sync")
		b.ResetTimer()
		send(b, addr, slices.Repeat([]*remoting.Command{prepared}, b.N))
	})
	b.Run("end and prepared", func(b *testing.B) {
		addr := startInMode(b, "sync")
		var requests []*remoting.Command
		for _, resp := range send(b, addr, slices.Repeat([]*remoting.Command{prepared}, b.N)) {
			_, offset, err := message.ParseOffsetID(resp.Fields.Get("msgId"))
			require.NoError(b, err)
			requests = append(requests, endOf(resp.Fields.Reader().Int64("queueOffset"), offset, 8), prepared)
		}
		b.ResetTimer()
		send(b, addr, requests)
	})
}
