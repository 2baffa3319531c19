package bench

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/recovery"
)

// recoveryCases open a store of up to one segment that was killed: before its first checkpoint, after a checkpoint that
// covered everything, and with queues and index gone. The log is in the page cache.
func recoveryCases(o *Options) []Case {
	const marker = "config/rocketstore.json"
	var cases []Case
	for _, stop := range []struct {
		name string
		gone []string
	}{
		{"unclean", []string{derive.CheckpointFile, marker}},
		{"checkpointed", nil},
		{"rebuild", []string{derive.CheckpointFile, marker, recovery.QueueDir, "index"}},
	} {
		cases = append(cases, Case{
			Name: "recovery/stop=" + stop.name + "/log=short", Ops: 1,
			open: func(ctx context.Context, dir string) (*Run, error) { return openRecovery(ctx, dir, o, stop.gone) },
		})
	}
	return cases
}

func openRecovery(ctx context.Context, dir string, o *Options, gone []string) (*Run, error) {
	s, err := openStore(dir, o, rocketstore.Options{Sync: rocketstore.SyncInterval})
	if err != nil {
		return nil, err
	}
	p := workload.Default()
	p.Topics[0].Queues = 4
	end, err := fillSegment(ctx, s, p, o)
	if err := errors.Join(err, s.Abandon()); err != nil {
		return nil, err
	}
	step := func(int) error {
		for _, name := range gone {
			if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
				return err
			}
		}
		s, err := openStore(dir, o, rocketstore.Options{Sync: rocketstore.SyncInterval})
		if err != nil {
			return err
		}
		return s.Abandon()
	}
	return &Run{Step: step, Close: func() error { return nil }, bytes: end}, nil
}

// fillSegment puts messages until a segment is nearly full or the time to set up is over, and makes a checkpoint.
// It returns the end of the log.
func fillSegment(ctx context.Context, s *rocketstore.Store, p *workload.Profile, o *Options) (end int64, err error) {
	source, syncAt := p.Source(0), int64(1<<20)
	for inTime := o.setUpTimer(); end < o.SegmentSize/16*15 && (end < 1<<20 || inTime()); {
		r, err := s.Put(ctx, source.Next())
		if err != nil {
			return 0, err
		}
		end = r.PhysicalOffset + int64(r.Size)
		if end >= syncAt { // or the page cache hides a slow disk
			syncAt = 2 * end
			if err := s.WaitDurable(ctx, r.PhysicalOffset); err != nil {
				return 0, err
			}
		}
	}
	if err := s.WaitDispatched(ctx, end); err != nil {
		return 0, err
	}
	return end, s.Checkpoint(ctx)
}
