package broker_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

func deletionOfT() *remoting.Command { return with(remoting.DeleteTopicInBroker, "topic", "T") }

func commitInT() *remoting.Command {
	return with(remoting.UpdateConsumerOffset, "topic", "T", "consumerGroup", "CG", "queueId", "0", "commitOffset", "1")
}

// offsetInT returns the offset with which a request about queue 0 of T is answered.
func (p *peer) offsetInT(code int32) string {
	return p.send(with(code, "topic", "T", "queueId", "0", "consumerGroup", "CG", "timestamp", "1")).Fields.Get("offset")
}

func TestNoRequestFindsARemovedMessage(t *testing.T) {
	for name, remove := range map[string]func(p *peer){
		"trim":   func(p *peer) { require.NoError(p.w.t, p.w.broker.Store().Trim(p.w.t.Context(), "T", 0, 2)) },
		"delete": func(p *peer) { p.call(remoting.Success, remoting.DeleteTopicInBroker, "topic", "T") },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, small("5.3"), func(t *testing.T, w *world) {
				p := w.peer()
				p.beat(heartbeat("c", "CG", "CLUSTERING", 1, "T", "*"))
				p.puts("T", "old")
				p.put(outgoing{topic: "T", body: "old", properties: "KEYS\x01k\x02"})
				old, held := p.offsetOf("T"), make(chan *remoting.Command)
				go func() { held <- p.pull(pulling{topic: "T", offset: 2, flags: subscribes | 2, wait: time.Minute}) }()
				synctest.Wait()
				remove(p)
				synctest.Wait()
				p.puts("T", "new")
				answer := <-held
				if name == "delete" {
					require.Equal(t, remoting.TopicNotExist, answer.Code)
				} else {
					require.Equal(t, []string{"new"}, bodies(t, answer))
				}

				moved := p.pull(pulling{topic: "T"})
				require.Equal(t, remoting.PullOffsetMoved, moved.Code)
				require.Equal(t, "2", moved.Fields.Get("nextBeginOffset"))
				require.Equal(t, "2", p.offsetInT(remoting.GetMinOffset))
				require.Equal(t, "3", p.offsetInT(remoting.GetMaxOffset))
				require.Equal(t, "2", p.offsetInT(remoting.SearchOffsetByTimestamp))
				require.Contains(t, p.call(remoting.Success, remoting.GetTopicStats, "topic", "T"), `"maxOffset":3,"minOffset":2`)
				require.Contains(t, p.call(remoting.Success, remoting.GetConsumeStats, "topic", "T", "consumerGroup", "CG"), `"brokerOffset":3,"consumerOffset":2`)
				p.call(remoting.QueryNotFound, remoting.QueryMessage, "topic", "T", "key", "k", "maxNum", "9", "beginTimestamp", "0", "endTimestamp", "9999999999999")
				p.call(remoting.SystemError, remoting.ViewMessageByID, "offset", strconv.FormatInt(old, 10))
				require.Equal(t, remoting.Success, p.send(back(old, "CG", -1)).Code)
				require.Zero(t, p.countOf("%DLQ%CG"))

				require.Equal(t, remoting.TopicNotExist, p.pull(pulling{topic: names.CatalogTopic}).Code)
				require.Equal(t, remoting.NoPermission, p.put(outgoing{topic: names.CatalogTopic, body: "x"}).Code)
				require.Equal(t, remoting.SystemError, p.send(back(p.offsetOf(names.CatalogTopic), "CG", 0)).Code)
				p.call(remoting.SystemError, remoting.ViewMessageByID, "offset", strconv.FormatInt(p.offsetOf(names.CatalogTopic), 10))
				require.NotContains(t, p.call(remoting.Success, remoting.GetAllTopicConfig), names.CatalogTopic)
			})
		})
	}
}

func TestATopicThatIsMadeAgainHasNothingOfTheOldOne(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a", "b")
		p.send(commitInT())
		p.put(outgoing{topic: "T", body: "delayed", properties: "DELAY\x013\x02"})
		p.put(outgoing{topic: "T", body: "timed", properties: "TIMER_DELAY_SEC\x0110\x02"})
		handle := p.put(outgoing{topic: "T", body: "x", properties: "UNIQ_KEY\x01A\x02TIMER_DELAY_SEC\x0110\x02"}).Fields.Get("recallHandle")
		require.Equal(t, remoting.Success, p.send(deletionOfT()).Code)
		w.kill()
		p = w.peer()
		p.call(remoting.TopicNotExist, remoting.RecallMessage, "topic", "T", "recallHandle", handle)
		require.Equal(t, "2", p.offsetInT(remoting.QueryConsumerOffset))
		p.puts("T", "new")
		require.Equal(t, "2", p.offsetInT(remoting.QueryConsumerOffset), "without an offset, a client would skip the new message")
		p.call(remoting.Success, remoting.RecallMessage, "topic", "T", "recallHandle", handle)
		time.Sleep(time.Minute)
		require.Equal(t, []string{"new"}, bodies(t, p.pull(pulling{topic: "T", offset: 2})))
	})
}

func TestADeletionLeavesNothingOfConcurrentSendsAndCommits(t *testing.T) {
	o := small("4.9")
	o.NoAutoTopics = true
	inWorld(t, o, func(t *testing.T, w *world) {
		admin, producer, consumer := w.peer(), w.peer(), w.peer()
		for range 30 {
			admin.admin(remoting.Success, remoting.CreateTopic, "", topicFields("T", 1, 1, 6)...)
			var clients sync.WaitGroup
			for p, req := range map[*peer]*remoting.Command{producer: outgoing{topic: "T", body: "x"}.request(remoting.SendMessageV2), consumer: commitInT()} {
				clients.Go(func() {
					for code := remoting.Success; code == remoting.Success; {
						code = p.send(req).Code
					}
				})
			}
			admin.puts("T", "x")
			require.Equal(t, remoting.Success, admin.send(deletionOfT()).Code)
			clients.Wait()
			_, exists := w.broker.Store().Queue("T", 0)
			require.False(t, exists)
			require.Empty(t, w.broker.Store().ConsumerGroups("T"))
		}
	})
}

