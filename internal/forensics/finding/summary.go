package finding

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// Problem stands for the findings that have the same kind and the same remedy.
type Problem struct {
	Kind     Kind     `json:"kind"`
	Severity Severity `json:"severity"` // the worst
	Count    int64    `json:"count"`
	Means    string   `json:"means"`
	Todo     string   `json:"todo"`
	Files    []string `json:"files,omitempty"` // the first maxFiles

	remedy remedy.Remedy
}

// Summary turns the findings of a check into a list of things to do. The zero value is empty.
type Summary struct {
	Loses    bool // messages are destroyed, or may be, so a repair needs consent
	Repaired bool // a repair has just run, so it is no advice
	Refused  bool // a repair has just been refused, with advice of its own

	problems map[problemKey]Problem
}

// maxFiles is the number of files that a problem names.
const maxFiles = 20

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
	if f.File != "" && len(p.Files) < maxFiles && !slices.Contains(p.Files, f.File) {
		p.Files = append(p.Files, f.File)
	}
	s.problems[key] = p
}

func (s Severity) rank() int { return slices.Index([]Severity{Info, Warning, Error}, s) }

// Problems returns the problems with their advice for a store. The advice works from top to bottom: first the work by hand, and then
// one command for all the rest. Problems of severity [Info] come last, and need nothing.
func (s *Summary) Problems(store remedy.Store) []Problem {
	list := slices.AppendSeq([]Problem{}, maps.Values(s.problems))
	slices.SortFunc(list, func(x, y Problem) int {
		return cmp.Or(cmp.Compare(x.turn(), y.turn()), cmp.Compare(y.Severity.rank(), x.Severity.rank()), cmp.Compare(y.Count, x.Count),
			cmp.Compare(x.Kind, y.Kind), cmp.Compare(x.remedy.Action, y.remedy.Action), cmp.Compare(x.remedy.Task, y.remedy.Task))
	})
	var advised []remedy.Action
	repair := s.repairFor(list, store)
	for i, p := range list {
		switch {
		case slices.ContainsFunc(advised, p.remedy.Action.WaitsFor):
			list[i].Todo = "follow the advice above, then check again"
			continue
		case p.needsRepair():
			list[i].Todo = repair
		default:
			list[i].Todo = p.advice(store)
		}
		advised = append(advised, p.remedy.Action)
	}
	return list
}

func (p Problem) needsRepair() bool { return p.Severity != Info && p.remedy.Action.Repairs() }

// repairFor returns the one step for all problems that need a repair. The usual traces of a crash need only a recovery.
func (s *Summary) repairFor(list []Problem, store remedy.Store) string {
	list = slices.DeleteFunc(slices.Clone(list), func(p Problem) bool { return !p.needsRepair() })
	if len(list) == 0 {
		return ""
	}
	if s.Refused {
		return "remove the cause of the refusal, then repeat the repair"
	}
	if s.Repaired {
		return remedy.Textf("no repair cures this: restore the store from a replica or a backup, or save its messages with %v",
			remedy.Run("export")).TextFor(store)
	}
	lead := list[max(0, slices.IndexFunc(list, func(p Problem) bool { return p.remedy.Action.Loses() }))]
	exceedsRecovery := func(p Problem) bool { return p.remedy.Action != remedy.CutTail && p.remedy.Action != remedy.Recover }
	switch a := lead.remedy.Action; {
	case !slices.ContainsFunc(list, exceedsRecovery), a.Loses() && a != remedy.CutTail:
	case s.Loses || a == remedy.CutTail:
		lead.remedy = remedy.Remedy{Action: remedy.SkipDamage}
	case !exceedsRecovery(lead):
		lead.remedy = remedy.Remedy{Action: remedy.Rebuild}
	}
	return lead.advice(store)
}

// fileWords are the ways in which a task speaks of the file of its finding.
var fileWords = []string{"the file", "this file", "the link", "move it", "move them"}

// advice returns what to do. A task that speaks of a file names it.
func (p Problem) advice(store remedy.Store) string {
	text := p.remedy.TextFor(store)
	speaksOfFile := slices.ContainsFunc(fileWords, func(w string) bool { return strings.Contains(text, w+" ") || strings.Contains(text, w+",") })
	if !speaksOfFile || len(p.Files) == 0 {
		return text
	}
	files := strings.Join(p.Files, ", ")
	if len(p.Files) == maxFiles {
		files += ", and those of further findings"
	}
	return text + " (" + files + ")"
}

// turn returns the place of a problem in the order of work.
func (p Problem) turn() remedy.Action {
	if p.Severity == Info {
		return math.MaxInt
	}
	return p.remedy.Action
}
