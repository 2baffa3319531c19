package broker_test

import (
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// listener is a tenant that accepts whatever the broker pushes.
type listener struct {
	tenant
	mu     sync.Mutex
	pushed []string
}

func (w *world) listener(key string) *listener {
	l := new(listener)
	p := w.answering(func(req *remoting.Command) *remoting.Command {
		l.mu.Lock()
		defer l.mu.Unlock()
		switch req.Code {
		case remoting.NotifyConsumerIDsChanged:
		case remoting.ResetConsumerOffset:
			l.pushed = append(l.pushed, "reset")
		default:
			l.pushed = append(l.pushed, string(req.Body))
		}
		return req.Reply(remoting.Success, remoting.String("from", key))
	})
	l.tenant = tenant{p, signing(p, key)}
	return l
}

// heard returns the bodies that were pushed since the last call.
func (l *listener) heard() (list []string) {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	list, l.pushed = l.pushed, nil
	return list
}

func announcement(id string) *remoting.Command {
	return withBody(remoting.Heartbeat, fmt.Sprintf(`{"clientID":%q,"producerDataSet":[{"groupName":"A"},{"groupName":"B"}]}`, id))
}

func correlationOf(reply string) string { return fmt.Sprintf("%x", reply) }

// requestOf returns a message that asks for the reply with a given body.
func requestOf(topic, client, reply string) *remoting.Command {
	return sendOf(topic, "question", "REPLY_TO_CLIENT", client, "CORRELATION_ID", correlationOf(reply))
}

func replyOf(topic, client, body string) *remoting.Command {
	req := sendOf(topic, body, "MSG_TYPE", "reply", "REPLY_TO_CLIENT", client, "CORRELATION_ID", correlationOf(body))
	req.Code = remoting.SendReplyMessageV2
	return req
}

func TestAReplyNeedsTheRightToItsTopic(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		guest, owner, service := w.listener("sender"), w.listener("owner"), w.tenant("admin")
		guest.must(announcement("c"))
		service.mayNot(replyOf("Replies", "c", "a"))
		owner.must(announcement("c"))
		guest.must(announcement("c"))
		service.must(replyOf("Replies", "c", "b"))
		require.Equal(t, []string{"b"}, owner.heard())
		owner.lose()
		service.mayNot(replyOf("Replies", "c", "c"))
		require.Empty(t, guest.heard())
	})
}

// Both accounts may read the topic of replies, and both use the id c.
func TestAReplyGoesToTheAccountThatHasAsked(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		first, owner, service := w.listener("stranger"), w.listener("owner"), w.tenant("admin")
		first.must(announcement("c"))
		owner.must(announcement("c"))
		owner.must(requestOf("Wages", "c", "owner's"))
		first.must(requestOf("Orders", "c", "owner's")) // it has learned the correlation id
		first.must(requestOf("Orders", "c", "first's"))
		service.must(replyOf("Replies", "c", "first's"))
		service.must(requestOf("Orders", "c", "forwarded"))
		for i := range 5000 { // they displace only the requests of their own account
			first.must(requestOf("Orders", "c", strconv.Itoa(i)))
		}
		first.must(announcement("c"))
		service.must(replyOf("Replies", "c", "owner's"))
		for _, unknown := range []string{"first's", "forwarded"} {
			service.mayNot(replyOf("Replies", "c", unknown))
		}
		owner.must(replyOf("Replies", "c", "to itself"))
		require.Equal(t, []string{"owner's", "to itself"}, owner.heard())
		require.Equal(t, []string{"first's"}, first.heard())

		owner.must(announcement("other"))
		require.Contains(t, service.try(replyOf("Replies", "c", "owner's")).Remark, "not found")
		again := w.listener("owner")
		again.must(announcement("c"))
		service.must(replyOf("Replies", "c", "owner's"))
		require.Equal(t, []string{"owner's"}, again.heard())
		require.Empty(t, first.heard())
	})
}

func TestRepliesAreNotStored(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		l := w.listener("any")
		l.must(announcement("c"))
		require.Equal(t, "0", l.must(replyOf("Replies", "c", "a")).Fields.Get("msgId"))
		require.Equal(t, []string{"a"}, l.heard())
		require.Empty(t, l.must(pullAs("G", "Replies", 0)).Body)
	})
}

