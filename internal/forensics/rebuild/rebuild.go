package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// Derived selects structures that are derived from the commit log. States and Redo exist only in 3.1.
type Derived struct {
	Queues, Index, States, Redo, Checkpoint bool
	// Timers selects the timer log, the wheel and their checkpoint, if the store has timers.
	Timers bool
}

// Options configure [Run].
type Options struct {
	Derived
	// Dialect is the line whose rules are followed. Default: the line that wrote the directory.
	Dialect string
	// Sizes are the sizes of the new files. A zero field means the directory's size, or else RocketMQ's default.
	Sizes read.Sizes
	// DelayLevels is the messageDelayLevel for delayed messages that have no queue unit. Existing units keep their
	// delivery times, and a unit that contradicts the levels is an error. The default comes from the store's marker, then
	// from the units, then from the dialect.
	DelayLevels string
	// RebuiltPart limits the rebuild. The zero value rebuilds everything.
	RebuiltPart
	// SaveEvery is the number of log bytes after which the progress is saved. Default: 256 MiB, plus 128 KiB per file.
	SaveEvery int64
}

// Result counts what a rebuild wrote.
type Result struct {
	Records    int64 `json:"records"` // log records processed
	Queues     int   `json:"queues"`
	Units      int64 `json:"units"`
	IndexFiles int   `json:"indexFiles"`
	Keys       int64 `json:"keys"`
	States     int64 `json:"states"` // records of the state table
	RedoUnits  int64 `json:"redoUnits"`
	Timers     int64 `json:"timers,omitempty"` // that wait
	// LastStoreTime is the store time of the last record, ms; the checkpoint holds it.
	LastStoreTime int64 `json:"-"`
	// ResumedAt is the physical offset at which an interrupted rebuild continued, or 0.
	ResumedAt int64 `json:"-"`
}

// Run derives structures from the commit log and writes them to another, empty directory. Like [read.Dir.Log], it
// reports and skips damage in the log.
//
// If the directory holds an interrupted rebuild, Run resumes it and repeats its findings. The log may have grown
// meanwhile. If the records already processed or the options differ, the error matches [ErrCannotResume].
func Run(ctx context.Context, d *read.Dir, to mappedfile.FS, o Options, report func(finding.Finding)) (_ *Result, err error) {
	if err := cmp.Or(checkTarget(to), o.check(o.Derived)); err != nil {
		return nil, err
	}
	lock, err := to.Lock(lockFile)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close(), to.Remove(lockFile)) }()
	if err := checkTarget(to); err != nil { // another rebuild may have finished just before the lock
		return nil, err
	}
	status := summary{o.RebuiltPart, true}
	if err := status.save(to); err != nil {
		return nil, err
	}
	b := &builder{dir: d, to: to, deliver: report, reported: make(map[finding.Finding]bool)}
	if err = errors.Join(b.build(ctx, o), b.close()); err != nil {
		return &b.made, err
	}
	if err := to.Remove(progressFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return &b.made, err
	}
	status.Unfinished = false
	return &b.made, newdir.Finish(to, ".", func() error { return status.save(to) })
}

// builder is one rebuild.
type builder struct {
	dir    *read.Dir
	to     mappedfile.FS
	queues *consumequeue.Table
	index  *index.Index
	states *txstate.Table
	redo   *redolog.Log
	sinks  []recovery.Sink
	// releaseDelays closes the units that supply the delivery times of delayed messages.
	releaseDelays func()
	made          Result
	deriver       *derive.Deriver
	deleted       *read.Deleted
	log           ends.LogShape // of the source; its end is known once it is read

	progress *progress
	savedAt  int64 // physical offset
	overlaps bool  // some segments of the log claim the same offsets

	deliver  func(finding.Finding)
	reported map[finding.Finding]bool // delivered before the log was read
	findings []finding.Finding        // to repeat after an interruption
}

// maxMapped limits the queue files that a rebuild keeps mapped. A store uses the same limit.
const maxMapped = 8192