func TestAPowerCutLeavesATopicWholeOrDeleted(t *testing.T) {
	for _, attributes := range longtest.Size([]string{""}, []string{"", compaction}) {
		for step, deleted := 1, false; !deleted; step++ {
			o, disk := small("5.3"), crashfs.New(memfs.New())
			o.Store.FS, o.Store.SegmentSize, o.Store.MaxMessageSize = disk, 64<<10, 2<<10
			inWorld(t, o, func(t *testing.T, w *world) {
				p := w.peer()
				p.expect(remoting.Success, creation("T", attributes))
				p.expect(remoting.Success, keyed(0, "k", "a"))
				settings := p.call(remoting.Success, remoting.GetTopicConfig, "topic", "T")
				require.NoError(t, w.broker.Store().Sync())
				disk.CrashAfter(disk.Steps() + step)
				deleted = p.send(deletionOfT()).Code == remoting.Success
				w.opts.Store.FS = disk.Image(uint64(step))
				w.stopped, _ = true, w.broker.Shutdown(t.Context()) // it fails with the disk
				require.NoError(t, <-w.served)
				for range 2 {
					w.start()
					resp := w.peer().send(with(remoting.GetTopicConfig, "topic", "T"))
					if _, stored := w.broker.Store().Queue("T", 0); stored {
						require.False(t, deleted)
						require.Equal(t, settings, string(resp.Body), "step %d", step)
					} else {
						require.Equal(t, remoting.TopicNotExist, resp.Code, "step %d %s", step, attributes)
					}
					w.stop()
				}
			})
		}
	}
}

func TestAnEmptyTopicThatIsMadeAgainSurvivesARestart(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a")
		p.expect(remoting.Success, deletionOfT())
		p.expect(remoting.Success, creation("T", ""))
		w.kill()
		w.peer().call(remoting.Success, remoting.GetTopicConfig, "topic", "T")
	})
}

// The marks are those of a leader that has died during its deletions. An older release may have led since.
func TestTheNextLeaderFinishesOnlyTheDeletionsThatAreStored(t *testing.T) {
	t.Parallel()
	o, c := small("4.9"), newClient(t)
	o.Dir, o.Peers = t.TempDir(), []string{testport.Addr(t)}
	m, table := leadAlone(t, o), new(config.Topics)
	store := m.Broker().Store()
	put := func(topic string) {
		_, err := store.Put(t.Context(), &message.Message{Topic: topic})
		require.NoError(t, err)
	}
	want := map[string]int32{"Deleted": remoting.TopicNotExist, "Untouched": remoting.Success, "UsedAgain": remoting.Success}
	for name := range want {
		topic := config.NewTopic(name)
		topic.Attributes.Set("rocketstore.deleting", "0")
		table.Table.Set(name, topic)
		put(name)
		if name != "Untouched" {
			require.NoError(t, store.DeleteTopic(t.Context(), name))
		}
	}
	put("UsedAgain")
	require.NoError(t, store.SaveTable(table))
	require.NoError(t, m.Shutdown(t.Context()))
	m = leadAlone(t, o)
	for name, code := range want {
		resp, err := c.Call(t.Context(), m.Addr(), with(remoting.GetTopicConfig, "topic", name))
		require.NoError(t, err)
		require.Equal(t, code, resp.Code, name)
		require.NotContains(t, string(resp.Body), "deleting")
	}
}

func TestAGroupCompactsAndDeletesTopicsWhileMembersAreAbsent(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	peers, c := []string{testport.Addr(t), testport.Addr(t), testport.Addr(t)}, newClient(t)
	start := func(self string) *broker.Member {
		o := &broker.Options{Name: "shop", Dir: t.TempDir(), Store: small("4.9").Store, Peers: peers, Self: self, ElectionTimeout: 200 * time.Millisecond}
		o.Store.FS = nil
		m, err := broker.StartMember(t.Context(), o)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, m.Shutdown(t.Context())) })
		return m
	}
	first, second, third := start(peers[0]), start(peers[1]), start(peers[2])
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	await := func(code int32, req *remoting.Command) (resp *remoting.Command) {
		require.Eventually(t, func() bool {
			resp, _ = c.Call(ctx, first.Status().Leader, req)
			return resp != nil && resp.Code == code
		}, time.Minute, 10*time.Millisecond)
		return resp
	}
	require.Eventually(t, func() bool { return second.Status().Voter && third.Status().Voter }, time.Minute, 10*time.Millisecond)
	await(remoting.Success, outgoing{topic: "T", body: "x"}.request(remoting.SendMessageV2))
	unseen := testport.Addr(t)
	require.NoError(t, new(consensus.Client).Add(ctx, peers, unseen))
	await(remoting.Success, creation("C", compaction))
	await(remoting.Success, with(remoting.GetTopicConfig, "topic", "C"))
	oldest := with(remoting.GetMinOffset, "topic", "T", "queueId", "0")
	require.Equal(t, "0", await(remoting.Success, oldest).Fields.Get("offset"))

	require.NoError(t, new(consensus.Client).Remove(ctx, peers, unseen))
	require.NoError(t, third.Shutdown(ctx))
	await(remoting.Success, deletionOfT())
	await(remoting.TopicNotExist, commitInT())
	require.NotEqual(t, "0", await(remoting.Success, oldest).Fields.Get("offset"))
}
