package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Origin is the backup from which an empty directory starts. An error matches offsite.ErrNoAnswer if waiting may help.
type Origin struct {
	Bucket bucket.Bucket
	Keys   *pack.Keys
}

// Newest is [Into] for the newest moment.
func (o Origin) Newest(ctx context.Context, to mappedfile.FS, opts Options) (*Result, error) {
	l, err := history.List(ctx, outages{o.Bucket}, o.Keys)
	if err != nil {
		return nil, err
	}
	return Into(ctx, l, to, Point{}, opts)
}

// Look finds out what the bucket holds. It lists the folders side by side, and stops at the first sign of a record,
// because a large backup has many pages of states.
func (o Origin) Look(ctx context.Context) (offsite.Holding, error) {
	ctx, found := context.WithCancel(ctx)
	defer found()
	var holdings [3]offsite.Holding
	var errs [3]error
	var all sync.WaitGroup
	for i, kind := range []pack.Kind{pack.Full, pack.Tail, pack.State} {
		all.Go(func() {
			holdings[i], errs[i] = o.lookIn(ctx, kind)
			if holdings[i] == offsite.Records {
				found()
			}
		})
	}
	all.Wait()
	holding := max(holdings[0], holdings[1], holdings[2])
	if holding == offsite.Records {
		return holding, nil
	}
	return holding, cmp.Or(errs[:]...)
}

func (o Origin) lookIn(ctx context.Context, kind pack.Kind) (holding offsite.Holding, _ error) {
	for object, err := range (outages{o.Bucket}).List(ctx, string(kind)+"/") {
		if err != nil {
			return holding, err
		}
		name, err := o.Keys.ParseName(object.Name) // a backup with another key is still a backup
		switch {
		case errors.Is(err, pack.ErrName):
		case kind != pack.State, name.To > 0:
			return offsite.Records, nil
		default:
			holding = offsite.Settings
		}
	}
	return holding, nil
}

// outages marks the failed reads of a bucket that may succeed later. That tells them from a full disk or a damaged backup.
type outages struct{ bucket.Bucket }

func (b outages) Get(ctx context.Context, name string, at, n int64) ([]byte, error) {
	data, err := b.Bucket.Get(ctx, name, at, n)
	return data, markOutage(err)
}

func (b outages) List(ctx context.Context, prefix string) iter.Seq2[bucket.Object, error] {
	return func(yield func(bucket.Object, error) bool) {
		for o, err := range b.Bucket.List(ctx, prefix) {
			if !yield(o, markOutage(err)) {
				return
			}
		}
	}
}

func markOutage(err error) error {
	if err == nil || bucket.IsFinal(err) {
		return err
	}
	return fmt.Errorf("%w: %w", offsite.ErrNoAnswer, err)
}
