// Package progress keeps how far consumer groups and the store's services have come, and saves that in config/.
//
// # The log may be ahead
//
// The store delivers a delayed message by appending a copy, and saves the level's progress later. It ends a transaction by
// appending the committed message, and then an op message. A crash in between leaves a result that the progress lacks, and the
// store would deliver that message twice. These records keep RocketMQ's bytes, so they carry no link to their progress.
//
// Instead, each checkpoint saves in the marker from where on the log may be ahead; [Tables.Settled] is the share of the delays.
// The next opening reads the log from there ([Opening.Unsettled]), and matches its records with the waiting ones by their content.
package progress

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Offset is how far a group has read one queue.
type Offset struct {
	Topic, Group string
	QueueID      int32
	Offset       int64 // queue offset that the group reads next
}

// Delay is how far one delay level is delivered. The field names of Offset and Delay are in the entries and snapshots of raft.
type Delay struct {
	Level  int
	Offset int64            // queue offset of the first waiting message
	After  config.Delivered // what was delivered after that
}

// SaveEvery is the interval between automatic saves of the progress.
const SaveEvery = 10 * time.Second

// Tables holds how far consumer groups have read and how far delay levels are delivered.
// Lock order: saveMu before mu.
type Tables struct {
	// OnChange receives each offset that is set or removed, with the id -1 for all queues of the topic. It must not wait, or call the tables. Set it before concurrent use.
	OnChange func(topic, group string, id int32)
	// Postponed receives the saves that must precede the next put. Set it before concurrent use.
	Postponed *postponed.List

	saveMu  sync.Mutex    // held while the files are written
	unsaved atomic.Bool   // a group's offset has changed since the last save
	signed  atomic.Bool   // the file of offsets has a signature; see SignNext
	changed chan struct{} // signalled when unsaved becomes true

	refusal atomic.Pointer[error] // see RememberRefusal

	mu      sync.Mutex // never held while waiting for the disk
	offsets *config.ConsumerOffsets
	delayed *config.DelayOffsets
	// forgotten holds the offsets that Forget has removed since the last save.
	forgotten  []Offset
	deliveries deliveries
	doubted    int64                    // see Doubt
	newer      map[batchlog.Offset]bool // during Replay, if another program has written the offsets
}

// New returns empty tables in the format of a line of RocketMQ.
func New(line, offsetsFile string) *Tables {
	return Of(&config.ConsumerOffsets{Line: line, Prefer: offsetsFile}, &config.DelayOffsets{Line: line})
}

// Of returns tables that work on the given files.
func Of(offsets *config.ConsumerOffsets, delayed *config.DelayOffsets) *Tables {
	return &Tables{
		OnChange: func(string, string, int32) {}, Postponed: new(postponed.List),
		changed: make(chan struct{}, 1), offsets: offsets, delayed: delayed, deliveries: deliveries{All, All, All}, doubted: All,
	}
}

// Files returns the tables for loading, before any other use.
func (p *Tables) Files() []config.Table { return []config.Table{p.offsets, p.delayed} }

// OffsetsFile returns the table of the groups' offsets. Only an opening or a repair may use it, because it has no lock.
func (p *Tables) OffsetsFile() *config.ConsumerOffsets { return p.offsets }

// Save writes the tables that have changed. It copies them and then syncs the log, so that the files never refer to a
// message that a power cut can still take.
func (p *Tables) Save(fsys mappedfile.FS, log *commitlog.Log) error {
	p.saveMu.Lock()
	defer p.saveMu.Unlock()
	p.mu.Lock()
	p.unsaved.Store(false)
	p.deliveries.sinceCopy = p.deliveries.running
	tables, forgotten, signs := p.Files(), len(p.forgotten), p.offsets.Sign
	for i, t := range tables {
		tables[i] = config.Freeze(t)
	}
	p.mu.Unlock()
	_, _, err := log.Sync()
	for i := 0; err == nil && i < len(tables); i++ {
		err = config.SaveChanges(fsys, tables[i])
	}
	if err != nil {
		p.MarkUnsaved()
		return err
	}
	p.Postponed.Done(postponed.Progress)
	p.signed.Store(signs)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deliveries.unsaved = p.deliveries.sinceCopy
	p.forgotten = slices.Clone(p.forgotten[forgotten:])
	return nil
}

// SaveChanges calls save one interval after a group's offset has changed, until ctx ends.
func (p *Tables) SaveChanges(ctx context.Context, save func() error, logger *slog.Logger) {
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.changed:
			due = time.After(SaveEvery)
		case <-due:
			if err := save(); err != nil {
				logger.Error("consumer offsets not saved; will retry", "err", err)
				due = time.After(SaveEvery)
			}
		}
	}
}

// Unsaved reports whether a save was asked for since the last one.
func (p *Tables) Unsaved() bool { return p.unsaved.Load() }

// SaveBeforePut makes the next put wait for a save of the present progress.
func (p *Tables) SaveBeforePut() {
	p.saveMu.Lock()
	defer p.saveMu.Unlock()
	p.Postponed.Add(postponed.Progress)
}

// MarkUnsaved asks for a save.
func (p *Tables) MarkUnsaved() {
	if !p.unsaved.Swap(true) {
		wait.Signal(p.changed)
	}
}

// Offset returns the queue offset that a group reads next, and whether one is stored.
func (p *Tables) Offset(topic, group string, queueID int32) (int64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.offsets.At(topic, group, queueID)
}

// SetOffset sets the queue offset that a group reads next.
func (p *Tables) SetOffset(topic, group string, queueID int32, offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.set(topic, group, queueID, offset)
	p.MarkUnsaved()
}

