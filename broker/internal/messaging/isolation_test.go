package messaging

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	table "github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/internal/wire/convention"
)

var isolationSeeds = flag.Int("isolation.seeds", 3, "number of histories in TestNoAccountReachesTheMessagesOfAnother")

const tenants = `{accessKey: owner, secretKey: s, topicPerms: [Wages=PUB|SUB], groupPerms: [Once=SUB]},
  {accessKey: stranger, secretKey: s, defaultTopicPerm: PUB|SUB, defaultGroupPerm: SUB, topicPerms: [Wages=DENY], groupPerms: [Once=DENY]}`

// A stranger makes random calls with the ids and handles of the owner of Wages. The owner lets each message fail twice,
// so that it becomes a retry and a dead letter.
func TestNoAccountReachesTheMessagesOfAnother(t *testing.T) {
	for seed := range *isolationSeeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withBroker(t, func(t *testing.T, b *testBroker) {
				b.saveTopic("Wages", 6, map[string]string{"+message.type": "MIXED"})
				h := &tenancy{owner: b.signedAt(time.Now(), "owner", "Once"), rng: rand.New(rand.NewPCG(uint64(seed), 0))}
				for n := range 12 {
					h.round(n)
					if n == 7 {
						b.restart()
					}
				}
				for range 6 {
					time.Sleep(minInvisible)
					h.consume()
				}
				require.ElementsMatch(t, slices.Concat(h.sent, h.sent), h.received)
				require.Positive(t, h.read, "the stranger reads its own messages")
			}, func(b *testBroker) {
				b.options.Dialect = []string{"5.3", "4.9", "3.1"}[seed%3]
				b.setAccounts(tenants)
			})
		})
	}
}

// tenancy is one history of two accounts.
type tenancy struct {
	owner          user
	rng            *rand.Rand
	sent, received []string
	last           *pb.SendResultEntry // of the owner's last send
	receipt        core.Receipt        // of the last message that the owner received
	read           int                 // messages that the stranger received
}

func (h *tenancy) round(n int) {
	kind := []string{"NORMAL", "TRANSACTION", "DELAY", "FIFO"}[n%4]
	m := newMessage(kind, strconv.Itoa(n))
	m.Topic.Name, m.Body = "Wages", fmt.Append(nil, "secret", n)
	h.last, h.sent = h.owner.send(m)[0], append(h.sent, string(m.Body))
	for range 40 {
		h.intrude()
	}
	if kind == "TRANSACTION" {
		wantCode(h.owner.t, pb.Code_OK, h.owner.end("Wages", h.last.TransactionId, pb.TransactionResolution_COMMIT))
	}
	h.consume()
}

func (h *tenancy) consume() {
	u := h.owner
	_, got := u.tryReceive("Wages")
	for _, m := range got {
		h.received = append(h.received, string(m.Body))
		h.receipt = must(parseReceipt(m.SystemProperties.GetReceiptHandle(), u.service.scopeOf(&call{group: "Once", topic: "Wages"})))
	}
	u.core.TendPops(context.Background())
}

func oneOf[T any](h *tenancy, list ...T) T { return list[h.rng.IntN(len(list))] }

func (h *tenancy) reservedName(k table.Kind) string {
	for {
		if row := oneOf(h, table.Table...); row.Kind == k {
			return strings.ReplaceAll(oneOf(h, row.Names...), "*", oneOf(h, "cluster", "Once"))
		}
	}
}

func (h *tenancy) topic() string {
	return oneOf(h, "MIXED", "MIXED", "Wages", "%RETRY%Once_Wages", "%DLQ%Once", h.reservedName(table.Topic))
}

// intrude makes one call of the stranger.
func (h *tenancy) intrude() {
	group, topic := oneOf(h, "Once", "Once_Wages", "Once_Wages", "G", h.reservedName(table.Group)), h.topic()
	u := h.owner.signedAt(time.Now(), "stranger", group)
	m := newMessage(oneOf(h, "NORMAL", "NORMAL", "TRANSACTION", "DELAY"), h.last.MessageId)
	m.Topic.Name, m.Body = topic, []byte("foreign")
	m.UserProperties = oneOf(h, []map[string]string{
		nil,
		{h.reservedName(table.Property): oneOf(h, h.topic(), h.last.MessageId, "true")},
		{"INNER_MULTI_DISPATCH": "Wages", "INNER_MULTI_QUEUE_OFFSET": strconv.Itoa(h.rng.IntN(4))},
		{"POP_OWNER": "Once 0"},
	}...)
	held := newMessage(topic, h.last.MessageId)
	held.SystemProperties.ReceiptHandle = new(formatReceipt(h.receipt, u.service.scopeOf(&call{group: group, topic: topic})))
	timer, _ := convention.ParseRecallHandle(h.last.RecallHandle)
	timer.Topic = oneOf(h, topic, timer.Topic)
	send := func() { u.trySend(slices.Repeat([]*pb.Message{m}, oneOf(h, 1, 1, 2))...) }
	receive := func() {
		_, got := u.tryReceive(topic)
		for _, m := range got {
			require.Equal(u.t, "foreign", string(m.Body), "topic %s, group %s", topic, group)
			h.read++
		}
	}
	oneOf(h, send, send, send, receive, receive,
		func() { oneOf(h, u.heartbeat, u.terminate)() },
		func() { u.ack(held) },
		func() { u.change(held, time.Hour) },
		func() { u.forward(held) },
		func() { u.end(topic, cmp.Or(h.last.TransactionId, "0.0."), pb.TransactionResolution_ROLLBACK) },
		func() {
			must(u.rpc.RecallMessage(u.ctx, &pb.RecallMessageRequest{Topic: m.Topic, RecallHandle: timer.String()}))
		},
	)()
}
