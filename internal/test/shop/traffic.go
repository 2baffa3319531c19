package shop

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
)

// Actions of a golden.Run.
const (
	Asked  = "shop is asked about, and commits"
	jobs   = "workers pop Jobs, sorted"
	Users  = "users"
	Timers = "billing pulls Timers, sorted"
)

// Fill gives an empty broker the traffic of the stores. Two timers wait for some time, and three jobs are invisible for as long.
func (c *Client) Fill(light bool, wait time.Duration) {
	for topic, queues := range map[string]int{"Orders": 2, "Timers": 1, "Pay": 1, "Jobs": 1, "Urgent": 4, "Chat": 1, "Mqtt": 1} {
		if topic == "Chat" && !light {
			continue
		}
		kind := cmp.Or(map[string]string{"Urgent": "PRIORITY", "Chat": "LITE"}[topic], "NORMAL")
		c.call(remoting.CreateTopic, fmt.Sprintf("topic=%s defaultTopic=TBW102 readQueueNums=%d writeQueueNums=%[2]d perm=6 "+
			"topicFilterType=SINGLE_TAG order=false attributes=+message.type=%s", topic, queues, kind), "")
	}
	for _, group := range []string{"billing", "workers", "triage"} {
		c.call(remoting.CreateSubscriptionGroup, "", fmt.Sprintf(`{"groupName":%q}`, group))
	}
	for i := range 12 {
		c.send("Orders", i%2, fmt.Sprint("order", i))
	}
	for i := range 8 {
		c.send("Jobs", 0, fmt.Sprint("job", i))
		c.send("Urgent", 0, fmt.Sprint("p", i%4, "-", i), fmt.Sprint("_SYS_MSG_PRIORITY_=", i%4))
	}
	if light {
		for i := range 6 {
			c.send("Chat", 0, fmt.Sprint("chat", i), fmt.Sprint("__LITE_TOPIC=room", i%2))
			c.send("Mqtt", 0, fmt.Sprint("mqtt", i), "INNER_MULTI_DISPATCH=%LMQ%all")
		}
		c.call(remoting.UpdateConsumerOffset, "consumerGroup=billing topic=%LMQ%$Chat$room0 queueId=0 commitOffset=1", "")
		c.call(remoting.UpdateConsumerOffset, "consumerGroup=%LMQ%reader topic=%LMQ%all queueId=0 commitOffset=2", "")
	}
	for i := range 2 {
		c.call(remoting.UpdateConsumerOffset, fmt.Sprintf("consumerGroup=billing topic=Orders queueId=%d commitOffset=4", i), "")
		c.send("Timers", 0, fmt.Sprint("delivered", i), fmt.Sprint("TIMER_DELAY_SEC=", 1+2*i))
		c.transact(fmt.Sprint("committed", i), message.FlagCommit)
		c.transact(fmt.Sprint("rolledback", i), message.FlagRollback)
		c.transact(fmt.Sprint("open", i), 0)
	}
	c.Require(map[string][]string{Timers: {"delivered0", "delivered1"}})
	popped := c.pop("workers", "Jobs", 5, wait)
	require.Len(c.t, c.keys(popped), 5)
	for i := range 2 {
		handle := fmt.Sprintf("0 %s %d %s 0 broker-a 0 %d", popped.Fields.Get("popTime"), wait.Milliseconds(), popped.Fields.Get("reviveQid"), 2*i)
		c.call(remoting.AckMessage, fmt.Sprint("consumerGroup=workers topic=Jobs queueId=0 offset=", 2*i), "", remoting.String("extraInfo", handle))
		c.send("Timers", 0, fmt.Sprint("waiting", i), fmt.Sprint("TIMER_DELAY_MS=", wait.Milliseconds()))
	}
}