// build runs the steps of a rebuild.
func (b *builder) build(ctx context.Context, o Options) error {
	id, err := b.dir.Line()
	if err != nil {
		return err
	}
	o.Dialect, o.Sizes = cmp.Or(o.Dialect, id.Line), targetSizes(b.dir, id, o.Sizes)
	if b.progress, err = loadProgress(b.to, o); err != nil {
		return err
	}
	defer b.count()
	err = finding.RunSteps(ctx, b.resume, b.rewindFiles, b.open, b.run, b.keepEnds)
	if err == nil && b.states != nil {
		err = b.makeStates(ctx)
	}
	if err == nil && b.progress.Options.Timers {
		b.made.Timers, err = timers.RebuildFrom(ctx, b.dir, b.to, b.progress.FirstTimer, b.deliver)
	}
	if err == nil && o.Checkpoint {
		t := b.progress.LastStoreTime
		err = recovery.WriteCheckpoint(b.to, recovery.Checkpoint{Physic: t, Logics: t, Index: t, Dispatched: derive.InCheckpoint(b.deriver.Dialect, b.progress.Log.Next)}, 0o640)
	}
	return err
}

// resume checks that the progress fits the log. It delivers the findings about the log's files and those of earlier runs.
func (b *builder) resume(ctx context.Context) error {
	deliver := func(f finding.Finding) {
		b.reported[f], b.overlaps = true, b.overlaps || f.Kind == finding.Overlap
		b.deliver(f)
	}
	segs, size, err := b.dir.Segments(deliver)
	if err != nil {
		return err
	}
	b.log.Start, b.log.SegmentSize = storefs.StartOf(segs), size
	p := b.progress
	if err := p.Log.verify(ctx, b.dir, segs, p.Options.From); err != nil {
		return err
	}
	for _, f := range p.Findings {
		deliver(f)
	}
	b.findings, b.savedAt = p.Findings, p.Log.Next
	if b.savedAt > p.Options.From {
		b.made.ResumedAt = b.savedAt
	}
	return nil
}

// report delivers a new finding and keeps it for a later run.
func (b *builder) report(f finding.Finding) {
	if b.reported[f] {
		return
	}
	b.deliver(f)
	switch n := len(b.findings); {
	case n < finding.MaxKept:
		b.findings = append(b.findings, f)
	case n == finding.MaxKept:
		b.findings = append(b.findings, finding.Finding{
			Kind: finding.More, Severity: finding.Error, File: f.File,
			Text: "the interrupted rebuild had more findings than are repeated here",
		})
	}
}

// open opens the structures to rebuild.
func (b *builder) open(context.Context) error {
	to, o, sizes := b.to, b.progress.Options, b.progress.Options.Sizes
	id, _ := b.dir.LineBestEffort() // the options name the line
	rules, err := derive.DialectOf(id, o.Dialect)
	if err != nil {
		return err
	}
	deriver := &derive.Deriver{Dialect: rules, Log: func() ends.LogShape { return b.log }, Claimed: b.claimed}
	b.deriver = deriver
	if b.releaseDelays, err = b.dir.KeepDelays(deriver, o.DelayLevels, b.report); err != nil {
		return err
	}
	if err := b.openTransactions(to, o, sizes); err != nil {
		return err
	}
	if o.Queues {
		b.queues, err = consumequeue.OpenTable(to, derive.QueueDir, &consumequeue.Options{
			MaxHole: derive.MaxFillerRun, SegmentSize: sizes.Queue, Budget: mappedfile.FitBudget(maxMapped, nil),
		})
		if err != nil {
			return err
		}
		b.deleted = b.dir.Deleted(b.report)
		b.sinks = append(b.sinks, newBufferedQueues(b.queues, deriver, b.reportOfQueues))
	}
	if o.Index {
		b.index, err = index.Open(to, derive.IndexDir, &index.Options{
			Slots: sizes.IndexSlots, Entries: sizes.IndexEntries, Dialect: rules,
		})
		if err != nil {
			return err
		}
		b.sinks = append(b.sinks, recovery.NewIndexSink(b.index, deriver, 0))
	}
	return b.rewindState()
}

