package removals

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service"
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
	if err := k.writers.enter(ctx); err != nil {
		return err
	}
	defer k.writers.leave()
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

// valuesBefore returns the values whose records lie before a physical offset.
func (k *Service) valuesBefore(physical int64) (old []catalog.Entry) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	for e := range k.table.Values("") {
		if e.At < physical {
			old = append(old, e)
		}
	}
	return old
}

// Pending counts the values. A removal is never pending, because it concerns only earlier records.
func (k *Service) Pending(service.Deletion) (service.Pending, error) {
	return func(_, to int64, n *service.Counts) error {
		if !k.opts.Hold() {
			n.Values += int64(len(k.valuesBefore(to)))
		}
		return nil
	}, nil
}

// Weigh returns the size of the values before a physical offset.
func (k *Service) Weigh(before int64) (w service.Weight) {
	for _, e := range k.valuesBefore(before) {
		w.Others += e.Size()
	}
	return w
}

// Move writes the values before d.Before again at the end of the log. A new copy of the log has no other source for them.
func (k *Service) Move(ctx context.Context, d service.Deletion) error {
	if k.opts.Hold() || len(k.valuesBefore(d.Before)) == 0 {
		return nil
	}
	err := k.opts.Refusal()
	if err == nil {
		err = k.roll(ctx, d.Before)
	}
	if errors.Is(err, syscall.ENOSPC) { // the file has them until the next deletion
		return nil
	}
	return err
}

func (k *Service) roll(ctx context.Context, before int64) error {
	defer k.writers.resume()
	if err := k.writers.pause(ctx); err != nil {
		return err
	}
	return k.turn.Do(ctx, func() error {
		err := k.store.WaitReadable(ctx)
		k.following.Lock()
		next, old := k.next, k.valuesBefore(before)
		k.following.Unlock()
		for len(old) > 0 && err == nil {
			var part []catalog.Entry
			part, old = k.split(old)
			next, err = k.restate(ctx, part, next)
		}
		return err
	})
}

// restate stores one record of values at the queue offset next, and returns the offset after it. It fails if the log has a record
// that the table lacks, since that may hold a newer value.
func (k *Service) restate(ctx context.Context, values []catalog.Entry, next int64) (int64, error) {
	d := k.opts.Batches.NewDraft()
	defer d.Release()
	d.Move()
	d.IfEnd(change.End{Topic: names.CatalogTopic, Next: next})
	err := k.addEntries(d, values)
	if err == nil {
		err = k.commit(ctx, d, reserve.Freeing)
	}
	if conflict, ok := errors.AsType[*change.ConflictError](err); ok && k.endsAt(ctx, next) {
		return k.restate(ctx, values, conflict.Next) // the offsets between belonged to lost records
	}
	return next + 1, err
}

// endsAt reports whether the log has no record of the catalog from a queue offset on.
func (k *Service) endsAt(ctx context.Context, next int64) bool {
	rd := k.store.Reader()
	_, end := rd.Bounds()
	if rd.Unstage(end) != nil {
		return false
	}
	_, end = rd.Bounds()
	if err := k.store.WaitReadable(ctx); err != nil || rd.Dispatched() < end {
		return false
	}
	_, end = rd.QueueBounds(names.CatalogTopic, 0)
	return end <= next
}

// writers keeps batches with values and a roll apart. Unlike a sync.RWMutex, it obeys contexts.
type writers struct {
	mu      sync.Mutex
	changed sync.Cond // on mu
	active  int
	paused  bool
}

func (w *writers) enter(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.paused {
		if err := service.Await(ctx, &w.changed); err != nil {
			return err
		}
	}
	w.active++
	return nil
}

func (w *writers) leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.active--
	w.changed.Broadcast()
}

// pause waits for the active writers. Call resume even after an error.
func (w *writers) pause(ctx context.Context) (err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.paused = true; w.active > 0 && err == nil; {
		err = service.Await(ctx, &w.changed)
	}
	return err
}

func (w *writers) resume() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.paused = false
	w.changed.Broadcast()
}
