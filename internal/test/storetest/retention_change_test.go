package storetest

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestChangedRulesOfRetentionApplyAtOnceAndEndAtOnce(t *testing.T) {
	halfFull := func() (mappedfile.Usage, error) { return mappedfile.Usage{Used: 50, Total: 100}, nil }
	for name, rules := range map[string]rocketstore.Retention{
		"MaxAge":   {MaxAge: time.Hour, Hours: rocketstore.EveryHour()},
		"MaxBytes": {MaxBytes: 1},
		"MaxDisk":  {MaxDisk: 4 << 20},
		"TopicAge": {TopicAge: func(string) time.Duration { return time.Hour }},
		"ratios":   {DiskRatio: 0.3, RefuseRatio: 0.4, Usage: halfFull},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newBatcher(t, func(o *rocketstore.Options) { o.SegmentSize = 128 << 10 })
				putOld := func() {
					for range 40 {
						_, err := s.Put(t.Context(), msg("T", 0, strings.Repeat("x", 120_000), "", ""))
						require.NoError(t, err)
					}
					s.clock.Add(dayMs)
					time.Sleep(15 * time.Second)
				}
				putOld()
				require.NoError(t, s.SetRetention(t.Context(), rules))
				time.Sleep(3 * time.Second)
				require.NoError(t, s.SetRetention(t.Context(), rocketstore.Retention{}))
				start := s.logStart()
				require.Positive(t, start)
				putOld()
				require.LessOrEqual(t, s.logStart(), start+map[string]int64{"TopicAge": s.opts.SegmentSize}[name]) // its last one is empty
			})
		})
	}
}

func TestRefusedRulesOfRetentionChangeNothing(t *testing.T) {
	s := newBatcher(t)
	for want, rules := range map[string]rocketstore.Retention{
		"Hours has 24": {MaxBytes: 1, Hours: []int{24}}, "need at least": {MaxBytes: 1, MaxDisk: 1}, "MaxAge": {MaxBytes: 1, MaxAge: -1},
	} {
		require.ErrorContains(t, s.SetRetention(t.Context(), rules), want)
	}
	require.NoError(t, s.Close(t.Context()))
	require.ErrorIs(t, s.SetRetention(t.Context(), rocketstore.Retention{MaxBytes: 1}), rocketstore.ErrClosed)
	require.Zero(t, s.Retention().MaxBytes)
}

func TestKeepUnconsumedKnowsTheOpenWorkQueuesAndReachesTheMarker(t *testing.T) {
	s := newBatcher(t, func(o *rocketstore.Options) { o.HoldDelayed = false })
	_, err := workqueue.Open(s.Store, "T", "idle", nil)
	require.NoError(t, err)
	s.fill("T", 0, 40)
	s.clock.Add(dayMs)
	require.NoError(t, s.SetRetention(t.Context(), rocketstore.Retention{MaxAge: time.Hour, KeepUnconsumed: true}))
	require.Equal(t, "T@idle", s.expireByRules().KeptFor)
	marker, err := ownfile.LoadMarker(s.disk)
	require.NoError(t, err)
	require.True(t, marker.KeepUnconsumed)
}
