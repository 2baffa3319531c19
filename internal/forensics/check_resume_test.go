package forensics_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
)

// savedStates returns the JSON state saved after each segment, and the findings up to that point.
func savedStates(t *testing.T, dir string) (saved []string, found [][]string) {
	t.Helper()
	sofar := []string{}
	o := checker.Options{Max: -1, Save: func(s *checker.State) {
		b, err := json.Marshal(s)
		require.NoError(t, err)
		saved = append(saved, string(b))
		found = append(found, append([]string{}, sofar...))
	}}
	for f, err := range checker.Run(t.Context(), open(t, dir), o) {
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
				var want checker.Stats
				all := []string{}
				for _, f := range check(t, open(t, h.Dir), checker.Options{Max: -1, Stats: &want}) {
					all = append(all, f.String())
				}
				saved, found := savedStates(t, h.Dir)
				for i, text := range saved {
					if i > 0 && i < len(saved)-1 && i != len(saved)/2 {
						continue
					}
					var s checker.State
					require.NoError(t, json.Unmarshal([]byte(text), &s))
					var stats checker.Stats
					got := found[i]
					for _, f := range check(t, open(t, h.Dir), checker.Options{Max: -1, Stats: &stats, Resume: &s}) {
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
	var last *checker.State
	o := checker.Options{Save: func(s *checker.State) { last = s; stop() }}
	var ended error
	for _, err := range checker.Run(ctx, open(t, dir), o) {
		ended = err
	}
	require.ErrorIs(t, ended, context.Canceled)
	require.NotNil(t, last)
	require.Positive(t, last.Next)
	require.Empty(t, countKinds(check(t, open(t, dir), checker.Options{Resume: last})))
}

func TestTheStateOfAnotherStoreIsIgnored(t *testing.T) {
	saved, _ := savedStates(t, golden.Unpack(t, store49))
	require.NotEmpty(t, saved)
	for _, other := range []string{store31, storeBCQ} {
		var s checker.State
		require.NoError(t, json.Unmarshal([]byte(saved[len(saved)-1]), &s))
		var stats checker.Stats
		require.Empty(t, countKinds(check(t, open(t, golden.Unpack(t, other)), checker.Options{Resume: &s, Stats: &stats})))
		require.Zero(t, stats.LogStart)
	}
}
