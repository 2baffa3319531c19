package rocketstore

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ConsumerProgress is how far a group has read one queue.
type ConsumerProgress struct {
	Topic, Group string
	QueueID      int32
	Offset       int64 // queue offset that the group reads next
}

// ConsumerOffset returns the queue offset that a group reads next, and whether one is stored. See also [Cursor].
func (s *Store) ConsumerOffset(topic, group string, queueID int32) (int64, bool) {
	return s.progress.offset(queueKey{topic, queueID}, group)
}

// SetConsumerOffset sets the queue offset that a group reads next. Offsets are saved every 10 seconds, and by
// [Store.SaveConsumerOffsets], [Store.Checkpoint] and [Store.Close].
func (s *Store) SetConsumerOffset(topic, group string, queueID int32, offset int64) {
	s.progress.setOffset(queueKey{topic, queueID}, group, offset)
}

// ConsumerOffsets returns a copy of all stored offsets in file order, including those of [TransactionGroup].
func (s *Store) ConsumerOffsets() []ConsumerProgress { return s.progress.list() }

// ForgetConsumerOffsets removes the offsets for which forget returns true, except those of [TransactionGroup].
// The change is saved like one made by [Store.SetConsumerOffset].
func (s *Store) ForgetConsumerOffsets(forget func(topic, group string) bool) {
	s.progress.forget(forget)
}

// DelayOffsets returns, for each delay level, the queue offset in the schedule topic up to which it is delivered.
func (s *Store) DelayOffsets() map[int32]int64 { return s.progress.delayOffsets() }

// SaveConsumerOffsets makes the offsets of all groups durable in config/consumerOffset.json.
func (s *Store) SaveConsumerOffsets() error {
	if err := s.checkWritable(); err != nil {
		return err
	}
	return s.saveProgress()
}

// SaveTable writes one of [Options.Tables] if it has changed. No other goroutine may change or save that table meanwhile.
func (s *Store) SaveTable(t config.Table) error {
	if err := s.checkOpenForWriting(); err != nil {
		return err
	}
	if m := s.opts.machine; m != nil {
		return m.group.SaveTable(t)
	}
	return config.SaveChanges[mappedfile.File](s.fsys, t)
}

// saveProgress saves the progress of groups, delay levels and transactions.
func (s *Store) saveProgress() error {
	if err := s.engine.advance(); err != nil {
		return err
	}
	return s.progress.save(s.fsys, s.log)
}

// saveEvery is the interval between automatic saves of the progress.
const saveEvery = 10 * time.Second

// progress holds how far consumer groups have read and how far delay levels are delivered.
// Lock order: saveMu before mu.
type progress struct {
	saveMu  sync.Mutex    // held while the files are written
	unsaved atomic.Bool   // a group's offset has changed since the last save
	overdue atomic.Bool   // the files must be saved before the next put; see saveLoweredProgress
	changed chan struct{} // signalled when unsaved becomes true

	mu      sync.Mutex // never held while waiting for the disk
	offsets *config.ConsumerOffsets
	delayed *config.DelayOffsets
}

func newProgress(line, offsetsFile string) *progress {
	return &progress{
		changed: make(chan struct{}, 1),
		offsets: &config.ConsumerOffsets{Header: config.Header{Line: line}, Prefer: offsetsFile},
		delayed: &config.DelayOffsets{Header: config.Header{Line: line}},
	}
}

func (p *progress) tables() []config.Table { return []config.Table{p.offsets, p.delayed} }

// save writes the tables that have changed. It copies them and then syncs the log, so that the files never refer to a
// message that a power cut can still take.
func (p *progress) save(fsys mappedfile.FS, log *commitlog.Log) error {
	p.saveMu.Lock()
	defer p.saveMu.Unlock()
	p.mu.Lock()
	p.unsaved.Store(false)
	tables := p.tables()
	for i, t := range tables {
		tables[i] = config.Freeze(t)
	}
	p.mu.Unlock()
	_, _, err := log.Sync()
	for i := 0; err == nil && i < len(tables); i++ {
		err = config.SaveChanges[mappedfile.File](fsys, tables[i])
	}
	if err != nil {
		p.markUnsaved()
	} else {
		p.overdue.Store(false)
	}
	return err
}

// saveChanges calls save one interval after a group's offset has changed, until ctx ends.
func (p *progress) saveChanges(ctx context.Context, save func() error, logger *slog.Logger) {
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.changed:
			due = time.After(saveEvery)
		case <-due:
			if err := save(); err != nil {
				logger.Error("consumer offsets not saved; will retry", "err", err)
				due = time.After(saveEvery)
			}
		}
	}
}

func (p *progress) markUnsaved() {
	if !p.unsaved.Swap(true) {
		select {
		case p.changed <- struct{}{}:
		default:
		}
	}
}

func (p *progress) offset(k queueKey, group string) (int64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.offsets.At(k.topic, group, k.id)
}

func (p *progress) setOffset(k queueKey, group string, offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.offsets.Set(k.topic, group, k.id, offset)
	p.markUnsaved()
}

// raiseOffset is setOffset that only moves forward.
func (p *progress) raiseOffset(k queueKey, group string, offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at, _ := p.offsets.At(k.topic, group, k.id); offset > at {
		p.offsets.Set(k.topic, group, k.id, offset)
		p.markUnsaved()
	}
}

// setTransactionOffset records how far the half topic or the op topic is finished. It does not trigger a save.
func (p *progress) setTransactionOffset(topic string, offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.offsets.Set(topic, TransactionGroup, 0, offset)
}

func (p *progress) list() []ConsumerProgress {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []ConsumerProgress
	for key, offsets := range p.offsets.Table.All() {
		topic, group := config.SplitKey(key)
		for id, offset := range offsets.All() {
			all = append(all, ConsumerProgress{topic, group, id, offset})
		}
	}
	return all
}

func (p *progress) replace(all []ConsumerProgress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.offsets.Table.DeleteFunc(func(string) bool { return true })
	for _, o := range all {
		p.offsets.Set(o.Topic, o.Group, o.QueueID, o.Offset)
	}
	p.markUnsaved()
}

func (p *progress) forget(match func(topic, group string) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	gone := p.offsets.Table.DeleteFunc(func(key string) bool {
		topic, group := config.SplitKey(key)
		return group != TransactionGroup && match(topic, group)
	})
	if gone > 0 {
		p.markUnsaved()
	}
}

func (p *progress) delayOffsets() map[int32]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Collect(p.delayed.Table.All())
}

// delayOffset returns the queue offset of a level's first waiting message, and what was delivered after it.
func (p *progress) delayOffset(level int) (int64, config.Delivered) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at, _ := p.delayed.Table.Get(int32(level))
	after, _ := p.delayed.Delivered.Get(int32(level))
	return at, after
}

func (p *progress) setDelayOffset(level int, at int64, after config.Delivered) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if old, _ := p.delayed.Table.Get(int32(level)); at != old {
		p.delayed.Table.Set(int32(level), at)
	}
	if len(after.Except) == 0 {
		p.delayed.Delivered.Delete(int32(level))
	} else {
		p.delayed.Delivered.Set(int32(level), after)
	}
}
