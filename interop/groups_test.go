//go:build interop

package interop_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

func TestJavaConsumersFollowAResetAPauseAndARate(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	storectl, b := tool(t), startGRPCBroker(t, builtStorectl(t), 0, quickGRPCSettings()...)
	createTypedTopic(t, b.addr, "Orders", "NORMAL")
	client := wireLines()[2].startJava(t, t.TempDir(), true, toolDriver, b.names)
	grpc := grpcClient{startGRPCDriver(t, "java"), fields{"endpoints": b.endpoints}}.on("Orders").start(t, "push", fields{"tag": "*", "group": "grpc"})
	client.do(t, "join push push Orders client")
	client.do(t, "poll lite lite Orders")
	counts := func() string {
		return fmt.Sprint(client.do(t, "count push")[0], " ", client.do(t, "count lite")[0], " ", len(grpc.driver.deliveries(grpc.fields["name"])))
	}
	await := func(n int) {
		t.Helper()
		for began := time.Now(); counts() != fmt.Sprint(n, n, n); time.Sleep(100 * time.Millisecond) {
			require.Less(t, time.Since(began), 2*patience, "push, lite pull and gRPC have %s, want %d", counts(), n)
		}
	}
	administer := func(args ...string) {
		for _, group := range []string{"push", "lite", "grpc"} {
			storectl(append(append([]string{"group"}, args...), "-n", b.names, "-g", group)...)
		}
	}
	client.do(t, "send Orders 4")
	await(4)

	administer("pause")
	client.do(t, "send Orders 4")
	time.Sleep(time.Second)
	require.Equal(t, "4 4 4", counts())
	administer("rate", "--per-second", "0.001")
	administer("resume")
	await(5)
	time.Sleep(time.Second)
	require.Equal(t, "5 5 5", counts())
	administer("rate", "--per-second", "20")
	await(8)

	administer("reset", "-t", "Orders", "--to", "start")
	await(16)
}

func TestGroupSteersARealBroker(t *testing.T) {
	for _, l := range wireLines()[1:] {
		inShifts(t, l, "live", func(t *testing.T, s *shifts) {
			storectl := tool(t)
			s.beginReal(nil)
			s.createRouted("Orders")
			pull := func() error {
				_, err := s.request(pairMaster, remoting.PullMessage, "consumerGroup=g topic=Orders queueId=0 queueOffset=0 maxMsgNums=1 "+
					"sysFlag=5 commitOffset=1 suspendTimeoutMillis=0 subscription=* subVersion=0 expressionType=TAG", nil)
				return err
			}
			for range 3 {
				_, err := s.request(pairMaster, remoting.SendMessageV2, "a=PG b=Orders c=TBW102 d=1 e=0 f=0 g=1 h=0", []byte("x"))
				require.NoError(t, err)
			}
			group := func(args string) string {
				return storectl(strings.Fields("group " + args + " --json -n " + s.namesrv)...)
			}
			eventually(t, answerTime, s.master, "the messages", func() bool { return pull() == nil && strings.Contains(group("status -g g"), `"unread":2`) })
			group("pause -g g")
			require.ErrorContains(t, pull(), "no permission")
			require.Contains(t, group("list"), `"group":"g","topics":["Orders"],"paused":true`)
			group("resume -g g")
			require.NoError(t, pull())
			for _, to := range [][2]string{{"end --dry-run", "2"}, {"end", "0"}, {"start", "3"}} {
				group("reset -g g -t Orders --to " + to[0])
				require.Contains(t, group("status -g g"), `"unread":`+to[1])
			}
			out, err := exec.CommandContext(t.Context(), builtStorectl(t), "group", "redrive", "-g", "g", "-n", s.namesrv).CombinedOutput()
			require.Error(t, err)
			require.Contains(t, string(out), "cannot redrive")

			s.end(false) // RocketMQ keeps a pause and a reset of ours, and loads a rate
			for _, args := range []string{"reset -t Orders --to end", "rate --per-second 5", "pause"} {
				storectl(append(strings.Fields("group "+args), s.masterDir, "-g", "g", "--index-slots=1000", "--index-entries=4000")...)
			}
			s.beginReal(nil)
			s.createRouted("Orders")
			require.ErrorContains(t, pull(), "no permission")
			group("resume -g g")
			require.Contains(t, group("delete -g g"), `"unread":0`)
			require.NotContains(t, group("list"), `"group":"g"`)
		})
	}
}
