// Package meta keeps a broker's topics and consumer groups in memory, and saves them in the store's config folder.
package meta

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
)

// table is a versioned file of named entries in config/, held in memory. *F is a [config.Table].
type table[F, T any] struct {
	// Shared must be set before the first edit if other brokers serve from the saved table. No save is then put off.
	Shared bool

	store  *rocketstore.Store
	saveMu sync.Mutex // held while the file is written; before mu
	saved  int64      // the edits that the file holds; guarded by saveMu

	followMu sync.Mutex // before mu
	followed []byte     // the text that a follower has decoded

	mu      sync.RWMutex
	edits   int64 // counts the changes
	file    *F
	header  *config.Header          // part of file
	entries *config.Map[string, *T] // part of file
}

// Attach connects the table to the store that has loaded its file.
func (t *table[F, T]) Attach(s *rocketstore.Store) {
	t.store, t.header.Line = s, s.Dialect().Name
	if t.header.Version == nil {
		t.header.Version = &config.DataVersion{Timestamp: time.Now().UnixMilli()}
	}
}

// update runs edit under the lock. If edit reports a change, update advances the version and saves the file.
func (t *table[F, T]) update(edit func() bool) (changed bool, err error) {
	if !t.apply(edit) {
		return false, nil
	}
	return true, t.SaveEdits()
}

// Edit lets edit change the whole file under the lock, and saves it if edit reports a change.
func (t *table[F, T]) Edit(edit func(*F) bool) error {
	_, err := t.update(func() bool { return edit(t.file) })
	return err
}

// Read calls read with the whole file, which read must neither change nor keep.
func (t *table[F, T]) Read(read func(*F)) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	read(t.file)
}

// ReadEntry is Read for one entry. It reports whether that exists.
func (t *table[F, T]) ReadEntry(name string, read func(*T)) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	entry, exists := t.entries.Get(name)
	if exists {
		read(entry)
	}
	return exists
}

// updateSoon is update for entries that a consumer's next request would create again after a crash. It leaves the write to the
// next SaveEdits, so that many new consumers share it.
func (t *table[F, T]) updateSoon(edit func() bool) (changed bool, err error) {
	if t.Shared {
		return t.update(edit)
	}
	return t.apply(edit), nil
}

func (t *table[F, T]) apply(edit func() bool) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if changed = edit(); changed {
		t.header.Version.Advance(time.Now().UnixMilli())
		t.edits++
	}
	return changed
}

// SaveEdits writes the file if it lacks an edit.
func (t *table[F, T]) SaveEdits() error {
	t.mu.RLock()
	edits := t.edits
	t.mu.RUnlock()
	return t.saveUpTo(edits)
}

// saveUpTo writes the file unless it holds so many edits.
func (t *table[F, T]) saveUpTo(edits int64) error {
	t.saveMu.Lock()
	defer t.saveMu.Unlock()
	if t.saved >= edits { // concurrent updates share one write
		return nil
	}
	return t.write()
}

// File returns the table that the store must load before Attach.
func (t *table[F, T]) File() config.Table { return any(t.file).(config.Table) }

// Lacks reports whether there is no entry of that name.
func (t *table[F, T]) Lacks(name string) bool { return !t.ReadEntry(name, func(*T) {}) }

// addMissing adds an entry unless its name exists, and reports whether it did. The caller holds mu.
func (t *table[F, T]) addMissing(name string, entry *T) bool {
	_, exists := t.entries.Get(name)
	if !exists {
		t.entries.Set(name, entry)
	}
	return !exists
}

// Remove deletes an entry and saves the file.
func (t *table[F, T]) Remove(name string) error {
	existed, err := t.update(func() bool {
		_, exists := t.entries.Get(name)
		t.entries.Delete(name)
		return exists
	})
	if !existed {
		err = t.Save() // an earlier attempt may have failed to save
	}
	return err
}

// Save writes the file if its content has changed.
func (t *table[F, T]) Save() error {
	t.saveMu.Lock()
	defer t.saveMu.Unlock()
	return t.write()
}

// write saves a snapshot, so that readers of the table never wait for the disk. The caller holds saveMu.
func (t *table[F, T]) write() error {
	t.mu.RLock()
	snapshot, edits := config.Freeze(t.File()), t.edits
	t.mu.RUnlock()
	err := t.store.SaveTable(snapshot)
	if err == nil {
		t.saved = edits
	}
	return err
}

// Version returns the version, which each change advances.
func (t *table[F, T]) Version() config.DataVersion {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return *t.header.Version
}

// Count returns the number of entries.
func (t *table[F, T]) Count() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.entries.Len()
}

// Follow gives a follower the file that its member has applied, if its text has changed.
func (t *table[F, T]) Follow(textOf func(file string) []byte) error {
	t.followMu.Lock()
	defer t.followMu.Unlock()
	text := textOf(t.File().File())
	if bytes.Equal(text, t.followed) {
		return nil
	}
	fresh := new(F)
	if err := config.Decode(text, any(fresh).(config.Table)); err != nil {
		return fmt.Errorf("the group's %s: %w", t.File().File(), err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	*t.file, t.followed = *fresh, text
	t.Attach(t.store)
	return nil
}

// UnlessDiskFull returns err, or nil if its cause is a full disk. A table is then saved later, and consumers go on.
func UnlessDiskFull(err error) error {
	if errors.Is(err, rocketstore.ErrDiskFull) {
		return nil
	}
	return err
}
