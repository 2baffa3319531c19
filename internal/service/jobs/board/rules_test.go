package board

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func threeAttempts() int { return 3 }

func TestTheOrderDecidesHowAJobIsRecordedAndComesAgain(t *testing.T) {
	for _, tt := range []struct {
		order           Order
		byMark, byACopy bool
	}{{Unordered, false, true}, {InRuns, true, false}, {ByQueue, true, false}, {ByKey, false, false}} {
		tr := newTrial(t, 0)
		tr.Open(tt.order, threeAttempts)
		j := tr.Add(tr.topic, 0)
		tr.Start(j, 10)
		require.Equal(t, []bool{tt.byMark, tt.byACopy}, []bool{tr.StaysInPlace(j), tr.NeedsCopy(j)}, "order %d", tt.order)
		tr.SetLogged(j, Pointed)
		require.False(t, tr.StaysInPlace(j), "a job with a check point keeps it")
		j.Condition = Missing
		require.True(t, tr.NeedsCopy(j), "only an edit can end a job without a record")
	}
}

func TestOnlyAnOpenGroupGivesUpOnAJob(t *testing.T) {
	tr := newTrial(t, 0)
	j := tr.Add(tr.retries, 0)
	j.Earlier = 2
	tr.Start(j, 10)
	require.False(t, tr.Exhausted(j))
	tr.Open(Unordered, threeAttempts)
	require.True(t, tr.NeedsDeadLetter(j))
	j.Condition = Oversized
	require.False(t, tr.NeedsDeadLetter(j))
}

func TestAJobIsSlowAtItsSecondTick(t *testing.T) {
	tr := newTrial(t, 0)
	tr.Open(Unordered, threeAttempts)
	prompt, slow := tr.Add(tr.topic, 0), tr.Add(tr.topic, 1)
	tr.Start(prompt, 10)
	tr.Start(slow, 10)
	require.Empty(t, tr.AppendSlow(nil, tr.topic, false))
	require.True(t, tr.AckInMemory(prompt))
	require.Equal(t, []*Job{slow}, tr.AppendSlow(nil, tr.topic, false))
	tr.SetLogged(slow, Pointed)
	require.Empty(t, tr.AppendSlow(nil, tr.topic, true))
	require.False(t, tr.AckInMemory(slow), "its check point needs an acknowledgement")
}

func TestClosingFreesCancelledKeysAndUnreadsWhatWasOnlyLinedUp(t *testing.T) {
	tr := newTrial(t, 0)
	tr.Open(ByQueue, threeAttempts)
	cancelled, linedUp := tr.Add(tr.topic, 0), tr.Add(tr.retries, 7)
	tr.retries.Next = 8
	for _, j := range []*Job{cancelled, linedUp} {
		tr.Join(j, tr.Lines.LineOf(tr.topic, 0), j.Rank())
	}
	tr.Start(cancelled, 10)
	tr.Cancel(cancelled, 10)
	tr.Wait(linedUp)
	tr.Close()
	require.False(t, tr.IsOpen() || tr.HasJobs())
	require.Empty(t, tr.Timeline)
	require.EqualValues(t, 7, tr.retries.Next)
}

func TestAFinishedJobLeavesNoNote(t *testing.T) {
	tr := newTrial(t, 0)
	j := tr.Add(tr.topic, 4)
	tr.Start(j, 10)
	j.LastError = "no route"
	tr.Finish(j)
	require.Empty(t, j.LastError)
}
