//go:build interop

package interop_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// tool builds storectl, and returns a function that runs it and returns its standard output.
func tool(t *testing.T) func(args ...string) string {
	program := builtStorectl(t)
	return func(args ...string) string {
		var errOut bytes.Buffer
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Stderr = &errOut
		out, err := cmd.Output()
		require.NoError(t, err, "%s%s", out, &errOut)
		return string(out)
	}
}

func (s *shifts) createRouted(topic string) {
	s.must(remoting.CreateTopic, "topic="+topic+" defaultTopic=TBW102 readQueueNums=1 writeQueueNums=1 perm=6 topicFilterType=SINGLE_TAG")
	eventually(s.t, answerTime, s.master, "a route", func() bool {
		_, err := s.request(s.namesrv, remoting.GetRouteByTopic, "topic="+topic, nil)
		return err == nil
	})
}

func TestResendReachesTheConsumersOfARealBroker(t *testing.T) {
	inShifts(t, wireLines()[2], "live", func(t *testing.T, s *shifts) {
		storectl := tool(t)
		s.beginReal(map[string]string{"defaultMessageRequestMode": "POP"})
		s.createRouted(timedTopic)
		s.createRouted("%RETRY%puller")
		s.createRouted("%RETRY%popper_" + timedTopic)
		_, at, err := message.ParseOffsetID(s.set("order", -time.Second).Get("msgId"))
		require.NoError(t, err)
		var pulled atomic.Int64
		c, err := consumer.Start(t.Context(), &consumer.Options{
			Group: "puller", NameServers: []string{s.namesrv}, Topics: map[string]string{timedTopic: "*"}, From: consumer.FromFirst,
			Listener: func(_ context.Context, b *consumer.Batch) error {
				if m := b.Messages[0]; m.Topic == timedTopic && m.ReconsumeTimes == 0 && string(m.Body) == "order" {
					pulled.Add(1)
				}
				return nil
			},
		})
		require.NoError(t, err)
		popper := s.line.startJava(t, t.TempDir(), true, "rocketstore.interop.TimerDriver", s.namesrv, timedTopic)
		popper.do(t, "pop popper")
		await := func(pulls int64, pops int) {
			eventually(t, answerTime, s.master, fmt.Sprint(pulls, " pulls and ", pops, " pops"), func() bool {
				return pulled.Load() == pulls && len(popper.do(t, "seen")) == pops
			})
		}
		await(1, 1)
		for i, group := range []string{"puller", "popper"} {
			s.must(remoting.ConsumerSendMessageBack, fmt.Sprintf("group=%s offset=%d delayLevel=-1 maxReconsumeTimes=16 originTopic=%s", group, at, timedTopic))
			storectl("resend", s.masterDir, "-n", s.namesrv, "--timeout", "1m", "--group", group)
			await(2, 1+i)
		}
		storectl("resend", s.masterDir, "-n", s.namesrv, "--timeout", "1m", "--group", "puller", "--to-topic", timedTopic)
		await(3, 3)
		require.Equal(t, 2, strings.Count(storectl("pending", s.masterDir, "--json"), `"kind":"dead","topic":"Timed"`))
		require.NoError(t, c.Close(t.Context()))

		s.must(remoting.PopMessage, fmt.Sprintf("consumerGroup=fifo topic=%s queueId=0 maxMsgNums=2 invisibleTime=600000 pollTime=0 bornTime=%d "+
			"initMode=0 order=true", timedTopic, time.Now().UnixMilli()))
		s.end(false)
		require.Equal(t, 2, strings.Count(storectl("pending", s.masterDir, "--json", "--group", "fifo"), `"kind":"unacknowledged"`))
	})
}

func TestTimersMoveToAnotherRealCluster(t *testing.T) {
	inShifts(t, wireLines()[2], "import", func(t *testing.T, s *shifts) {
		storectl := tool(t)
		s.beginReal(map[string]string{"timerRollWindowSlot": "4"}) // rolls every four seconds
		s.set("near", 70*time.Second)
		s.set("far", day)
		s.recall(s.set("recalled", day))
		s.set("fired", 9*time.Second)
		s.await("fired")
		s.end(false)
		timers := func() []string {
			return regexp.MustCompile(`"due":.*"uniqKey":"\w+"`).FindAllString(storectl("pending", s.masterDir, "--json"), -1)
		}
		waiting, file := timers(), filepath.Join(t.TempDir(), "timers.jsonl")
		require.Len(t, waiting, 2)
		require.NoError(t, os.WriteFile(file, []byte(storectl("export", s.masterDir, "--topic", "rmq_sys_wheel_timer")), 0o600))

		s.masterDir, s.arrived, s.next = t.TempDir(), map[string]int{}, 0
		s.beginReal(nil)
		s.createRouted(timedTopic)
		storectl("import", "-n", s.namesrv, "--timeout", "1m", file)
		require.Subset(t, waiting, timers())
		s.await("near")
		requireBodies(t, s.arrived, false, "near")
		s.end(false)
		s.drain()
		requireBodies(t, s.arrived, false, "near", "far")
	})
}
