package broker_test

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// addAccount gives a broker with tenants one more account, and connects it.
func (w *world) addAccount(key, rights string) tenant {
	w.t.Helper()
	rules, err := os.ReadFile(w.opts.ACLFile)
	require.NoError(w.t, err)
	require.NoError(w.t, os.WriteFile(w.opts.ACLFile, fmt.Appendf(rules, "- {accessKey: %s, secretKey: 12345678, %s}\n", key, rights), 0o600))
	time.Sleep(2 * time.Second)
	return w.tenant(key)
}

func allow(resource, actions string) string {
	return fmt.Sprintf("{resource: %q, actions: [%s], decision: Allow},", resource, actions)
}

func deny(resource, actions string) string {
	return fmt.Sprintf("{resource: %q, actions: [%s], decision: Deny},", resource, actions)
}

func policies(list string) string { return "policies: [" + list + "]" }

func deletion(topic string) *remoting.Command {
	return with(remoting.DeleteTopicInBroker, "topic", topic)
}

func groupVerb(verb, group, topic string) *remoting.Command {
	return withBody(remoting.AdministerGroup, fmt.Sprintf(`{"verb":%q,"group":%q,"topic":%q,"time":-1}`, verb, group, topic))
}

func TestAdministrationSparesTheCopiesOfADeniedTopic(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		const retries = "%RETRY%Clerks_Wages"
		all := allow("Topic:*", "All") + allow("Group:*", "All")
		noTopic, noGroup := w.addAccount("no-topic", policies(all+deny("Topic:Wages", "All"))), w.addAccount("no-group", policies(all+deny("Group:Clerks", "All")))
		lookAlike, owner := w.addAccount("look-alike", policies(allow("Group:Clerks_*", "All"))), w.tenant("owner")
		noTopic.mayNot(creation(retries, "")) // before the group exists

		_, offset := placeOf(owner.must(sendOf("Wages", "secret")))
		owner.must(popWages("invisibleTime=1000"))
		owner.must(pullAs("pay_roll", "Wages", 0)) // this group has no offsets
		owner.must(back(offset, "pay_roll", 1))
		owner.must(back(offset, "pay_roll", -1))
		_, err := w.broker.Store().Put(t.Context(), &message.Message{Topic: "Wages", Properties: "INNER_MULTI_DISPATCH\x01%LMQ%a\x02INNER_MULTI_QUEUE_OFFSET\x010"})
		require.NoError(t, err)
		time.Sleep(5 * time.Second)

		for _, u := range []tenant{noTopic, noGroup, lookAlike} {
			u.mayNot(deletion(retries))
			u.mayNot(creation(retries, ""))
			u.mayNot(deletion("%DLQ%Clerks"))
			u.mayNot(withBody(remoting.AdministerPending, `{"verb":"cancel"}`))
		}
		for _, req := range []*remoting.Command{
			deletion("%RETRY%pay_roll"), deletion("%DLQ%pay_roll"), deletion("%LMQ%a"), creation("%DLQ%pay_roll", ""),
			with(remoting.DeleteSubscriptionGroup, "groupName", "Clerks", "cleanOffset", "true"), withBody(remoting.CreateSubscriptionGroup, `{"groupName":"Clerks"}`),
			groupVerb("delete", "pay_roll", ""), groupVerb("pause", "Clerks", ""), groupVerb("reset", "pay_roll", "%DLQ%pay_roll"),
			with(remoting.CloneGroupOffset, "srcGroup", "Clerks", "destGroup", "pay_roll"),
			with(remoting.CloneGroupOffset, "srcGroup", "Shop", "destGroup", "pay_roll", "topic", "%RETRY%pay_roll"),
			with(remoting.GetTopicStats, "topic", retries),
			with(remoting.QueryConsumeQueue, "topic", "%DLQ%pay_roll", "queueId", "0", "index", "0", "count", "1"),
		} {
			require.Contains(t, noTopic.try(req).Remark, `on topic "Wages"`, "%d %v %s", req.Code, req.Fields, req.Body)
		}
		require.Contains(t, bodies(t, owner.must(popWages())), "secret")
		w.tenant("member").must(popWages("consumerGroup=pay", "topic=roll"))
		w.addAccount("sharer", policies(allow("Topic:roll", "All"))).mayNot(deletion("roll")) // %RETRY%pay_roll would go with it

		_, offset = placeOf(noTopic.must(sendOf("Orders", "own")))
		noTopic.must(pullAs("Shop", "Orders", 0))
		noTopic.must(back(offset, "Shop", -1))
		noTopic.must(deletion("%DLQ%Shop"))
		noTopic.must(groupVerb("delete", "Shop", ""))
		w.addAccount("both", policies(all)).must(deletion(retries))
	})
}

