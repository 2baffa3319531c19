package broker_test

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
)

var isolationSeeds = flag.Int("isolation.seeds", 0, "number of histories in TestNoAccountReachesTheMessagesOfAnother")

// A stranger makes random requests, and two managers change topics and groups. Meanwhile the owner of Wages sends in every way,
// consumes each message twice in two groups, and waits for replies.
func TestNoAccountReachesTheMessagesOfAnother(t *testing.T) {
	for seed := range cmp.Or(*isolationSeeds, longtest.Size(2, 6)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withTenants(t, []string{"5.3", "4.9", "3.1"}[seed%3], func(t *testing.T, w *world) {
				h := &tenancy{world: w, rng: rand.New(rand.NewPCG(uint64(seed), 0)), next: map[string]int64{}, offsets: []int64{0}}
				w.addAccount("all-but", policies(allow("Topic:*", "All")+allow("Group:*", "All")+
					deny("Topic:Wages", "All")+deny("Topic:Replies", "All")+deny("Group:Clerks", "All")+deny("Group:pay_roll", "All")))
				w.addAccount("look-alike", policies(allow("Topic:roll", "All")+allow("Group:Clerks_*", "All")+allow("Group:pay", "All")))
				w.addAccount("service", "topicPerms: [Replies=PUB]")
				h.stop()
				h.start()
				h.connect()
				for round := range 20 {
					h.round(round)
				}
				for range 4 {
					h.consume()
				}
				require.ElementsMatch(t, slices.Concat(h.sent, h.sent), h.pulled)
				require.ElementsMatch(t, slices.Concat(h.sent, h.sent), h.popped)
				require.Positive(t, h.read, "the stranger reads its own messages")
				require.Positive(t, h.managed, "the managers change their own topics and groups")
				letters := h.tenant("admin").must(pullAs("Look", "%DLQ%pay_roll", 0))
				require.ElementsMatch(t, h.sent, bodies(t, letters))
			})
		})
	}
}

// tenancy is one history of two accounts.
type tenancy struct {
	*world
	rng                  *rand.Rand
	owner, stranger      *listener
	managers             []tenant
	managed              int // changes that a manager has made
	sent, pulled, popped []string
	next                 map[string]int64 // queue offsets of the group that pulls
	offsets              []int64          // of all records
	read                 int              // responses to the stranger that had a message
}

func (h *tenancy) connect() {
	h.owner, h.stranger, h.managers = h.listener("owner"), h.listener("stranger"), []tenant{h.tenant("all-but"), h.tenant("look-alike")}
	h.stranger.must(announcement("c")) // it has the owner's id first
	h.owner.must(withText(remoting.NewRequest(remoting.Heartbeat), string(heartbeat("c", "pay_roll", "CLUSTERING", 1, "Wages", "*"))))
}

func (h *tenancy) round(n int) {
	body := fmt.Sprint("secret", n)
	way := [][]string{{"TRAN_MSG", "true"}, {"RETRY_TOPIC", "Orders"}, {"DELAY", "1"}, {"TIMER_DELAY_MS", "900"}}[n%4]
	number, offset := placeOf(h.owner.must(sendOf("Wages", body, append(way, "PGROUP", "PG", "KEYS", "k", "UNIQ_KEY", strconv.Itoa(n))...)))
	for r, err := range (*assembly.Store)(h.broker.Store()).Records(h.offsets[len(h.offsets)-1]) {
		require.NoError(h.t, err)
		h.offsets = append(h.offsets, r.PhysicalOffset)
	}
	h.owner.must(requestOf("Replies", "c", body))
	for range 60 {
		h.intrude()
	}
	for range 12 {
		h.manage()
	}
	h.tenant("service").must(replyOf("Replies", "c", body))
	require.Equal(h.t, []string{body}, slices.DeleteFunc(h.owner.heard(), func(s string) bool { return s == "foreign" }))
	require.NotContains(h.t, strings.Join(h.stranger.heard(), " "), "secret")
	h.sent = append(h.sent, body)
	if way[0] == "TRAN_MSG" {
		h.owner.must(endOf(number, offset, 8))
	}
	h.consume()
	if n == 12 {
		h.stop()
		h.start()
		h.connect()
	}
}

