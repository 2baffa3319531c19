package removals

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// The limits of values, in bytes.
const (
	MaxKey    = 1 << 10
	MaxValue  = 256 << 10
	MaxValues = 64 << 20 // for the sum of catalog.Entry.Size
)

// View calls f with a table that has every earlier batch. f must neither change nor keep it.
func (k *Service) View(ctx context.Context, f func(*catalog.Table)) error {
	err := k.store.WaitTopics(ctx, []string{names.CatalogTopic})
	if errors.Is(err, syscall.ENOSPC) { // a program must be able to start on a full disk
		held, _ := k.store.Reader().Held()
		err = k.readAhead(held)
	}
	if err != nil {
		return err
	}
	k.mu.RLock()
	defer k.mu.RUnlock()
	f(k.table)
	return nil
}

// WithValues adds values to a draft, and calls commit to store it.
func (k *Service) WithValues(ctx context.Context, d *batches.Draft, entries []catalog.Entry, commit func() error) error {
	if len(entries) == 0 {
		return commit()
	}
	err := k.checkRoom(ctx, entries)
	if err == nil {
		err = k.addEntries(d, entries)
	}
	if err != nil {
		return fmt.Errorf("the batch's values: %w", err)
	}
	err = commit()
	if _, stored := d.Stored(); stored && err == nil {
		_ = k.store.Reader().Unstage(d.End() - 1) // after a failure the log refuses the next put
	}
	return err
}

// checkRoom refuses entries that would make the values grow past their limit. Concurrent batches may pass it a little.
func (k *Service) checkRoom(ctx context.Context, entries []catalog.Entry) error {
	k.mu.RLock()
	size := k.table.ValueBytes()
	k.mu.RUnlock()
	for i := range entries {
		size += entries[i].Size()
	}
	if size <= MaxValues/2 { // far enough from the limit not to wait for dispatch
		return nil
	}
	growth, seen := int64(0), map[string]bool{}
	err := k.View(ctx, func(t *catalog.Table) {
		for _, e := range slices.Backward(entries) {
			if old, ok := t.Value(e.Name); ok && !seen[e.Name] {
				growth -= old.Size()
			}
			if e.Kind == catalog.SetValue && !seen[e.Name] {
				growth += e.Size()
			}
			seen[e.Name] = true
		}
		size = t.ValueBytes() + growth
	})
	if err == nil && growth > 0 && size > MaxValues {
		return &commitlog.LimitError{What: "all values of the store", Size: size, Limit: MaxValues}
	}
	return err
}
