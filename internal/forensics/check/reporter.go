package check

import (
	"context"
	"errors"
	"io/fs"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
)

// reporter delivers the findings and read errors of one check to the caller. It counts findings, merges runs of
// similar ones, applies [Options.Max] and drops repeated errors.
type reporter struct {
	yield      func(finding.Finding, error) bool
	limit      int64 // findings per kind and file; negative means no limit
	bySeverity map[finding.Severity]int64
	byPlace    map[kindIn]int64
	faults     map[finding.Kind]bool // the kinds of the warnings and errors
	errorsSeen map[string]bool       // at most finding.MaxKept
	// misplaced holds the top-level names of the wrong file type. Each has a finding, so its read errors are dropped.
	misplaced map[string]bool

	held     *finding.Finding // the first finding of a run that is being merged
	heldMore int64            // how many followed it
	mute     bool             // a resumed check is repeating work whose findings were already delivered
	stopped  bool             // the caller ended the iteration
}

func newReporter(yield func(finding.Finding, error) bool, limit int, bySeverity map[finding.Severity]int64) *reporter {
	return &reporter{
		yield: yield, limit: int64(limit), bySeverity: bySeverity, faults: make(map[finding.Kind]bool),
		byPlace: make(map[kindIn]int64), errorsSeen: make(map[string]bool), misplaced: make(map[string]bool),
	}
}

// kindIn is the key by which findings count toward the limit.
type kindIn struct {
	kind finding.Kind
	file string
}

// merges reports whether consecutive findings of a kind in one file become one. These kinds point into lost log data.
func merges(k finding.Kind) bool {
	return k == finding.UnitBeyond || k == finding.UnitOfDamage || k == finding.EntryBeyond || k == finding.RedoBeyond
}

// report accepts a finding. It holds back a finding that may be merged with the next.
func (r *reporter) report(f finding.Finding) {
	r.faults[f.Kind] = r.faults[f.Kind] || f.Severity != finding.Info
	if r.held != nil && r.held.Kind == f.Kind && r.held.File == f.File && r.held.Severity == f.Severity {
		r.heldMore++
		return
	}
	r.flush()
	if merges(f.Kind) {
		r.held = &f
		return
	}
	r.deliver(f)
}

// flush delivers the finding that was held back.
func (r *reporter) flush() {
	if f := r.held; f != nil {
		if r.heldMore > 0 {
			f.Text += "; " + finding.Count(r.heldMore, "similar finding follows", "similar findings follow")
		}
		r.held, r.heldMore = nil, 0
		r.deliver(*f)
	}
}

func (r *reporter) deliver(f finding.Finding) {
	if r.stopped || r.mute {
		return
	}
	r.bySeverity[f.Severity]++
	at := kindIn{f.Kind, f.File}
	if _, known := r.byPlace[at]; !known && len(r.byPlace) >= finding.MaxKept {
		at.file = "" // too many files to count separately
	}
	r.byPlace[at]++
	if r.limit < 0 || r.byPlace[at] <= r.limit {
		r.stopped = !r.yield(f, nil)
	}
}

// finish reports how many findings the limit suppressed.
func (r *reporter) finish() {
	r.flush()
	for at, n := range r.byPlace {
		if r.limit >= 0 && n > r.limit && !r.stopped {
			r.stopped = !r.yield(finding.Finding{
				Kind: finding.More, Severity: finding.Info, File: at.file,
				Text: finding.Count(n-r.limit, "more finding", "more findings") + " of kind " + string(at.kind),
			}, nil)
		}
	}
}

// handleError delivers a read error, if there is one. It returns an error only if the check must end.
func (r *reporter) handleError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if r.stopped || errors.Is(err, finding.ErrStop) {
		return finding.ErrStop
	}
	if at, ok := errors.AsType[*fs.PathError](err); ok && r.misplaced[at.Path] {
		return nil
	}
	if err != nil {
		return r.deliverError(err)
	}
	return nil
}

// deliverError delivers each distinct error once, because every record of an unreadable queue hits the same one.
func (r *reporter) deliverError(err error) error {
	for _, err := range finding.SplitErrors(err) {
		if r.stopped || r.errorsSeen[err.Error()] {
			continue
		}
		if len(r.errorsSeen) < finding.MaxKept {
			r.errorsSeen[err.Error()] = true
		}
		r.stopped = !r.yield(finding.Finding{}, err)
	}
	if r.stopped {
		return finding.ErrStop
	}
	return nil
}
