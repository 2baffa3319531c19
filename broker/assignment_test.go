package broker_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/namesrv"
)

func TestTheBrokerAssignsTheQueuesOfAllBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &nameServers{t: t, pipes: map[string]*remoting.Pipe{}, all: map[string]*namesrv.Server{}, ended: map[string]chan error{}}
		n.start("one:9876")
		var p *peer
		for i, name := range []string{"b", "a"} {
			o := small("4.9")
			o.Name, o.Port, o.NameServers, o.Client = name, 1000+i, []string{"one:9876"}, &remoting.ClientOptions{Dial: n.dial}
			p = newWorld(t, o).peer()
			p.admin(remoting.Success, remoting.CreateTopic, "", topicFields("T", 2, 2, 6)...)
		}
		for _, client := range []string{"3", "1", "2"} {
			p.w.peer().beat(heartbeat(client, "CG", "CLUSTERING", 1, "T", "*"))
		}
		queue := regexp.MustCompile(`"brokerName":"(.)","queueId":(.),"topic":"T"},"mode":"PULL"`)
		shares := func(want int32, model, strategy string) string {
			var text []byte
			for client := 1; client <= 3; client++ {
				body := fmt.Sprintf(`{"topic":"T","consumerGroup":"CG","clientId":"%d","messageModel":%q,"strategyName":%q}`, client, model, strategy)
				for _, m := range queue.FindAllSubmatch(p.admin(want, remoting.QueryAssignment, body).Body, -1) {
					text = append(text, m[1][0], m[2][0])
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
		p.admin(remoting.SystemError, remoting.SetMessageRequestMode, `{"topic":"T","consumerGroup":"CG","mode":"POP"}`)
		n.stop("one:9876")
		shares(remoting.SystemError, "CLUSTERING", "AVG") // an empty share would stop the consumers
	})
}
