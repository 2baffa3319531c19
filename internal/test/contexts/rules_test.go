package contexts_test

import (
	"context"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

// A rule checks a call with an ended context.
type rule func(ended context.Context, t *testing.T, tr trial)

// records: the call records finished work, so it succeeds and has its effect.
func records(ended context.Context, t *testing.T, tr trial) {
	require.NoError(t, tr.call(ended))
	require.True(t, tr.effect(), "the call has no effect")
}

// refuses: the call fails with the error of its context, and has no effect.
func refuses(ended context.Context, t *testing.T, tr trial) {
	for range repeats {
		require.ErrorIs(t, tr.call(ended), ended.Err())
	}
	requireEffectOnlyWhenLive(t, tr)
}

// waits: the context ends only a wait, so the call works if it need not wait.
func waits(ended context.Context, t *testing.T, tr trial) {
	records(ended, t, tr)
	if tr.blocked != nil {
		require.ErrorIs(t, tr.blocked(ended), ended.Err())
	}
}

// ends: the call runs as long as its context, so it returns at once, without an error or an effect.
func ends(ended context.Context, t *testing.T, tr trial) {
	for range repeats {
		require.NoError(t, tr.call(ended))
	}
	requireEffectOnlyWhenLive(t, tr)
}

// interrupts: the call aborts unfinished work and returns the error of its context, but still records finished work and stops.
func interrupts(ended context.Context, t *testing.T, tr trial) {
	require.ErrorIs(t, tr.call(ended), ended.Err())
	require.True(t, tr.effect(), "the call has no effect")
}

// repeats is high enough to catch a select that chooses at random.
const repeats = 20

// requireEffectOnlyWhenLive also proves that the row can see the effect.
func requireEffectOnlyWhenLive(t *testing.T, tr trial) {
	require.False(t, tr.effect(), "the call has an effect")
	require.NoError(t, tr.call(t.Context()), "with a live context")
	require.True(t, tr.effect(), "the call has no effect with a live context either")
}

// row holds the rule of one method.
type row struct {
	name    string // "package.Type.Method" or "package.Function"; a case may follow after a space
	rule    rule
	subject subject
}

// subject prepares a trial, and passes it to check.
type subject func(t *testing.T, check func(*testing.T, trial))

// trial is a call that is ready to be made.
type trial struct {
	call    func(context.Context) error
	effect  func() bool                 // reports whether the call has done its work
	blocked func(context.Context) error // optional: the same method where it has to wait
}

func TestEachMethodFollowsItsRuleWithAnEndedContext(t *testing.T) {
	for _, r := range allRows() {
		t.Run(r.name, func(t *testing.T) {
			ways := []func(*testing.T) context.Context{cancelled, expired}
			if slices.Contains(slowRows, r.name) {
				longtest.Only(t)
			}
			if onSockets(r) {
				ways = ways[:longtest.Size(1, 2)]
			}
			t.Parallel()
			for _, ended := range ways {
				r.subject(t, func(t *testing.T, tr trial) { r.rule(ended(t), t, tr) })
			}
		})
	}
}

func allRows() []row {
	return slices.Concat(writeRows, readRows, groupRows, upkeepRows, replicaRows, jobRows, backupRows, producerRows, consumerRows, memberRows)
}

func cancelled(t *testing.T) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	return ctx
}

func expired(t *testing.T) context.Context {
	ctx, cancel := context.WithDeadline(t.Context(), time.Now().Add(-time.Second))
	t.Cleanup(cancel)
	return ctx
}

// does returns the trial of a call that changes something.
func does(call func(context.Context) error, effect func() bool) trial {
	return trial{call: call, effect: effect}
}

// reads returns the trial of a call whose effect is its answer. The call reports whether it has got the right one.
func reads(call func(context.Context) (bool, error)) trial {
	answered := false
	ask := func(ctx context.Context) error {
		right, err := call(ctx)
		answered = answered || right
		return err
	}
	return does(ask, func() bool { return answered })
}

// yields is reads for the first value of a sequence.
func yields[V any](sequence func(context.Context) iter.Seq2[V, error]) trial {
	return reads(func(ctx context.Context) (bool, error) {
		for _, err := range sequence(ctx) {
			return err == nil, err
		}
		return false, nil
	})
}

// errOf drops a result.
func errOf[V any](_ V, err error) error { return err }
