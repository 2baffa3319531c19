package dispatch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFollowedDispatchRestsOnlyBehindAFastStream(t *testing.T) {
	for _, tt := range []struct {
		name                   string
		records, size          int64
		within                 time.Duration
		hurried, chores, rests bool
	}{
		{"a fast stream", 1000, 200, time.Millisecond, false, false, true},
		{"work is left", 1000, 200, time.Millisecond, false, true, false},
		{"a reader waits", 1000, 200, time.Millisecond, true, false, false},
		{"a slow stream", 1000, 200, time.Second, false, false, false},
		{"fewer records, but long ones", 1000, 4096, 15 * time.Millisecond, false, false, true},
		{"as few short records", 1000, 1024, 15 * time.Millisecond, false, false, false},
		{"one long record after a pause", 1, 4 << 20, time.Second, false, false, false},
		{"a short burst", 10, 200, time.Microsecond, false, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPacer(func() bool { return tt.chores })
			p.followers.Add(1)
			p.rest(streamRecords, 1<<30)
			time.Sleep(tt.within)
			if tt.hurried {
				p.hurry()
			}
			before := time.Now() // the clock is simulated
			p.rest(streamRecords+tt.records, 1<<30+tt.records*tt.size)
			require.Equal(t, tt.rests, time.Now().After(before), tt.name)
		})
	}
}

func TestRestWithoutFollowersDependsOnTheRate(t *testing.T) {
	for gap, want := range map[time.Duration]time.Duration{
		time.Microsecond: streamRest, 100 * time.Microsecond: 2 * briskRest, 2 * time.Millisecond: 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPacer(func() bool { return false })
			p.rest(streamRecords, 0)
			time.Sleep(1000 * gap)
			before := time.Now() // the clock is simulated
			p.rest(streamRecords+1000, 0)
			p.rest(streamRecords+1001, 0) // too few records for a new measurement
			require.Equal(t, want, time.Since(before), gap)
		})
	}
}

func TestTheChoreEndsWithABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pieces := 0
		p := newPacer(func() bool { pieces++; return true })
		p.rest(streamRecords, 0)
		time.Sleep(time.Millisecond)
		p.rest(1000, 0)
		require.Equal(t, 1, pieces, "the burst looks like a stream")
		for records := int64(1050); records < 2000; records += 50 {
			time.Sleep(time.Millisecond)
			p.rest(records, 0)
		}
		require.Equal(t, 1, pieces)
	})
}
