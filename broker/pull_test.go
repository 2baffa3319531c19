package broker_test

import (
	"context"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

const (
	mayWait    = 2
	subscribes = 4
)

func TestPullsAreAnsweredAsTheOriginalDoes(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a", "b", "c")
		for _, tt := range []struct {
			name  string
			q     pulling
			code  int32
			next  int64
			count int
		}{
			{"found", pulling{topic: "T"}, remoting.Success, 3, 3},
			{"some", pulling{topic: "T", count: 2}, remoting.Success, 2, 2},
			{"from the middle", pulling{topic: "T", offset: 1}, remoting.Success, 3, 2},
			{"nothing new", pulling{topic: "T", offset: 3}, remoting.PullNotFound, 3, 0},
			{"beyond the end", pulling{topic: "T", offset: 9}, remoting.PullOffsetMoved, 3, 0},
			{"before the start", pulling{topic: "T", offset: -1}, remoting.PullOffsetMoved, 0, 0},
			{"all filtered", pulling{topic: "T", tags: "x || y"}, remoting.PullRetryImmediately, 3, 0},
			{"empty queue", pulling{topic: "T", queue: 1}, remoting.PullNotFound, 0, 0},
			{"empty queue, another offset", pulling{topic: "T", queue: 1, offset: 5}, remoting.PullOffsetMoved, 0, 0},
		} {
			resp := p.pull(tt.q)
			require.Equal(t, tt.code, resp.Code, tt.name)
			require.Equal(t, strconv.FormatInt(tt.next, 10), resp.Fields.Get("nextBeginOffset"), tt.name)
			require.Len(t, records(t, resp), tt.count, tt.name)
			for _, field := range []string{"suggestWhichBrokerId", "minOffset", "maxOffset"} {
				require.NotEmpty(t, resp.Fields.Get(field), tt.name)
			}
		}
		require.Equal(t, "FOUND", p.pull(pulling{topic: "T"}).Remark)
		require.Equal(t, "3", p.pull(pulling{topic: "T"}).Fields.Get("maxOffset"))
	})
}

func TestPullsAreChecked(t *testing.T) {
	o := small("4.9")
	o.NoAutoGroups = true
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a")
		const known = "TOOLS_CONSUMER"
		p.beat(heartbeat("c", known, "BROADCASTING", 10, "T", "*"))
		for _, tt := range []struct {
			name string
			q    pulling
			code int32
		}{
			{"unknown group", pulling{group: "Nobody", topic: "T"}, remoting.SubscriptionGroupNotExist},
			{"unknown topic", pulling{group: known, topic: "N"}, remoting.TopicNotExist},
			{"unknown queue", pulling{group: known, topic: "T", queue: 4}, remoting.SystemError},
			{"group that is not connected", pulling{group: "SELF_TEST_C_GROUP", topic: "T", flags: mayWait}, remoting.SubscriptionNotExist},
			{"topic not subscribed", pulling{group: known, topic: "TBW102", flags: mayWait}, remoting.SubscriptionNotExist},
			{"subscription without a tag", pulling{group: known, topic: "T", flags: mayWait | subscribes, tags: "||"}, remoting.SubscriptionParseFailed},
			{"older subscription here", pulling{group: known, topic: "T", flags: mayWait, version: 11}, remoting.SubscriptionNotLatest},
			{"the same", pulling{group: known, topic: "T", flags: mayWait, version: 10}, remoting.Success},
			{"the Go client's 0", pulling{group: known, topic: "T", flags: mayWait}, remoting.Success},
		} {
			require.Equal(t, tt.code, p.pull(tt.q).Code, tt.name)
		}
		sql := pulling{group: known, topic: "T", flags: subscribes}.request()
		sql.Fields.Set("expressionType", "SQL92")
		require.Equal(t, remoting.SubscriptionParseFailed, p.send(sql).Code)
		require.Equal(t, remoting.SystemError, p.ask(remoting.CheckClientConfig).Code)
	})
}

