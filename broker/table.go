package broker

import (
	"sync"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
)

// table is a versioned file of named entries in config/, held in memory.
type table[T any] struct {
	store  *rocketstore.Store
	saveMu sync.Mutex // held while the file is written; before mu
	saved  int64      // the edits that the file holds; guarded by saveMu

	mu      sync.RWMutex
	edits   int64 // counts the changes
	file    config.Table
	header  *config.Header          // part of file
	entries *config.Map[string, *T] // part of file
}

// attach connects the table to the store that has loaded its file.
func (t *table[T]) attach(s *rocketstore.Store) {
	t.store, t.header.Line = s, s.Dialect().Name
	if t.header.Version == nil {
		t.header.Version = &config.DataVersion{Timestamp: time.Now().UnixMilli()}
	}
}

// update runs edit under the lock. If edit reports a change, update advances the version and saves the file.
func (t *table[T]) update(edit func() bool) (changed bool, err error) {
	t.mu.Lock()
	if changed = edit(); changed {
		t.header.Version.Advance(time.Now().UnixMilli())
		t.edits++
	}
	t.mu.Unlock()
	if !changed {
		return false, nil
	}
	return true, t.saveEdits()
}

// saveEdits writes the file if it lacks an edit.
func (t *table[T]) saveEdits() error {
	t.mu.RLock()
	edits := t.edits
	t.mu.RUnlock()
	t.saveMu.Lock()
	defer t.saveMu.Unlock()
	if t.saved >= edits { // concurrent updates share one write
		return nil
	}
	return t.write()
}

func (t *table[T]) lacks(name string) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	_, exists := t.entries.Get(name)
	return !exists
}

// addMissing adds an entry unless its name exists, and reports whether it did. The caller holds mu.
func (t *table[T]) addMissing(name string, entry *T) bool {
	_, exists := t.entries.Get(name)
	if !exists {
		t.entries.Set(name, entry)
	}
	return !exists
}

func (t *table[T]) remove(name string) (existed bool, err error) {
	existed, err = t.update(func() bool {
		_, exists := t.entries.Get(name)
		t.entries.Delete(name)
		return exists
	})
	if !existed {
		err = t.save() // an earlier attempt may have failed to save
	}
	return existed, err
}

// save writes the file if its content has changed.
func (t *table[T]) save() error {
	t.saveMu.Lock()
	defer t.saveMu.Unlock()
	return t.write()
}

// write saves a snapshot, so that readers of the table never wait for the disk. The caller holds saveMu.
func (t *table[T]) write() error {
	t.mu.RLock()
	snapshot, edits := config.Freeze(t.file), t.edits
	t.mu.RUnlock()
	err := t.store.SaveTable(snapshot)
	if err == nil {
		t.saved = edits
	}
	return err
}

func (t *table[T]) version() config.DataVersion {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return *t.header.Version
}

func (t *table[T]) count() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.entries.Len()
}
