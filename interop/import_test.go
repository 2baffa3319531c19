//go:build interop

package interop_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

func TestRealConsumersContinueInAStoreImportedWithState(t *testing.T) {
	inShifts(t, wireLines()[2], "state", func(t *testing.T, s *shifts) {
		open := leaveState(t, s.masterDir)
		s.importWithState()
		s.beginReal(map[string]string{"defaultMessageRequestMode": "POP"})
		s.requirePopped(open, false)

		field := func(code int32, fields string) string {
			resp, err := s.request(pairMaster, code, fields, []byte("x"))
			require.NoError(t, err)
			return resp.Fields.Get("offset") + resp.Fields.Get("queueOffset")
		}
		require.Equal(t, "1", field(remoting.GetMaxOffset, "topic=Delayed queueId=0"), "the delayed message has arrived once")
		require.Equal(t, "3", field(remoting.SendMessageV2, "a=PG b=Idle c=TBW102 d=1 e=0 f=0 g=1 h=0"))
		require.Equal(t, "3", field(remoting.QueryConsumerOffset, "consumerGroup=G topic=Idle queueId=0"))
		var prices []string
		for next := int64(0); len(prices) < 2; {
			resp, err := s.request(pairMaster, remoting.PullMessage, fmt.Sprintf("consumerGroup=G topic=Prices queueId=0 queueOffset=%d "+
				"maxMsgNums=1 sysFlag=4 commitOffset=0 suspendTimeoutMillis=0 subscription=* subVersion=0 expressionType=TAG", next), nil)
			require.NoError(t, err)
			r, err := commitlog.Decode(resp.Body)
			require.NoError(t, err)
			prices, next = append(prices, fmt.Sprintf("%d=%s", r.QueueOffset, r.Body)), r.QueueOffset+1
		}
		require.Equal(t, []string{"0=USD", "2000=EUR"}, prices)
	})
}

func TestARealBrokerContinuesAnImportedTimerQueueThatIsEmpty(t *testing.T) {
	inShifts(t, wire55(), "clean", func(t *testing.T, s *shifts) {
		s.beginOurs()
		s.set("ours", time.Second)
		s.await("ours")
		s.end(false)
		s.importWithState()
		s.beginReal(nil)
		s.set("real", 5*time.Second)
		s.await("real")
		require.Equal(t, "2", s.must(remoting.GetMaxOffset, "topic=rmq_sys_wheel_timer queueId=0").Fields.Get("offset"), "no job gets an old id")
		requireBodies(t, s.arrived, false, "ours", "real")
	})
}

// importWithState replaces the directory by the import of its export.
func (s *shifts) importWithState() {
	storectl, file := tool(s.t), filepath.Join(s.t.TempDir(), "export.jsonl")
	require.NoError(s.t, os.WriteFile(file, []byte(storectl("export", s.masterDir, "--state")), 0o600))
	s.masterDir = s.t.TempDir()
	storectl("import", s.masterDir, file, "--segment-size", strconv.Itoa(pairSegment), "--queue-segment-size", "60000",
		"--index-slots", "1000", "--index-entries", "4000")
}

// leaveState writes a store with an expired queue, a large gap in a compacted one, a delivered delayed message and jobs.
// It returns the bodies of the open jobs.
func leaveState(t *testing.T, dir string) []string {
	ctx := t.Context()
	store, err := rocketstore.Open(dir, &rocketstore.Options{Dialect: "5.3", SegmentSize: 1 << 16, QueueSegmentSize: 60000, NoIndex: true})
	require.NoError(t, err)
	require.NoError(t, store.SetCompacted("Prices"))
	put := func(n int, topic, key string, level int) {
		m := &message.Message{Topic: topic, Body: []byte(key)}
		m.Properties, err = message.NewProperties(message.PropertyKeys, key)
		require.NoError(t, err)
		if level > 0 {
			m.SetDelayLevel(level)
		}
		for range n {
			_, err := store.Put(ctx, m)
			require.NoError(t, err)
		}
	}
	put(3, "Idle", "read", 0)
	store.SetConsumerOffset("Idle", "G", 0, 3)
	put(1, "Prices", "USD", 0)
	put(2000, "Prices", "EUR", 0)
	put(1000, "Filler", "x", 0)
	require.NoError(t, store.Compact(ctx, "Prices"))
	_, err = store.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, err)
	put(1, "Delayed", "once", 1)
	require.Eventually(t, func() bool {
		_, arrived := store.Queue("Delayed", 0)
		return arrived
	}, answerTime, 100*time.Millisecond)
	open := leaveJobs(t, store, "broker-a")
	require.NoError(t, store.Close(ctx))
	return open
}
