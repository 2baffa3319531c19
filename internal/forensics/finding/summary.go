package finding

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// Problem stands for the findings that have the same kind and the same remedy.
type Problem struct {
	Kind     Kind     `json:"kind"`
	Severity Severity `json:"severity"` // the worst
	Count    int64    `json:"count"`
	Means    string   `json:"means"`
	Todo     string   `json:"todo"`

	remedy remedy.Remedy
}

// Summary turns the findings of a check into a list of things to do. The zero value is empty.
type Summary struct{ problems map[problemKey]Problem }

type problemKey struct {
	kind   Kind
	action remedy.Action
	task   string
}

// Add counts a finding.
func (s *Summary) Add(f Finding) {
	if s.problems == nil {
		s.problems = make(map[problemKey]Problem)
	}
	r := f.remedy()
	key := problemKey{f.Kind, r.Action, r.Task}
	p := s.problems[key]
	p.Count++
	if p.Count == 1 || f.Severity.rank() > p.Severity.rank() {
		p.Kind, p.Severity, p.Means, p.remedy = f.Kind, f.Severity, r.Reason, r
	}
	s.problems[key] = p
}

func (s Severity) rank() int { return slices.Index([]Severity{Info, Warning, Error}, s) }

// Problems returns the problems with their advice for a store. The advice works from top to bottom: it leaves out a repair that an
// earlier one may make unnecessary. Problems of severity [Info] come last, and need nothing.
func (s *Summary) Problems(store remedy.Store) []Problem {
	list := slices.AppendSeq([]Problem{}, maps.Values(s.problems))
	slices.SortFunc(list, func(x, y Problem) int {
		return cmp.Or(cmp.Compare(x.turn(), y.turn()), cmp.Compare(y.Severity.rank(), x.Severity.rank()), cmp.Compare(y.Count, x.Count),
			cmp.Compare(x.Kind, y.Kind), cmp.Compare(x.remedy.Action, y.remedy.Action), cmp.Compare(x.remedy.Task, y.remedy.Task))
	})
	var advised []remedy.Action
	for i, p := range list {
		if slices.ContainsFunc(advised, p.remedy.Action.WaitsFor) {
			p.remedy = remedy.Remedy{Task: "follow the advice above, then check again"}
		}
		list[i].Todo, advised = p.remedy.TextFor(store), append(advised, p.remedy.Action)
	}
	return list
}

// turn returns the place of a problem in the order of work.
func (p Problem) turn() remedy.Action {
	if p.Severity == Info {
		return math.MaxInt
	}
	return p.remedy.Action
}
