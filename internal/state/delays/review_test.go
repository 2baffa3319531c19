package delays

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// regularLog has one level, whose messages arrive in T. Message n is at 2n, and its copy at 2n+1. It counts the records that are read.
type regularLog struct {
	sent, delivered int64
	reads           int
}

func (g *regularLog) Bounds(topic string, _ int32) (first, end int64) {
	if topic == names.ScheduleTopic {
		return 0, g.sent
	}
	return 0, g.delivered
}

func (g *regularLog) Record(topic string, _ int32, at int64) (*commitlog.Record, error) {
	g.reads++
	r := &commitlog.Record{Topic: []byte(topic), Properties: []byte("DELAY\x011\x02REAL_TOPIC\x01T\x02REAL_QID\x010\x02")}
	r.QueueOffset, r.PhysicalOffset, r.BornTimestamp, r.StoreTimestamp = at, 2*at, at, 1000*at
	if topic == "T" {
		r.PhysicalOffset++
	}
	return r, nil
}

func (g *regularLog) review(h History) *Review {
	return &Review{
		History: h, Source: g, QueueIDs: []int32{0},
		TagsCode: func(_ int32, at int64) int64 { return 1000 * at },
		Unwanted: func(*commitlog.Record) (bool, error) { return false, nil },
		Walk: func(from int64, visit func(*commitlog.Record, bool)) error {
			for at := from / 2; at < g.delivered; at++ {
				r, _ := g.Record("T", 0, at)
				visit(r, false)
			}
			return nil
		},
	}
}

func TestARightProgressIsConfirmedWithFewReads(t *testing.T) {
	const delivered = 1_000_000
	for most, h := range map[int]History{0: {Marker: ownfile.DelayProgress{Delays: map[int32]int64{1: delivered}}, Closed: true}, 60: {}} {
		g, tables := &regularLog{sent: delivered + 500, delivered: delivered}, progress.New("", "")
		tables.SetDelay(progress.Delay{Level: 1, Offset: delivered})
		found, err := g.review(h).Correct(t.Context(), tables)
		require.NoError(t, err)
		require.Empty(t, found)
		require.LessOrEqual(t, g.reads, most)
	}
}

func TestALostProgressIsFoundInMoreCopiesThanMemoryHolds(t *testing.T) {
	delivered := longtest.Size[int64](100, 2*maxCopies+100)
	g, tables := &regularLog{sent: delivered + 5, delivered: delivered}, progress.New("", "")
	found, err := g.review(History{Lost: true}).Correct(t.Context(), tables)
	require.NoError(t, err)
	require.Equal(t, []Difference{{Level: 1, Repeated: delivered}}, found)
	require.Equal(t, map[int32]int64{1: delivered}, tables.DelayOffsets())
}

func TestALevelThatWasOutOfOrderIsNotJudgedByOnePlace(t *testing.T) {
	g, tables := &regularLog{sent: 5, delivered: 3}, progress.New("", "")
	marker := ownfile.DelayProgress{Delays: map[int32]int64{1: 0}, Overtaken: []int32{1}}
	found, err := g.review(History{Marker: marker, Closed: true, Lost: true}).Correct(t.Context(), tables)
	require.NoError(t, err)
	require.Equal(t, []Difference{{Level: 1, Repeated: 3}}, found)
}
