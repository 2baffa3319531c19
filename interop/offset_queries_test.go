//go:build interop

package interop_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/network"
)

func TestOffsetQueriesMatchTheRealBrokers(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	for _, l := range wireLines()[1:] {
		t.Run(l.version, func(t *testing.T) {
			ns := startOurs(t, namesrv.Options{})
			java := l.startBroker(t, ns.addr, map[string]string{"brokerFastFailureEnable": "false"})
			eventually(t, answerTime, java, "the broker", func() bool { return len(ns.brokers(t, "TBW102")) == 1 })
			times := sendSpacedOrders(t, realBroker)
			want := offsetAnswers(t, realBroker, times)
			if l.version == "5.3.3" { // we answer 0, so that a new group cannot miss a queue's first message
				require.Equal(t, "code 22, offset ", want["14 queueId=1"])
				want["14 queueId=1"] = "code 0, offset 0"
			}

			opts := broker.Options{Name: "broker-a", Port: 10921, Dir: t.TempDir()}
			opts.Store.Dialect = l.version[:3]
			startOurBroker(t, opts)
			require.Equal(t, want, offsetAnswers(t, ourToolBroker, sendSpacedOrders(t, ourToolBroker)))

			eventually(t, patience, java, "the route", func() bool { return len(ns.brokers(t, "Orders")) == 1 })
			requireClientFindsNextMessage(t, ns.addr, times)
		})
	}
}

// requireClientFindsNextMessage checks that our client never starts before a time, whichever message the broker finds.
func requireClientFindsNextMessage(t *testing.T, nameServer string, times []int64) {
	t.Helper()
	c, err := client.New(&network.ClientOptions{NameServers: []string{nameServer}})
	require.NoError(t, err)
	defer c.Close()
	r, err := c.Route(t.Context(), "Orders", nil)
	require.NoError(t, err)
	for i, at := range times {
		offset, err := c.OffsetSince(t.Context(), r.Read[0], "Reader", at+1)
		require.NoError(t, err)
		require.EqualValues(t, i+1, offset)
	}
}

// offsetAnswers returns a broker's answers to offset queries and searches by time, by question. Queue 1 is empty.
func offsetAnswers(t *testing.T, addr string, times []int64) map[string]string {
	t.Helper()
	answers := map[string]string{}
	answer := func(code int32, fields string) string {
		resp := ask(t, patience, addr, requestOf(code, "consumerGroup=New topic=Orders "+fields))
		return fmt.Sprintf("code %d, offset %s", resp.Code, resp.Fields.Get("offset"))
	}
	for _, fields := range []string{
		"queueId=0", "queueId=0 setZeroIfNotFound=true", "queueId=0 setZeroIfNotFound=false", "queueId=1", "queueId=1 setZeroIfNotFound=false",
	} {
		answers["14 "+fields] = answer(remoting.QueryConsumerOffset, fields)
	}
	middle := (times[0] + times[1]) / 2
	for name, at := range map[string]int64{
		"zero": 0, "before first": times[0] - 1, "first": times[0], "middle": middle, "after middle": middle + 1, "second": times[1],
		"after second": times[1] + 1, "before last": times[2] - 1, "last": times[2], "after last": times[2] + 1, "far ahead": 9e12,
	} {
		for _, fields := range []string{"queueId=0", "queueId=0 boundaryType=LOWER", "queueId=0 boundaryType=UPPER", "queueId=1"} {
			answers["29 "+name+" "+fields] = answer(remoting.SearchOffsetByTimestamp, fmt.Sprint(fields, " timestamp=", at))
		}
	}
	return answers
}

// sendSpacedOrders sends three messages and returns their store times, which are at least 10 ms apart.
func sendSpacedOrders(t *testing.T, addr string) (times []int64) {
	t.Helper()
	for offset := range 3 {
		time.Sleep(10 * time.Millisecond)
		sendPaidOrder(t, addr, "order")
		resp := ask(t, patience, addr, requestOf(remoting.PullMessage, fmt.Sprint("consumerGroup=Reader topic=Orders queueId=0 maxMsgNums=1 ",
			"sysFlag=6 subscription=* subVersion=0 commitOffset=0 suspendTimeoutMillis=20000 queueOffset=", offset)))
		r, err := commitlog.Decode(resp.Body)
		require.NoError(t, err, resp.Remark)
		times = append(times, r.StoreTimestamp)
	}
	return times
}

// sendPaidOrder sends a message with the tag "paid" to queue 0 of the topic Orders.
func sendPaidOrder(t *testing.T, addr, body string) {
	t.Helper()
	req := requestOf(remoting.SendMessageV2, "a=PG b=Orders c=TBW102 d=4 e=0 f=0 g=1 h=0 i=TAGS\x01paid")
	req.Body = []byte(body)
	resp := ask(t, patience, addr, req)
	require.Equal(t, remoting.Success, resp.Code, resp.Remark)
}

// requestOf returns a request whose fields are NAME=VALUE words.
func requestOf(code int32, fields string) *remoting.Command {
	req := remoting.NewRequest(code)
	for word := range strings.FieldsSeq(fields) {
		name, value, _ := strings.Cut(word, "=")
		req.Fields.Set(name, value)
	}
	return req
}
