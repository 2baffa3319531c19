package repair

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/recovery"
)

// beforeBatch moves a cut back to the head of an atomic batch that it would leave unfinished. Opening would cut that part
// anyway, but without a journal.
func (p *plan) beforeBatch(ctx context.Context, at int64) (int64, error) {
	batches := p.dir.BatchFinder()
	defer batches.Close()
	for _, s := range slices.Backward(p.segs) {
		if s.Start >= at || s.Length == 0 {
			continue
		}
		var last read.Batch
		found := false
		for rec, err := range p.dir.Log(ctx, read.LogRange{From: s.Start, To: min(at, s.End())}, finding.Ignore) {
			if err == nil && rec.Damaged == "" {
				found = true
				last, err = batches.Of(&rec)
			}
			if err != nil {
				return 0, err
			}
		}
		if last.Found < last.Records || at < last.End {
			return last.Start, nil
		}
		if found {
			break
		}
	}
	return at, nil
}

// keepPlaceOfHead replaces the head at a cut with a filler if retention has deleted all earlier records. Opening would
// refuse the queues of a log without a record. It returns the log's new end.
func (p *plan) keepPlaceOfHead(ctx context.Context, at int64) (int64, error) {
	if at == 0 || len(p.segs) == 0 || at != p.segs[0].Start {
		return at, nil
	}
	end := at
	for rec, err := range p.dir.Log(ctx, read.LogRange{From: at, To: at + 1}, finding.Ignore) {
		if err != nil {
			return 0, err
		}
		if rec.Damaged == "" && rec.PhysicalOffset == at && batchlog.IsHead(&rec.Record) {
			end += int64(rec.Size)
			p.steps = append(p.steps, Step{
				Op: Patch, File: p.segs[0].File, Length: end - at, content: recovery.Fillers(at, end, rec.StoreTimestamp),
				Why: "a rolled-back record keeps the log from being empty",
			})
		}
	}
	return end, nil
}
