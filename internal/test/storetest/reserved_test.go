package storetest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAPutClaimsOnlyLightQueues(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		for i, more := range [][]string{nil, {"DELAY", "1"}, {"TIMER_DELAY_MS", "5"}} {
			s.put(with(with(msg("U", 3, "x", "a", "k"), more...), "INNER_MULTI_DISPATCH", "T,%LMQ%a", "INNER_MULTI_QUEUE_OFFSET", fmt.Sprint(i, ",", i)))
		}
		require.Empty(t, s.after(time.Minute))
		s.put(msg("T", 3, "own", "a", "k"))
		s.put(msg("%LMQ%a", 0, "own", "a", "k"))
		s.kill()
		require.Equal(t, "own", s.after(0))
		require.Equal(t, []string{"x", "x", "x", "own"}, bodies(t, s.Store, "%LMQ%a", 0))
	})
}

func TestAForwardWaitsOnlyForANewDelay(t *testing.T) {
	for _, c := range []struct {
		name, value, without string
		wait                 time.Duration
	}{
		{"TIMER_DELAY_SEC", "3600", "", 0},
		{"TIMER_DELAY_SEC", "3601", "", 3601 * time.Second},
		{"TIMER_DELAY_SEC", "5", "", 5 * time.Second},
		{"TIMER_DELAY_MS", "3600", "", 3600 * time.Millisecond},
		{"TIMER_DELAY_SEC", "3600", "TIMER_OUT_MS", time.Hour},
		{"TIMER_DELAY_SEC", "3600", "TIMER_SERVED", 0}, // as RocketMQ delivers it
		{"TIMER_DELAY_SEC", "7200", "TIMER_SERVED", 2 * time.Hour},
	} {
		withAlarms(t, func(t *testing.T, s alarms) {
			s.put(with(msg("U", 3, "x", "a", "k"), "TIMER_DELAY_SEC", "3600"))
			s.after(time.Minute)
			if c.without == "" {
				s.expireAll()
			}
			s.after(2 * time.Hour)
			for r, err := range s.Messages("U", 3, 0) {
				require.NoError(t, err)
				m := r.Message()
				m.Topic = "T"
				m.Properties, err = m.Properties.Delete(c.without).Set(c.name, c.value)
				require.NoError(t, err)
				s.put(m)
			}
			if c.wait > 0 {
				require.Empty(t, s.after(c.wait-time.Millisecond), c)
			}
			require.Equal(t, "x", s.after(time.Millisecond), c)
		})
	}
}
