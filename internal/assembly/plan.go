package assembly

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/recovery"
)

// Plan is rocketstore.Plan.
func Plan(ctx context.Context, dir string, o *Options) (*recovery.Decision, []recovery.Change, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, nil, err
	}
	opts.Mode = ModeOf(false, opts.Mode.Holds()) // so that a store that can only be read is refused
	home, err := opts.place(dir).Open(true)
	if err != nil {
		return nil, nil, err
	}
	s := newOpener(dir, opts, &attempt{})
	s.fsys, s.logDir = home.FS, home.Log
	defer func() { _ = errors.Join(s.release(), home.Close()) }() // nothing was written
	if err := s.checkPlaces(s.fsys); err != nil {
		return nil, nil, err
	}
	if err := s.identify(); err != nil {
		return nil, nil, err
	}
	s.setMode(ModeOf(true, opts.Mode.Holds()))
	s.opts.Recovery.Foresee = true
	if err := s.openParts(); err != nil {
		return nil, nil, err
	}
	d, err := recovery.Plan(ctx, s.parts, &s.opts.Recovery)
	if err != nil {
		return nil, nil, err
	}
	d.Refused = cmp.Or(s.refuseWithoutTiered(), d.Refused)
	s.report, s.refused = &d.Report, d.Refused != nil
	s.completeReport()
	changes, err := d.Changes(ctx, s.parts)
	hasDelays := len(slices.Collect(s.queues.Queues(names.ScheduleTopic))) > 0 || len(s.progress.Delays()) > 0
	if err != nil || s.refused || !hasDelays && !slices.ContainsFunc(s.ConsumerOffsets(), s.pastUnits) {
		return d, changes, err
	}
	warnings, err := foreseeProgress(ctx, dir, opts)
	for _, w := range warnings {
		if !slices.Contains(d.Warnings, w) {
			d.Warnings = append(d.Warnings, w)
		}
	}
	return d, changes, err
}

// pastUnits reports whether a group may be past the end of its queue. Recovery may still add the units that it has read.
func (s *opener) pastUnits(p progress.Offset) bool {
	_, end := bounds(s.queues.Lookup(p.Topic, p.QueueID))
	return p.Offset > max(end, s.ends.Next(p.Topic, p.QueueID))
}

// foreseeProgress returns the warnings of groups past the end and of delay levels. It opens the store for reading, which applies the
// rules in memory.
func foreseeProgress(ctx context.Context, dir string, opts Options) ([]recovery.Warning, error) {
	opts.Mode, opts.Recovery.Progress = ModeOf(true, opts.Mode.Holds()), nil
	opts.Backup = nil
	s, err := Open(ctx, dir, &opts)
	if err != nil {
		return nil, err
	}
	isOther := func(w recovery.Warning) bool {
		return w.Kind != kinds.OffsetPastEnd && w.Kind != kinds.DelayProgress && w.Kind != kinds.DelayUnknown
	}
	return slices.DeleteFunc(s.report.Warnings, isOther), s.Close(ctx)
}
