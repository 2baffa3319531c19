package postponed_test

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/state/postponed"
)

// newList returns a list whose steps note that they ran. A step in fail returns ENOSPC.
func newList(ran *[]postponed.Step, fail map[postponed.Step]bool) *postponed.List {
	l := new(postponed.List)
	for i := range l.Work {
		step := postponed.Step(i)
		l.Work[step] = func() error {
			*ran = append(*ran, step)
			if fail[step] {
				return syscall.ENOSPC
			}
			l.Done(step)
			return nil
		}
	}
	return l
}

func TestStepsRunInOrderAndOnlyAsFarAsAsked(t *testing.T) {
	var ran []postponed.Step
	l := newList(&ran, nil)
	l.Add(postponed.Fillers)
	l.Add(postponed.Progress)
	l.Add(postponed.Marker)
	require.NoError(t, l.RunThrough(postponed.Progress))
	require.NoError(t, l.RunThrough(postponed.Progress))
	require.Equal(t, []postponed.Step{postponed.Marker, postponed.Progress}, ran)
	require.True(t, l.Has(postponed.Fillers))
}

func TestAFailedStepStaysAndHoldsBackTheLaterOnes(t *testing.T) {
	var ran []postponed.Step
	fail := map[postponed.Step]bool{postponed.Ends: true}
	l := newList(&ran, fail)
	l.Add(postponed.Ends)
	l.Add(postponed.Progress)
	require.ErrorIs(t, l.RunThrough(postponed.Progress), syscall.ENOSPC)
	require.NoError(t, l.RunThrough(postponed.Marker))
	clear(fail)
	require.NoError(t, l.RunThrough(postponed.Progress))
	require.Equal(t, []postponed.Step{postponed.Ends, postponed.Ends, postponed.Progress}, ran)
}

func TestAStepThatAnEarlierOneAddsRunsInTheSameCall(t *testing.T) {
	var ran []postponed.Step
	l := newList(&ran, nil)
	l.Work[postponed.Groups] = func() error {
		l.Add(postponed.Progress)
		l.Done(postponed.Groups)
		return nil
	}
	l.Add(postponed.Groups)
	require.NoError(t, l.RunThrough(postponed.Progress))
	require.Equal(t, []postponed.Step{postponed.Progress}, ran)
}