// warningSink converts recovery warnings to findings.
func warningSink(report func(finding.Finding)) func(recovery.Warning) {
	return func(w recovery.Warning) {
		report(finding.Finding{
			Kind: finding.Kind(w.Kind), Severity: finding.Warning, File: w.File, Offset: w.Offset, From: w.From, To: w.To,
			Text: w.Text,
		})
	}
}

// targetSizes fills the zero fields of asked with the sizes that opening the store for writing would use.
func targetSizes(d *read.Dir, id *derive.Identity, asked read.Sizes) read.Sizes {
	n := derive.Sized(id, *d.Marker())
	return read.Sizes{
		Queue:        cmp.Or(asked.Queue, n.QueueSegmentSize),
		StateTable:   cmp.Or(asked.StateTable, n.StateSegmentSize),
		RedoLog:      cmp.Or(asked.RedoLog, n.RedoSegmentSize),
		IndexSlots:   cmp.Or(asked.IndexSlots, n.IndexSlots),
		IndexEntries: cmp.Or(asked.IndexEntries, n.IndexEntries),
	}
}

// run feeds the rest of the log to the sinks. It saves the progress periodically, and however the reading ends.
func (b *builder) run(ctx context.Context) error {
	p, part := b.progress, b.progress.Options.RebuiltPart
	var readErr, writeErr error
	batches := b.dir.BatchFinder()
	defer batches.Close()
	b.dir.ReadLog(ctx, read.LogRange{From: p.Log.Next, To: part.To}, b.report, func(r *read.LogRecord, err error) bool {
		var batch read.Batch
		if err == nil {
			batch, err = batches.OfWalk(r)
		}
		readErr = err
		if err != nil {
			return false
		}
		if batch.State == read.BatchUnfinished {
			b.deliver(read.UnfinishedFinding(r, batch, finding.Info, "the rebuild leaves it out"))
			return false
		}
		queueMatches := part.Queue == nil || r.QueueID == *part.Queue
		wanted := part.Topic == "" || string(r.Topic) == part.Topic && queueMatches
		if r.Damaged != "" {
			if wanted {
				b.report(finding.Finding{
					Kind: finding.BadCRC, Severity: finding.Error, File: r.File,
					Text: fmt.Sprintf("record at %d is damaged (%s); the rebuild skips it", r.PhysicalOffset, r.Damaged),
				})
			}
			return true
		}
		if wanted {
			writeErr = b.apply(ctx, &r.Record)
		}
		p.Log.add(r)
		p.Findings = b.findings // a later run finds those after this record again
		if writeErr == nil && b.saveDue() {
			writeErr = b.save(ctx)
		}
		return writeErr == nil
	})
	if writeErr != nil {
		return writeErr
	}
	return errors.Join(readErr, b.save(ctx)) // a read error leaves the records before it valid
}

func (b *builder) apply(ctx context.Context, r *commitlog.Record) error {
	if err := b.restartLight(r); err != nil {
		return err
	}
	for _, s := range b.sinks {
		if queues, ok := s.(*bufferedQueues); ok && b.deleted.Has(ctx, r) {
			if f := read.DeletedFinding(string(r.Topic)); !b.reported[f] {
				b.report(f)
				b.reported[f] = true
			}
			s = claimsOnly{queues}
		}
		if err := s.Apply(r); err != nil {
			return fmt.Errorf("%s: record at %d: %w", s.Name(), r.PhysicalOffset, err)
		}
	}
	if b.progress.FirstTimer == nil && string(r.Topic) == names.TimerTopic {
		b.progress.FirstTimer = new(r.PhysicalOffset)
	}
	b.progress.Records++
	b.progress.LastStoreTime = max(b.progress.LastStoreTime, r.StoreTimestamp)
	return nil
}

func (b *builder) count() {
	b.made.Records, b.made.LastStoreTime = b.progress.Records, b.progress.LastStoreTime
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
	if b.releaseDelays != nil {
		b.releaseDelays()
	}
	parts := recovery.Parts{Queues: b.queues, Index: b.index, Tx: &recovery.Transactions{States: b.states, Redo: b.redo}}
	return parts.Close()
}