// consume lets each message fail once in each group.
func (h *tenancy) consume() {
	resp := h.owner.must(popWages("invisibleTime=1000"))
	for _, r := range decodeRecords(h.t, resp) {
		h.popped = append(h.popped, string(r.Body))
		if r.ReconsumeTimes > 0 {
			h.owner.must(popRequest(remoting.AckMessage, append(popped{r, resp.Fields}.receipt(), "consumerGroup=Clerks", "topic=Wages")...))
		}
	}
	for _, topic := range []string{"Wages", "%RETRY%pay_roll"} {
		for code := remoting.Success; code != remoting.PullNotFound; code = resp.Code {
			resp = h.owner.must(pullAs("pay_roll", topic, h.next[topic]))
			h.next[topic], _ = strconv.ParseInt(resp.Fields.Get("nextBeginOffset"), 10, 64)
			for _, r := range decodeRecords(h.t, resp) {
				h.pulled = append(h.pulled, string(r.Body))
				h.owner.must(back(r.PhysicalOffset, "pay_roll", 1-2*int(r.ReconsumeTimes))) // a retry, then a dead letter
			}
		}
	}
	time.Sleep(2 * time.Second)
}

func oneOf[T any](h *tenancy, list ...T) T { return list[h.rng.IntN(len(list))] }

func (h *tenancy) reservedName(k reserved.Kind) string {
	for {
		if row := oneOf(h, reserved.Table...); row.Kind == k {
			return strings.ReplaceAll(oneOf(h, row.Names...), "*", oneOf(h, "DefaultCluster", "Clerks", "pay_roll"))
		}
	}
}

func (h *tenancy) topic() string {
	return oneOf(h, "Orders", "Orders", "roll", "Wages", "Replies", "%RETRY%Clerks_Wages", "%RETRY%Clerks+Wages", "%RETRY%"+h.group(), "%DLQ%"+h.group(),
		h.reservedName(reserved.Topic))
}

func (h *tenancy) group() string {
	return oneOf(h, "Clerks", "Clerks_Wages", "Clerks_Wages", "pay", "pay_roll", "Shop", h.reservedName(reserved.Group))
}

// number is near the queue offset and the key of the owner's present message.
func (h *tenancy) number() string {
	return strconv.Itoa(oneOf(h, 0, 1, len(h.sent), len(h.sent)+1, h.rng.IntN(30)))
}

func (h *tenancy) properties() string {
	var pairs []string
	for range h.rng.IntN(4) {
		pairs = append(pairs, oneOf(h, [][]string{
			{h.reservedName(reserved.Property), oneOf(h, h.topic(), h.number(), "true")},
			{"INNER_MULTI_DISPATCH", oneOf(h, "Wages", h.topic()), "INNER_MULTI_QUEUE_OFFSET", h.number()},
			{"TRAN_MSG", "true", "PGROUP", "PG", "UNIQ_KEY", h.number(), "TRAN_PREPARED_QUEUE_OFFSET", h.number()},
			{"REAL_TOPIC", h.topic(), "REAL_QID", "0", oneOf(h, "DELAY", "TIMER_DELAY_SEC"), "1"},
			{"TIMER_DEL_UNIQKEY", oneOf(h, "", "Wages+") + h.number(), "TIMER_DELAY_MS", "900"},
			{"POP_OWNER", h.group() + " 0", "1ST_POP_TIME", "1"},
			{"RETRY_TOPIC", h.topic()},
			{"REPLY_TO_CLIENT", "c", "CORRELATION_ID", oneOf(h, h.number(), correlationOf(fmt.Sprint("secret", len(h.sent))))},
		}...)...)
	}
	p, err := message.NewProperties(pairs...)
	require.NoError(h.t, err)
	return string(p)
}