func TestFilterByTagsCode(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		p.beat(heartbeat("c", "CG", "CLUSTERING", 1, "T", "b || c"))
		for i := range 12 {
			tag := string(rune('a' + i%3))
			p.put(outgoing{topic: "T", body: tag + strconv.Itoa(i), properties: message.Properties("TAGS\x01" + tag + "\x02")})
		}
		require.Equal(t, []string{"a0", "a3", "a6", "a9"}, bodies(t, p.pull(pulling{topic: "T", tags: "a"})))
		require.Len(t, bodies(t, p.pull(pulling{topic: "T", flags: mayWait})), 8) // as subscribed
	})
}

func TestAPullLooksAtEightHundredMessages(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		var batch []string
		for range 900 {
			batch = append(batch, "x", "TAGS\x01a\x02")
		}
		batch = append(batch, "last", "TAGS\x01b\x02")
		resp := p.send(outgoing{topic: "T", body: string(batchBody(batch...))}.request(remoting.SendBatchMessage))
		require.Equal(t, remoting.Success, resp.Code, resp.Remark)
		resp = p.pull(pulling{topic: "T", tags: "b"})
		require.Equal(t, remoting.PullRetryImmediately, resp.Code)
		require.Equal(t, "800", resp.Fields.Get("nextBeginOffset"))
		require.Equal(t, []string{"last"}, bodies(t, p.pull(pulling{topic: "T", tags: "b", offset: 800})))
	})
}

func TestLimitsOfOnePull(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		p.putNumbers(0, 1100)
		require.Len(t, records(t, p.pull(pulling{topic: "T", count: 100})), 32)
		require.Len(t, records(t, p.pull(pulling{topic: "T", count: 100, large: true})), 100)
		require.Len(t, records(t, p.pull(pulling{topic: "T", count: 2000, large: true})), 1024)
		for range 20 {
			p.put(outgoing{topic: "T", queue: 1, body: strings.Repeat("x", 60<<10)})
		}
		require.Len(t, records(t, p.pull(pulling{topic: "T", queue: 1})), 5)               // 256 KiB
		require.Len(t, records(t, p.pull(pulling{topic: "T", queue: 1, large: true})), 18) // 1 MiB
		req := pulling{topic: "T", queue: 1, flags: 4}.request()
		for limit, want := range map[string]int{"262144": 4, "1": 1} {
			req.Fields.Set("maxMsgBytes", limit)
			require.Len(t, records(t, p.send(req)), want)
		}
		require.Contains(t, string(p.send(remoting.NewRequest(remoting.GetBrokerConfig)).Body), "maxTransferCountOnMessageInMemory=32\n")
		set := func(text string) {
			req := remoting.NewRequest(remoting.UpdateBrokerConfig)
			req.Body = []byte(text)
			require.Equal(t, remoting.Success, p.send(req).Code)
		}
		set("maxTransferCountOnMessageInDisk=9")
		require.Len(t, records(t, p.pull(pulling{topic: "T", count: 100, large: true})), 100)
		set("maxTransferCountOnMessageInMemory=50")
		require.Len(t, records(t, p.pull(pulling{topic: "T", count: 100, large: true})), 50)
		require.Len(t, records(t, p.pull(pulling{topic: "T", count: 100})), 50)
	})
	o := small("4.9")
	o.Tuning().CountInMemory, o.Tuning().BytesInMemory = 32, 256<<10 // limits that are set hold for large pulls too
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		for i := range 40 {
			p.puts("T", strconv.Itoa(i))
		}
		require.Len(t, records(t, p.pull(pulling{topic: "T", count: 100, large: true})), 32)
		for range 8 {
			p.put(outgoing{topic: "T", queue: 1, body: strings.Repeat("x", 60<<10)})
		}
		require.Len(t, records(t, p.pull(pulling{topic: "T", queue: 1, large: true})), 5) // 256 KiB
	})
	o = small("4.9")
	o.Memory = 1 // all but the last is on disk
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		for i := range 40 {
			p.puts("T", strconv.Itoa(i))
		}
		resp := p.pull(pulling{topic: "T"})
		require.Len(t, records(t, resp), 8)
		require.Equal(t, "8", resp.Fields.Get("nextBeginOffset"))
		require.Len(t, records(t, p.pull(pulling{topic: "T", count: 1000, large: true})), 8)
		require.Equal(t, "0", resp.Fields.Get("suggestWhichBrokerId"), "the other members of a group serve no reads")
	})
}

