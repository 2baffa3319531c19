package inspect_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
)

// savedStates returns the JSON state saved after each segment, and the findings up to that point.
func savedStates(t *testing.T, dir string) (saved []string, found [][]string) {
	t.Helper()
	sofar := []string{}
	o := inspect.CheckOptions{Max: -1, Save: func(s *inspect.CheckState) {
		b, err := json.Marshal(s)
		require.NoError(t, err)
		saved = append(saved, string(b))
		found = append(found, append([]string{}, sofar...))
	}}
	for f, err := range open(t, dir).Check(t.Context(), o) {
		require.NoError(t, err)
		sofar = append(sofar, f.String())
	}
	return saved, found
}

func TestAResumedCheckFindsTheSameAsAnUninterruptedOne(t *testing.T) {
	longtest.SkipUnderRace(t)
	t.Parallel()
	for _, rows := range [][]planted.Damage{{{Name: "nothing", Do: func(*harm) {}}}, planted.All()[store49]} {
		whole := golden.Unpack(t, store49)
		for _, tt := range longtest.Size(longtest.EveryNth(8, rows), rows) {
			t.Run(tt.Name, func(t *testing.T) {
				h := planted.New(t, golden.Copy(t, whole))
				tt.Do(h)
				var want inspect.CheckStats
				all := []string{}
				for _, f := range check(t, open(t, h.Dir), inspect.CheckOptions{Max: -1, Stats: &want}) {
					all = append(all, f.String())
				}
				saved, found := savedStates(t, h.Dir)
				for i, text := range saved {
					if i > 0 && i < len(saved)-1 && i != len(saved)/2 {
						continue
					}
					var s inspect.CheckState
					require.NoError(t, json.Unmarshal([]byte(text), &s))
					var stats inspect.CheckStats
					got := found[i]
					for _, f := range check(t, open(t, h.Dir), inspect.CheckOptions{Max: -1, Stats: &stats, Resume: &s}) {
						got = append(got, f.String())
					}
					require.ElementsMatch(t, all, got)
					require.Equal(t, want, stats)
				}
			})
		}
	}
}

func TestAnInterruptedCheckSavesItsProgress(t *testing.T) {
	dir := golden.Unpack(t, store49)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var last *inspect.CheckState
	o := inspect.CheckOptions{Save: func(s *inspect.CheckState) { last = s; stop() }}
	var ended error
	for _, err := range open(t, dir).Check(ctx, o) {
		ended = err
	}
	require.ErrorIs(t, ended, context.Canceled)
	require.NotNil(t, last)
	require.Positive(t, last.Next)
	require.Empty(t, kinds(check(t, open(t, dir), inspect.CheckOptions{Resume: last})))
}

func TestTheStateOfAnotherStoreIsIgnored(t *testing.T) {
	saved, _ := savedStates(t, golden.Unpack(t, store49))
	require.NotEmpty(t, saved)
	for _, other := range []string{store31, storeBCQ} {
		var s inspect.CheckState
		require.NoError(t, json.Unmarshal([]byte(saved[len(saved)-1]), &s))
		var stats inspect.CheckStats
		require.Empty(t, kinds(check(t, open(t, golden.Unpack(t, other)), inspect.CheckOptions{Resume: &s, Stats: &stats})))
		require.Zero(t, stats.LogStart)
	}
}
