package removals

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// load returns the table from which reading the log starts. The caller holds saving.
func (k *Service) load() (*catalog.Table, error) {
	rd := k.store.Reader()
	start, _ := rd.Bounds()
	table, cached, err := catalog.Load(k.opts.FS, start, func(physical int64) (catalog.Record, error) { return decode(rd.ReadAsIs(physical)) })
	if err != nil {
		return nil, err
	}
	k.cached = table.Last
	if !cached && !k.opts.ReadOnly { // a cache of cut records would pass for valid once retention has passed it
		err = safefile.Remove(k.opts.FS, catalog.CacheFile)
	}
	if k.unsaved && table.Last.At < start {
		table = k.base.Clone()
		table.Rewind(start)
	}
	return table, err
}

// snapshot returns a copy of the table, and reports whether it rests on all records.
func (k *Service) snapshot() (_ *catalog.Table, sound bool) {
	k.following.Lock()
	defer k.following.Unlock()
	k.mu.Lock()
	defer k.mu.Unlock()
	start, _ := k.store.Reader().Bounds()
	first, _ := k.store.Reader().QueueBounds(names.CatalogTopic, 0)
	k.table.Prune(start, k.isBack)
	return k.table.Clone(), len(k.damaged) == 0 || k.damaged[len(k.damaged)-1] < first
}

// Checkpoint writes the cache if the table has changed. sync makes the log durable. The log has all that the cache holds, so
// a failure is only logged.
func (k *Service) Checkpoint(sync func() error) {
	table, sound := k.snapshot()
	if table.Last.At < 0 {
		return
	}
	k.saving.Lock()
	defer k.saving.Unlock()
	changed := sound && table.Last != k.cached
	err := k.loadBase(table)
	writesFile := changed || k.unsaved
	if err == nil && writesFile {
		err = sync()
	}
	if err == nil {
		err = k.saveBase()
	}
	if err == nil && changed {
		if err = table.Save(k.opts.FS, catalog.CacheFile); err == nil {
			k.cached = table.Last
		}
	}
	if err != nil {
		k.opts.Logger.Warn("the catalog's files are not up to date", "err", err)
	}
}

// loadBase reads the base file once. The present table replaces it if it is damaged, or if another program has deleted segments.
func (k *Service) loadBase(present *catalog.Table) error {
	if k.base != nil {
		return nil
	}
	base, err := catalog.Read(k.opts.FS, catalog.BaseFile)
	if err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
		return err
	}
	start, _ := k.store.Reader().Bounds()
	first, _ := k.store.Reader().QueueBounds(names.CatalogTopic, 0)
	if err != nil {
		k.base, k.unsaved = present, true
		return nil
	}
	missesRecords := base.Last.Next < first
	behindExpiredCache := base.Last.At < k.cached.At && k.cached.At < start
	if !missesRecords && !behindExpiredCache {
		k.base = base
		return nil
	}
	// A cut may still take the records in the log, so their values stay out.
	renewed := present.Clone()
	base.Rewind(start)
	revert := func(r catalog.Record) { renewed.Revert(r, base) }
	if err := k.read(&progress{}, present.Last.At+1, k.store.Reader().ReadUnit, revert); err != nil {
		return err
	}
	renewed.Rewind(start)
	renewed.Last.Next = first
	k.base, k.unsaved = renewed, true
	return nil
}

func (k *Service) saveBase() (err error) {
	if k.unsaved {
		err = k.opts.Reserve.Do(reserve.State, func() error { return k.base.Save(k.opts.FS, catalog.BaseFile) })
		k.unsaved = err != nil
	}
	return err
}

// StaleBytes returns about how much the base file shrinks once the present records of the log are deleted.
func (k *Service) StaleBytes() int64 {
	size, _ := safefile.Size(k.opts.FS, catalog.BaseFile) // a missing file has none
	k.mu.RLock()
	defer k.mu.RUnlock()
	if start, _ := k.store.Reader().Bounds(); k.table.Last.At < start {
		return 0
	}
	return size - k.table.ValueBytes()
}

// staysAfter reports whether a damaged record lies in the log from a physical offset on. In doubt it does not.
func (k *Service) staysAfter(queueOffset, physical int64) bool {
	_, end := k.store.Reader().Bounds()
	u, err := k.queue().Get(queueOffset)
	return err == nil && u.Valid() && physical <= u.PhysicalOffset && u.PhysicalOffset < end
}

// Outlive saves the result of the records before d.Before, and then lets drop delete them. On a full disk the file
// has to wait for the room that drop makes. That needs another copy of the values, even with force.
func (k *Service) Outlive(d service.Deletion, drop func() error) error {
	before := d.Before
	present, _ := k.snapshot()
	k.saving.Lock()
	defer k.saving.Unlock()
	if err := k.loadBase(present); err != nil {
		return err
	}
	start, _ := k.store.Reader().Bounds()
	base := k.base.Clone()
	base.Rewind(start)
	old := base.Clone()
	p, err := k.advance(base, before, k.store.Reader().ReadUnit)
	if err != nil {
		return err
	}
	if len(p.damaged) > 0 && !k.staysAfter(p.damaged[0], before) { // they may have been readable when the present table was made
		base = present
	} else {
		base.KeepEarlier(old, before)
	}
	hasCopy := k.cached.At >= base.Last.At || !slices.ContainsFunc(base.ChangedValues(old), func(key string) bool {
		e, _ := present.Value(key)
		return e.At < before
	})
	if base.Last.At >= start || k.base.Last.At >= start { // an unfinished deletion may have saved records that are cut since
		base.Prune(before, k.isBack)
		k.base, k.unsaved = base, true
	}
	if err := k.saveBase(); err != nil && !errors.Is(err, syscall.ENOSPC) {
		return err
	} else if err != nil && !hasCopy {
		return fmt.Errorf("the oldest segment has the only copy of a value; free %d bytes for %s: %w", len(k.base.AppendTo(nil)), catalog.BaseFile, err)
	}
	err = drop()
	if start, _ = k.store.Reader().Bounds(); err == nil && start >= before && k.base.EarlierBytes() > mappedfile.PageSize {
		k.base.Rewind(start) // no cut can return to the earlier values any more
		k.unsaved = true
	}
	_ = k.saveBase() // the next deletion or checkpoint tries again
	return err
}