// transact sends a half message, and its outcome unless that is 0.
func (c *Client) transact(key string, outcome message.SysFlag) {
	sent := c.send("Pay", 0, key, "TRAN_MSG=true", "PGROUP=shop").Fields
	physical, err := strconv.ParseInt(sent.Get("msgId")[16:], 16, 64)
	require.NoError(c.t, err)
	if outcome != 0 {
		c.end(sent.Get("queueOffset"), strconv.FormatInt(physical, 10), outcome)
	}
}

// SendNew sends the messages whose keys begin with "new-".
func (c *Client) SendNew(light bool) {
	c.send("Urgent", 0, "new-p3", "_SYS_MSG_PRIORITY_=3")
	c.send("Pay", 0, "new-pay")
	if light {
		c.send("Chat", 0, "new-chat", "__LITE_TOPIC=room0")
		c.send("Mqtt", 0, "new-mqtt", "INNER_MULTI_DISPATCH=%LMQ%all")
	}
}

// Commit waits until the broker asks about some transactions, and commits them. It returns the others that it was asked about.
func (c *Client) Commit(keys ...string) (others []string) {
	c.call(remoting.Heartbeat, "", `{"clientID":"till","producerDataSet":[{"groupName":"shop"}]}`)
	for left, timeout := slices.Clone(keys), time.After(patience); len(left) > 0; {
		select {
		case req := <-c.questions:
			key := c.keys(req)[0]
			if i := slices.Index(left, key); i >= 0 {
				c.end(req.Fields.Get("tranStateTableOffset"), req.Fields.Get("commitLogOffset"), message.FlagCommit)
				left = slices.Delete(left, i, i+1)
			} else if !slices.Contains(keys, key) {
				others = append(others, key)
			}
		case <-timeout:
			c.t.Fatalf("the broker does not ask about %v", left)
		}
	}
	return others
}

// Require does the actions of a golden.Run apart from its sends, and compares the keys that arrive.
func (c *Client) Require(served map[string][]string) {
	c.t.Helper()
	if keys := served[Asked]; keys != nil {
		others := slices.DeleteFunc(c.Commit(keys...), func(key string) bool { return c.Repeats && strings.HasPrefix(key, "open") })
		require.Empty(c.t, others, "transactions that have ended")
	}
	for _, action := range slices.Sorted(maps.Keys(served)) {
		want := served[action]
		if action == Asked || want == nil {
			continue
		}
		var got []string
		isMissing := func(key string) bool { return !slices.Contains(got, key) }
		for began := time.Now(); slices.ContainsFunc(want, isMissing) && time.Since(began) < patience; time.Sleep(10 * time.Millisecond) {
			got = c.act(action, got)
		}
		got = c.act(action, got)
		if strings.HasSuffix(action, ", sorted") {
			slices.Sort(got)
			if c.Repeats {
				got = slices.Compact(got)
			}
		}
		require.Equal(c.t, want, got, action)
	}
}

// act does an action once more, and returns all its keys so far.
func (c *Client) act(action string, before []string) []string {
	c.t.Helper()
	switch words := strings.Fields(strings.TrimSuffix(action, ", sorted")); {
	case action == Users:
		return c.users()
	case words[1] == "pulls":
		topic, queue, _ := strings.Cut(words[2], "/")
		return c.pull(words[0], topic, cmp.Or(queue, "0"))
	case words[1] == "pop", words[1] == "pops":
		return append(before, c.keys(c.pop(words[0], words[2], 1, time.Hour))...)
	case words[0] == "query":
		return c.query(words[1], words[4], strings.ToUpper(words[3][:1]))
	}
	c.t.Fatalf("unknown action %q", action)
	return nil
}

// Pending returns what a store must deliver after SendNew: what the real broker served, without the jobs that it repeats, and a query by tag.
func Pending(run golden.Run) map[string][]string {
	pending := maps.Clone(run.Served)
	pending[jobs] = slices.DeleteFunc(slices.Compact(slices.Clone(pending[jobs])), func(key string) bool { return key == "job0" || key == "job2" })
	pending["query Urgent by tag new-p3-tag"] = []string{"new-p3"}
	delete(pending, Users) // our broker lists them only to those who sign
	return pending
}
