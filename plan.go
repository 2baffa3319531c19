package rocketstore

import (
	"context"

	"github.com/rocketstore/rocketstore/recovery"
)

// Plan returns what opening dir for writing would do, and the files that would change. It changes nothing, and takes no lock.
func Plan(ctx context.Context, dir string, o *Options) (*recovery.Decision, []recovery.Change, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, nil, err
	}
	opts.ReadOnly = false // so that a store that can only be read is refused
	home, err := opts.place(dir).Open(true)
	if err != nil {
		return nil, nil, err
	}
	s := newOpener(dir, opts, newLoneRole, &attempt{})
	s.fsys, s.logDir, s.ownFS = home.FS, home.Log, home.OwnFS
	defer func() { _ = s.release() }() // nothing was written
	if err := s.checkPlaces(s.fsys); err != nil {
		return nil, nil, err
	}
	if err := s.identify(); err != nil {
		return nil, nil, err
	}
	s.opts.ReadOnly, s.opts.Recovery.Foresee = true, true
	if err := s.openParts(); err != nil {
		return nil, nil, err
	}
	d, err := recovery.Plan(ctx, s.parts, &s.opts.Recovery)
	if err != nil {
		return nil, nil, err
	}
	s.report, s.refused = &d.Report, d.Refused != nil
	s.completeReport()
	changes, err := d.Changes(ctx, s.parts)
	return d, changes, err
}