// later sends a pull that is held, and returns its answer.
func (p *peer) later(q pulling) <-chan *remoting.Command {
	answers := make(chan *remoting.Command, 1)
	if q.flags == 0 {
		q.flags = subscribes | mayWait
	}
	req := q.request()
	require.NoError(p.w.t, p.c.Async(context.Background(), "broker", req, new(remoting.Pending), remoting.WaiterFunc(func(resp *remoting.Command, err error) {
		if err == nil {
			answers <- resp
		}
		close(answers)
	})))
	synctest.Wait()
	return answers
}

func TestHeldPullsAreWokenByTheirQueue(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p, q := w.peer(), w.peer()
		p.puts("T", "a")
		one := p.later(pulling{topic: "T", offset: 1, wait: 15 * time.Second})
		other := p.later(pulling{topic: "T", queue: 1, wait: 15 * time.Second})
		tagged := p.later(pulling{topic: "T", offset: 1, tags: "x", wait: 15 * time.Second})
		require.Equal(t, int64(3), w.broker.Stats().Held)
		began := time.Now()
		time.Sleep(2 * time.Second)
		q.puts("T", "b")
		require.Equal(t, []string{"b"}, bodies(t, <-one))
		require.Equal(t, 2*time.Second, time.Since(began))
		require.Equal(t, int64(2), w.broker.Stats().Held) // neither another queue nor another tag wakes
		resp := <-other
		require.Equal(t, remoting.PullNotFound, resp.Code)
		require.Equal(t, 15*time.Second, time.Since(began))
		resp = <-tagged
		require.Equal(t, remoting.PullRetryImmediately, resp.Code) // "b" was looked at
		require.Equal(t, "2", resp.Fields.Get("nextBeginOffset"))
		require.Zero(t, w.broker.Stats().Held)
	})
}

func TestShortPolling(t *testing.T) {
	o := small("4.9")
	o.Tuning().NoLongPolling = true
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a")
		began := time.Now()
		require.Equal(t, remoting.PullNotFound, (<-p.later(pulling{topic: "T", offset: 1, wait: 15 * time.Second})).Code)
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestHeldPullsEndWithTheirConnectionAndTheBroker(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p, q := w.peer(), w.peer()
		p.puts("T", "a")
		p.later(pulling{topic: "T", offset: 1, wait: time.Minute})
		kept := q.later(pulling{topic: "T", offset: 1, wait: time.Minute})
		p.lose()
		require.Equal(t, int64(1), w.broker.Stats().Held)
		w.stop()
		_, answered := <-kept
		require.False(t, answered)
	})
}

func TestTooManyHeldPullsAreRefused(t *testing.T) {
	o := small("4.9")
	o.Tuning().MaxHeld = 2
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a")
		q := pulling{topic: "T", offset: 1, wait: time.Minute}
		p.later(q)
		p.later(q)
		require.Equal(t, remoting.SystemBusy, (<-p.later(q)).Code) // upon which a client waits before it asks again
		require.Equal(t, int64(1), w.broker.Stats().Busy)
	})
}

func TestDamagedMessagesArePassedOver(t *testing.T) {
	o := small("4.9")
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "one", "two", "three", "four")
		got := records(t, p.pull(pulling{topic: "T"}))
		require.Len(t, got, 4)
		harm(t, &o, "two", "three")
		require.Equal(t, []string{"one"}, bodies(t, p.pull(pulling{topic: "T"})))
		resp := p.pull(pulling{topic: "T", offset: 1})
		require.Equal(t, remoting.PullRetryImmediately, resp.Code)
		require.Equal(t, "3", resp.Fields.Get("nextBeginOffset"))
		require.Equal(t, []string{"four"}, bodies(t, p.pull(pulling{topic: "T", offset: 3})))
	})
}

