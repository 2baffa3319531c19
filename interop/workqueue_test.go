//go:build interop

package interop_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const invisible = 20 * time.Second

func TestARealPopConsumerGetsWhatOurWorkQueueLeft(t *testing.T) {
	for _, name := range []string{"clean", "kill", "clean_late", "kill_late", "clean_library", "kill_library"} {
		inShifts(t, wireLines()[2], name, func(t *testing.T, s *shifts) {
			kill := strings.HasPrefix(name, "kill")
			var open []string
			if strings.HasSuffix(name, "library") {
				open = leaveJobsWithoutBroker(t, s.masterDir, kill)
			} else {
				s.beginOurs()
				s.must(remoting.CreateTopic, "topic=Jobs defaultTopic=TBW102 readQueueNums=2 writeQueueNums=2 perm=6 topicFilterType=SINGLE_TAG")
				open = leaveJobs(t, s.ours.Store(), "")
				s.end(kill)
			}
			if strings.HasSuffix(name, "late") {
				time.Sleep(invisible)
			}
			s.beginReal(map[string]string{"defaultMessageRequestMode": "POP"})
			s.requirePopped(open, kill)
		})
	}
}

// requirePopped requires that a Java consumer pops the open jobs, and no others unless there was a kill.
func (s *shifts) requirePopped(open []string, kill bool) {
	t := s.t
	eventually(t, answerTime, s.master, "a route", func() bool {
		_, err := s.request(s.namesrv, remoting.GetRouteByTopic, "topic=Jobs", nil)
		return err == nil
	})
	client := s.line.startJava(t, t.TempDir(), true, "rocketstore.interop.TimerDriver", s.namesrv, "Jobs")
	client.do(t, "pop kitchen")
	for began := time.Now(); time.Since(began) < answerTime; time.Sleep(time.Second) {
		seen := client.do(t, "seen")
		if !slices.ContainsFunc(open, func(body string) bool { return !slices.Contains(seen, body) }) {
			break
		}
	}
	time.Sleep(20 * time.Second) // a surplus retry may wait for the end of a poll
	seen := client.do(t, "seen")
	if kill {
		require.Subset(t, seen, open)
	} else {
		require.ElementsMatch(t, open, seen)
	}
}

func leaveJobsWithoutBroker(t *testing.T, dir string, kill bool) []string {
	store, err := rocketstore.Open(dir, &rocketstore.Options{
		Dialect: "5.3", SegmentSize: pairSegment, QueueSegmentSize: 60000, IndexSlots: 1000, IndexEntries: 4000,
	})
	require.NoError(t, err)
	open := leaveJobs(t, store, "broker-a")
	if kill {
		require.NoError(t, store.Abandon())
	} else {
		require.NoError(t, store.Close(t.Context()))
	}
	return open
}

// leaveJobs brings jobs into every state, and returns the bodies of those that are not finished.
func leaveJobs(t *testing.T, store *rocketstore.Store, brokerName string) (open []string) {
	ctx := t.Context()
	q, err := workqueue.Open(store, "Jobs", "kitchen", &workqueue.Options{Invisible: invisible, BrokerName: brokerName})
	require.NoError(t, err)
	put := func(body string) {
		_, err := store.Put(ctx, &message.Message{Topic: "Jobs", QueueID: int32(len(body) % 2), Body: []byte(body)})
		require.NoError(t, err)
	}
	receive := func() *workqueue.Job {
		jobs, err := q.Receive(ctx, 1)
		require.NoError(t, err)
		return jobs[0]
	}
	var slow []*workqueue.Job
	for round := range 2 { // the first round becomes old enough for check points
		for _, steps := range []string{"hold", "ack", "later", "extend", "reject", "batch", "extend-ack", "again", "again-ack", "again-later", "slow"} {
			body, finished := steps+strconv.Itoa(round), false
			put(body)
			job := receive()
			for step := range strings.SplitSeq(steps, "-") {
				switch step {
				case "ack":
					finished, err = true, job.Ack(ctx)
				case "reject":
					finished, err = true, job.Reject(ctx)
				case "batch":
					b := store.NewBatch()
					job.AckIn(b)
					_, err = b.Commit(ctx)
					finished = true
				case "slow":
					finished, slow = true, append(slow, job)
				case "later":
					err = job.Retry(ctx, invisible)
				case "extend":
					err = job.Extend(ctx, invisible+time.Second)
				case "again":
					require.NoError(t, job.Retry(ctx, 0))
					job = receive()
				}
				require.NoError(t, err)
			}
			if !finished {
				open = append(open, body)
			}
		}
		time.Sleep(time.Duration(1-round) * 6 * time.Second)
	}
	for _, job := range slow {
		require.NoError(t, job.Ack(ctx))
	}
	put("unreceived")
	return append(open, "unreceived")
}
