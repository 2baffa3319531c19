package storetest

import (
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// quiet is a depot whose days pass at once.
type quiet struct {
	*depot
	skip func(days int)
}

const threeDays = 72 * time.Hour

// inQuiet runs a test whose clock starts at midnight.
func inQuiet(t *testing.T, r rocketstore.Retention, run func(q quiet)) {
	var ahead atomic.Int64
	inDepot(t, func(o *rocketstore.Options) {
		o.Retention, o.Retention.Location = r, time.UTC
		o.Now = func() int64 { return time.Now().UnixMilli() + ahead.Load() }
	}, func(d *depot) {
		run(quiet{d, func(days int) { ahead.Add(int64(days) * 24 * time.Hour.Milliseconds()) }})
	})
}

func (q quiet) visit() { q.put(&message.Message{Topic: "Visits", Body: []byte("x")}) }

// passDays lets a round follow some days.
func (q quiet) passDays(n int) {
	q.skip(n)
	pass(11 * time.Second)
}

func (q quiet) reopen() {
	require.NoError(q, q.Close(q.Context()))
	q.open()
}

func TestMaxAgeHoldsInAQuietStore(t *testing.T) {
	for name, c := range map[string]struct {
		rules         rocketstore.Retention
		hasCopy, stay bool // stay: the log stays in its segment
		most          int
	}{
		"by default":         {most: 6},
		"under MaxDisk":      {rules: rocketstore.Retention{MaxDisk: 64 << 20}, most: 6},
		"never at its hour":  {rules: rocketstore.Retention{Hours: []int{4}}, most: 8},
		"room for a segment": {rules: rocketstore.Retention{MaxBytes: depotSegment}, stay: true, most: 3},
		"with a live copy":   {hasCopy: true, stay: true, most: 3},
	} {
		c.rules.MaxAge = threeDays
		inQuiet(t, c.rules, func(q quiet) {
			if c.hasCopy {
				(*assembly.Store)(q.Store).Retention().Readers.Add("a copy", math.MaxInt64)
				pass(time.Minute)
			}
			for day := range 20 {
				q.visit()
				q.passDays(1)
				require.LessOrEqual(t, len(q.arrived("Visits")), c.most, name)
				require.GreaterOrEqual(t, len(q.arrived("Visits")), min(day+1, 2), name)
			}
			require.Equal(t, c.stay, q.end() < depotSegment, name)
		})
	}
}

func TestAnIdleStoreStopsWriting(t *testing.T) {
	inQuiet(t, rocketstore.Retention{MaxAge: threeDays}, func(q quiet) {
		q.visit()
		require.NoError(t, q.putTimer(10, 1000*24*time.Hour))
		q.put(&message.Message{Topic: "Jobs", Body: []byte("x")})
		q.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
			require.NoError(t, receive()[0].Ack(q.Context()))
		})
		q.passDays(4)
		require.Empty(t, q.arrived("Visits"))
		end := q.end()
		for range 3 {
			q.passDays(4)
			q.reopen()
		}
		require.Equal(t, end, q.end())
	})
}

func TestMaxAgeHoldsInAShortProgram(t *testing.T) {
	for _, killed := range []bool{false, true} {
		inQuiet(t, rocketstore.Retention{MaxAge: threeDays}, func(q quiet) {
			q.fill(3)
			q.reopen()
			q.skip(4)
			pass(900 * time.Millisecond)
			require.Zero(t, q.start(), "the program may still be opening its queues")
			if killed {
				pass(2 * time.Second)
				q.restart()
			} else {
				q.reopen()
			}
			require.Empty(t, q.arrived("Busy"))
		})
	}
}

func TestADryRunForeseesThatTheLastSegmentGoes(t *testing.T) {
	inQuiet(t, rocketstore.Retention{MaxAge: threeDays}, func(q quiet) {
		q.visit()
		pass(0)
		q.skip(4)
		for _, dry := range []bool{true, false} {
			done, err := q.Expire(q.Context(), rocketstore.ExpireOptions{DryRun: dry})
			require.NoError(t, err)
			require.EqualValues(t, 1, done.Messages)
			require.EqualValues(t, depotSegment, done.LogStart)
			require.Equal(t, dry, len(q.arrived("Visits")) == 1)
		}
	})
}

func TestAFirstRecordFromNextYearDoesNotKeepAQuietStore(t *testing.T) {
	inQuiet(t, rocketstore.Retention{MaxAge: threeDays}, func(q quiet) {
		pass(2 * time.Second)
		q.skip(365)
		q.visit()
		q.skip(-365)
		for range 10 {
			q.passDays(1)
		}
		require.Empty(t, q.arrived("Visits"))
	})
}

func TestTheTrimsOfMaxAgeCauseNoKeptFile(t *testing.T) {
	inQuiet(t, rocketstore.Retention{MaxAge: threeDays}, func(q quiet) {
		parts := (*assembly.Store)(q.Store)
		parts.Retention().Readers.Add("a copy", math.MaxInt64)
		for range 14 {
			require.NoError(t, q.tryPut())
		}
		pass(time.Minute)
		q.passDays(4)
		require.Empty(t, q.arrived("Busy"))
		q.fill(2)
		done, err := q.Expire(q.Context(), rocketstore.ExpireOptions{MaxBytes: 5 * depotSegment / 2})
		require.NoError(t, err)
		require.Positive(t, done.LogStart)
		require.True(t, parts.Kept().List().IsEmpty())
	})
}
