package broker_test

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/replica"
)

func TestTheBrokerAssignsTheQueuesOfAllBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &nameServers{t: t, pipes: map[string]*testport.Pipe{}, all: map[string]*namesrv.Server{}, ended: map[string]chan error{}}
		n.start("one:9876")
		var p *peer
		for i, name := range []string{"b", "a"} {
			o := small("4.9")
			o.Name, o.Port, o.NameServers, o.Dial = name, 1000+i, []string{"one:9876"}, n.dial
			p = newWorld(t, o).peer()
			p.admin(remoting.Success, remoting.CreateTopic, "", topicFields("T", 2, 2, 6)...)
		}
		for _, client := range []string{"3", "1", "2"} {
			p.w.peer().beat(heartbeat(client, "CG", "CLUSTERING", 1, "T", "*"))
		}
		queue := regexp.MustCompile(`"brokerName":"(.)","queueId":(-?.),"topic":"T"},"mode":"(\w+)"`)
		mode := "PULL"
		shares := func(want int32, model, strategy string) string {
			var text []byte
			for client := 1; client <= 3; client++ {
				body := fmt.Sprintf(`{"topic":"T","consumerGroup":"CG","clientId":"%d","messageModel":%q,"strategyName":%q}`, client, model, strategy)
				for _, m := range queue.FindAllSubmatch(p.admin(want, remoting.QueryAssignment, body).Body, -1) {
					text = append(text, m[1][0], m[2][0])
					require.Equal(t, mode, string(m[3]))
				}
				text = append(text, ';')
			}
			return string(text)
		}
		require.Equal(t, "a0a1;b0;b1;", shares(remoting.Success, "CLUSTERING", "AVG"))
		require.Equal(t, "a0b1;a1;b0;", shares(remoting.Success, "CLUSTERING", "AVG_BY_CIRCLE"))
		require.Equal(t, strings.Repeat("a0a1b0b1;", 3), shares(remoting.Success, "BROADCASTING", "AVG"))
		shares(remoting.SystemError, "CLUSTERING", "CONFIG")
		p.admin(remoting.Success, remoting.SetMessageRequestMode, `{"topic":"T","consumerGroup":"CG","mode":"PULL"}`)
		mode = "POP"
		pops := func(share int) string {
			p.admin(remoting.Success, remoting.SetMessageRequestMode, fmt.Sprintf(`{"topic":"T","consumerGroup":"CG","mode":"POP","popShareQueueNum":%d}`, share))
			return shares(remoting.Success, "CLUSTERING", "AVG")
		}
		require.Equal(t, strings.Repeat("a-b-;", 3), pops(0))
		require.Equal(t, strings.Repeat("a-b-;", 3), pops(2))
		require.Equal(t, "a0a1b0;b0b1;b1a0a1;", pops(1))
		for _, client := range []string{"01", "02"} {
			p.w.peer().beat(heartbeat(client, "CG", "CLUSTERING", 1, "T", "*"))
		}
		require.Equal(t, "b0;b1;a0;", pops(1), "more consumers than queues")
		n.stop("one:9876")
		shares(remoting.SystemError, "CLUSTERING", "AVG") // an empty share would stop the consumers
	})
}

func (p *peer) assigned(topic, group string) string {
	const body = `{"topic":%q,"consumerGroup":%q,"clientId":"c","messageModel":"CLUSTERING","strategyName":"AVG"}`
	return string(p.admin(remoting.Success, remoting.QueryAssignment, fmt.Sprintf(body, topic, group)).Body)
}

func TestARequestModeOutlivesARestartAndOutranksTheDefault(t *testing.T) {
	o := small("4.9")
	_, err := o.SetProperties("defaultMessageRequestMode=POP")
	require.NoError(t, err)
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a")
		for body, code := range map[string]int32{
			`{"topic":"T","consumerGroup":"CG","mode":"PULL"}`:        remoting.Success,
			`{"topic":"T","consumerGroup":"CG","mode":"PEEK"}`:        remoting.SystemError,
			`{"topic":"U","consumerGroup":"CG","mode":"POP"}`:         remoting.TopicNotExist,
			`{"topic":"T","consumerGroup":"a b","mode":"POP"}`:        remoting.SubscriptionGroupNotExist,
			`{"topic":"%RETRY%CG","consumerGroup":"CG","mode":"POP"}`: remoting.NoPermission,
		} {
			p.admin(code, remoting.SetMessageRequestMode, body)
		}
		w.stop()
		w.start()
		p = w.peer()
		p.beat(heartbeat("c", "CG", "CLUSTERING", 1, "T", "*"))
		require.JSONEq(t, `{"messageRequestModeMap":{"T":{"CG":{"consumerGroup":"CG","mode":"PULL","popShareQueueNum":0,"topic":"T"}}}}`,
			string(p.ask(remoting.GetAllRequestModes).Body))
		require.Contains(t, p.assigned("T", "CG"), "PULL")
		require.Contains(t, p.assigned("%RETRY%CG", "CG"), "PULL")
		require.Contains(t, p.assigned("T", "Other"), `-1,"topic":"T"},"mode":"POP"`)
		p.admin(remoting.Success, remoting.UpdateBrokerConfig, "serverLoadBalancerEnable=false")
		require.Equal(t, 4, strings.Count(p.assigned("T", "Other"), "POP"))
	})
}

func TestTheNextLeaderAndACopyKnowTheRequestModes(t *testing.T) {
	longtest.Only(t)
	g := startMemberSet(t)
	g.put("T")
	req := remoting.NewRequest(remoting.SetMessageRequestMode)
	req.Body = []byte(`{"topic":"T","consumerGroup":"CG","mode":"POP","strategyName":"AVG"}`)
	first, _ := g.askLeader(req)
	g.kill(first)
	req.Code = remoting.QueryAssignment
	second, body := g.askLeader(req)
	require.Contains(t, body, `"mode":"POP"`)
	c := &replica.Copy{Master: second, Dir: t.TempDir(), UntilCaughtUp: true}
	require.NoError(t, c.Run(t.Context()))
	require.FileExists(t, filepath.Join(c.Dir, "config/messageRequestMode.json"))
}
