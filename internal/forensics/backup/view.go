package backup

import (
	"cmp"
	"context"

	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/ends"
)

// View returns a directory as a continuous backup reads it. The caller sets the options that receive reports.
func View(d *read.Dir) (*snapshot.View, error) {
	s, err := newSource(d, finding.Ignore)
	if err != nil {
		return nil, err
	}
	s.links = nil // the copy of a state reports all unknown names itself
	return &snapshot.View{Source: s, Options: s.options, Expired: func(ctx context.Context, logStart int64) (*ends.Table, error) {
		return expired(ctx, d, logStart)
	}}, nil
}

func expired(ctx context.Context, d *read.Dir, logStart int64) (*ends.Table, error) {
	next := new(ends.Table)
	if logStart == 0 {
		return next, nil
	}
	queues, err := d.QueueFiles(read.QueueFilter{})
	for _, q := range queues {
		_, end, err := d.QueueBounds(q.Topic, q.QueueID)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		if end == 0 {
			continue
		}
		last, found, err := d.UnitAt(q.Topic, q.QueueID, end-1)
		if _, isKept := d.KeptOf(q.Topic, q.QueueID).At(end - 1); err != nil && !isKept { // a lost kept file must not stop the backup
			return nil, err
		}
		if !found || last.IsFiller() || last.PhysicalOffset < logStart {
			next.Raise(q.Topic, q.QueueID, end)
		}
	}
	return next, err
}