// manage makes one change as a manager.
func (h *tenancy) manage() {
	topic, group := h.topic(), h.group()
	req := oneOf(h, deletion(topic), deletion(topic), remoting.NewRequest(remoting.CreateTopic, topicFields(topic, 1, 1, oneOf(h, 0, 6))...),
		with(remoting.DeleteSubscriptionGroup, "groupName", group, "cleanOffset", "true"),
		withBody(remoting.CreateSubscriptionGroup, fmt.Sprintf(`{"groupName":%q,"retryQueueNums":%d}`, group, oneOf(h, 0, 1))),
		with(remoting.CloneGroupOffset, "srcGroup", h.group(), "destGroup", group, "topic", oneOf(h, topic, "")),
		with(remoting.InvokeResetOffset, "topic", topic, "group", group, "timestamp", "-1", "isForce", "true", "queueId", "-1"),
		with(remoting.UpdateGroupForbidden, "topic", topic, "group", group, "readable", "false"),
		groupVerb(oneOf(h, "reset", "redrive", "delete", "pause", "status"), group, oneOf(h, topic, "")),
		popWages("consumerGroup="+group, "topic="+topic))
	resp := oneOf(h, h.managers...).try(req)
	require.NotContains(h.t, string(resp.Body)+resp.Remark, "secret", "code %d, topic %s, group %s", req.Code, topic, group)
	if resp.Code == remoting.Success {
		h.managed++
	}
	for _, own := range []string{"Orders", "roll"} {
		h.managers[0].must(remoting.NewRequest(remoting.CreateTopic, topicFields(own, 1, 1, 6)...))
	}
}

// intrude makes one request of any code, with the fields of all requests.
func (h *tenancy) intrude() {
	code := oneOf(h, remoting.SendMessageV2, remoting.SendMessageV2, remoting.SendMessageV2, remoting.SendBatchMessage, remoting.PullMessage,
		remoting.PopMessage, remoting.ConsumerSendMessageBack, remoting.ViewMessageByID, remoting.QueryMessage, remoting.EndTransaction,
		oneOf(h, remoting.Heartbeat, remoting.UpdateConsumerOffset, remoting.InvokeResetOffset, remoting.AckMessage, remoting.ChangeInvisibleTime),
		remoting.SendReplyMessageV2, h.rng.Int32N(400))
	topic, group, offset := h.topic(), h.group(), oneOf(h, h.offsets[len(h.offsets)-1], oneOf(h, h.offsets...))
	m := outgoing{topic: topic, body: "foreign", properties: message.Properties(h.properties()), most: 16, sysFlag: oneOf(h, 0, 0, 0, message.SysFlag(h.rng.Int32N(256)))}
	switch code {
	case remoting.SendBatchMessage:
		m.body = string(batchBody("foreign", h.properties()))
	case remoting.Heartbeat:
		m.body = string(heartbeat("c", group, "CLUSTERING", 1, topic, "*"))
	}
	req := setFields(m.request(code), strings.Fields(fmt.Sprintf(`topic=%s group=%s consumerGroup=%[2]s offset=%s commitLogOffset=%d queueOffset=%s
		commitOffset=%s tranStateTableOffset=%s commitOrRollback=%d delayLevel=%d queueId=0 maxMsgNums=32 sysFlag=5 suspendTimeoutMillis=0
		subscription=* subVersion=0 invisibleTime=1000 pollTime=0 initMode=0 producerGroup=PG key=k maxNum=32 beginTimestamp=0
		endTimestamp=9999999999999 timestamp=-1 isForce=true`, topic, group, oneOf(h, strconv.FormatInt(offset, 10), strconv.FormatInt(offset, 10), h.number()), offset,
		h.number(), h.number(), h.number(), oneOf(h, 8, 12), oneOf(h, 1, -1)))...)
	req.Fields.Set("extraInfo", fmt.Sprint("0 ", time.Now().UnixMilli()-2000, " 1000 0 1 broker-a 0 ", h.number()))
	remoting.Sign(req, &network.Credentials{AccessKey: "stranger", SecretKey: "12345678"})
	resp, err := h.stranger.c.Call(h.t.Context(), "broker", req)
	if err != nil {
		require.Equal(h.t, remoting.QueryConsumerOffset, code, "only that refusal closes the connection: %v", err)
		return
	}
	require.NotContains(h.t, string(resp.Body)+resp.Remark, "secret", "code %d, topic %s, group %s", code, topic, group)
	if bytes.Contains(resp.Body, []byte("foreign")) {
		h.read++
	}
}