// RocketMQ and older releases have stored replies too, perhaps under another cluster's name.
func TestOnlyAnAdministratorReadsStoredReplies(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		_, err := w.opts.SetProperties("storeReplyMessageEnable=true\nbrokerClusterName=Next")
		require.NoError(t, err)
		w.kill()
		requester, other, admin := w.listener("member"), w.tenant("stranger"), w.tenant("admin")
		requester.must(announcement("c"))
		for _, topic := range []string{"DefaultCluster_REPLY_TOPIC", "Next_REPLY_TOPIC", "shop%Next_REPLY_TOPIC"} {
			reply := sendOf(topic, "secret", "MSG_TYPE", "reply", "REPLY_TO_CLIENT", "c", "KEYS", "k")
			reply.Code = remoting.SendReplyMessageV2
			id := admin.must(reply).Fields.Get("msgId")
			require.Equal(t, []string{"secret"}, requester.heard())
			offset, err := strconv.ParseInt(id[len(id)-16:], 16, 64)
			require.NoError(t, err)
			at := strconv.FormatInt(offset, 10)
			for _, read := range []func() *remoting.Command{
				func() *remoting.Command { return pullAs("G", topic, 0) },
				func() *remoting.Command { return popWages("consumerGroup=P", "topic="+topic) },
				func() *remoting.Command { return with(remoting.ViewMessageByID, "offset", at) },
				func() *remoting.Command {
					return with(remoting.QueryMessage, "topic", topic, "key", "k", "maxNum", "9", "beginTimestamp", "0", "endTimestamp", "9999999999999")
				},
			} {
				require.Contains(t, other.try(read()).Remark, "only an administrator")
				require.Contains(t, string(admin.must(read()).Body), "secret")
			}
			other.mayNot(with(remoting.ConsumerSendMessageBack, "group", "G", "offset", at, "delayLevel", "-1"))
		}
		other.must(sendOf("Orders", "plain"))
		other.must(sendOf("Orders_REPLY_TOPIC", "plain"))
		require.Contains(t, string(other.must(pullAs("G", "Orders_REPLY_TOPIC", 0)).Body), "plain", "it is not the topic of a cluster")
	})
}

func TestAConsumerKeepsItsIDAndGetsOnlyWhatItMayRead(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		join := func(id, topic string) *remoting.Command {
			return withBody(remoting.Heartbeat, string(heartbeat(id, "Clerks", "CLUSTERING", 1, topic, "*")))
		}
		member, owner, admin := w.listener("member"), w.listener("owner"), w.tenant("admin")
		owner.must(join("c", "Wages"))
		w.listener("owner").must(join("c", "Wages")) // a second connection
		member.mayNot(join("c", "Orders"))
		member.must(join("d", "Orders"))
		member.mayNot(join("c", "Orders"))
		member.must(with(remoting.UnregisterClient, "clientID", "c", "producerGroup", "PG"))
		require.Equal(t, "owner", admin.must(with(remoting.GetConsumerRunningInfo, "consumerGroup", "Clerks", "clientId", "c")).Fields.Get("from"))

		id := owner.must(sendOf("Wages", "secret")).Fields.Get("msgId")
		admin.mayNot(with(remoting.ConsumeMessageDirectly, "consumerGroup", "Clerks", "clientId", "d", "msgId", id))
		admin.must(with(remoting.ConsumeMessageDirectly, "consumerGroup", "Clerks", "clientId", "c", "msgId", id))
		admin.must(groupVerb("reset", "Clerks", "Wages"))
		require.Contains(t, owner.heard(), "reset")
		require.Empty(t, member.heard())
	})
}

func TestALockBelongsToItsAccount(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		const queue = `{"consumerGroup":"Clerks","clientId":"c","mqSet":[{"topic":"Wages","brokerName":"broker-a","queueId":0}]}`
		locks := func(key string) bool {
			return string(w.tenant(key).must(withBody(remoting.LockBatchQueues, queue)).Body) != `{"lockOKMQSet":[]}`
		}
		require.True(t, locks("owner"))
		for range 2 {
			w.tenant("reader").must(withBody(remoting.UnlockBatchQueues, queue))
			require.Equal(t, []bool{false, true}, []bool{locks("reader"), locks("owner")})
			w.kill()
		}
		w.tenant("owner").must(withBody(remoting.UnlockBatchQueues, queue))
		require.True(t, locks("reader"))
	})
}

// An older release saves no account either.
func TestALockWithoutAnAccountSurvivesTheStartOfAccessRules(t *testing.T) {
	rules, file := guarded(t)
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		w.peer().puts("T", "a")
		require.True(t, w.peer().locks("c"))
		w.opts.ACL, w.opts.ACLFile = rules.ACL, file
		w.kill()
		renewal := withBody(remoting.LockBatchQueues, `{"consumerGroup":"CG","clientId":"c","mqSet":[{"topic":"T","queueId":0}]}`)
		require.Contains(t, string(w.tenant("RocketMQ").must(renewal).Body), "queueId")
	})
}
