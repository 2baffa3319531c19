package broker_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/register"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

func withBody(code int32, body string) *remoting.Command {
	req := remoting.NewRequest(code)
	req.Body = []byte(body)
	return req
}

func TestClientsCreateTopicsAndGroupsOnlyUpToTheLimit(t *testing.T) {
	o := small("5.3")
	o.Tuning().MaxTopics, o.Tuning().MaxGroups = 1, 2
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		accepted := func(req *remoting.Command) {
			t.Helper()
			resp := p.send(req)
			require.Equal(t, remoting.Success, resp.Code, resp.Remark)
		}
		commit := func(group string) *remoting.Command {
			return with(remoting.UpdateConsumerOffset, "consumerGroup", group, "topic", "T", "queueId", "0", "commitOffset", "0")
		}
		pop := func(group string) *remoting.Command {
			return with(remoting.PopMessage, "consumerGroup", group, "topic", "T", "queueId", "-1", "maxMsgNums", "1",
				"invisibleTime", "1000", "pollTime", "0", "initMode", "0")
		}
		p.puts("T", "a")
		p.pull(pulling{topic: "T"})
		accepted(commit("Unlisted"))
		w.stop()
		w.start()
		p = w.peer()
		before := w.broker.Stats()
		for _, topic := range []string{"New", "%RETRY%New", "%DLQ%New"} {
			require.NotEqual(t, remoting.Success, p.put(outgoing{topic: topic, body: "a"}).Code)
		}
		require.Contains(t, p.put(outgoing{topic: "New", body: "a"}).Remark, "raise maxTopics")
		for _, req := range []*remoting.Command{
			commit("New"), pop("New"), pulling{group: "New", topic: "T"}.request(), with(remoting.GetSubscriptionGroup, "group", "New"),
			withBody(remoting.LockBatchQueues, `{"consumerGroup":"New","clientId":"c","mqSet":[]}`),
			withBody(remoting.Heartbeat, string(heartbeat("c", "New", "CLUSTERING", 1))),
		} {
			require.Contains(t, p.send(req).Remark, "raise maxConsumerGroups", req.Code)
		}
		require.Equal(t, before.Topics+before.Groups, w.broker.Stats().Topics+w.broker.Stats().Groups)

		for _, level := range []string{"0", "-1"} { // a retry and a dead letter
			accepted(with(remoting.ConsumerSendMessageBack, "group", "CG", "offset", "0", "delayLevel", level))
		}
		for range 2 { // the second is a retry
			accepted(pop("Unlisted"))
			time.Sleep(15 * time.Second)
		}
		for _, topic := range []string{"%RETRY%CG", "%DLQ%CG", "%RETRY%Unlisted_T"} {
			require.NotEmpty(t, bodies(t, p.pull(pulling{topic: topic})), topic)
		}
		p.send(withBody(remoting.Heartbeat, `{"clientID":"c","consumerDataSet":[{"groupName":"New"},{"groupName":"CG"}]}`))
		require.Equal(t, 1, w.broker.Stats().ConsumerGroups)

		accepted(with(remoting.CreateTopic, "topic", "ByAdmin", "readQueueNums", "1", "writeQueueNums", "1", "perm", "6"))
		accepted(withBody(remoting.UpdateBrokerConfig, "maxTopics=4\nmaxConsumerGroups=3"))
		p.puts("New", "a")
		accepted(commit("New"))
	})
}

func TestAllThatClientsMayCreateFitsIntoARegistration(t *testing.T) {
	size := func(count, length int, attributes map[string]string) int {
		spec := meta.TopicSpec{Name: strings.Repeat("x", length), FilterType: "SINGLE_TAG", Attributes: attributes}
		all := register.RegistrationOf(meta.Listing{Topics: slices.Repeat([]meta.TopicSpec{spec}, count/100)})
		b, err := all.Append(nil, route.RegistrationForm{Version: remoting.Version})
		require.NoError(t, err)
		return 100 * len(b)
	}
	const groups = meta.DefaultQuota + share.AddressReserves*int(share.Groups)
	const others, longestPopRetry = meta.DefaultQuota + meta.SpareTopics, 255
	reserves := size(share.AddressReserves*int(share.Topics)+99, meta.MaxTopicLength, map[string]string{"message.type": "MIXED"})
	mixed := size(others, meta.MaxTopicLength, map[string]string{"message.type": "MIXED"})
	require.Less(t, size(2*groups+99, meta.MaxTopicLength, nil)+reserves+max(mixed, size(others, longestPopRetry, nil)), remoting.MaxFrame)
}
