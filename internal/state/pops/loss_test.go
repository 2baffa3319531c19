package pops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// oneUnit is a log whose only queue has one unit.
type oneUnit struct {
	Log
	topic string
}

func (l oneUnit) Bounds(topic string, _ int32) (first, end int64) {
	if topic == l.topic {
		return 0, 1
	}
	return 0, 0
}

func (oneUnit) Unit(string, int32, int64) (consumequeue.Unit, error) {
	return consumequeue.Unit{Size: 100}, nil
}

// LostEdges takes a record that awaits dispatch for a lost one. Its unit may be there when Trace looks.
func TestARecordThatWasDispatchedLateIsNoLoss(t *testing.T) {
	log := oneUnit{topic: "rmq_sys_REVIVE_LOG_DefaultCluster"}
	for _, damage := range []error{nil, commitlog.ErrCRC} {
		loss, err := Trace(t.Context(), log, LostRecords{Range{names.Queue{Topic: log.topic}, 0, 1}, damage})
		require.NoError(t, err)
		require.Equal(t, damage != nil, loss.Untraced)
	}
}

func TestARewindMarksTheSettledMessagesThatItUncovers(t *testing.T) {
	q, back := QueueKey{ID: 3}, Rewind{Offset: 10, End: 12, Settled: []int64{12, 13, 14, 15}}
	isOpen := func(at int64) bool { return at == 13 }
	pending := Mark{Kind: MarkPending, Queue: q, Offset: 12}

	done, last := back.Marks(q, 15, isOpen)
	require.Equal(t, []Mark{{Kind: MarkDone, Queue: q, Offset: 12}, {Kind: MarkDone, Queue: q, Offset: 14}}, done)
	require.Equal(t, []Mark{pending, {Kind: MarkPassed, Queue: q, Offset: 10}}, last)

	done, last = back.Marks(q, 10, isOpen)
	require.Empty(t, done)
	require.Equal(t, []Mark{pending}, last, "the group has not passed the lost jobs")
}
