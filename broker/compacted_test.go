package broker_test

import (
	"crypto/md5"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

const compaction = "+cleanup.policy=COMPACTION"

func compacting(dialect string) broker.Options {
	o := small(dialect)
	o.Store.SegmentSize = 4096
	return o
}

func creation(topic, attributes string) *remoting.Command {
	return remoting.NewRequest(remoting.CreateTopic, append(topicFields(topic, 2, 2, 6), remoting.String("attributes", attributes))...)
}

func (p *peer) expect(code int32, req *remoting.Command) string {
	p.w.t.Helper()
	resp := p.send(req)
	require.Equal(p.w.t, code, resp.Code, resp.Remark)
	return resp.Remark
}

// keyed sends to topic T. The body is also the unique key.
func keyed(queue int32, key, body string) *remoting.Command {
	properties := message.Properties("KEYS\x01" + key + "\x02UNIQ_KEY\x01id" + body + "\x02")
	return outgoing{topic: "T", queue: queue, body: body, properties: properties}.request(remoting.SendMessageV2)
}

// expireAll deletes all messages so far from the commit log.
func (p *peer) expireAll() {
	p.puts("Filler", strings.Repeat("x", 3000), strings.Repeat("x", 3000))
	_, err := p.w.broker.Store().Expire(p.w.t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(p.w.t, err)
}

func (p *peer) recordAt(topic string, queue int32, offset int64) commitlog.Record {
	r, err := commitlog.Decode(p.pull(pulling{topic: topic, queue: queue, offset: offset}).Body)
	require.NoError(p.w.t, err)
	return r
}

func TestACompactedTopicIsServedAsByTheRealBroker(t *testing.T) {
	o, want := takeover(t, "compaction", golden.Unpack(t, golden.Compacted))
	inWorld(t, o, func(t *testing.T, w *world) {
		p, served := w.peer(), 0
		for _, pulls := range want.Pulls {
			q := want.Queues[slices.IndexFunc(want.Queues, func(q realQueue) bool { return q.Topic == pulls.Topic && q.QueueID == pulls.QueueID })]
			offset := func(code int32, time int64) int64 {
				return p.ask(code, remoting.String("topic", q.Topic), remoting.Int("queueId", int64(q.QueueID)), remoting.Int("timestamp", time)).Fields.Reader().Int64("offset")
			}
			require.EqualValues(t, pulls.Entries[0][4], offset(remoting.GetMinOffset, 0), "RocketMQ gives this minimum only in pulls")
			require.Equal(t, q.MaxOffset, offset(remoting.GetMaxOffset, 0))
			for at, e := range pulls.Entries {
				resp := p.pull(pulling{topic: q.Topic, queue: q.QueueID, offset: int64(at)})
				require.Equal(t, fmt.Sprintln(e[1], e[4], e[5]), fmt.Sprintln(resp.Code, resp.Fields.Get("minOffset"), resp.Fields.Get("maxOffset")), e)
				next, i := e[3], slices.IndexFunc(q.Messages, func(m []any) bool { return m[0] == e[7] })
				for b := resp.Body; len(b) > 0; i, served = i+1, served+1 {
					r, err := commitlog.Decode(b)
					require.NoError(t, err)
					require.Equal(t, fmt.Sprintln(q.Messages[i][:5]...), fmt.Sprintf("%d %d %d %d %x\n", r.QueueOffset, r.PhysicalOffset, r.Size, len(r.Body), md5.Sum(r.Body)))
					if r.QueueOffset == int64(at) {
						require.Equal(t, r.StoreTimestamp, p.recordAt(q.Topic, q.QueueID, offset(remoting.SearchOffsetByTimestamp, r.StoreTimestamp)).StoreTimestamp)
					}
					next, b = r.QueueOffset+1, b[r.Size:]
				}
				require.Equal(t, fmt.Sprint(next), resp.Fields.Get("nextBeginOffset"), e)
			}
		}
		require.Greater(t, served, 74)
	})
}

func TestTheLifeOfACompactedTopic(t *testing.T) {
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		inWorld(t, compacting(dialect), func(t *testing.T, w *world) {
			p := w.peer()
			batch := func(parts ...string) *remoting.Command {
				return outgoing{topic: "T", body: string(batchBody(parts...))}.request(remoting.SendBatchMessage)
			}
			p.expect(remoting.Success, creation("T", compaction))
			saved, err := compactlog.Topics(w.opts.Store.FS)
			require.NoError(t, err)
			require.Equal(t, []string{"T"}, saved)
			for _, req := range []*remoting.Command{keyed(0, " ", "x"), batch("x", "KEYS\x01x", "y", "")} {
				require.Equal(t, "Required message key is missing", p.expect(remoting.MessageIllegal, req))
			}
			for _, req := range []*remoting.Command{keyed(0, "a", "1"), keyed(0, "b", "2"), keyed(0, "a", ""), batch("", "KEYS\x01b", "3", "KEYS\x01c")} {
				p.expect(remoting.Success, req)
			}
			require.NoError(t, w.broker.Store().Compact(t.Context(), "T"))
			require.Equal(t, "0", p.offsetInT(remoting.QueryConsumerOffset), "a round does not make a young topic old")
			p.expireAll()
			w.stop()
			w.start()
			p = w.peer()
			require.Equal(t, []string{"3"}, bodies(t, p.pull(pulling{topic: "T"})))

			held := make(chan *remoting.Command)
			go func() { held <- p.pull(pulling{topic: "T", offset: 5, flags: 6, wait: time.Minute}) }()
			synctest.Wait()
			p.expect(remoting.Success, keyed(0, "d", "4"))
			require.Equal(t, []string{"4"}, bodies(t, <-held))

			for _, policy := range []string{compaction, ""} {
				p.expect(remoting.Success, deletionOfT())
				left, _ := w.opts.Store.FS.ReadDir(compactlog.LogRoot)
				require.Empty(t, left)
				p.expect(remoting.Success, creation("T", policy))
				p.expect(remoting.Success, keyed(0, policy, "new"))
				first := p.ask(remoting.GetMinOffset, queueFields("T", 0)...).Fields.Reader().Int64("offset")
				require.Equal(t, []string{"new"}, bodies(t, p.pull(pulling{topic: "T", offset: first})))
			}
		})
	}
}

func TestTheCleanupPolicyOfATopicCannotChange(t *testing.T) {
	inWorld(t, compacting("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("Plain", "x")
		_, err := w.broker.Store().Put(t.Context(), &message.Message{Topic: "Unlisted"})
		require.NoError(t, err)
		for _, topic := range []string{"Plain", "Unlisted", "%RETRY%G"} {
			p.expect(remoting.SystemError, creation(topic, compaction))
		}
		require.ErrorContains(t, w.broker.Store().SetCompacted("Plain"), "want a key")
		require.NoError(t, w.broker.Store().SetCompacted("T"))
		for _, change := range []string{"+cleanup.policy=DELETE", "-cleanup.policy", compaction + ",-cleanup.policy", "+cleanup.policy=?"} {
			p.expect(remoting.SystemError, creation("T", change))
		}
		p.expect(remoting.Success, creation("T", compaction))
		p.expect(remoting.Success, creation("T", ""))
		require.Equal(t, []string{"T"}, (*assembly.Store)(w.broker.Store()).Compactor().Topics())
		w.stop()
		_, err = w.opts.SetProperties("enableCompaction=false")
		require.NoError(t, err)
		_, err = broker.New(t.Context(), &w.opts)
		require.ErrorContains(t, err, "enableCompaction=false would lose the old messages of T")
	})
}

func TestATopicStaysCompactedWhenItsTableIsLost(t *testing.T) {
	for _, lost := range [][]string{{"topics.json"}, {"topics.json", "topics.json.bak"}} {
		inWorld(t, compacting("5.3"), func(t *testing.T, w *world) {
			p := w.peer()
			p.puts("Filler", "x")
			p.expect(remoting.Success, creation("T", compaction))
			p.expect(remoting.Success, keyed(1, "k", "v"))
			p.expireAll()
			w.stop()
			for _, name := range lost {
				require.NoError(t, w.opts.Store.FS.Remove("config/"+name))
			}
			for range 2 {
				w.start()
				p = w.peer()
				require.Equal(t, []string{"v"}, bodies(t, p.pull(pulling{topic: "T", queue: 1})))
				require.Contains(t, p.call(remoting.Success, remoting.GetTopicConfig, "topic", "T"), `"writeQueueNums":2`)
				p.call(remoting.Success, remoting.GetTopicConfig, "topic", "Filler")
				w.stop()
			}
		})
	}
}

func TestATopicForWhichAMessageWithoutAKeyWaitsIsNotCreatedCompacted(t *testing.T) {
	inWorld(t, compacting("5.3"), func(t *testing.T, w *world) {
		store, m := w.broker.Store(), &message.Message{Topic: "T", Body: []byte("x")}
		m.SetDeliverAt(time.Now().Add(time.Hour))
		timer, err := store.Put(t.Context(), m)
		require.NoError(t, err)
		p := w.peer()
		require.Contains(t, p.expect(remoting.SystemError, creation("T", compaction)), "a timer waits for topic T")
		require.NoError(t, store.CancelTimer(t.Context(), timer.PhysicalOffset))
		p.expect(remoting.Success, creation("T", compaction))
	})
}

func TestTheNextLeaderKeepsACompactedTopic(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	g := startMemberSet(t)
	for _, m := range g.members {
		g.await(func() bool { return m.Status().Voter })
	}
	g.askLeader(creation("T", compaction))
	g.askLeader(keyed(0, "k", "v"))
	g.askLeader(deletionOfT())
	g.put("T") // without a key
	g.askLeader(deletionOfT())
	leader, _ := g.askLeader(creation("T", compaction))
	g.kill(leader)
	leader, _ = g.askLeader(keyed(0, "k", "v"))
	g.await(func() bool {
		resp, err := g.call(leader, with(remoting.GetTopicConfig, "topic", "T"))
		return err == nil && strings.Contains(string(resp.Body), compactlog.PolicyCompaction)
	})
}
