//go:build interop

package interop_test

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
)

// DELETED_TOPICS=DIR keeps the stores of the real brokers, for testdata/stores/deleted-topics.
func TestTopicsThatARealBrokerDeletesStayDeleted(t *testing.T) {
	for _, l := range wireLines() {
		for _, stop := range []string{"clean", "kill"} {
			inShifts(t, l, stop, func(t *testing.T, s *shifts) {
				d := deletions{s}
				d.start()
				d.fillAndDelete()
				s.end(stop == "kill")
				if keep := os.Getenv("DELETED_TOPICS"); keep != "" {
					require.NoError(t, os.CopyFS(filepath.Join(keep, l.version+"-"+stop, "store"), os.DirFS(s.masterDir)))
				}
				if l.version == "3.1.4" { // it keeps the queues
					d.requireDeleted()
					return
				}
				d.requireDeleted("%DLQ%Left", "%RETRY%Left", "Gone", "Reborn")
				if stop == "kill" {
					return
				}
				d.start()
				d.put("Gone", 0, "new", "")
				require.Equal(t, []string{"new"}, d.pull("Gone"))
				require.Equal(t, []string{"new"}, d.pull("Reborn"))
				d.must(remoting.DeleteTopicInBroker, "topic=Kept")
				s.end(false)
				d.requireDeleted("%DLQ%Left", "%RETRY%Left", "Gone", "Kept", "Reborn")
			})
		}
	}
}

type deletions struct{ *shifts }

func (d deletions) start() {
	d.beginReal(map[string]string{
		"mapedFileSizeCommitLog": strconv.Itoa(pairSegment), "mapedFileSizeConsumeQueue": "60000", "flushDiskType": "SYNC_FLUSH",
	})
}

// put sends a message, which creates its topic, and waits for its unit.
func (d deletions) put(topic string, queue int, body, properties string) {
	end := func() string {
		return d.must(remoting.GetMaxOffset, fmt.Sprintf("topic=%s queueId=%d", topic, queue)).Fields.Get("offset")
	}
	before := end()
	_, err := d.request(pairMaster, remoting.SendMessage, fmt.Sprintf("producerGroup=PG topic=%s defaultTopic=TBW102 defaultTopicQueueNums=2 "+
		"queueId=%d sysFlag=0 bornTimestamp=1 flag=0 reconsumeTimes=0 properties=KEYS\x01%s\x02%s", topic, queue, body, properties), []byte(body))
	require.NoError(d.t, err)
	eventually(d.t, answerTime, d.master, "the message has its unit", func() bool { return properties != "" || end() != before })
}

func (d deletions) pull(topic string) (bodies []string) {
	resp := d.must(remoting.PullMessage, "consumerGroup=Probe topic="+topic+" queueId=0 queueOffset=0 maxMsgNums=32 sysFlag=4 commitOffset=0 "+
		"suspendTimeoutMillis=0 subscription=* subVersion=0")
	for at := 0; at < len(resp.Body); {
		r, err := commitlog.Decode(resp.Body[at:])
		require.NoError(d.t, err)
		bodies, at = append(bodies, string(r.Body)), at+int(r.Size)
	}
	return bodies
}

func (d deletions) fillAndDelete() {
	d.put("Kept", 0, "first", "")
	d.put("Gone", 0, "delayed", "DELAY\x0116\x02")
	for _, topic := range []string{"Gone", "Reborn"} {
		for i, queue := range []int{0, 0, 1} {
			d.put(topic, queue, "old"+strconv.Itoa(i), "")
		}
	}
	for _, topic := range []string{"%RETRY%Left", "%DLQ%Left", "%RETRY%Stays", "%DLQ%Stays"} {
		d.must(remoting.CreateTopic, "topic="+topic+" defaultTopic=TBW102 readQueueNums=1 writeQueueNums=1 perm=6 topicFilterType=SINGLE_TAG order=false")
		d.put(topic, 0, "failed", "")
	}
	d.must(remoting.PullMessage, "consumerGroup=Readers topic=Gone queueId=0 queueOffset=0 maxMsgNums=1 sysFlag=5 commitOffset=1 "+
		"suspendTimeoutMillis=0 subscription=* subVersion=0")
	for _, topic := range []string{"Gone", "Reborn", "%RETRY%Left", "%DLQ%Left"} {
		d.must(remoting.DeleteTopicInBroker, "topic="+topic)
	}
	d.put("Reborn", 0, "new", "")
	d.put("Kept", 0, "last", "")
}

// requireDeleted recovers the store, and checks which topics it reports as deleted.
func (d deletions) requireDeleted(want ...string) {
	s, err := rocketstore.Open(d.masterDir, &rocketstore.Options{HoldDelayed: true})
	require.NoError(d.t, err)
	defer func() { require.NoError(d.t, s.Close(d.t.Context())) }()
	var topics []string
	for _, w := range s.Report().Warnings {
		if w.Kind == kinds.DeletedTopic {
			topics = append(topics, path.Base(w.File))
		}
	}
	require.Equal(d.t, want, topics, "%v", s.Report().Warnings)
}
