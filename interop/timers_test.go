//go:build interop

package interop_test

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/replica"
)

func timerLines() []wireLine { return []wireLine{wireLines()[2], wire55()} }

func TestTimersOutliveTheHandOver(t *testing.T) {
	for _, l := range timerLines() {
		for _, name := range []string{"ours_real_clean", "ours_real_ours_clean", "ours_real_ours_kill", "real_ours_real_clean", "real_ours_real_kill"} {
			inShifts(t, l, name, func(_ *testing.T, s *shifts) {
				words := strings.Split(name, "_")
				s.takeTurns(words[:len(words)-1], words[len(words)-1] == "kill")
			})
		}
	}
}

func TestTimersOfARealBrokerOutliveARestore(t *testing.T) {
	inShifts(t, wireLines()[2], "kill", func(t *testing.T, s *shifts) {
		s.program = builtStorectl(t)
		own := map[string]string{"mappedFileSizeTimerLog": "1048576"} // the restored wheel must fit it
		s.beginReal(own)
		s.set("waiting", 20*time.Second)
		s.set("delivered", 5*time.Second)
		s.await("delivered")
		s.end(true)
		url := "file://" + t.TempDir()
		s.storectl("backup", s.masterDir, url)
		require.NoError(t, os.RemoveAll(s.masterDir))
		s.storectl("restore", url, s.masterDir)
		s.beginReal(own)
		s.await("waiting")
	})
}

func TestARealBrokerDeliversTheLargestTimerWithTheSettingFromIdentify(t *testing.T) {
	inShifts(t, wireLines()[2], "clean", func(t *testing.T, s *shifts) {
		s.settings["mappedFileSizeCommitLog"] = strconv.Itoa(16 << 20)
		s.beginOurs()
		body := strings.Repeat("x", 4<<20)
		_, err := s.sendAt("largest", []byte(body), time.Now().Add(10*time.Second))
		require.NoError(t, err)
		s.set("later", 15*time.Second)
		s.end(false)
		out, err := exec.Command(builtStorectl(t), "identify", s.masterDir).Output()
		require.NoError(t, err)
		_, rest, listed := strings.Cut(string(out), "maxMessageSize=")
		require.True(t, listed, "%s", out)
		s.beginReal(map[string]string{"maxMessageSize": strings.Fields(rest)[0]})
		s.await("later")
		eventually(t, answerTime, s.master, "the largest timer", func() bool { s.await("later"); return s.arrived[body] > 0 })
	})
}

// takeTurns runs brokers one after another. Each delivers the near timers of the one before, and recalls a far one.
func (s *shifts) takeTurns(brokers []string, kill bool) {
	var want, far []string
	var handed remoting.Fields
	if kill && s.line.version == "5.5.0" {
		s.settings["appendTopicForTimerDeleteKey"] = "true" // or it ignores recall records in the form of 5.3.3
	}
	for i, who := range brokers {
		n, last := strconv.Itoa(i), i == len(brokers)-1
		near, longest := 8*time.Second, 400*day
		switch {
		case who == "ours":
			s.beginOurs()
		case i == 0:
			s.beginReal(map[string]string{"timerRollWindowSlot": "4"}) // rolls every four seconds
		default:
			s.beginReal(nil)
		}
		if who == "real" {
			near, longest = 35*time.Second, 60*time.Hour // its stop takes many seconds
		} else if kill {
			near = 35 * time.Second // RocketMQ ignores a recall that it first reads after its time
		}
		if i > 0 {
			s.recall(handed)
			for _, body := range want {
				s.await(body)
			}
		}
		s.set("far"+n, longest)
		far = append(far, "far"+n)
		if !last {
			handed = s.set("recalled-by-the-next"+n, day)
			want = append(want, s.leaveTimers(n, near)...)
		}
		s.set("delivered"+n, time.Second)
		s.await("delivered" + n)
		want = append(want, "delivered"+n)
		if last {
			requireBodies(s.t, s.arrived, kill, want...)
		}
		s.end(kill)
	}
	s.drain()
	s.t.Log(s.arrived)
	requireBodies(s.t, s.arrived, kill, append(want, far...)...)
}

