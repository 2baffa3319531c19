package bench

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// recovers returns a case that opens a store of up to one segment. The log is in the page cache. The store was stopped ("clean"), or
// killed: after a checkpoint that covered everything, before its first one ("unclean"), or with queues and index gone too ("rebuild").
func recovers(stop string) opener {
	const marker = "config/rocketstore.json"
	gone := map[string][]string{"unclean": {derive.CheckpointFile, marker}, "rebuild": {derive.CheckpointFile, marker, recovery.QueueDir, recovery.IndexDir}}
	return func(ctx context.Context, s *setup) (*Run, error) {
		end := (*rocketstore.Store).Abandon
		if stop == "clean" {
			end = func(store *rocketstore.Store) error { return store.Close(context.WithoutCancel(ctx)) }
		}
		return openRecovery(ctx, s, gone[stop], end)
	}
}

func openRecovery(ctx context.Context, s *setup, gone []string, end func(*rocketstore.Store) error) (*Run, error) {
	o := s.options()
	o.IndexSlots = 1 << 12 // opening searches the slots of an unusual index, which would take longer than the rest
	store, err := rocketstore.Open(s.dir, o)
	if err != nil {
		return nil, err
	}
	length, err := fillSegment(ctx, store, s, func(*message.Message) {})
	if err := errors.Join(err, end(store)); err != nil {
		return nil, err
	}
	step := func(int) error {
		for _, name := range gone {
			if err := os.RemoveAll(filepath.Join(s.dir, name)); err != nil {
				return err
			}
		}
		store, err := rocketstore.Open(s.dir, o)
		if err != nil {
			return err
		}
		return end(store)
	}
	return &Run{Bytes: length, Step: step, Close: func() error { return nil }}, nil
}

// fillSegment puts messages until a segment is nearly full or the time to set up is over, and makes a checkpoint.
// It passes each message to seen, and returns the end of the log.
func fillSegment(ctx context.Context, store *rocketstore.Store, s *setup, seen func(*message.Message)) (end int64, err error) {
	source, syncAt := s.traffic.Source(0), int64(1<<20)
	for inTime := s.timer(); end < s.segment/16*15 && (end < 1<<20 || inTime()); {
		m := source.Next()
		r, err := store.PutLoose(ctx, m)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return 0, err
		}
		seen(m)
		end = r.PhysicalOffset + int64(r.Size)
		if end >= syncAt { // or the page cache hides a slow disk
			syncAt = 2 * end
			if err := store.Sync(); err != nil {
				return 0, err
			}
		}
	}
	if err := store.Sync(); err != nil {
		return 0, err
	}
	if err := store.WaitDispatched(ctx, end); err != nil {
		return 0, err
	}
	return end, store.Checkpoint(ctx)
}
