// Package verdict puts the result of a check into words: how the store is, what is lost, and what to do.
// The verb check, the report and the browser all show these words.
package verdict

import (
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/text/words"
)

// State is the short answer of a check.
type State string

// The states. A part that is not read is no fault, but the store cannot be called healthy either.
const (
	Healthy    State = "healthy"
	Unknown    State = "unknown"
	NotHealthy State = "not healthy"
)

// Verdict is the result of a check.
type Verdict struct {
	State    State
	Worst    string // a sentence about the gravest part of the loss
	Headline string // the state, and that sentence
	Tally    string // the state, and the numbers of findings
	Losses   []Line
	Steps    []Step
}

// Step is one thing to do.
type Step struct {
	Todo     string
	Problems []finding.Problem // that it deals with
}

// Of returns the verdict of a check. Unreadable is true if the check has returned errors.
func Of(s *check.Stats, problems []finding.Problem, unreadable bool, store remedy.Store) *Verdict {
	state, remark := stateOf(s, problems, unreadable)
	sum := totalsOf(&s.Loss)
	counts := fmt.Sprintf("%s, %s", words.Count(s.Findings[finding.Error], "error"), words.Count(s.Findings[finding.Warning], "warning"))
	worst := sum.worst(state)
	if slices.ContainsFunc(problems, func(p finding.Problem) bool { return p.Kind == finding.EmptyLog }) { // it may be on another disk
		worst = "the commit log is missing, and with it all messages"
	}
	v := &Verdict{
		State:    state,
		Worst:    worst,
		Headline: fmt.Sprintf("%s%s: %s", state, remark, worst),
		Tally:    fmt.Sprintf("%s%s: %s, %s", state, remark, counts, words.Count(s.Findings[finding.Info], "info")),
		Losses:   sum.lines(),
		Steps:    stepsOf(problems),
	}
	if state == NotHealthy && sum.mayBeDestroyed() && !store.Archive {
		v.Steps = slices.Insert(v.Steps, 0, keepEvidence(store))
	}
	return v
}

// stateOf returns the state, and a remark on what was not read.
func stateOf(s *check.Stats, problems []finding.Problem, unreadable bool) (_ State, remark string) {
	faults, unread := s.Findings[finding.Warning]+s.Findings[finding.Error], int64(0)
	for _, p := range problems {
		if p.Kind == finding.NotRead && p.Severity == finding.Warning {
			unread += p.Count
		}
		unreadable = unreadable || p.Kind == finding.Unreadable
	}
	switch {
	case faults > unread && unreadable:
		return NotHealthy, ", and some files could not be read"
	case faults > unread:
		return NotHealthy, ""
	case unreadable:
		return Unknown, ", because some files could not be read"
	case unread > 0:
		return Unknown, ", because a part of the store is not read"
	}
	return Healthy, ""
}

// stepsOf merges the problems that have the same advice, and keeps their order.
func stepsOf(problems []finding.Problem) (steps []Step) {
	for _, p := range problems {
		if p.Severity == finding.Info {
			continue
		}
		i := slices.IndexFunc(steps, func(s Step) bool { return s.Todo == p.Todo })
		if i < 0 {
			i, steps = len(steps), append(steps, Step{Todo: p.Todo})
		}
		steps[i].Problems = append(steps[i].Problems, p)
	}
	return steps
}

// keepEvidence is the first step after a loss. Units, index entries and the checkpoint may be all that shows it, and a repair or the
// start of a broker replaces them.
func keepEvidence(store remedy.Store) Step {
	text := remedy.Textf("keep this result, because a repair or a broker's start removes the traces of the loss; %v prints all of it",
		remedy.Run("check", "--json"))
	return Step{Todo: text.TextFor(store)}
}
