package ends

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Table holds, for some queues, the offset below which no new message may lie. It alone reads and writes
// config/rocketstoreQueues.json. A queue without an entry continues after its last unit.
//
// Its methods may be called from many goroutines. The zero value is an empty table.
type Table struct {
	damage error // set by Load

	saveMu sync.Mutex // held while the file is written; taken before mu

	mu   sync.Mutex // never held while waiting for the disk
	next map[names.Queue]int64

	unsaved atomic.Bool // set after each change; Save clears it before it reads the entries
}

// Load reads the table of a store. A missing or damaged file yields an empty table; see [Table.Damage].
// After an error the table is empty too, so a reader that can do without it may ignore the error.
func Load(fsys mappedfile.FS) (*Table, error) {
	saved, damage, err := ownfile.LoadIdleQueues(fsys)
	t := &Table{damage: damage, next: make(map[names.Queue]int64, len(saved))}
	for key, next := range saved {
		topic, id, ok := ownfile.SplitIdleKey(key)
		if ok && next > 0 {
			t.next[names.Queue{Topic: topic, ID: id}] = next
		}
	}
	return t, err
}

// Damage returns why Load could not use the file, or nil.
func (t *Table) Damage() error { return t.damage }

// Next returns the entry of a queue, or 0.
func (t *Table) Next(topic string, id int32) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.next[names.Queue{Topic: topic, ID: id}]
}

// All returns a copy of the entries.
func (t *Table) All() map[names.Queue]int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.next)
}

// Topics returns the sorted topics that have an entry.
func (t *Table) Topics() []string {
	var topics []string
	for k := range t.All() {
		topics = append(topics, k.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Raise records that a queue has given out the offsets before next.
func (t *Table) Raise(topic string, id int32, next int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := names.Queue{Topic: topic, ID: id}
	if next <= t.next[k] {
		return
	}
	if t.next == nil {
		t.next = map[names.Queue]int64{}
	}
	t.next[k] = next
	t.unsaved.Store(true)
}

// Lower lets a queue use the offsets from next on again. With 0 it removes the entry.
func (t *Table) Lower(topic string, id int32, next int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := names.Queue{Topic: topic, ID: id}
	if next >= t.next[k] {
		return
	}
	t.next[k] = next
	t.unsaved.Store(true)
	if next == 0 {
		delete(t.next, k)
	}
}

// Unsaved reports whether the table differs from what was loaded or last saved.
func (t *Table) Unsaved() bool { return t.unsaved.Load() }

// Save makes the changes durable, also those whose save has failed before. Without changes it writes nothing.
func (t *Table) Save(fsys mappedfile.FS) error {
	t.saveMu.Lock()
	defer t.saveMu.Unlock()
	changed := t.unsaved.Swap(false)
	if !changed {
		return nil
	}
	err := t.SaveCopy(fsys)
	if err != nil {
		t.unsaved.Store(true)
	}
	return err
}

// SaveCopy writes the file into another directory than the store's, such as that of a backup.
func (t *Table) SaveCopy(fsys mappedfile.FS) error {
	file := ownfile.IdleQueues{}
	for k, next := range t.All() {
		file[ownfile.IdleKey(k.Topic, k.ID)] = next
	}
	return ownfile.SaveIdleQueues(fsys, file)
}
