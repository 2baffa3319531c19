package verdict

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// Examined is the result of a check, for a verb that acts on it.
type Examined struct {
	Stats   check.Stats
	Summary finding.Summary
	Needs   map[remedy.Action][]finding.Finding // the warnings and errors; at most finding.MaxKept for each action
	Unread  error                               // the first error of the check
}

// Examine checks a whole store. It fails only if ctx ends.
func Examine(ctx context.Context, d *read.Dir, o check.Options) (*Examined, error) {
	x := &Examined{Needs: map[remedy.Action][]finding.Finding{}}
	o.Stats = &x.Stats
	for f, err := range check.Run(ctx, d, o) {
		if err == nil && f.Kind == finding.Unreadable {
			err = errors.New(f.Text)
		}
		if x.Unread == nil {
			x.Unread = err
		}
		if f.Kind == "" {
			continue
		}
		x.Summary.Add(f)
		if a := f.Action(); f.Severity != finding.Info && len(x.Needs[a]) < finding.MaxKept {
			x.Needs[a] = append(x.Needs[a], f)
		}
	}
	x.Summary.Loses = x.Stats.Loss.Possible()
	return x, ctx.Err()
}

// Wants reports whether a finding needs an action that the function selects.
func (x *Examined) Wants(selects func(remedy.Action) bool) bool {
	for a := range x.Needs {
		if selects(a) {
			return true
		}
	}
	return false
}

// Verdict puts the result into words.
func (x *Examined) Verdict(store remedy.Store) *Verdict {
	return Of(&x.Stats, x.Summary.Problems(store), x.Unread != nil, store)
}
