package recovery

import (
	"context"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// fileTimeSlack allows for archives and file systems that round times.
const fileTimeSlack = time.Second

// newerThanMarker reports whether a queue or transaction file was modified after the store's marker. Log and index need no
// such test, because each read checks the record that it finds.
func (p *planner) newerThanMarker() bool {
	if p.Hint.Saved.IsZero() {
		return false
	}
	newer := func(f mappedfile.SegmentInfo) bool { return f.ModTime.Sub(p.Hint.Saved) > fileTimeSlack }
	for q := range p.Queues.All() {
		if slices.ContainsFunc(q.Segments(), newer) {
			return true
		}
	}
	return p.Tx != nil && slices.ContainsFunc(append(p.Tx.States.Segments(), p.Tx.Redo.Segments()...), newer)
}

// contradictsMarker reports whether the decision refuses the store, or queues the messages of a deleted topic again. File
// times alone justify neither, because copying a store changes them too.
func (p *planner) contradictsMarker() bool {
	for k, walked := range p.w.queues {
		q := p.Queues.Lookup(k.Topic, k.ID)
		if q == nil {
			return true
		}
		if u, err := q.Peek(walked.first); err != nil || u.IsFiller() {
			return true
		}
	}
	return p.d.Refused != nil
}

// believeMarker plans again without regard to file times. A refusal becomes a warning.
func (p *planner) believeMarker(ctx context.Context) (*Decision, error) {
	parts, positions := *p.Parts, *p.Hint
	positions.Saved = time.Time{}
	parts.Hint = &positions
	d, err := Plan(ctx, &parts, &p.opts)
	if r := p.d.Refused; r != nil {
		d.warn(Warning{
			Kind: r.Kind, File: r.File, Offset: r.Offset,
			Text: `left as it is, because the store ends as it did at its clean stop; run "storectl check DIR"`,
		})
	}
	return d, err
}
