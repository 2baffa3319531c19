package pops

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// timerUnits is a store with only a timer queue. Each letter is a queue offset: a unit, an expired unit, a filler, damage, a lost end,
// or a record that waits for dispatch.
type timerUnits struct {
	Source
	units string
}

func (s timerUnits) Bounds(topic string, _ int32) (first, end int64) {
	if topic != names.TimerTopic {
		return 0, 0
	}
	return int64(len(s.units) - len(strings.TrimLeft(s.units, "ef"))), int64(len(strings.TrimRight(s.units, "lw")))
}

func (s timerUnits) Unit(_ string, _ int32, at int64) (consumequeue.Unit, error) {
	failures := map[byte]error{'f': mappedfile.ErrOutOfRange, 'l': mappedfile.ErrOutOfRange, 'd': mappedfile.ErrCorrupt, 'w': mappedfile.ErrClosed}
	return consumequeue.Unit{Size: 100}, failures[s.units[at]]
}

func (s timerUnits) NextOffset(string, int32) int64           { return int64(len(s.units)) }
func (timerUnits) ReviveQueues() []names.Queue                { return nil }
func (timerUnits) Floor(string, int32) int64                  { return 0 }
func (timerUnits) Offset(string, string, int32) (int64, bool) { return 0, false }

func lostRanges(s *State) (ranges [][2]int64) {
	for _, l := range s.Lost {
		ranges = append(ranges, [2]int64{l.From, l.To})
	}
	return ranges
}

func TestAGapIsALossOnlyAfterASkip(t *testing.T) {
	for units, want := range map[string][][2]int64{
		"uuu": nil, "eeu": nil, "uww": nil, "efu": {{1, 2}}, "uffufu": {{1, 3}, {4, 5}}, "ull": {{1, 3}},
	} {
		s := new(State)
		require.NoError(t, s.FindMissing(t.Context(), timerUnits{units: units}, 0))
		require.Empty(t, s.Lost, units)
		require.NoError(t, s.FindMissing(t.Context(), timerUnits{units: units}, 4096))
		require.Equal(t, want, lostRanges(s), units)
	}
}

func TestALossHasItsRemedyOnce(t *testing.T) {
	var restored []Mark
	search := func(units string, skip int64) [][2]int64 {
		s := &State{Restored: restored}
		require.NoError(t, s.FindMissing(t.Context(), timerUnits{units: units}, skip))
		restored = append(restored, s.RestoredMarks(1<<20)...)
		return lostRanges(s)
	}
	require.Equal(t, [][2]int64{{1, 2}}, search("uduuu", 0))
	require.Empty(t, search("uduuu", 0))
	require.Empty(t, search("ufuuu", 4096), "the damage is skipped")
	require.Empty(t, search("ufuuull", 4096), "a later cut leaves a gap")
	require.Equal(t, [][2]int64{{3, 4}}, search("ufufu", 8192), "another record is skipped")
}

func TestALostCheckPointMovesAllWorkersAndALostRetryOnlyItsGroup(t *testing.T) {
	a, b, cursor := Key{"T", "a"}, Key{"T", "b"}, Key{"T", "cursor"}
	s := &State{
		Worked: map[Key]bool{a: true},
		Queues: map[GroupQueueKey]*GroupQueue{b.Queue(FromTopic, 0): {LastPop: 1}, cursor.Queue(FromTopic, 0): {}},
	}
	for of, want := range map[Key][]Key{AllGroups: {a, b}, b: {b}} {
		s.Lost = []Loss{{Of: of}}
		got, err := s.GoingBack(t.Context(), timerUnits{})
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}
