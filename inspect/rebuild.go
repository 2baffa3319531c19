package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// Derived selects structures that are derived from the commit log. States and Redo exist only in 3.1.
type Derived struct {
	Queues, Index, States, Redo, Checkpoint bool
}

// RebuildOptions configure [Dir.Rebuild].
type RebuildOptions struct {
	Derived
	// Dialect is the line whose rules are followed. Default: the line that wrote the directory.
	Dialect string
	// Sizes are the sizes of the new files. A zero field means the directory's size, or else RocketMQ's default.
	Sizes Sizes
	// DelayLevels is the messageDelayLevel for delayed messages that have no queue unit. Existing units keep their
	// delivery times, and a unit that contradicts the levels is an error. The default comes from the store's note, then
	// from the units, then from the dialect.
	DelayLevels string
	// RebuiltPart limits the rebuild. The zero value rebuilds everything.
	RebuiltPart
}

// Rebuilt counts what a rebuild wrote.
type Rebuilt struct {
	Records    int64 `json:"records"` // log records processed
	Queues     int   `json:"queues"`
	Units      int64 `json:"units"`
	IndexFiles int   `json:"indexFiles"`
	Keys       int64 `json:"keys"`
	States     int64 `json:"states"` // records of the state table
	RedoUnits  int64 `json:"redoUnits"`
	// LastStoreTime is the store time of the last record, ms; the checkpoint holds it.
	LastStoreTime int64 `json:"-"`
}

// Rebuild derives structures from the commit log and writes them to another, empty directory. Like [Dir.Log], it
// reports and skips damage in the log.
func (d *Dir) Rebuild(ctx context.Context, to mappedfile.FS, o RebuildOptions, report func(Finding)) (*Rebuilt, error) {
	if entries, err := to.ReadDir("."); err != nil || len(entries) > 0 {
		return nil, errors.Join(err, errors.New("the target directory is not empty"))
	}
	if err := o.check(o.Derived); err != nil {
		return nil, err
	}
	note := rebuiltNote{o.RebuiltPart, true}
	if err := note.save(to); err != nil {
		return nil, err
	}
	b, err := d.builder(to, o, report)
	if err == nil {
		err = b.run(ctx, d, report)
	}
	if err == nil && b.states != nil {
		err = b.makeStates(ctx, d, report)
	}
	if err == nil && o.Checkpoint {
		t := b.made.LastStoreTime
		err = recovery.WriteCheckpoint(to, recovery.Checkpoint{Physic: t, Logics: t, Index: t}, 0o640)
	}
	b.count()
	if err = errors.Join(err, b.close()); err == nil {
		note.Unfinished = false
		err = note.save(to)
	}
	return &b.made, err
}

// builder is one rebuild.
type builder struct {
	queues *consumequeue.Table
	index  *index.Index
	states *txstate.Table
	redo   *redolog.Log
	sinks  []recovery.Sink
	// waiting supplies the delivery times of delayed messages.
	waiting *waitingUnits
	part    RebuiltPart
	made    Rebuilt
}

// maxMapped limits the queue files that a rebuild keeps mapped. A store uses the same limit.
const maxMapped = 8192

func (d *Dir) builder(to mappedfile.FS, o RebuildOptions, report func(Finding)) (b *builder, err error) {
	b = &builder{part: o.RebuiltPart}
	id, err := d.lineOf()
	if err != nil {
		return b, err
	}
	o.Dialect = cmp.Or(o.Dialect, id.Line)
	sizes := d.targetSizes(id, o.Sizes)
	rules, err := dialect.Parse(o.Dialect)
	if err != nil {
		return b, err
	}
	deriver := &derive.Deriver{Dialect: rules}
	if b.waiting, err = d.keepDelays(deriver, o.DelayLevels, report); err != nil {
		return b, err
	}
	if err := b.openTransactions(to, o, sizes); err != nil {
		return b, err
	}
	if o.Queues {
		b.queues, err = consumequeue.OpenTable(to, recovery.QueueDir, &consumequeue.Options{
			MaxHole: derive.MaxHole, SegmentSize: sizes.Queue, Budget: mappedfile.FitBudget(maxMapped, nil),
		})
		if err != nil {
			return b, err
		}
		b.sinks = append(b.sinks, recovery.NewQueueSink(b.queues, deriver, 0, warningSink(report), func(*consumequeue.Queue, int64, consumequeue.Unit) bool { return true }))
	}
	if o.Index {
		b.index, err = index.Open(to, recovery.IndexDir, &index.Options{
			Slots: sizes.IndexSlots, Entries: sizes.IndexEntries, Dialect: rules,
		})
		if err != nil {
			return b, err
		}
		b.sinks = append(b.sinks, recovery.NewIndexSink(b.index, deriver, 0))
	}
	return b, nil
}

