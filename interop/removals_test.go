//go:build interop

package interop_test

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// removals is a store with a trimmed topic, the deleted topic Gone, and a value.
type removals struct {
	*shifts
	kill    bool
	trimmed string
	headers map[string][]byte
}

func TestRealBrokersOpenAStoreWithRemovalsAndValues(t *testing.T) {
	for _, l := range wireLines() {
		for _, stop := range []string{"clean", "kill"} {
			inShifts(t, l, stop, func(_ *testing.T, s *shifts) {
				r := removals{s, stop == "kill", message.EscapeName("orders.created/eu"), map[string][]byte{"TTL": {0, 1, 2, 0xff}, "empty": {}}}
				r.write()
				s.beginReal(map[string]string{"mapedFileSizeCommitLog": strconv.Itoa(pairSegment)})
				delivered := r.serve()
				s.end(r.kill)
				r.reopen(delivered)
			})
		}
	}
}

func (r *removals) hasTimers() bool { return r.line.version[0] == '5' }

func (r *removals) write() {
	t, ctx := r.t, r.t.Context()
	s, err := rocketstore.Open(r.masterDir, &rocketstore.Options{
		Dialect: r.line.version[:3], SegmentSize: pairSegment, QueueSegmentSize: 60000, IndexSlots: 1000, IndexEntries: 4000,
	})
	require.NoError(t, err)
	var topics config.Topics
	b := s.NewBatch()
	for i, topic := range []string{"Gone", timedTopic} { // the second shows that the time of the first has come
		topics.Table.Set(topic, config.NewTopic(topic))
		b.Put(&message.Message{Topic: topic, Body: []byte("plain")})
		b.Put(&message.Message{Topic: topic, Body: []byte("delayed"), Properties: "KEYS\x01k\x02DELAY\x013\x02"})
		timed := &message.Message{Topic: topic, Body: []byte("timed")}
		timed.SetDeliverAt(time.Now().Add(time.Duration(10+2*i) * time.Second))
		b.Put(timed)
	}
	topics.Table.Set(r.trimmed, config.NewTopic(r.trimmed))
	for _, body := range []string{"trimmed", "live"} {
		m := &message.Message{Topic: r.trimmed, Body: []byte(body)}
		for name, value := range r.headers {
			m.SetHeader(name, value)
		}
		b.Put(m)
	}
	b.SetOffset("Gone", "Readers", 0, 1)
	b.SetValue("k", []byte{0, 1})
	_, err = b.Commit(ctx)
	require.NoError(t, errors.Join(err, s.Checkpoint(ctx), s.Trim(ctx, r.trimmed, 0, 1), s.DeleteTopic(ctx, "Gone")))
	require.NoError(t, s.SaveTable(&topics), "it lists Gone, as after a kill during the deletion")
	if r.kill {
		require.NoError(t, s.Abandon())
	} else {
		require.NoError(t, s.Close(ctx))
	}
}

func (r *removals) pull(topic string) (bodies []string, _ error) {
	resp, err := r.request(pairMaster, remoting.PullMessage, fmt.Sprintf("consumerGroup=G topic=%s queueId=0 queueOffset=0 maxMsgNums=32 "+
		"sysFlag=4 commitOffset=0 suspendTimeoutMillis=0 subscription=* subVersion=0", topic), nil)
	for at := 0; err == nil && at < len(resp.Body); {
		record, err := commitlog.Decode(resp.Body[at:])
		require.NoError(r.t, err)
		if topic == r.trimmed {
			require.Equal(r.t, r.headers, maps.Collect(record.Message().Headers()))
		}
		bodies, at = append(bodies, string(record.Body)), at+int(record.Size)
	}
	return bodies, err
}

// serve checks what the real broker ignores. It returns what that broker has delivered to the deleted topic.
func (r *removals) serve() []string {
	t := r.t
	r.await("delayed")
	if r.hasTimers() {
		r.await("timed")
	}
	bodies, err := r.pull(r.trimmed)
	require.NoError(t, err)
	require.Equal(t, []string{"trimmed", "live"}, bodies)
	_, err = r.pull(names.CatalogTopic)
	require.ErrorContains(t, err, "not exist")

	bodies, err = r.pull("Gone")
	require.NoError(t, err)
	require.Subset(t, bodies, []string{"plain", "delayed"})
	if !r.kill { // after a kill, the files of timers and offsets may date from before the deletion
		require.Len(t, bodies, 2)
		require.NotContains(t, string(r.must(remoting.GetAllConsumerOffset, "").Body), "Gone@Readers")
	}
	_, err = r.request(pairMaster, remoting.SendMessage, "producerGroup=PG topic="+r.trimmed+
		" defaultTopic=TBW102 defaultTopicQueueNums=1 queueId=0 sysFlag=0 bornTimestamp=1 flag=0 properties=KEYS\x01k", []byte("java"))
	require.NoError(t, err)
	return bodies[1:]
}

func (r *removals) reopen(delivered []string) {
	t := r.t
	s, err := rocketstore.Open(r.masterDir, nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	eventually(t, answerTime, r.master, "no timer waits", func() bool { return s.Stats().Timers == 0 })
	for topic, want := range map[string][]string{r.trimmed: {"live", "java"}, "Gone": delivered} {
		q, _ := s.Queue(topic, 0)
		var bodies []string
		for record, err := range s.Messages(topic, 0, q.Min) {
			require.NoError(t, err)
			bodies = append(bodies, string(record.Body))
		}
		require.Equal(t, want, bodies)
	}
	require.Empty(t, (*assembly.Store)(s).GroupOffsets("Gone", "Readers"))
	values, err := s.Values(t.Context(), "")
	require.NoError(t, err)
	require.Equal(t, map[string][]byte{"k": {0, 1}}, values)
}
