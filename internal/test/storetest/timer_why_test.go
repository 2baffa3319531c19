package storetest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/message"
)

// The queue has the message already, as after the loss of a done list. Retention then moves the timer past that copy.
func TestWhyShowsATimerThatRetentionHasMovedPastItsDelivery(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.put(s.timed("x", time.Hour, "UNIQ_KEY", "U"))
		for range 4 {
			s.put(msg("Other", 0, strings.Repeat("x", int(s.opts.SegmentSize/3)), "", ""))
		}
		s.put(with(&message.Message{Topic: "T", QueueID: 3, Body: []byte("x")}, "UNIQ_KEY", "U"))
		expired, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Files: 1})
		require.NoError(t, err)
		require.Positive(t, expired.LogStart)
		require.NoError(t, s.Close(t.Context()))

		d, err := read.Open(readfs.Of(s.disk))
		require.NoError(t, err)
		reason, err := why.Run(t.Context(), d, why.Request{ID: "U", Now: s.clock.Load()}, func(finding.Finding) {})
		require.NoError(t, err)
		waits := func(step why.Step) bool { return step.What == "timer" && step.State == why.StepWaiting }
		require.True(t, slices.ContainsFunc(reason.Steps, waits), "%+v", reason.Steps)
	})
}
