package timers

import (
	"context"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// traceLosses adds to jobs.Losses the jobs whose records are lost, and that no store has restored yet.
func (t *state) traceLosses(ctx context.Context, src *jobSource, jobs *pops.State) error {
	hidden, err := pops.LostTimers(ctx, src, t.index)
	if err != nil {
		return err
	}
	lost := slices.Concat(jobs.Lost, pops.LostEdges(src, true), hidden)
	for _, records := range slices.DeleteFunc(lost, jobs.IsRestored) {
		loss, err := pops.Trace(ctx, src, records)
		if err != nil {
			return err
		}
		jobs.Losses = append(jobs.Losses, loss)
	}
	originals, err := jobs.LostCopies(ctx, src)
	if len(originals) > 0 {
		jobs.Losses = append(jobs.Losses, pops.Loss{Jobs: originals})
	}
	return err
}

// Records implements [pops.Log].
func (s *jobSource) Records(from int64) iter.Seq2[*commitlog.Record, error] {
	return func(yield func(*commitlog.Record, error) bool) {
		for r, err := range s.dir.Log(s.ctx, read.LogRange{From: from}, finding.Ignore) {
			if err == nil && r.Damaged != "" {
				err = mappedfile.ErrCorrupt
			}
			if !yield(&r.Record, err) || err != nil {
				return
			}
		}
	}
}