func TestALargeMessageComesInAFrameThatClientsCanRead(t *testing.T) {
	o := small("4.9")
	o.MustSet("com.rocketmq.remoting.frameMaxLength", 16<<10)
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", strings.Repeat("a", 4<<10), strings.Repeat("b", 4<<10), strings.Repeat("c", 14<<10), "d")
		var got []string
		for len(got) < 4 {
			resp := p.pull(pulling{topic: "T", offset: int64(len(got))})
			require.Less(t, len(resp.Body), 16<<10)
			got = append(got, bodies(t, resp)...)
		}
		require.Equal(t, "d", got[3])
	})
}

func TestASearchByTimePassesOverADamagedMessage(t *testing.T) { // else a consumer that begins at a time never begins
	o := small("4.9")
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "one", "two", "three")
		harmHead(t, &o, p.offsetOf("T"))
		p.puts("T", "four", "five")
		resp := p.ask(remoting.SearchOffsetByTimestamp, append(queueFields("T", 0), remoting.Int("timestamp", 1))...)
		require.Equal(t, remoting.Success, resp.Code, resp.Remark)
		require.Equal(t, "0", resp.Fields.Get("offset"))
	})
}

// harmHead overwrites the magic number of the record at an offset.
func harmHead(t *testing.T, o *broker.Options, offset int64) {
	t.Helper()
	f, err := o.Store.FS.OpenFile("commitlog/00000000000000000000", os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("oops"), offset+4)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}

func TestAPullCommitsTheOffsetThatItCarries(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a", "b")
		p.pull(pulling{topic: "T", flags: subscribes | mayWait | 1, commit: 2})
		at, ok := w.broker.Store().ConsumerOffset("T", "CG", 0)
		require.True(t, ok)
		require.Equal(t, int64(2), at)
		p.pull(pulling{topic: "T", flags: subscribes | mayWait, commit: 1})
		at, _ = w.broker.Store().ConsumerOffset("T", "CG", 0)
		require.Equal(t, int64(2), at)
	})
}

func TestOneConnectionHoldsManyPulls(t *testing.T) {
	o := small("4.9")
	o.MaxPullBytes = 1 << 30 // each pull reserves room for a response, and all may wake at once
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a")
		var held []<-chan *remoting.Command
		for range 600 {
			held = append(held, p.later(pulling{topic: "T", offset: 1, wait: 20 * time.Second}))
		}
		p.puts("T", "b")
		for i, answers := range held {
			answer := <-answers
			require.Equal(t, []string{"b"}, bodies(t, answer), "pull %d: code %d, %s", i, answer.Code, answer.Remark)
		}
	})
}

func TestTagsAreTrimmedAsInJava(t *testing.T) {
	for expression, want := range map[string]string{"a\u3000": "a\u3000", "\u00a0a || b": "\u00a0a", "\u3000": "\u3000", " a\t": "a"} {
		inWorld(t, small("4.9"), func(t *testing.T, w *world) {
			p := w.peer()
			for _, tag := range []string{"a", "a\u3000", "\u00a0a", "\u3000"} {
				p.put(outgoing{topic: "T", body: tag, properties: message.Properties("TAGS\x01" + tag)})
			}
			require.Equal(t, []string{want}, bodies(t, p.pull(pulling{topic: "T", tags: expression})))
			p.beat(heartbeat("one", "CG", "CLUSTERING", 1, "T", expression))
			require.Equal(t, []string{want}, bodies(t, p.pull(pulling{topic: "T", flags: 1})))
			require.Contains(t, p.call(remoting.Success, remoting.GetConsumerConnections, "consumerGroup", "CG"), `"tagsSet":["`+want+`"`)
		})
	}
}
