//go:build interop

package interop_test

import (
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// The real broker is killed after its delivery, usually before it has saved its progress.
func TestARealBrokerDeliversWhatACutTookBack(t *testing.T) {
	inShifts(t, wireLines()[2], "cut", func(t *testing.T, s *shifts) {
		at := strconv.FormatInt(leaveFinishedWork(t, s.masterDir), 10)
		out, _ := exec.CommandContext(t.Context(), builtStorectl(t), "repair", s.masterDir, "cut", at).CombinedOutput() // a loss has status 1
		require.Contains(t, string(out), "cut: done")
		s.beginReal(nil)
		ask := func(code int32, fields string) *remoting.Command {
			resp, err := s.request(pairMaster, code, fields, nil)
			require.NoError(t, err)
			return resp
		}
		eventually(t, patience, s.master, "the delayed message", func() bool {
			return ask(remoting.GetMaxOffset, "topic=Delayed queueId=0").Fields.Get("offset") == "1"
		})
		require.Equal(t, "1", ask(remoting.QueryConsumerOffset, "consumerGroup=G topic=Prices queueId=0").Fields.Get("offset"))
		pulled := ask(remoting.PullMessage, "consumerGroup=G topic=Prices queueId=0 queueOffset=0 maxMsgNums=32 sysFlag=4 commitOffset=0 "+
			"suspendTimeoutMillis=0 subscription=* subVersion=0 expressionType=TAG").Body
		r, err := commitlog.Decode(pulled)
		require.NoError(t, err)
		require.Equal(t, "old", string(r.Body))
		require.Len(t, pulled, int(r.Size), "the cut value is gone")

		s.end(true)
		store, err := rocketstore.Open(s.masterDir, &rocketstore.Options{HoldDelayed: true})
		require.NoError(t, err)
		require.EqualValues(t, 1, (*assembly.Store)(store).DelayOffsets()[1], "it does not arrive again")
		require.NoError(t, store.Close(t.Context()))
	})
}

// leaveFinishedWork writes a store with a delivery, a batch and a newer value at its end, and returns where those begin.
func leaveFinishedWork(t *testing.T, dir string) (at int64) {
	ctx := t.Context()
	store, err := rocketstore.Open(dir, &rocketstore.Options{
		Dialect: "5.3", SegmentSize: pairSegment, QueueSegmentSize: 60000, IndexSlots: 1000, IndexEntries: 4000,
	})
	require.NoError(t, err)
	require.NoError(t, store.SetCompacted("Prices"))
	price := func(value string, offset int64) {
		b := store.NewBatch()
		b.Put(&message.Message{Topic: "Prices", Body: []byte(value), Properties: "KEYS\x01EUR\x02"})
		b.SetOffset("Prices", "G", 0, offset)
		_, err := b.Commit(ctx)
		require.NoError(t, err)
	}
	price("old", 1)
	res, err := store.Put(ctx, &message.Message{Topic: "Delayed", Body: []byte("once"), Properties: "DELAY\x011\x02"})
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		_, arrived := store.Queue("Delayed", 0)
		return arrived
	}, answerTime, 100*time.Millisecond)
	price("new", 2)
	require.NoError(t, store.Compact(ctx, "Prices"))
	require.NoError(t, store.Close(ctx))
	return res.PhysicalOffset + int64(res.Size)
}
