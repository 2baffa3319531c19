package grace_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/sys/grace"
)

func TestWorkEndsOnlyAfterAPeriodWithoutProgress(t *testing.T) {
	const second = time.Second
	for name, tt := range map[string]struct{ endsAfter, worksFor, want time.Duration }{
		"ended before the call":   {0, 0, grace.Period},
		"ends during the call":    {60 * second, 0, 60*second + grace.Period},
		"works on after the end":  {second, 40 * second, 40*second + grace.Period},
		"hangs before the end":    {60 * second, 8 * second, 60*second + grace.Period},
		"works for one long step": {0, 4 * second, 4*second + grace.Period},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), tt.endsAfter)
			defer cancel()
			var steps grace.Steps
			began := time.Now() // the clock is simulated
			go func() {
				for working := steps.Context(ctx); time.Since(began) < tt.worksFor; _ = working.Err() {
					time.Sleep(4 * second)
				}
			}()
			err := grace.Do(ctx, steps.Count, func(ctx context.Context) error {
				require.NoError(t, ctx.Err(), name)
				<-ctx.Done()
				return ctx.Err()
			})
			require.ErrorIs(t, err, context.DeadlineExceeded, name)
			require.InDelta(t, tt.want.Seconds(), time.Since(began).Seconds(), 0.25, name)
		})
	}
}

func TestWorkGetsTheValuesOfItsContextAndLeavesNoGoroutine(t *testing.T) {
	type key struct{}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, 7))
		cancel()
		require.NoError(t, grace.Do(ctx, new(grace.Steps).Count, func(ctx context.Context) error {
			require.Equal(t, 7, ctx.Value(key{}))
			time.Sleep(grace.Period / 2)
			return context.Cause(ctx)
		}))
	})
}

func BenchmarkDo(b *testing.B) {
	ctx, progress := b.Context(), new(grace.Steps).Count
	b.ReportAllocs()
	for b.Loop() {
		if err := grace.Do(ctx, progress, context.Context.Err); err != nil {
			b.Fatal(err)
		}
	}
}

func TestTheGraceBeginsWithTheEndOfTheCallersContext(t *testing.T) {
	type key struct{}
	parent, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, "value"))
	defer cancel()
	require.NoError(t, grace.Do(parent, grace.Unknown, func(ctx context.Context) error {
		require.Equal(t, "value", ctx.Value(key{}))
		cancel()
		<-grace.Begun(ctx)
		child, stop := context.WithCancel(ctx)
		defer stop()
		require.Equal(t, "value", child.Value(key{}))
		return context.Cause(child)
	}))
}
