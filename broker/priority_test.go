package broker_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

const priorityIs = message.PropertyPriority + "\x01"

// urgent creates the topic Urgent with two levels, and sends messages whose bodies are their priorities.
func (p *peer) urgent(levels ...string) *peer {
	p.expect(remoting.Success, creation("Urgent", "+message.type=PRIORITY"))
	for _, level := range levels {
		p.expect(remoting.Success, sendOf("Urgent", level, message.PropertyPriority, level))
	}
	return p
}

func (p *peer) popBodies(fields ...string) string {
	var list []string
	for _, m := range p.pop(append(fields, "topic=Urgent")...) {
		list = append(list, string(m.Body))
	}
	return strings.Join(list, " ")
}

func TestAPopEmptiesTheHighestQueueFirst(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer().urgent("0", "0")
		require.Equal(t, "0", p.popBodies("maxMsgNums=1"))
		require.Equal(t, "1", p.urgent("1", "7", "0", "1").popBodies("maxMsgNums=1"))
		require.Equal(t, "7 1 0 0", p.popBodies())
		require.Equal(t, "0 0 0", p.popBodies("consumerGroup=Low", "queueId=0"))
	})
}

func TestTheFactorOfAGroupLetsLowPrioritiesThrough(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer().urgent(slices.Repeat([]string{"0", "1"}, 20)...)
		group := func(factor string) string {
			return `{"groupName":"G` + factor + `","attributes":{"+priority.factor":"` + factor + `"}}`
		}
		require.Contains(t, p.admin(remoting.SystemError, remoting.CreateSubscriptionGroup, group("101")).Remark, "want a percentage")
		for factor, want := range map[string]int{"100": 0, "50": 5, "0": 10} {
			p.admin(remoting.Success, remoting.CreateSubscriptionGroup, group(factor))
			low := 0
			for range 20 {
				low += strings.Count(p.popBodies("consumerGroup=G"+factor, "maxMsgNums=1"), "0")
			}
			require.Equal(t, want, low, factor)
		}
	})
}

func TestEachKindOfSendHonorsOrRefusesAPriority(t *testing.T) {
	log := logOf(t, func(t *testing.T, w *world) {
		p := w.peer().urgent()
		one := func(level string, more ...string) *remoting.Command {
			return sendOf("Urgent", "x", append(more, message.PropertyPriority, level)...)
		}
		batch := func(a, b string) *remoting.Command {
			return outgoing{topic: "Urgent", body: string(batchBody("a", priorityIs+a, "b", priorityIs+b))}.request(remoting.SendBatchMessage)
		}
		nc, err := w.pipe.Dial(t.Context(), "broker")
		require.NoError(t, err)
		for _, resp := range pipeline(t, nc, []*remoting.Command{one("1"), one("5"), one("1"), batch("1", "5"), one("1", "DELAY", "1")}) {
			require.Equal(t, "1", resp.Fields.Get("queueId"), resp.Remark)
		}
		require.Contains(t, p.expect(remoting.MessageIllegal, one("high")), "is not a priority")
		require.Contains(t, p.expect(remoting.MessageIllegal, one("1", "__SHARDINGKEY", "k")), "message group")
		require.Contains(t, p.expect(remoting.MessageIllegal, batch("1", "0")), "one batch for each priority")
		nc, err = w.pipe.Dial(t.Context(), "broker")
		require.NoError(t, err)
		mixed := spread("Urgent", outgoing{body: "s", properties: priorityIs + "0"}, outgoing{body: "t", properties: priorityIs + "1"})
		each := outcomesOf(t, pipeline(t, nc, []*remoting.Command{mixed})[0], 2)
		require.Contains(t, each[1], "belongs in queue 1")
		time.Sleep(2 * time.Second)
		require.Equal(t, "x x x a b x s", p.popBodies())
		for range 2 {
			require.Equal(t, "1", p.send(sendOf("Plain", "x", message.PropertyPriority, "1")).Fields.Get("queueId"))
		}
	})
	require.Equal(t, 1, strings.Count(log, "pops of their topic ignore it"))
}
