package broker_test

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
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
