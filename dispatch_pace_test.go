package rocketstore

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDispatchRestsOnlyBehindAFastStream(t *testing.T) {
	for _, tt := range []struct {
		name                   string
		records                int64
		within                 time.Duration
		hurried, chores, rests bool
	}{
		{"a fast stream", 1000, time.Millisecond, false, false, true},
		{"work is left", 1000, time.Millisecond, false, true, false},
		{"a reader waits", 1000, time.Millisecond, true, false, false},
		{"a slow stream", 1000, time.Second, false, false, false},
		{"a short burst", 10, time.Microsecond, false, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPacer(func() bool { return tt.chores })
			p.rest(streamRecords)
			time.Sleep(tt.within)
			if tt.hurried {
				p.hurry()
			}
			before := time.Now() // the clock is simulated
			p.rest(streamRecords + tt.records)
			require.Equal(t, tt.rests, time.Now().After(before), tt.name)
		})
	}
}
