package claim

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

// trustFor is how long a read of the claim covers the changes of one round.
const trustFor = time.Second

// Doubt makes the next change of the bucket read the claim first.
func (h *Holder) Doubt() { h.doubted.Store(true) }

// Guard returns b with a Put and a Delete that fail with [ErrLost], unless the claim is this run's.
func (h *Holder) Guard(b bucket.Bucket) bucket.Bucket { return guarded{b, h} }

type guarded struct {
	bucket.Bucket
	holder *Holder
}

func (g guarded) String() string { return bucket.URL(g.Bucket) }

func (g guarded) Put(ctx context.Context, name string, data []byte) error {
	if err := g.check(ctx); err != nil {
		return err
	}
	return g.Bucket.Put(ctx, name, data)
}

func (g guarded) Delete(ctx context.Context, name string) error {
	if err := g.check(ctx); err != nil {
		return err
	}
	return g.Bucket.Delete(ctx, name)
}

func (g guarded) check(ctx context.Context) error {
	h := g.holder
	return h.turn.Do(ctx, func() error {
		if h.doubted.Swap(false) {
			h.confirmed = time.Time{}
		}
		if h.held.Load() && time.Since(h.confirmed) < trustFor {
			return nil
		}
		return h.confirm(ctx)
	})
}