// set needs mu.
func (p *Tables) set(topic, group string, queueID int32, offset int64) {
	p.offsets.Set(topic, group, queueID, offset)
	p.OnChange(topic, group, queueID)
}

// deleteKeys removes the matching entries, and returns their number. It needs mu.
func (p *Tables) deleteKeys(match func(key string) bool) int {
	return p.offsets.Table.DeleteFunc(func(key string) bool {
		gone := match(key)
		if gone {
			topic, group := config.SplitKey(key)
			p.OnChange(topic, group, -1)
		}
		return gone
	})
}

// RaiseOffset is SetOffset that only moves forward.
func (p *Tables) RaiseOffset(topic, group string, queueID int32, offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at, _ := p.offsets.At(topic, group, queueID); offset > at {
		p.set(topic, group, queueID, offset)
		p.MarkUnsaved()
	}
}

// SetOffsetQuietly is SetOffset that does not ask for a save. Services use it just before one.
func (p *Tables) SetOffsetQuietly(topic, group string, queueID int32, offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.set(topic, group, queueID, offset)
}

// Groups returns the sorted groups that have offsets for a topic.
func (p *Tables) Groups(topic string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.offsets.Groups(topic)
}

// Topics returns the sorted topics for which a group has offsets.
func (p *Tables) Topics(group string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.offsets.Topics(group)
}

// GroupOffsets returns a copy of a group's offsets in a topic, by queue id.
func (p *Tables) GroupOffsets(topic, group string) map[int32]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	offsets, ok := p.offsets.Table.Get(topic + "@" + group)
	if !ok {
		return nil
	}
	return maps.Collect(offsets.All())
}

// HasMoreThan reports whether the groups have more than n offsets together. It stops counting there.
func (p *Tables) HasMoreThan(n int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, offsets := range p.offsets.Table.All() {
		n -= max(1, offsets.Len()) // an empty entry takes room in the file too
		if n < 0 {
			return true
		}
	}
	return false
}

// List returns the offsets of all groups in file order.
func (p *Tables) List() []Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.list(func(string, string) bool { return true })
}

// list returns the matching offsets. It needs mu.
func (p *Tables) list(match func(topic, group string) bool) (all []Offset) {
	for key, offsets := range p.offsets.Table.All() {
		topic, group := config.SplitKey(key)
		if !match(topic, group) {
			continue
		}
		for id, offset := range offsets.All() {
			all = append(all, Offset{topic, group, id, offset})
		}
	}
	return all
}

// Removable returns the matching offsets, including the forgotten ones that a crash would bring back.
func (p *Tables) Removable(match func(topic, group string) bool) []Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := p.list(match)
	for _, o := range p.forgotten {
		if match(o.Topic, o.Group) {
			all = append(all, o)
		}
	}
	return all
}

// Replace replaces the offsets of all groups.
func (p *Tables) Replace(all []Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deleteKeys(func(string) bool { return true })
	for _, o := range all {
		p.set(o.Topic, o.Group, o.QueueID, o.Offset)
	}
	p.MarkUnsaved()
}

// Remove removes a group's offset in one queue.
func (p *Tables) Remove(topic, group string, queueID int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.apply(batchlog.Offset{Topic: topic, Group: group, QueueID: queueID, Offset: -1})
	p.MarkUnsaved()
}

// Forget removes the matching offsets, except the store's own. It calls match without a lock.
func (p *Tables) Forget(match func(topic, group string) bool) {
	var keys []string
	p.mu.Lock()
	for key := range p.offsets.Table.All() {
		keys = append(keys, key)
	}
	p.mu.Unlock()
	gone := map[string]bool{}
	for _, key := range keys {
		topic, group := config.SplitKey(key)
		gone[key] = !names.StoreGroup(group) && match(topic, group)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, offsets := range p.offsets.Table.All() {
		topic, group := config.SplitKey(key)
		if gone[key] {
			for id, offset := range offsets.All() {
				p.forgotten = append(p.forgotten, Offset{topic, group, id, offset})
			}
		}
	}
	if p.deleteKeys(func(key string) bool { return gone[key] }) > 0 {
		p.MarkUnsaved()
	}
}

// DelayOffsets returns the queue offset of the first waiting message, by delay level.
func (p *Tables) DelayOffsets() map[int32]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Collect(p.delayed.Table.All())
}

// Delays returns the progress of the levels that have one.
func (p *Tables) Delays() (all []Delay) {
	for _, level := range slices.Sorted(maps.Keys(p.DelayOffsets())) {
		all = append(all, p.Delay(int(level)))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for level, after := range p.delayed.Delivered.All() {
		if _, listed := p.delayed.Table.Get(level); !listed { // its first message still waits
			all = append(all, Delay{Level: int(level), After: after})
		}
	}
	return all
}

// Delay returns the progress of a delay level.
func (p *Tables) Delay(level int) Delay {
	p.mu.Lock()
	defer p.mu.Unlock()
	at, _ := p.delayed.Table.Get(int32(level))
	after, _ := p.delayed.Delivered.Get(int32(level))
	return Delay{level, at, after}
}

// SetDelay sets the progress of a delay level. It does not ask for a save.
func (p *Tables) SetDelay(d Delay) {
	p.mu.Lock()
	defer p.mu.Unlock()
	level := int32(d.Level)
	if old, _ := p.delayed.Table.Get(level); d.Offset != old {
		p.delayed.Table.Set(level, d.Offset)
	}
	if len(d.After.Except) == 0 {
		p.delayed.Delivered.Delete(level)
	} else {
		p.delayed.Delivered.Set(level, d.After)
	}
}