// warningSink converts recovery warnings to findings.
func warningSink(report func(Finding)) func(recovery.Warning) {
	return func(w recovery.Warning) {
		report(Finding{Kind: Kind(w.Kind), Severity: Warning, File: w.File, Offset: w.Offset, From: w.From, To: w.To, Text: w.Text})
	}
}

// targetSizes fills the zero fields of asked with the sizes that opening the store for writing would use.
func (d *Dir) targetSizes(id *derive.Identity, asked Sizes) Sizes {
	n := d.note()
	return Sizes{
		Queue:        cmp.Or(asked.Queue, id.Queue.Or(n.QueueSegmentSize)),
		StateTable:   cmp.Or(asked.StateTable, id.StateTable.Or(n.StateSegmentSize)),
		RedoLog:      cmp.Or(asked.RedoLog, id.Redo.Or(n.RedoSegmentSize)),
		IndexSlots:   cmp.Or(asked.IndexSlots, id.IndexSlots, n.IndexSlots),
		IndexEntries: cmp.Or(asked.IndexEntries, id.IndexEntries, n.IndexEntries),
	}
}

// run feeds the log to the sinks and syncs them.
func (b *builder) run(ctx context.Context, d *Dir, report func(Finding)) error {
	for r, err := range d.Log(ctx, LogRange{From: b.part.From, To: b.part.To}, report) {
		if err != nil {
			return err
		}
		if b.part.Topic != "" && (string(r.Topic) != b.part.Topic || b.part.Queue != nil && r.QueueID != *b.part.Queue) {
			continue
		}
		if r.Damaged != "" {
			report(Finding{Kind: BadCRC, Severity: Error, File: r.File, Text: fmt.Sprintf("record at %d is damaged (%s); the rebuild skips it", r.PhysicalOffset, r.Damaged)})
			continue
		}
		if err := b.apply(&r.Record); err != nil {
			return err
		}
	}
	for _, s := range b.sinks {
		if err := s.Sync(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (b *builder) apply(r *commitlog.Record) error {
	for _, s := range b.sinks {
		if err := s.Apply(r); err != nil {
			return fmt.Errorf("%s: record at %d: %w", s.Name(), r.PhysicalOffset, err)
		}
	}
	b.made.Records++
	b.made.LastStoreTime = max(b.made.LastStoreTime, r.StoreTimestamp)
	return nil
}

func (b *builder) count() {
	if b.queues != nil {
		for q := range b.queues.All() {
			first, end := q.Bounds()
			b.made.Queues++
			b.made.Units += end - first
		}
	}
	if b.index != nil {
		for _, f := range b.index.Files() {
			b.made.IndexFiles++
			b.made.Keys += int64(f.Header.Keys())
		}
	}
	if b.states != nil {
		first, next := b.states.Bounds()
		b.made.States = next - first
	}
	if b.redo != nil {
		first, next := b.redo.Bounds()
		b.made.RedoUnits = next - first
	}
}

func (b *builder) close() error {
	if b.waiting != nil {
		b.waiting.close()
	}
	var errs []error
	if b.queues != nil {
		errs = append(errs, b.queues.Close())
	}
	if b.index != nil {
		errs = append(errs, b.index.Close())
	}
	if b.states != nil {
		errs = append(errs, b.states.Close())
	}
	if b.redo != nil {
		errs = append(errs, b.redo.Close())
	}
	return errors.Join(errs...)
}
