package forensics_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	reasons "github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/message"
)

// queuedStore returns a healthy store without config. Its records have the key "k" and rotate over TopicA's queues.
func queuedStore(t *testing.T, queues, perQueue int, properties ...string) (s tree, offsets []int64) {
	t.Helper()
	r, err := commitlog.Decode(record(0, "body", append(properties, message.PropertyKeys, "k")...))
	require.NoError(t, err)
	var log []byte
	units := make([][]byte, queues)
	for i := range queues * perQueue {
		r.PhysicalOffset, r.QueueID, r.QueueOffset = int64(len(log)), int32(i%queues), int64(i/queues)
		log, offsets = r.AppendTo(log), append(offsets, r.PhysicalOffset)
		units[r.QueueID] = consumequeue.Unit{PhysicalOffset: r.PhysicalOffset, Size: r.Size}.AppendTo(units[r.QueueID])
	}
	s = newTree()
	s.log(0, len(log)+4096, log)
	for id, b := range units {
		s.queue("TopicA", int32(id), 0, perQueue+1, b)
	}
	return s, offsets
}

func TestCheckComparesSettingsWithTheLog(t *testing.T) {
	const (
		topics, groups, offsets = "topics.json", "subscriptionGroup.json", "consumerOffset.json"
		noTopics                = `{"topicConfigTable":{}}`
		noGroups                = `{"subscriptionGroupTable":{}}`
		disabled                = `{"subscriptionGroupTable":{"g":{"consumeEnable":false}}}`
		allRead                 = `{"offsetTable":{"TopicA@g":{0:3,1:3}}}`
		oneUnread               = `{"offsetTable":{"TopicA@fast":{0:3,1:3},"TopicA@g":{0:3,1:2}}}`
	)
	topic := func(queues, perm int) string {
		return fmt.Sprintf(`{"topicConfigTable":{"TopicA":{"readQueueNums":%d,"perm":%d}}}`, queues, perm)
	}
	type files map[string]string
	for _, tt := range []struct {
		name    string
		stamped bool // a broker set CLUSTER
		files   files
		want    string
	}{
		{"never had a broker", false, nil, ""},
		{"embedded consumer", false, files{offsets: oneUnread}, ""},
		{"imported from a broker", true, files{"rocketstore.json": `{"dialect":"4.9"}`}, ""},
		{"healthy broker", true, files{topics: topic(2, 6), offsets: oneUnread}, ""},
		{"config lost", true, nil, "warning|broker settings missing|config|0"},
		{"topics lost", false, files{groups: noGroups}, "warning|broker settings missing|config/topics.json|0"},
		{"unlisted topic, no group", true, files{topics: noTopics}, "warning|topic missing from the settings|config/topics.json|0"},
		{"unlisted topic, slow group", true, files{topics: noTopics, offsets: oneUnread}, "warning|topic missing from the settings|config/topics.json|0"},
		{"unlisted topic, drained", true, files{topics: noTopics, offsets: allRead}, ""},
		{"shrunk topic", true, files{topics: topic(1, 6), offsets: oneUnread}, "warning|queue hidden from consumers|config/topics.json|21"},
		{"shrunk topic, drained", true, files{topics: topic(1, 6), offsets: allRead}, ""},
		{"write-only topic", true, files{topics: topic(2, 2)}, "warning|queue hidden from consumers|config/topics.json|21"},
		{"disabled group", true, files{topics: topic(2, 6), groups: disabled, offsets: oneUnread}, "warning|group may not consume|config/subscriptionGroup.json|27"},
		{"disabled group, drained", true, files{topics: topic(2, 6), groups: disabled, offsets: allRead}, ""},
		{"unlisted group", true, files{topics: topic(2, 6), groups: noGroups, offsets: oneUnread}, "info|group missing from the settings|config/subscriptionGroup.json|0"},
		{"edited by hand", true, files{
			topics: "// ours\n{topicConfigTable:{'TopicA':{readQueueNums:1,perm:6,}}}", "consumerFilter.json": "/* none */ {} // yet\n",
		}, "warning|queue hidden from consumers|config/topics.json|27"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var properties, got []string
			if tt.stamped {
				properties = []string{message.PropertyCluster, "c"}
			}
			s, _ := queuedStore(t, 2, 3, properties...)
			for name, text := range tt.files {
				s.put("config/"+name, []byte(text))
			}
			for _, f := range check(t, mustOpen(s), checker.Options{}) {
				if f.Kind != finding.IndexBehind { // the store has no index
					got = append(got, fmt.Sprintf("%s|%s|%s|%d", f.Severity, f.Kind, f.File, f.Offset))
				}
			}
			require.Equal(t, tt.want, strings.Join(got, "\n"))
		})
	}
}

func TestCheckWhyAndLagAgreeOnGroupOffsets(t *testing.T) {
	for _, name := range []string{config.ConsumerOffsetsFile, config.LMQOffsetsFile} {
		for _, tt := range []struct {
			offset, lag int64
			state       reasons.StepState
			warnings    int
		}{
			{math.MinInt64, 3, reasons.StepWaiting, 1},
			{-1, 3, reasons.StepWaiting, 0},
			{1, 2, reasons.StepWaiting, 0},
			{3, 0, reasons.StepOK, 0},
			{4, 0, reasons.StepBroken, 1},
			{math.MaxInt64, 0, reasons.StepBroken, 1},
		} {
			s, _ := queuedStore(t, 1, 3)
			s.put(name, fmt.Appendf(nil, `{"offsetTable":{"TopicA@g":{0:%d}}}`, tt.offset))
			d := mustOpen(s)
			require.Equal(t, tt.warnings, countKinds(check(t, d, checker.Options{}))[finding.OffsetBeyond], tt)
			figures, err := stat.Run(t.Context(), d, stat.Options{}, func(finding.Finding) {})
			require.NoError(t, err)
			require.Equal(t, []stat.GroupLag{{Group: "g", Topic: "TopicA", Offset: tt.offset, End: 3, Lag: tt.lag}}, figures.Lags)
			w, err := reasons.Run(t.Context(), d, reasons.Request{Topic: "TopicA", QueueOffset: 1}, func(finding.Finding) {})
			require.NoError(t, err)
			last := w.Steps[len(w.Steps)-1]
			require.Equal(t, []any{tt.state, name}, []any{last.State, last.File}, last.Text)
		}
	}
}

func TestCheckMentionsTimersOnlyWhileMessagesWait(t *testing.T) {
	mentions := func(dir string) (n int) {
		for _, f := range check(t, open(t, dir), checker.Options{}) {
			if f.Kind == finding.TimersWaiting {
				require.Equal(t, finding.Info, f.Severity)
				n++
			}
		}
		return n
	}
	require.Equal(t, 1, mentions(golden.UnpackMode(t, "rocksdbstore-5.5.0")))
	for name, want := range map[string]int{"timer-waiting-5.3.3": 1, "default-5.5.0": 1, "pop-5.3.3": 0, "pop-kv-5.3.3": 0} {
		h := planted.New(t, golden.UnpackMode(t, name))
		require.Equal(t, want, mentions(h.Dir), name)
		h.Put64("config/timercheck", 0, 1<<42) // past every delivery time, but the log shows no delivery
		h.Put64("config/timercheck", 16, 1<<20)
		require.Equal(t, want, mentions(h.Dir), name)
	}
}