// leaveTimers sets timers for the next broker, and returns the bodies of those that must arrive.
func (s *shifts) leaveTimers(n string, after time.Duration) []string {
	s.set("rolled"+n, after)
	if s.ours == nil {
		s.recall(s.set("recalled"+n, after))
		late := s.set("recalled-after-a-roll"+n, after)
		s.set("pause"+n, 5*time.Second)
		s.await("pause" + n)
		s.recall(late)
		s.set("waiting"+n, after)
		return []string{"rolled" + n, "pause" + n, "waiting" + n}
	}
	s.fill("Filler", 80) // the timers lie in several segments
	s.recall(s.set("recalled"+n, after))
	_, offset, err := message.ParseOffsetID(s.set("canceled"+n, after).Get("msgId"))
	require.NoError(s.t, err)
	require.NoError(s.t, s.ours.Store().CancelTimer(s.t.Context(), offset))
	s.set("waiting"+n, after)
	return []string{"rolled" + n, "waiting" + n}
}

func TestTimersWaitWhileRocketMQ4HasTheStore(t *testing.T) {
	inShifts(t, wireLines()[1], "clean", func(t *testing.T, s *shifts) {
		s.beginOurs()
		s.set("waiting", time.Hour)
		s.recall(s.set("recalled", time.Hour))
		s.set("delivered", time.Second)
		s.await("delivered")
		s.end(false)
		s.beginReal(nil)
		s.arrived, s.next = map[string]int{}, 0
		s.set("plain", -time.Second)
		s.await("plain")
		requireBodies(t, s.arrived, false, "delivered", "plain")
		s.end(false)
		s.drain()
		requireBodies(t, s.arrived, false, "delivered", "plain", "waiting")
	})
}

func TestTimersOfARealMasterGoOnInItsCopy(t *testing.T) {
	for _, l := range timerLines() {
		inShifts(t, l, "follow", func(t *testing.T, s *shifts) {
			s.beginReal(nil)
			s.set("delivered", 2*time.Second)
			s.await("delivered")
			s.set("waiting", 20*time.Second)
			now := time.Now().UnixMilli()
			eventually(t, answerTime, s.master, "a checkpoint", func() bool { return long(s.must(remoting.GetTimerCheckpoint, "").Body, 0) > now })
			forOurs, forReal, next := t.TempDir(), t.TempDir(), s.next
			require.NoError(t, (&replica.Copy{Master: pairMaster, Dir: forOurs, UntilCaughtUp: true}).Run(t.Context()))
			s.end(true)
			require.NoError(t, os.CopyFS(forReal, os.DirFS(forOurs)))

			s.masterDir = forOurs
			s.drain()
			requireBodies(t, s.arrived, false, "delivered", "waiting")
			s.masterDir, s.arrived, s.next = forReal, map[string]int{}, next
			s.beginReal(nil)
			s.await("waiting")
		})
	}
}

func TestTimersOfRealClientsAndOfOurProducer(t *testing.T) {
	for _, l := range timerLines() {
		inShifts(t, l, "clients", func(t *testing.T, s *shifts) {
			s.beginOurs()
			p := ourProducer(t, producer.Options{Group: "PG", NameServers: []string{s.namesrv}})
			m := &message.Message{Topic: timedTopic, Body: []byte("ours")}
			m.SetDeliverAt(time.Now().Add(time.Hour))
			res, err := p.SendTo(t.Context(), m, producer.Queue{Topic: timedTopic, BrokerName: "broker-a"})
			require.NoError(t, err)
			require.NotEmpty(t, res.RecallHandle)

			client := l.startJava(t, t.TempDir(), true, "rocketstore.interop.TimerDriver", s.namesrv, timedTopic)
			sent := client.do(t, "send recalled setDelayTimeSec 600")
			require.Equal(t, sent[:1], client.do(t, "recall", sent[1]))
			client.do(t, "send seconds setDelayTimeSec 1")
			client.do(t, "send millis setDelayTimeMs 1100")
			client.do(t, fmt.Sprint("send time setDeliverTimeMs ", time.Now().UnixMilli()+1200))
			s.await("time")
			s.await("millis")
			requireBodies(t, s.arrived, false, "seconds", "millis", "time")
			s.end(false)
			s.drain()
			requireBodies(t, s.arrived, false, "seconds", "millis", "time", "ours")
		})
	}
}