func TestTheStatusOfAGroupShowsOrderKeysOnlyToReaders(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		owner := w.tenant("owner")
		for range 3 {
			owner.must(sendOf("Wages", "x", message.PropertyOrderKey, "secret"))
		}
		q, err := workqueue.Open(w.broker.Store(), "Wages", "Clerks", &workqueue.Options{OrderByKey: true})
		require.NoError(t, err)
		_, err = q.Receive(t.Context(), 3)
		require.NoError(t, err)
		require.Contains(t, string(owner.must(groupVerb("status", "Clerks", "")).Body), "secret")
		require.NotContains(t, string(w.tenant("member").must(groupVerb("status", "Clerks", "")).Body), "secret")
	})
}

// Each account has just what RocketMQ 5.5 asks for.
func TestRequestsNeedNoMoreRightsThanInRocketMQ(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		const retries = "%RETRY%Clerks_Wages" // a Java consumer subscribes to it if the broker assigns its queues
		owner := w.tenant("owner")
		owner.must(withBody(remoting.Heartbeat, string(heartbeat("c", "Clerks", "CLUSTERING", 1, "Wages", "*", retries, "*"))))
		owner.must(withBody(remoting.LockBatchQueues, `{"consumerGroup":"Clerks","clientId":"c","mqSet":[{"topic":"`+retries+`","queueId":0}]}`))
		w.tenant("member").mayNot(withBody(remoting.Heartbeat, string(heartbeat("d", "Clerks", "CLUSTERING", 1, retries, "*"))))

		owner.must(with(remoting.UpdateConsumerOffset, "topic", "Wages", "consumerGroup", "Clerks", "queueId", "0", "commitOffset", "0"))
		w.addAccount("cloner", policies(allow("Group:copy", "Update"))).must(with(remoting.CloneGroupOffset, "srcGroup", "Clerks", "destGroup", "copy"))
		require.Equal(t, []string{"Wages"}, (*assembly.Store)(w.broker.Store()).ConsumedTopics("copy"))
		w.tenant("admin").must(withBody(remoting.CreateSubscriptionGroup, `{"groupName":"new_roll"}`))
		w.addAccount("remover", policies(allow("Topic:roll", "Delete"))).must(deletion("roll"))
		janitor := w.addAccount("janitor", policies(allow("Group:Clerks", "Delete")+allow("Topic:%DLQ%*", "Delete")+deny("Topic:Orders", "All")))
		janitor.must(deletion("%DLQ%Clerks"))
		janitor.must(with(remoting.DeleteSubscriptionGroup, "groupName", "Clerks", "cleanOffset", "true"))
	})
}

func TestAnAccountWithADeniedTopicReadsTracesOnlyByName(t *testing.T) {
	for _, topic := range []string{names.TraceTopic, "Traces"} {
		withTenants(t, "5.3", func(t *testing.T, w *world) {
			w.stop()
			w.opts.TraceTopic, w.opts.Tuning().TraceTopicName = true, topic
			w.start()
			_, offset := placeOf(w.tenant("stranger").must(sendOf(topic, "trace", "KEYS", "k")))
			all, lists := allow("Topic:*", "All")+allow("Group:*", "All"), "defaultTopicPerm: SUB, defaultGroupPerm: SUB, topicPerms: "
			for i, tt := range []struct {
				rights string
				reads  bool
			}{
				{lists + "[]", true},
				{lists + "[Wages=SUB]", true},
				{lists + "[Wages=DENY]", false},
				{lists + "[Wages=PUB]", false},
				{lists + "[Wages=DENY], admin: true", false},
				{lists + "[Wages=DENY, " + topic + "=SUB]", true},
				{lists + "[], " + policies(deny("Topic:Wa*", "Sub")), false},
				{policies(all + deny("Topic:Wages", "Pub, Delete") + deny("Group:Clerks", "All")), true},
				{policies(all + deny("Topic:Wages", "Sub")), false},
				{policies(all + deny("Topic:Wages", "All") + allow("Topic:"+topic+"*", "All")), false},
				{policies(all + deny("Topic:Wages", "All") + allow("Topic:"+topic, "Pub")), false},
				{policies(all + deny("Topic:Wages", "All") + allow("Topic:"+topic, "Sub")), true},
				{policies(allow("Topic:*", "Get") + deny("Topic:Wages", "Get")), false},
			} {
				u := w.addAccount(fmt.Sprint("u", i), tt.rights)
				for _, req := range []*remoting.Command{
					pullAs("G", topic, 0), popWages("topic="+topic, fmt.Sprint("consumerGroup=G", i)),
					remoting.NewRequest(remoting.QueryMessage, keyFields(topic, "k", 64, 0, 1<<62)...),
					with(remoting.ViewMessageByID, "offset", strconv.FormatInt(offset, 10)),
				} {
					if tt.reads {
						require.Equal(t, []string{"trace"}, bodies(t, u.must(req)), "%d with %s", req.Code, tt.rights)
					} else {
						require.Contains(t, u.try(req).Remark, "not permitted", "%d with %s", req.Code, tt.rights)
					}
				}
			}
		})
	}
}
