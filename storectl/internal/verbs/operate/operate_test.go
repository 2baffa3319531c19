package operate

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheCollectorIsLeftToWhoSetIt(t *testing.T) {
	set := map[string]string{}
	getenv := func(name string) string { return set[name] }
	require.Len(t, headroom(getenv), 32<<20)
	for _, name := range []string{"GOGC", "GOMEMLIMIT"} {
		set = map[string]string{name: "200"}
		require.Nil(t, headroom(getenv))
	}
}

func TestWhatIsSaidAgainIsSaidAtGrowingIntervals(t *testing.T) {
	var q repeatLimit
	now := time.UnixMilli(0)
	var times []int
	for second := range 600 {
		if q.due("down", now.Add(time.Duration(second)*time.Second)) {
			times = append(times, second)
		}
	}
	require.Equal(t, []int{0, 30, 90, 210, 450}, times)
	require.True(t, q.due("another", now))
	require.False(t, q.due("another", now))
	q.forget()
	require.True(t, q.due("another", now), "after things went well")
	for i := range 1000 {
		require.True(t, q.due(strconv.Itoa(i), now))
	}
	require.LessOrEqual(t, len(q.recent), maxRecent)
}
